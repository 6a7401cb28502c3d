// Renders the configuration of keepalived, and the script that it runs. Neither needs the agent (ADR 35).
// Guarantees: all nodes have the same priority while nothing is wrong, so a node that returns takes nothing over. No
// check releases the address by itself, so one node keeps it even if all fail. A check that hangs has failed.
import { sha256Hex } from '#model/core/digest.ts';
import { proxyCheck } from '#model/ingress/proxy-check.ts';
import { noRoute, routeErrorHeader } from '#model/ingress/route-options.ts';
import { installPorts } from '#model/install/installation.ts';
import type { KeepalivedConfig } from '#plan/core/node/keepalived-view.ts';
import { unroutedHost } from '#plan/explain/doctor/ingress.ts';
import { busyWriteCalls } from '#platform/system/hangs.ts';
import { commandLine } from '#agent/processes/command-line.ts';

/** A node keeps the address in spite of these, unless another one is better. */
const weights = { controller: 10, draining: -20, disk: -35, sidecar: -50, moves: -50, receives: -80, answers: -90 };
const usualPriority = 200;

/** Returns the configuration. `script`: the path of the text of `keepalivedScript`. */
export function keepalivedConf(config: KeepalivedConfig, script: string): string {
  const { address, command, controllerPort, device, held, ip, isDraining, peers, sidecarPort } = config;
  // keepalived refuses a path through a symlink, such as /bin.
  const run = (step: string): string => `"/usr/bin/env bash '${script}' ${step}"`;
  const checks = [
    { name: 'answers', weight: weights.answers, fall: 2, rise: 2 },
    // The proxies serve without a disk, but get no new routes or certificates. A snapshot freezes it only briefly.
    { name: 'disk', weight: weights.disk, fall: 3, rise: 3, interval: 5 },
    // VRRP alone leaves the address with a node that sends, but receives nothing.
    ...(peers.length > 0 ? [{ name: 'receives', weight: weights.receives, fall: 2, rise: 1 }] : []),
    ...(sidecarPort === undefined ? [] : [{ name: 'sidecar', weight: weights.sidecar, fall: 3, rise: 2 }]),
    // A restart of the controller moves nothing.
    ...(controllerPort === undefined ? [] : [{ name: 'controller', weight: weights.controller, fall: 10, rise: 10 }]),
    ...(command ? [{ name: 'moves', weight: weights.moves, fall: 1, rise: 1 }] : []),
  ];
  const block = (head: string, lines: readonly string[]): string[] => [
    `${head} {`,
    ...lines.map((line) => `  ${line}`),
    '}',
  ];
  // A router lowers the TTL, so no host of another network can pose as a neighbour. Without any peer, keepalived would
  // use multicast.
  const receivers =
    peers.length > 0 ? peers.map((peer) => peer.address + (peer.isNeighbour ? ' min_ttl 255' : '')) : ['127.0.0.1'];
  return [
    ...block('global_defs', [
      'vrrp_version 3',
      'vrrp_priority -10',
      'max_auto_priority -1',
      'script_user root',
      'enable_script_security',
    ]),
    ...checks.flatMap(({ name, ...numbers }) =>
      block(`vrrp_script ${name}`, [
        `script ${run(`check ${name}`)}`,
        'timeout 8',
        ...Object.entries({ interval: 1, ...numbers }).map((entry) => entry.join(' ')),
      ]),
    ),
    ...block('vrrp_instance photoncloud', [
      'state BACKUP',
      `interface ${device}`,
      `virtual_router_id ${(Number.parseInt(sha256Hex(address).slice(0, 4), 16) % 255) + 1}`,
      `priority ${usualPriority + (isDraining ? weights.draining : 0)}`,
      'advert_int 0.3',
      `unicast_src_ip ${ip}`,
      'check_unicast_src',
      // After two holders, the remaining one then announces the address again.
      'higher_prio_send_advert true',
      ...block('unicast_peer', receivers),
      // With /32, the machine never uses it as the source of its own connections.
      ...block('virtual_ipaddress', [`${held.address}/32 dev ${held.device}`]),
      ...block(
        'track_script',
        checks.map(({ name }) => name),
      ),
      `notify ${run('changed')}`,
      ...(command ? [`notify_master_rx_lower_pri ${run('contest')}`] : []),
    ]),
    '',
  ].join('\n');
}

/**
 * Returns the script. In its directory, it keeps keepalived's `state`, `NAME.passed` for each check that last passed,
 * and the result of the command as `moved` or `failed`.
 */
export function keepalivedScript({
  address,
  caddyPort,
  command,
  controllerPort,
  held,
  peers,
  sidecarPort,
}: KeepalivedConfig): string {
  return `cd "\${0%/*}" || exit
export LC_ALL=C
peers=(${commandLine(peers.map((peer) => peer.address))})
command=(${commandLine(command ?? [])})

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
  printf 'GET / HTTP/1.0\\r\\nHost: %s\\r\\n\\r\\n' "$2" >&3
  while read -r line; do [[ $line == "$3"* ]] && return; done <&3
  return 1
} 2>/dev/null

within() { timeout "$1" bash "$0" "\${@:2}"; }
timed_out() { (($1 == 124)); }

# An overloaded proxy may not get to a check, but it still writes to its clients. The argument is one of its ports.
is_busy() {
  counters=($(ss -Hltnp "sport = :$1" | grep -oP 'pid=\\K\\d+' | sort -u | sed 's,.*,/proc/&/io,'))
  before=$(write_calls)
  sleep 1
  (($(write_calls) - before >= ${busyWriteCalls}))
}
write_calls() { echo $(($(sed -n 's/^syscw:\\(.*\\)/\\1 +/p' "\${counters[@]}" </dev/null) 0)); }

ask_caddy() { within "$1" request ${caddyPort} ${unroutedHost} '${routeErrorHeader}: ${noRoute}'; }

answers() {
  ask_caddy 3 && return
  timed_out $? && is_busy ${caddyPort}
}

sidecar() {
  within 3 request ${caddyPort} ${proxyCheck.host} ${proxyCheck.header}: && return
  timed_out $? || return
  is_busy ${sidecarPort ?? 0} && return
  # An overloaded Caddy may not have passed the request on.
  ask_caddy 1
  timed_out $? && is_busy ${caddyPort}
}

# The operator may have moved the port for health checks, so only silence there is a failure.
controller() {
  [[ $(ss -Hltn "sport = :${controllerPort ?? 0}") ]] || return
  within 2 request ${installPorts.controllerHealth} localhost HTTP/
  ! timed_out $? || within 2 request ${installPorts.otherControllerHealth} localhost HTTP/
}

receives() {
  for peer in "\${peers[@]}"; do
    said=$(timeout 1 bash -c ': <>"$0"' "/dev/tcp/$peer/${caddyPort}" 2>&1) || [[ $said == *refused* ]] && return
  done
  return 1
}

moves() { [[ ! -e failed || $(find failed -mmin +1) ]]; }

move() {
  # Of three or more nodes, the one that reaches no other is cut off, and must not attract the clients.
  ((\${#peers[@]} < 2)) || receives || return
  FLOATING_ADDRESS=${address} timeout -k 5 60 "\${command[@]}" >output 2>&1 && rm -f failed && touch moved && return
  echo "(exit code $?)" >>output
  mv output failed
  rm -f moved
}

# The command runs once more when that of the previous holder must have ended. Each run reads this file again.
hold() {
  while [[ $(ip -oneline address show to ${held.address}) ]]; do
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
  stat=($(</proc/$$/stat))
  started=$((stat[21] * 2 ** 22 + $$))
  {
    flock 8
    read -r newest <started
    ((started > newest)) || return
    echo "$started" >started
    rm -f moved
    echo "$3" >state.new && mv state.new state
  } 8>>started
  [[ $3 != MASTER || \${#command[@]} == 0 ]] || { flock 9 && hold; } 9>lock
}

# Another node has acted as the holder too, and may have moved the address.
contest() { touch contested; }

"$@"
`;
}
