#!/bin/sh -e
# Dumps PostgreSQL: the roles into `globals.sql`, and each line `OID NAME` of `databases` into `OID.dump`, an archive of
# pg_dump (ADR 48).
# Guarantees: a login that can only read one database reads its rows, if an app has objects there. `dump-database.sh`
# names the exceptions. A database that fails or stalls has no archive.
. ../common.sh
. ../begin-dump.sh
. ../attempt.sh
. ../pause.sh
. ./dump-database.sh

# Input: the host of the primary, if the server has replicas.
: "${primary?}"

# Any app can choose the name of its application.
own_sessions() {
  echo "pg_stat_activity WHERE (usename = '$reader' OR usename = current_user AND application_name = '$reader')"
}

is_stalled() { [ "$(sql -c "SELECT 1 FROM $(own_sessions) AND wait_event_type = 'Lock'")" ]; }

# Dumps the database `$name`, and writes its error, if any, into `$results/$oid`. Several may run at once.
dump_entry() (
  work=$(mktemp -d) error='its name has a line break'
  name_reader
  if [ -z "$(sql -c "SELECT 1 FROM pg_database WHERE oid = $oid AND translate(datname, chr(10) || chr(13), '') <> datname")" ]; then
    attempt $stall_limit dump_database "$name" "$oid.dump"
    for _ in 1 2 3 4 5 6 7 8 9; do
      [ "$(sql -c "SELECT pg_terminate_backend(pid) FROM $(own_sessions)")" ] || break
      sleep 0.2
    done
    drop_readers "$name"
  fi
  printf %s "$error" >"$results/$oid"
)

# Checks whether another dump may run beside `$dumps`. The apps must keep enough connections and locks.
has_room() {
  running=0
  for job in $dumps; do ! is_running "$job" || running=$((running + 1)); done
  [ $running -gt 0 ] || return 0
  [ $running -lt 8 ] && [ "$(sql -c "SELECT 1 FROM (SELECT current_setting('max_connections')::int AS sessions) limits
    WHERE (SELECT count(*) FROM pg_stat_activity) + current_setting('superuser_reserved_connections')::int + 10 < sessions
      AND (SELECT count(*) FROM pg_locks) < current_setting('max_locks_per_transaction')::int * sessions / 4")" ]
}

# Starts the dumps of the stack's databases, and returns once each has written data. pg_dump has then read the catalog,
# and has locked all tables, so a later TRUNCATE waits. No other session can keep those locks for it: pg_dump would
# queue behind that TRUNCATE, which waits for that session.
start_paused_dumps() {
  dumps=''
  while IFS= read -r line; do
    oid=${line%% *} name=${line#* }
    needs_pause "$name" || continue
    until has_room; do sleep 0.2; done
    dump_entry &
    dumps="$dumps $!"
    await_data "$oid.dump" $!
  done <databases
}

begin_dump pg_dump
. ./login.sh
PGHOST=${primary:-$PGHOST}
results=$(mktemp -d)
cd "$dump"
# A session that waits for a lock while it starts is not listed, so it needs a timeout of its own.
export PGCONNECT_TIMEOUT="$stall_limit"

await_pause
# An interrupted DROP DATABASE leaves the limit -2. A name with a line break could forge a line, and pg_dump refuses it.
sql -F ' ' -o databases -c "SELECT oid, translate(datname, chr(10) || chr(13), '??') FROM pg_database
  WHERE datname <> 'template0' AND datconnlimit <> -2 ORDER BY oid"

start_paused_dumps
end_pause
for job in $dumps; do wait "$job"; done
confirm_instant

while IFS= read -r line; do
  oid=${line%% *} name=${line#* }
  [ -e "$results/$oid" ] || dump_entry

  error=$(cat "$results/$oid")
  if [ "$error" ]; then
    rm -f "$oid".*
    leave_out "$name"
  elif [ -z "$has_loaded" ] && pg_restore --list "$oid.dump" | grep -q '^[0-9]*; 1259 [0-9]* TABLE '; then loaded; fi
done <databases

drop_readers postgres
pg_dumpall --no-password --roles-only --file=globals.sql
report_failures
