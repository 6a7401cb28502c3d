#!/bin/bash
# thrash-guard.sh ROOT MIN_OOM_SCORE: kills apps while the machine thrashes, and prints the name of each killed process.
# ROOT has `proc` and `sys`. A process with a lower score is no app. Sizes are in KiB. Its loop runs only builtins.

root=$1
min_oom_score=$2
page_bytes=$(getconf PAGESIZE)
declare -A figures

# Adds the lines "NAME VALUE" of a file to the figures. With read, the kernel would write the file again for each line.
load() {
  local lines line value
  mapfile -t lines <"$1" || return
  for line in "${lines[@]}"; do
    value=${line#*[: ]}
    figures[${line%%[: ]*}]=${value% kB}
  done
}

# In a system container, the topmost cgroup has the machine's limit. Takes the files of one version of cgroups.
apply_limit() {
  local limit used left
  read -r limit <"$1/$2" && [[ $limit != max ]] && ((limit / 1024 < total)) || return
  read -r used <"$1/$3" && load "$1/memory.stat" || return
  total=$((limit / 1024))
  left=$(((limit - used + figures[$4active_file] + figures[$4inactive_file] + figures[slab_reclaimable]) / 1024))
  ((left < available)) && available=$left
}

measure() {
  load "$root/proc/meminfo" || return
  total=$((figures[MemTotal]))
  available=$((figures[MemAvailable]))
  apply_limit "$root/sys/fs/cgroup" memory.max memory.current ''
  apply_limit "$root/sys/fs/cgroup/memory" memory.limit_in_bytes memory.usage_in_bytes total_
  ((available += figures[SwapFree]))
  return 0
}

# Checks whether less than $1 percent and less than $2 MiB are available.
is_below() { measure && ((available < total * $1 / 100 && available < $2 * 1024)); }

# Checks whether the page cache still lacks room.
is_short() { is_below 10 256; }

# In a system container, vmstat also counts for the other containers of the host.
for counters in "$root"/{sys/fs/cgroup/memory.stat,sys/fs/cgroup/memory/memory.stat,proc/vmstat}; do
  read -r -d '' text <"$counters"
  [[ $text == *workingset_refault* ]] && break
done
[[ $counters == */memory/memory.stat ]] && prefix=total_

# Checks whether the kernel has read at least 1,000 evicted pages again since the previous call.
is_refaulting() {
  local before=$refaults text
  read -r -d '' text <"$counters"
  [[ $text =~ ${prefix}workingset_refault(_file)?' '([0-9]+) ]] && refaults=${BASH_REMATCH[2]}
  [[ $before ]] && ((refaults - before >= 1000))
}

# Waits, or exits if the agent has ended.
pause() {
  read -r -t "$1" _
  (($? > 128)) || exit
}

# Sets pages to the resident size of a process. If its first thread has exited, only the others show that.
read_pages() {
  local thread
  read -r _ pages _ <"$1/statm" && ((pages > 0)) && return
  for thread in "$1"/task/*; do
    read -r _ pages _ <"$thread/statm" && ((pages > 0)) && return
  done
  return 1
}

# Waits until processes have released their memory, for at most $1 pauses of 50 ms.
await_release() {
  local tries=$1 process
  for process in "${@:2}"; do
    while load "$process/status" && [[ ${figures[State]} != *zombie* || ${figures[Threads]} -gt 1 ]]; do
      ((tries-- > 0)) || return
      pause 0.05
    done
  done
}

kill_one() {
  local process adjustment pages points highest=0 victim exiting=()
  for process in "$root"/proc/[0-9]*; do
    read -r adjustment <"$process/oom_score_adj" && ((adjustment > -1000)) || continue
    if read_pages "$process"; then
      points=$((adjustment * total / 1000 + pages * page_bytes / 1024))
      ((points > highest)) && highest=$points victim=$process
    elif ((adjustment >= min_oom_score)); then
      exiting+=("$process")
    fi
  done

  # The kernel may have killed the cause meanwhile. Such a process shows no size before its memory is free.
  await_release 20 "${exiting[@]}"
  is_short || return
  [[ $victim ]] && load "$victim/status" || return

  # If another program of the machine has the memory, killing all apps would not help. The score is read again, because
  # the search can take so long that the id belongs to a new process.
  read -r adjustment <"$victim/oom_score_adj" && ((adjustment >= min_oom_score)) || return
  kill -KILL "${victim##*/}" || return
  echo "${figures[Name]}"

  # Until it has released its memory, the next app would be killed for nothing.
  await_release 100 "$victim"
  return 0
}

# The refaults are counted all the time: once the machine thrashes, each further round can take seconds.
while pause 1; do
  if is_refaulting && is_below 5 128; then
    while is_short && kill_one; do :; done
    refaults=''
  fi
done
