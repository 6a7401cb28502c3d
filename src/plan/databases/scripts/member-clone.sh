#!/bin/sh -e
# Patroni runs this under `sh -e` to clone a member. The data directory appears only once it is on the disk: a torn one
# might start, and become the primary.
for word; do case $word in --connstring=*) from=${word#*=} ;; --datadir=*) to=${word#*=} ;; esac done
rm -rf "$to.new"
pg_basebackup --no-password --checkpoint=fast --dbname="$from" --pgdata="$to.new"
mv -T "$to.new" "$to"
sync "$to/.."
