#!/bin/sh
# Starts an app in a unit of systemd. The file `$setup_file` gets its pid, and then `$done_line` or why it has failed.
set -e

# Input, as words of a shell: the command, and its environment variables.
: "${command:?}" "${variables:?}"
# Input: the app's user, whether it has a sandbox, the files of the unit, and the file for its exit code, if any.
: "${uid:?}" "${is_sandboxed?}" "${setup_file:?}" "${done_line:?}" "${pipe:?}" "${exit_file?}"
# Input: its limits, if any, its cgroup with version 2, and those with version 1.
: "${has_cpu_limit?}" "${memory_bytes?}" "${cgroup:?}" "${cpu_cgroup:?}" "${memory_cgroup:?}"

# need CONTROLLER FILE: systemd ignores a limit without its controller. FILE exists if version 1 has that.
need() {
  if [ -e "$cgroup/$1.max" ] || [ -e "$2" ]; then return; fi
  echo "its resources need the cgroup controller $1, which systemd lacks" >&2
  exit 1
}

exec 2>"$setup_file"
echo $$ >&2

[ -z "$has_cpu_limit" ] || need cpu "$cpu_cgroup/cpu.cfs_quota_us"
if [ "$memory_bytes" ]; then
  need memory "$memory_cgroup/memory.limit_in_bytes"
  # systemd limits swap only with version 2.
  swap_limit=$memory_cgroup/memory.memsw.limit_in_bytes
  [ ! -e "$swap_limit" ] || echo "$memory_bytes" >"$swap_limit"
fi

# Programs that open /dev/stdout again need a pipe of their own user: the journal gives a socket.
mkfifo -m 600 "$pipe"
chown "$uid" "$pipe"
# No signal for the app ends its reader, so the last lines arrive.
(
  trap '' HUP TERM
  setsid cat <"$pipe" 2>&1 &
)
exec >"$pipe"

if [ "$exit_file" ]; then
  umask 077
  exec 3>"$exit_file"
  umask 022
fi

eval "set -- $command"
# With a journal of its own, a unit has a mount namespace, which would hide the mounts of an app from the machine.
[ "$is_sandboxed" ] || set -- nsenter --target=1 --mount -- "$@"

# An environment variable may have the name of an input, so only arguments are read from here on.
set -- "$done_line" "$@"
eval "export $variables"
echo "$1" >&2
shift
exec "$@" 2>&1
