#!/bin/sh -e
# Dumps PostgreSQL: the roles into `globals.sql`, and each line `OID NAME` of `databases` into `OID.dump`, an archive of
# pg_dump (ADR 48).
# Guarantees: a login that can only read one database reads its rows, if an app has objects there. `dump-database.sh`
# names the exceptions. A database that fails or stalls has no archive.
. ../common.sh
. ../begin-dump.sh
. ../attempt.sh
. ./dump-database.sh

# Input: the host of the primary, if the server has replicas.
: "${primary?}"

# Any app can choose the name of its application.
own_sessions() {
  echo "pg_stat_activity WHERE (usename = '$reader' OR usename = current_user AND application_name = '$reader')"
}

is_stalled() { [ "$(sql -c "SELECT 1 FROM $(own_sessions) AND wait_event_type = 'Lock'")" ]; }

begin_dump pg_dump
. ./login.sh
PGHOST=${primary:-$PGHOST}
work=$(mktemp -d)
cd "$dump"
# A session that waits for a lock while it starts is not listed, so it needs a timeout of its own.
export PGCONNECT_TIMEOUT="$stall_limit"

# An interrupted DROP DATABASE leaves the limit -2. A name with a line break could forge a line, and pg_dump refuses it.
sql -F ' ' -o databases -c "SELECT oid, translate(datname, chr(10) || chr(13), '??') FROM pg_database
  WHERE datname <> 'template0' AND datconnlimit <> -2 ORDER BY oid"

while IFS= read -r line; do
  oid=${line%% *} name=${line#* } error='its name has a line break'
  name_reader
  if [ -z "$(sql -c "SELECT 1 FROM pg_database WHERE oid = $oid AND translate(datname, chr(10) || chr(13), '') <> datname")" ]; then
    attempt $stall_limit dump_database "$name" "$oid.dump"
    for _ in 1 2 3 4 5 6 7 8 9; do
      [ "$(sql -c "SELECT pg_terminate_backend(pid) FROM $(own_sessions)")" ] || break
      sleep 0.2
    done
    drop_readers "$name"
  fi

  if [ "$error" ]; then
    rm -f "$oid".*
    leave_out "$name"
  elif [ -z "$has_loaded" ] && pg_restore --list "$oid.dump" | grep -q '^[0-9]*; 1259 [0-9]* TABLE '; then loaded; fi
done <databases

drop_readers postgres
pg_dumpall --no-password --roles-only --file=globals.sql
report_failures
