#!/bin/sh -e
# Writes a base backup into `$dump`, and prints `segment NAME`. Without `$after`, it begins a new spool for the order
# `$order`: the empty `.partial` file makes pg_receivewal start at that segment.
. ./spool.sh

[ "$(sql -c 'SELECT count(*) FROM pg_tablespace')" = 2 ] || {
  echo 'the server has a tablespace of its own' >&2
  exit 1
}
needed_mb=$(sql -c "SELECT (sum(pg_database_size(oid)) / 1048576)::bigint + $limit + $spare_mb FROM pg_database")
[ "$needed_mb" -le "$free_mb" ] || {
  echo "it needs $needed_mb MiB on the disk, which has $free_mb MiB free" >&2
  exit 1
}

if [ -z "$after" ]; then
  discard
  trap discard EXIT
  keep_wal true
fi

pg_basebackup --no-password --pgdata="$dump/photoncloud-base" --wal-method=none --checkpoint=fast --no-sync --no-manifest
segment=$(sed -n 's/^START WAL LOCATION: .*(file \(.*\))$/\1/p' "$dump/photoncloud-base/backup_label")

if [ -z "$after" ]; then
  mkdir "$spool"
  touch "$spool/$segment.partial" "$spool/order.$order"
  sync "$spool"
  trap - EXIT
fi
echo "segment $segment"
