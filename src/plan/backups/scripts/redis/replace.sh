#!/bin/sh -e
# Replaces the data of the running Redis or Valkey by the file of `dump.sh`. A server loads a file only when it starts,
# so it follows a second server for a moment. Its present data stays in `$kept.rdb`, in its data directory.
# Guarantees: it succeeds only once the server accepts writes again, and has the new data on its disk.
. ../common.sh
. ./login.sh

# Input: the directory of its data, and the name under which its present data stays.
: "${directory:?}" "${kept:?}"
# Input: the exit code if the server's data is certainly unchanged.
: "${unloaded_code:?}"

# Each retry has another `kept`, so the copies of unchanged data would fill the disk.
exit_unchanged() {
  rm -f "$directory/$kept.rdb" "$directory/$kept.partial.rdb" || true
  exit "$unloaded_code"
}

# If the file exists, an earlier attempt may have replaced the data.
[ -e "$directory/$kept.rdb" ] || trap exit_unchanged EXIT

log_in
status() { ask info "$1" </dev/null | grep -q "^$2"; }

# The client exits with 0 after an error of the server.
send() {
  response=$(echo "$1" | ask)
  case $response in OK*) return ;; esac
  echo "$response" >&2
  return 1
}

if [ ! -e "$directory/$kept.rdb" ]; then
  ask --rdb "$directory/$kept.partial.rdb" >/dev/null 2>&1
  sync "$directory/$kept.partial.rdb"
  mv "$directory/$kept.partial.rdb" "$directory/$kept.rdb"
fi

second_port=$((port + 1)) password=$(cat /proc/sys/kernel/random/uuid)
printf '%s\n' "port $second_port" 'bind 127.0.0.1' "requirepass $password" "dir $dump" 'dbfilename dump' 'save ""' \
  'repl-diskless-sync yes' 'repl-diskless-sync-delay 0' >/tmp/second.conf
(cd "$dump" && exec docker-entrypoint.sh /tmp/second.conf) </dev/null >/tmp/server.log 2>&1 &
second=$!

# wait_for COMMAND…: fails if the second server exits first.
wait_for() {
  until "$@"; do
    kill -0 $second 2>/dev/null || {
      tail -n 3 /tmp/server.log >&2
      exit 1
    }
    sleep 0.1
  done
}

has_loaded_dump() { [ "$(REDISCLI_AUTH=$password "$client" -p $second_port ping 2>&1)" = PONG ]; }
is_written() { status persistence aof_rewrite_scheduled:0 && status persistence aof_rewrite_in_progress:0; }
release() { send 'REPLICAOF NO ONE' && send 'CONFIG SET masterauth ""'; }

wait_for has_loaded_dump
send "CONFIG SET masterauth $password"
trap release EXIT
send "REPLICAOF 127.0.0.1 $second_port"
wait_for status replication master_link_status:up
release
wait_for is_written
status persistence aof_last_bgrewrite_status:ok || {
  echo 'the server could not write the restored data to its disk' >&2
  exit 1
}
kill $second
