#!/bin/sh -e
# Replays the WAL in `$dump` on the base backup in `$volume`, up to `$at`, and leaves a stopped server with the present
# password of its administrator. With `$database`, it also dumps that one for `replace`.
#
# The newest writes are in the `.partial` file. Without `hot_standby`, the server is ready only after it has reached
# the time. The parameters that Patroni has written stay, except those that tie the server to other members or to a
# path.
# Guarantees: it fails unless it reaches its time.
. ../common.sh
. ../postgres/login.sh

# Input: the directory with the base backup, the time, and the name of one database, if any.
: "${volume:?}" "${at?}" "${database?}"

mkdir -p "$PGDATA"
chmod 700 "$PGDATA"
cd "$PGDATA"
mv "$volume/photoncloud-base"/* .
rm -r "$volume/photoncloud-base"
rm -f standby.signal
touch recovery.signal
[ ! -f postgresql.base.conf ] ||
  sed -Ei '/^(synchronous_standby_names|primary_|recovery_|wal_keep_size|cluster_name|hba_file|ident_file)/d' postgresql.conf

# shellcheck disable=SC2012 # PostgreSQL chooses these names.
timeline=$(ls "$dump" | sed -n 's/^\([0-9A-F]\{8\}\)[0-9A-F]\{16\}.*/\1/p' | tail -n 1)
echo 'local all all trust' >/tmp/hba
postgres -c hba_file=/tmp/hba -c listen_addresses='' -c port="$port" -c unix_socket_directories=/tmp -c ssl=off -c hot_standby=off \
  -c logging_collector=off -c log_destination=stderr -c lc_messages=C -c archive_mode=off -c synchronous_standby_names='' \
  -c restore_command="cp $dump/%f %p || cp $dump/%f.partial %p" -c recovery_target_action=promote \
  -c recovery_target_timeline=$((0x$timeline)) -c recovery_target_time="$(echo "$at" | sed 's/T/ /; s/Z/+00/')" >/tmp/server.log 2>&1 &
server=$!

until grep -qs '^ready' postmaster.pid; do
  kill -0 $server 2>/dev/null || {
    grep -E 'FATAL|PANIC' /tmp/server.log >&2 || tail -n 3 /tmp/server.log >&2
    exit 1
  }
  sleep 0.2
done

PGHOST=/tmp
sql <<'SQL'
\getenv password PGPASSWORD
ALTER ROLE CURRENT_USER PASSWORD :'password';
SQL

if [ "$database" ]; then
  . ../postgres/export.sh
fi

kill -INT $server
wait $server
