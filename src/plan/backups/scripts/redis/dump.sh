#!/bin/sh -e
# Dumps Redis or Valkey, as one RDB file.
. ../common.sh
. ../begin-dump.sh
. ../pause.sh

begin_dump valkey-cli redis-cli
. ./login.sh
log_in

# By default, the server waits five seconds for further replicas before it sends its keys. The pause would include them.
setting=repl-diskless-sync-delay delay=''
[ -z "$has_pause" ] || delay=$(ask config get $setting </dev/null | sed -n '2{/^[1-9][0-9]*$/p;}')
set_delay() { [ -z "$delay" ] || ask config set $setting "$1" </dev/null >/dev/null || true; }
trap 'set_delay "$delay"' EXIT
set_delay 0

await_pause
ask --rdb "$dump/dump" >&2 &
await_data "$dump/dump" $!
end_pause
set_delay "$delay"
delay=''
wait $!
confirm_instant
