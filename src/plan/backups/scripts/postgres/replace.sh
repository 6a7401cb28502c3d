#!/bin/sh -e
# Loads the dump of `export.sh` into the running server, and exchanges it for `$database`, which becomes `$kept`. The
# rename blocks new sessions, and waits for the end of the others, so an interruption leaves no database closed.
. ../common.sh
. ./login.sh

# Input: the name of the database, and the name under which its present data stays.
: "${database:?}" "${kept:?}"
# Input: the exit code if the dump does not load.
: "${unloaded_code:?}"

oid_of() { sql -c "SELECT oid FROM pg_database WHERE datname = '$1'"; }
is_done=$(oid_of "$kept")
[ -z "$is_done" ] || exit 0

drop() { PGDATABASE=postgres sql -c 'SET client_min_messages = warning' -c 'DROP DATABASE IF EXISTS photoncloud_restore WITH (FORCE)'; }
drop
trap drop EXIT

has_clients=1
! trusts "$database" || trusted=photoncloud_restore
. ./load-databases.sh
[ -z "$failures" ] || {
  echo "the dump of $database did not load: $(grep -im 1 error: errors || head -n 1 errors)$(advice)" >&2
  exit "$unloaded_code"
}

previous=$(oid_of "$database")
sql <<SQL &
BEGIN;
$([ -z "$previous" ] || echo "ALTER DATABASE \"$database\" RENAME TO \"$kept\";")
ALTER DATABASE photoncloud_restore RENAME TO "$database";
COMMIT;
SQL
while kill -0 $! 2>/dev/null; do
  sql -o /dev/null -c "SELECT pg_terminate_backend(pid) FROM pg_stat_activity WHERE datid::text = '$previous'"
  sleep 0.1
done
wait $!
