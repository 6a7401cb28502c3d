#!/bin/sh -e
# Fetches the new WAL into the spool, and deletes that before `$segment`. Prints `until MILLISECONDS`, and `large` if a
# base backup should follow. If the spool is not that of the order `$after`, or cannot continue, it discards it and
# prints no time; `gap WHY` if WAL was lost.
#
# A replay reaches a time only if a later commit follows, so a primary commits one. It waits for a synchronous standby,
# and so fails on a primary that was replaced. pg_receivewal gets neither the slot nor `--synchronous`: it would then
# count as such a standby. It refuses a `.partial` file whose padding was interrupted.
. ./spool.sh

# Input: the first WAL of the base backup.
: "${segment?}"

# end WHY: discards the spool, and exits.
end() {
  discard
  [ -z "$1" ] || echo "gap $1"
  exit 0
}

[ "$after" ] && [ -e "$spool/order.$after" ] || end ''
keep_wal true
cd "$spool"

size=$(sql -c "SELECT setting FROM pg_settings WHERE name = 'wal_segment_size'")
for file in *.partial; do [ ! -s "$file" ] || [ "$(stat -c %s "$file")" = "$size" ] || : >"$file"; done

ms() { echo "SELECT floor(extract(epoch FROM $1) * 1000)::bigint - 1"; }
if [ "$(sql -c 'SELECT pg_is_in_recovery()')" = t ]; then
  until=$(sql -c "$(ms 'pg_last_xact_replay_timestamp()')") position='pg_last_wal_replay_lsn()'
  [ "$until" ] || {
    echo 'the standby has replayed no commit yet' >&2
    exit 1
  }
else
  sql -o /dev/null -c "SELECT pg_terminate_backend(pid) FROM pg_stat_activity WHERE application_name = '$PGAPPNAME' AND wait_event = 'SyncRep'"
  until=$(sql -c "$(ms 'clock_timestamp()')") position='pg_current_wal_flush_lsn()'
  timeout 15 psql -Xqw -o /dev/null -c 'SET synchronous_commit = on' -c "SELECT pg_logical_emit_message(true, 'photoncloud', '')" ||
    {
      echo 'the server has not confirmed a commit' >&2
      exit 1
    }
fi

lsn=$(sql -c "SELECT $position - 1")
if ! said=$(pg_receivewal --no-password --no-loop --directory=. --endpos="$lsn" 2>&1); then
  case $said in
    *'has already been removed'*) end 'the server has deleted WAL: it exceeded the limit, or its replication slot was dropped' ;;
    *"not in this server's history"*) end 'the server has continued on another timeline' ;;
  esac
  echo >>failures
  [ "$(wc -l <failures)" -lt 20 ] || end 'pg_receivewal has failed 20 times'
  printf '%s\n' "$said" >&2
  exit 1
fi
rm -f failures

# The first 8 digits of a name are its timeline, which does not count.
# shellcheck disable=SC2012 # PostgreSQL chooses these names.
ls | awk -v first="$segment" 'length($0) >= 24 && /^[0-9A-F]+(\.partial)?$/ && substr($0, 9, 16) "" < substr(first, 9) ""' | xargs rm -f
# shellcheck disable=SC2010 # PostgreSQL chooses these names.
ls | grep -q "^........$(echo "$segment" | cut -c 9-)" || end 'the spool lacks the first WAL of its base backup'

used_mb=$(du -sk . | awk '{ print int($1 / 1024) }')
[ "$used_mb" -le "$free_mb" ] || [ "$free_mb" -gt $((2 * spare_mb)) ] || end 'its WAL would have filled the disk'

for file in order.*; do [ "$file" = "order.$after" ] || rm "$file"; done
touch "order.$order"
sync .
sql -o /dev/null -c "SELECT pg_replication_slot_advance(slot_name, '$lsn') $slot AND restart_lsn < '$lsn'"
[ $((used_mb * 10)) -le "$free_mb" ] || [ "$used_mb" -le 64 ] || echo large
echo "until $until"
