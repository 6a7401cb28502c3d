// Renders the configuration of keepalived, and the script that it runs. Neither needs the agent (ADR 35).
// Guarantees: all nodes have the same priority while nothing is wrong, so a node that returns takes nothing over.
import { sha256Hex } from '#model/core/digest.ts';
import { noRoute, routeErrorHeader } from '#model/ingress/route-options.ts';
import type { KeepalivedConfig } from '#plan/core/node/keepalived-view.ts';
import { unroutedHost } from '#plan/explain/doctor/ingress.ts';
import { commandLine } from '#agent/processes/command-line.ts';

/** A node keeps the address in spite of these, unless another one is better. */
const weights = { controller: 10, draining: -20, sidecar: -40, moves: -40, receives: -80 };
const usualPriority = 200;

/** Returns the configuration. `script`: the path of the text of `keepalivedScript`. */
export function keepalivedConf(config: KeepalivedConfig, script: string): string {
  const { address, command, controllerPort, device, held, ip, isDraining, peers, sidecarPort } = config;
  // keepalived refuses a path through a symlink, such as /bin.
  const run = (step: string): string => `"/usr/bin/env bash '${script}' ${step}"`;
  const checks = [
    // Without a weight, a failure releases the address in any case.
    { name: 'answers', weight: 0, fall: 2, rise: 2 },
    // VRRP alone leaves the address with a node that sends, but receives nothing.
    ...(peers.length > 0 ? [{ name: 'receives', weight: weights.receives, fall: 2, rise: 1 }] : []),
    ...(sidecarPort === undefined ? [] : [{ name: 'sidecar', weight: weights.sidecar, fall: 5, rise: 1 }]),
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
        `script ${run(name)}`,
        'interval 1',
        'timeout 4',
        ...Object.entries(numbers).map((one) => one.join(' ')),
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
 * Returns the script. In its directory, it keeps keepalived's `state`, and the result of the command as `moved` or
 * `failed`.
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

answers() {
  exec 3<>/dev/tcp/127.0.0.1/${caddyPort} || exit
  printf 'GET / HTTP/1.0\\r\\nHost: ${unroutedHost}\\r\\n\\r\\n' >&3
  grep -qi '^${routeErrorHeader}: ${noRoute}' <&3
} 2>/dev/null

receives() {
  for peer in "\${peers[@]}"; do
    said=$(timeout 1 bash -c ': <>"$0"' "/dev/tcp/$peer/${caddyPort}" 2>&1) || [[ $said == *refused* ]] && return
  done
  return 1
}

listens() { [[ $(ss -Hltn "sport = :$1") ]]; }
controller() { listens ${controllerPort ?? 0}; }
sidecar() { listens ${sidecarPort ?? 0}; }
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
