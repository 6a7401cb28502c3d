#!/bin/sh -e
# Keeps one database from failing or stalling the dump or the load of the others (ADR 48).
# Guarantees: a database that is left out is named, and the script does not exit with 0.
#
# The script has the directory `$work`, and defines `is_stalled`.

# shellcheck disable=SC2034 # A load of PostgreSQL has a limit of its own.
stall_limit=300

kill_tree() {
  kill -STOP "$1" || return 0
  # shellcheck disable=SC2013 # Each line is a number.
  for child in $(grep -l "^PPid:.$1$" /proc/[0-9]*/status | cut -d / -f 3); do kill_tree "$child"; done
  kill -KILL "$1" || true
}

# The time that a large database needs is unknown. So each stalled second counts against it, and each other second
# undoes one: many short stalls end an attempt as a long one does.
supervise() {
  stalled=0
  while [ $stalled -lt "$seconds" ]; do
    sleep 1
    if is_stalled; then stalled=$((stalled + 1)); elif [ $stalled -gt 0 ]; then stalled=$((stalled - 1)); fi
  done
  : >"$work/timeout"
  kill_tree "$1"
}

# attempt SECONDS COMMAND…: sets `error` if the command fails, and also `has_timed_out` if it stalls. The command's
# errors are in `$work/stderr`. If the call is part of a condition, the shell ignores `-e` in the command.
attempt() {
  seconds=$1 error='' has_timed_out=''
  shift
  rm -f "$work/timeout"
  "$@" >/dev/null 2>"$work/stderr" &
  job=$!
  supervise $job >/dev/null 2>&1 &
  supervisor=$!
  wait $job 2>/dev/null || error=$(grep -a . "$work/stderr" | grep -avim 2 ': warning' || echo 'its client has failed')
  {
    kill -KILL $supervisor
    wait $supervisor
  } 2>/dev/null || true
  # shellcheck disable=SC2034 # Only a load reads it.
  [ -z "$error" ] || [ ! -e "$work/timeout" ] || has_timed_out=1 error="it has stalled for $seconds seconds, for example at a lock"
}

# leave_out NAME: prints a database that the dump lacks. A report is short, and must name all, so only the first one
# has its `error`.
leave_out() {
  printf '%s\n' "$1"
  cause=''
  [ "$failures" ] || cause=": $(printf %.250s "$error" | tr '\n' ' ')"
  failed "the database $1 is left out$cause"
}
