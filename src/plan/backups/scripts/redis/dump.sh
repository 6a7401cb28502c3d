#!/bin/sh -e
# Dumps Redis or Valkey, as one RDB file.
. ../common.sh
. ../begin-dump.sh
. ../pause.sh

begin_dump valkey-cli redis-cli
. ./login.sh
log_in

await_pause
ask --rdb "$dump/dump" >&2 &
await_data "$dump/dump" $!
end_pause
wait $!
confirm_instant
