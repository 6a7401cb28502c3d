#!/bin/sh
# Waits for a deadline, and then runs its command. It exits without that if the deadline is disarmed or replaced.

# Input: the file of the deadline, and the id of this watcher.
file=$1
id=$2

echo "$id $$" >"$file.pid"

# The file sets `watcher`, `due_s`, `is_repeated` and the command as arguments. The agent replaces it for each renewal.
# shellcheck source=/dev/null
while [ -e "$file" ] && . "$file" && [ "${watcher:?}" = "$id" ]; do
  # The uptime ignores changes of the wall clock, and includes a suspend.
  read -r uptime_s _ </proc/uptime
  if [ "${uptime_s%.*}" -ge "${due_s:?}" ]; then
    "$@"
    [ -n "${is_repeated?}" ] || break
  fi
  sleep 1
done
