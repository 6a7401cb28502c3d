#!/bin/sh
# systemd runs this after an app has exited. It saves the exit status and the count of killed processes, whose cgroup
# ends with the unit.

# Input: the digest of this run's token, the file to write, and the unit's cgroups with the versions 2 and 1.
: "${token_digest:?}" "${end_file:?}" "${cgroup:?}" "${memory_cgroup:?}"

kills=''
for file in "$cgroup/memory.events" "$memory_cgroup/memory.oom_control"; do
  [ -e "$file" ] || continue
  while read -r key count; do [ "$key" != oom_kill ] || kills=$count; done <"$file"
done

echo "$token_digest $EXIT_STATUS $kills" >"$end_file"
