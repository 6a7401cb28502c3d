// Archives a running PostgreSQL, and replays that archive (ADR 34). The scripts run as the owner of its files, after
// the login of a dump.
// Guarantees: the spool has all WAL since a base backup, or is discarded. It and the WAL that the server keeps for it
// take a limited share of the disk. A replay fails unless it reaches its time.
import { dumpDatabase } from './postgres-dump.ts';
import { postgres } from './postgres.ts';

/**
 * Below the data directory, so that it moves with the data, and ends with it. pg_basebackup and pg_rewind skip a name
 * with this prefix.
 */
export const spoolPath = ['pg_wal', 'pgsql_tmp.archive'];

/** Patroni must ignore this replication slot. */
export const archiveSlot = 'photoncloud_archive';

/** In the directory of a base backup. */
const baseDirectory = 'photoncloud-base';

// The limit is a power of two less one, so that it seldom changes, and differs from one of a user. It holds without a
// controller.
// The limit for slots would also invalidate those of a user, and a user's own may be too high: `wal_keep_size` then
// replaces our slot.
const beside = `export PGAPPNAME=${archiveSlot} PGOPTIONS="$PGOPTIONS -c lc_messages=C"
data=$(sql -c 'SHOW data_directory')
spool=$data/${spoolPath.join('/')} slot="FROM pg_replication_slots WHERE slot_name = '${archiveSlot}'"
settings="(SELECT *, source = 'command line' OR is_altered AND (mb < 63 OR mb & (mb + 1) <> 0) AS is_users FROM (
  SELECT name, source, setting::bigint AS mb, coalesce(sourcefile, '') ~ 'auto.conf' AS is_altered FROM pg_settings
  WHERE name IN ('max_slot_wal_keep_size', 'wal_keep_size') OFFSET 0) found) settings"
quietly() { sql -o /dev/null "$@"; }
keep_wal() {
  quietly <<SQL
SELECT $1 AND NOT is_users AND NOT EXISTS (SELECT FROM pg_replication_slots WHERE slot_name <> '${archiveSlot}' AND NOT temporary)
  AS has_slot FROM $settings WHERE name <> 'wal_keep_size' \\gset
SELECT pg_drop_replication_slot(slot_name) $slot AND (wal_status = 'lost' OR NOT :'has_slot');
SELECT 'ALTER SYSTEM ' || CASE WHEN is_needed THEN 'SET ' || name || ' = $limit' ELSE 'RESET ' || name END, 'SELECT pg_reload_conf()'
  FROM $settings, LATERAL (SELECT CASE name WHEN 'wal_keep_size' THEN $1 AND NOT :'has_slot' AND (is_altered OR mb < $limit)
    ELSE :'has_slot' END AS is_needed) need
  WHERE NOT is_users AND CASE WHEN is_altered THEN mb <> $limit OR NOT is_needed ELSE is_needed END \\gexec
SELECT pg_create_physical_replication_slot('${archiveSlot}', true) WHERE :'has_slot' AND NOT EXISTS (SELECT $slot);
SQL
}
discard() { rm -rf "$spool"; keep_wal false; }
disk=$(df -Pk "$data/pg_wal" | awk 'NR == 2 { print int($4 / 1024), ($2 > 10485760 ? 1024 : int($2 / 10240)) }')
free_mb=\${disk% *} spare_mb=\${disk#* } limit=63
while [ $((limit * 20 + 10)) -le "$free_mb" ]; do limit=$((limit * 2 + 1)); done`;

/**
 * Writes a base backup into `$dump`, and prints `segment NAME`. Without `$after`, it begins a new spool for the order
 * `$order`: the empty `.partial` file makes pg_receivewal start at that segment.
 */
const base = String.raw`${beside}
[ "$(sql -c 'SELECT count(*) FROM pg_tablespace')" = 2 ] || { echo 'the server has a tablespace of its own' >&2; exit 1; }
needed_mb=$(sql -c "SELECT (sum(pg_database_size(oid)) / 1048576)::bigint + $limit + $spare_mb FROM pg_database")
[ "$needed_mb" -le "$free_mb" ] || { echo "it needs $needed_mb MiB on the disk, which has $free_mb MiB free" >&2; exit 1; }
if [ -z "$after" ]; then
  discard
  trap discard EXIT
  keep_wal true
fi
pg_basebackup --no-password --pgdata="$dump/${baseDirectory}" --wal-method=none --checkpoint=fast --no-sync --no-manifest
segment=$(sed -n 's/^START WAL LOCATION: .*(file \(.*\))$/\1/p' "$dump/${baseDirectory}/backup_label")
if [ -z "$after" ]; then
  mkdir "$spool"; touch "$spool/$segment.partial" "$spool/order.$order"; sync "$spool"
  trap - EXIT
fi
echo "segment $segment"`;

/**
 * Fetches the new WAL into the spool, and deletes that before `$segment`. Prints `until MILLISECONDS`, and `large` if a
 * base backup should follow. If the spool is not that of the order `$after`, or cannot continue, it discards it and
 * prints no time; `gap WHY` if WAL was lost.
 *
 * A replay reaches a time only if a later commit follows, so a primary commits one. It waits for a synchronous standby,
 * and so fails on a primary that was replaced. pg_receivewal gets neither the slot nor `--synchronous`: it would then
 * count as such a standby. It refuses a `.partial` file whose padding was interrupted.
 */
const wal = String.raw`${beside}
end() { discard; [ -z "$1" ] || echo "gap $1"; exit 0; }
[ "$after" ] && [ -e "$spool/order.$after" ] || end ''
keep_wal true
cd "$spool"
size=$(sql -c "SELECT setting FROM pg_settings WHERE name = 'wal_segment_size'")
for file in *.partial; do [ ! -s "$file" ] || [ "$(stat -c %s "$file")" = "$size" ] || : >"$file"; done
ms() { echo "SELECT floor(extract(epoch FROM $1) * 1000)::bigint - 1"; }
if [ "$(sql -c 'SELECT pg_is_in_recovery()')" = t ]; then
  until=$(sql -c "$(ms 'pg_last_xact_replay_timestamp()')") position='pg_last_wal_replay_lsn()'
  [ "$until" ] || { echo 'the standby has replayed no commit yet' >&2; exit 1; }
else
  quietly -c "SELECT pg_terminate_backend(pid) FROM pg_stat_activity WHERE application_name = '$PGAPPNAME' AND wait_event = 'SyncRep'"
  until=$(sql -c "$(ms 'clock_timestamp()')") position='pg_current_wal_flush_lsn()'
  timeout 15 psql -Xqw -o /dev/null -c 'SET synchronous_commit = on' -c "SELECT pg_logical_emit_message(true, 'photoncloud', '')" ||
    { echo 'the server has not confirmed a commit' >&2; exit 1; }
fi
lsn=$(sql -c "SELECT $position - 1")
if ! said=$(pg_receivewal --no-password --no-loop --directory=. --endpos="$lsn" 2>&1); then
  case $said in
    *'has already been removed'*) end 'the server has deleted WAL: it exceeded the limit, or its replication slot was dropped' ;;
    *"not in this server's history"*) end 'the server has continued on another timeline' ;;
  esac
  echo >>failures; [ "$(wc -l <failures)" -lt 20 ] || end 'pg_receivewal has failed 20 times'
  printf '%s\n' "$said" >&2; exit 1
fi
rm -f failures
ls | awk -v first="$segment" 'length($0) >= 24 && /^[0-9A-F]+(\.partial)?$/ && substr($0, 9, 16) "" < substr(first, 9) ""' | xargs rm -f
ls | grep -q "^........$(echo "$segment" | cut -c 9-)" || end 'the spool lacks the first WAL of its base backup'
used_mb=$(du -sk . | awk '{ print int($1 / 1024) }')
[ "$used_mb" -le "$free_mb" ] || [ "$free_mb" -gt $((2 * spare_mb)) ] || end 'its WAL would have filled the disk'
for file in order.*; do [ "$file" = "order.$after" ] || rm "$file"; done
touch "order.$order"; sync .
quietly -c "SELECT pg_replication_slot_advance(slot_name, '$lsn') $slot AND restart_lsn < '$lsn'"
[ $((used_mb * 10)) -le "$free_mb" ] || [ "$used_mb" -le 64 ] || echo large
echo "until $until"`;

const loadedName = 'photoncloud_restore';

/**
 * Replays the WAL in `$dump` on the base backup in `$volume`, up to `$at`, and leaves a stopped server with the present
 * password of its administrator. With `$database`, it also dumps that one for `replace`.
 *
 * The newest writes are in the `.partial` file. Without `hot_standby`, the server is ready only after it has reached
 * the time. The parameters that Patroni has written stay, except those that tie the server to other members or to a
 * path.
 */
const replay = String.raw`mkdir -p "$PGDATA"; chmod 700 "$PGDATA"; cd "$PGDATA"
mv "$volume/${baseDirectory}"/* .; rm -r "$volume/${baseDirectory}"
rm -f standby.signal; touch recovery.signal
[ ! -f postgresql.base.conf ] ||
  sed -Ei '/^(synchronous_standby_names|primary_|recovery_|wal_keep_size|cluster_name|hba_file|ident_file)/d' postgresql.conf
timeline=$(ls "$dump" | sed -n 's/^\([0-9A-F]\{8\}\)[0-9A-F]\{16\}.*/\1/p' | tail -n 1)
echo 'local all all trust' >/tmp/hba
postgres -c hba_file=/tmp/hba -c listen_addresses= -c port="$port" -c unix_socket_directories=/tmp -c ssl=off -c hot_standby=off \
  -c logging_collector=off -c log_destination=stderr -c lc_messages=C -c archive_mode=off -c synchronous_standby_names= \
  -c restore_command="cp $dump/%f %p || cp $dump/%f.partial %p" -c recovery_target_action=promote \
  -c recovery_target_timeline=$((0x$timeline)) -c recovery_target_time="$(echo "$at" | sed 's/T/ /; s/Z/+00/')" >/tmp/server.log 2>&1 &
server=$!
until grep -qs '^ready' postmaster.pid; do
  kill -0 $server 2>/dev/null || { grep -E 'FATAL|PANIC' /tmp/server.log >&2 || tail -n 3 /tmp/server.log >&2; exit 1; }
  sleep 0.2
done
PGHOST=/tmp
sql <<'SQL'
\getenv password PGPASSWORD
ALTER ROLE CURRENT_USER PASSWORD :'password';
SQL
if [ "$database" ]; then
  # Another restore may have been under way at that time.
  sql -c 'SET client_min_messages = warning' -c 'DROP DATABASE IF EXISTS ${loadedName}' -c "ALTER DATABASE \"$database\" RENAME TO ${loadedName}"
  oid=$(date +%s) work=$(mktemp -d)
  ${dumpDatabase}
  name_reader; dump_database ${loadedName} "$dump/$oid.dump"
  echo "$oid ${loadedName}" >"$dump/databases"; echo 'SELECT;' >"$dump/globals.sql"
fi
kill -INT $server; wait $server`;

/**
 * Loads the dump of `replay` into the running server, and exchanges it for `$database`, which becomes `$kept`. The
 * rename blocks new sessions, and waits for the end of the others, so an interruption leaves no database closed.
 */
const replace = String.raw`oid_of() { sql -c "SELECT oid FROM pg_database WHERE datname = '$1'"; }
is_done=$(oid_of "$kept"); [ -z "$is_done" ] || exit 0
drop() { PGDATABASE=postgres sql -c 'SET client_min_messages = warning' -c 'DROP DATABASE IF EXISTS ${loadedName} WITH (FORCE)'; }
drop; trap drop EXIT
has_clients=1
! trusts "$database" || trusted=${loadedName}
${postgres.load}
[ -z "$failures" ] || { echo "the dump of $database did not load: $(grep -im 1 error: errors || head -n 1 errors)$(advice)" >&2; exit 1; }
previous=$(oid_of "$database")
sql <<SQL &
BEGIN;
$([ -z "$previous" ] || echo "ALTER DATABASE \"$database\" RENAME TO \"$kept\";")
ALTER DATABASE ${loadedName} RENAME TO "$database";
COMMIT;
SQL
while kill -0 $! 2>/dev/null; do
  sql -o /dev/null -c "SELECT pg_terminate_backend(pid) FROM pg_stat_activity WHERE datid::text = '$previous'"; sleep 0.1
done
wait $!`;

export const archiveScripts = { base, wal, replay, replace };
