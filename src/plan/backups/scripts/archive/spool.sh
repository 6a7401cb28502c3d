#!/bin/sh -e
# The spool of WAL in a running PostgreSQL, and the WAL that the server keeps for it (ADR 34).
# Guarantees: the spool has all WAL since a base backup, or is discarded. It and the WAL that the server keeps for it
# take a limited share of the disk.
. ../common.sh
. ../postgres/login.sh

# Input: the name of our replication slot, and the path of the spool below the data directory.
: "${archive_slot:?}" "${spool_path:?}"
# Input: the id of this order, and that of the order which has last written to the spool, if any.
: "${order:?}" "${after?}"

export PGAPPNAME="$archive_slot" PGOPTIONS="$PGOPTIONS -c lc_messages=C"
data=$(sql -c 'SHOW data_directory')
spool=$data/$spool_path
slot="FROM pg_replication_slots WHERE slot_name = '$archive_slot'"
settings="(SELECT *, source = 'command line' OR is_altered AND (mb < 63 OR mb & (mb + 1) <> 0) AS is_users FROM (
  SELECT name, source, setting::bigint AS mb, coalesce(sourcefile, '') ~ 'auto.conf' AS is_altered FROM pg_settings
  WHERE name IN ('max_slot_wal_keep_size', 'wal_keep_size') OFFSET 0) found) settings"

# keep_wal true|false: sets whether the server keeps WAL for the spool, up to `$limit` MiB.
# The limit for slots would also invalidate those of a user, and a user's own may be too high: `wal_keep_size` then
# replaces our slot.
keep_wal() {
  sql -o /dev/null <<SQL
SELECT $1 AND NOT is_users AND NOT EXISTS (SELECT FROM pg_replication_slots WHERE slot_name <> '$archive_slot' AND NOT temporary)
  AS has_slot FROM $settings WHERE name <> 'wal_keep_size' \gset
SELECT pg_drop_replication_slot(slot_name) $slot AND (wal_status = 'lost' OR NOT :'has_slot');
SELECT 'ALTER SYSTEM ' || CASE WHEN is_needed THEN 'SET ' || name || ' = $limit' ELSE 'RESET ' || name END, 'SELECT pg_reload_conf()'
  FROM $settings, LATERAL (SELECT CASE name WHEN 'wal_keep_size' THEN $1 AND NOT :'has_slot' AND (is_altered OR mb < $limit)
    ELSE :'has_slot' END AS is_needed) need
  WHERE NOT is_users AND CASE WHEN is_altered THEN mb <> $limit OR NOT is_needed ELSE is_needed END \gexec
SELECT pg_create_physical_replication_slot('$archive_slot', true) WHERE :'has_slot' AND NOT EXISTS (SELECT $slot);
SQL
}

discard() {
  rm -rf "$spool"
  keep_wal false
}

disk=$(df -Pk "$data/pg_wal" | awk 'NR == 2 { print int($4 / 1024), ($2 > 10485760 ? 1024 : int($2 / 10240)) }')
free_mb=${disk% *} spare_mb=${disk#* }

# The limit is a power of two less one, so that it seldom changes, and differs from one of a user. It holds without a
# controller.
limit=63
while [ $((limit * 20 + 10)) -le "$free_mb" ]; do limit=$((limit * 2 + 1)); done
