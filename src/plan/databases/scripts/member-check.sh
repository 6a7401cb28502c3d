#!/bin/sh
# The health check of a member. It reads the files in /tmp that member.py writes.
# Passes on the primary, and on a standby that streams. A standby prints a limit of its lag, so that the text seldom
# changes.
# It warns of settings with which a failover loses writes, or does not happen, and of an etcd that is down.
[ -e /tmp/caught-up ] || {
  echo 'it is starting, or has not caught up with a primary'
  exit 1
}
[ ! -e /tmp/postgres-hangs ] || {
  echo "PostgreSQL hangs, and no standby can take over: $(cat /tmp/postgres-hangs)"
  exit 1
}
ask() { PGCONNECT_TIMEOUT=30 PATH=/usr/lib/postgresql/$PG_MAJOR/bin:$PATH psql -XAt -U postgres -c "$1"; }
lag=$(ask "SELECT 'lag up to ' || (4 ^ ceil(log(4, greatest((latest_end_lsn - pg_last_wal_replay_lsn()) / 2 ^ 20, 1)::numeric)))::bigint || ' MiB'
  FROM pg_stat_wal_receiver, CAST(current_setting('wal_receiver_timeout') AS interval) patience
  WHERE status = 'streaming' AND (patience = '0' OR now() - last_msg_receipt_time < 2 * patience)
  UNION ALL SELECT CASE WHEN current_setting('synchronous_standby_names') = '' OR EXISTS (SELECT FROM pg_stat_replication
    WHERE sync_state IN ('sync', 'quorum')) THEN 'accepts writes' ELSE 'commits wait for a standby' END WHERE NOT pg_is_in_recovery()") || exit 1
[ "$lag" ] || {
  echo 'it does not stream from a primary'
  exit 1
}
risk=$(ask "SELECT 'synchronous_commit is off' WHERE current_setting('synchronous_commit') IN ('off', 'local')
  OR EXISTS (SELECT FROM pg_db_role_setting, unnest(setconfig) one WHERE one ~* '^synchronous_commit=(off|local|false|no|0)$')") || exit 1
settings=$PGDATA/patroni.dynamic.json
[ ! -s "$settings" ] || grep -qE '"synchronous_mode": (true|"on"|"quorum")' "$settings" || risk='synchronous_mode is off'
! grep -qs '"pause": true' "$settings" || risk='Patroni is paused'
[ ! -e /tmp/etcd-down ] || risk="etcd of slot $PHOTONCLOUD_SLOT is down"
echo "note: $lag${risk:+; warning: $risk}"
