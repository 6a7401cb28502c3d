#!/bin/sh
# Runs a temporary server for a job of an upgrade.

# Input: the commands that start the server, and that succeed once it responds.
: "${start_command:?}" "${check_command:?}"

# Starts the server, which stops when the script exits.
start_temporary_server() {
  (eval "$start_command") &
  server=$!
  until (eval "$check_command") 2>/dev/null; do
    kill -0 "$server" 2>/dev/null
    sleep 0.2
  done
  trap stop_temporary_server EXIT
}

stop_temporary_server() {
  code=$?
  kill "$server"
  wait "$server" || code=1
  exit $code
}
