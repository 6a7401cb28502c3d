#!/bin/bash
# keepalived-steps.sh STEP [ARGUMENT…]: the checks and notifications that keepalived runs. Needs no agent (ADR 35).
# In its directory, it keeps keepalived's `state`, `NAME.passed` for each check that last passed, and the result of the
# command as `moved` or `failed`.

# Input: the floating address, the address that its holder has, and the lists of the other nodes and of the words of the
# command that moves it. Both lists may be empty.
: "${address:?}" "${held_address:?}"
declare -a peers command
# Input: the ports of this node's programs, and the requests that check them.
: "${caddy_port:?}" "${sidecar_port:?}" "${controller_port:?}" "${health_port:?}" "${other_health_port:?}"
: "${unrouted_host:?}" "${no_route_header:?}" "${check_host:?}" "${check_header:?}" "${busy_write_calls:?}"

cd "${0%/*}" || exit
export LC_ALL=C

# No signal ends a process that waits for a disk, and keepalived would wait for its end. So only a child waits for the
# disk, and only one at a time.
on_disk() { { flock -w 1 9 && "$@"; } 9<.; }
disk() { on_disk touch .; }

check() {
  if "$1"; then
    [[ -e $1.passed ]] || on_disk touch "$1.passed" &
  else
    [[ ! -e $1.passed ]] || on_disk rm -f "$1.passed" &
    return 1
  fi
}

# request PORT HOST HEADER: succeeds if a line of the response begins with HEADER.
request() {
  exec 3<>"/dev/tcp/127.0.0.1/$1" || return
  printf 'GET / HTTP/1.0\r\nHost: %s\r\n\r\n' "$2" >&3
  while read -r line; do [[ $line == "$3"* ]] && return; done <&3
  return 1
} 2>/dev/null

within() { timeout "$1" bash "$0" "${@:2}"; }
timed_out() { (($1 == 124)); }

# An overloaded proxy may not get to a check, but it still writes to its clients. The argument is one of its ports.
is_busy() {
  mapfile -t counters < <(ss -Hltnp "sport = :$1" | grep -oP 'pid=\K\d+' | sort -u | sed 's,.*,/proc/&/io,')
  before=$(write_calls)
  sleep 1
  (($(write_calls) - before >= busy_write_calls))
}

write_calls() {
  terms=$(sed -n 's/^syscw:\(.*\)/\1 +/p' "${counters[@]}" </dev/null)
  sum="$terms 0"
  echo $((sum))
}

ask_caddy() { within "$1" request "$caddy_port" "$unrouted_host" "$no_route_header"; }

answers() {
  ask_caddy 3 && return
  timed_out $? && is_busy "$caddy_port"
}

sidecar() {
  within 3 request "$caddy_port" "$check_host" "$check_header:" && return
  timed_out $? || return
  is_busy "$sidecar_port" && return
  # An overloaded Caddy may not have passed the request on.
  ask_caddy 1
  timed_out $? && is_busy "$caddy_port"
}

# The operator may have moved the port for health checks, so only silence there is a failure.
controller() {
  [[ $(ss -Hltn "sport = :$controller_port") ]] || return
  within 2 request "$health_port" localhost HTTP/
  ! timed_out $? || within 2 request "$other_health_port" localhost HTTP/
}

receives() {
  for peer in "${peers[@]}"; do
    said=$(timeout 1 bash -c ': <>"$0"' "/dev/tcp/$peer/$caddy_port" 2>&1) || [[ $said == *refused* ]] && return
  done
  return 1
}

moves() { [[ ! -e failed || $(find failed -mmin +1) ]]; }

move() {
  # Of three or more nodes, the one that reaches no other is cut off, and must not attract the clients.
  ((${#peers[@]} < 2)) || receives || return
  FLOATING_ADDRESS=$address timeout -k 5 60 "${command[@]}" >output 2>&1 && rm -f failed && touch moved && return
  echo "(exit code $?)" >>output
  mv output failed
  rm -f moved
}

# The command runs once more when that of the previous holder must have ended. Each run reads this file again.
hold() {
  while [[ $(ip -oneline address show to "$held_address") ]]; do
    if [[ ! -e moved || -e contested ]]; then
      rm -f contested
      again=$((SECONDS + 70))
      bash "$0" move
      sleep 5
    elif ((again > 0 && SECONDS >= again)); then
      again=0
      bash "$0" move
    fi
    sleep 1
  done 9>&-
}

# If a link flaps, several of these run at once. The one that keepalived has started last counts.
changed() {
  read -r -a stat </proc/$$/stat
  started=$((stat[21] * 2 ** 22 + $$))
  # shellcheck disable=SC2094 # The file is its own lock.
  {
    flock 8
    read -r newest <started
    ((started > newest)) || return
    echo "$started" >started
    rm -f moved
    echo "$3" >state.new && mv state.new state
  } 8>>started
  [[ $3 != MASTER || ${#command[@]} == 0 ]] || { flock 9 && hold; } 9>lock
}

# Another node has acted as the holder too, and may have moved the address.
contest() { touch contested; }

"$@"
