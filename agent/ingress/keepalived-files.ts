// Renders the configuration of keepalived, and the script that it runs. Neither needs the agent (ADR 35).
// Guarantees: all nodes have the same priority while nothing is wrong, so a node that returns takes nothing over. No
// check releases the address by itself, so one node keeps it even if all fail. A check that hangs has failed.
import { embed } from '#model/core/embed.ts';
import { withVariables } from '#model/core/shell-word.ts';
import { sha256Hex } from '#model/core/digest.ts';
import { proxyCheck } from '#model/ingress/proxy-check.ts';
import { noRoute, routeErrorHeader, unroutedHost } from '#model/ingress/route-options.ts';
import { installPorts } from '#model/install/installation.ts';
import type { KeepalivedConfig } from '#plan/core/node/keepalived-view.ts';
import { busyWriteCalls } from '#platform/system/hangs.ts';

const steps = embed(import.meta, './keepalived-steps.sh');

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

/** Returns the script with the settings of this node. */
export function keepalivedScript(config: KeepalivedConfig): string {
  return withVariables(steps, {
    address: config.address,
    held_address: config.held.address,
    peers: config.peers.map((peer) => peer.address),
    command: config.command ?? [],
    caddy_port: config.caddyPort,
    sidecar_port: config.sidecarPort ?? 0,
    controller_port: config.controllerPort ?? 0,
    health_port: installPorts.controllerHealth,
    other_health_port: installPorts.otherControllerHealth,
    unrouted_host: unroutedHost,
    no_route_header: `${routeErrorHeader}: ${noRoute}`,
    check_host: proxyCheck.host,
    check_header: proxyCheck.header,
    busy_write_calls: busyWriteCalls,
  });
}
