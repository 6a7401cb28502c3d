#!/bin/sh -e
# Loads the file of `dump.sh` into a new Redis or Valkey.
. ./server.sh

# Input: the directory of its data, for a server that does not name it.
: "${directory:?}"

setting() { ask config get "$1" </dev/null | sed -n 2p; }
place=$(setting dir) file=$(setting dbfilename)
place=${place:-$directory} file=${file:-dump.rdb}

stop
cat "$dump/dump" >"$place/$file"
# With appendonly, the server reads only the base of its log, which has the same format.
for base in "$place"/*/*.base.* "$place"/*.aof; do [ ! -f "$base" ] || cat "$place/$file" >"$base"; done
start "$@"
end_load
