#!/bin/sh -e
# Runs a server on empty volumes during a load. The script of each kind defines:
# - `prepare_server`, which sets the environment variables for the entrypoint;
# - `run_server COMMAND…`, which gets the app's command;
# - `is_ready`, which succeeds once the final server responds. Entrypoints first start one without TCP.

# Input: empty if the server runs already.
: "${starts_server?}"

start() {
  run_server "$@" </dev/null >/tmp/server.log 2>&1 &
  tries=0
  until is_ready </dev/null >/tmp/ready.log 2>&1; do
    kill -0 $! 2>/dev/null || {
      tail -n 3 /tmp/server.log >&2
      exit 1
    }
    [ $((tries += 1)) -lt 3000 ] || {
      cat /tmp/ready.log >&2
      exit 1
    }
    sleep 0.2
  done
}

stop() {
  kill -TERM -1
  while kill -0 -1 2>/dev/null; do sleep 0.1; done
}

begin_load() {
  [ "$starts_server" ] || return 0
  # Only as the first process of a container does `kill -1` reach nothing but the server.
  [ $$ = 1 ]
  prepare_server
  start "$@"
}

# Stops the server, prints the outcomes, and exits if a database has failed.
end_load() {
  if [ "$starts_server" ]; then
    stop
    printf %s "$outcomes"
  fi
  report_failures
}
