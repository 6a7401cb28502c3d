// Decides how this node runs keepalived for the floating address, and what it reports about that (ADR 35). Pure.
// Guarantees: needs only the last known ingress record, so nothing changes while the store is unreachable. A change of
// peers or of a drain reloads keepalived, and only another address or interface restarts it.
import { numberOfAddress } from '#model/core/address.ts';
import type { NodeReport } from '#model/core/generated.ts';
import { sameJson } from '#model/core/json.ts';
import { timestamp } from '#model/core/time.ts';
import { explain, type Reason, reasonOf } from '#model/explain/reasons.ts';
import { caddyAddressesOf } from '#model/ingress/routes.ts';
import { installPorts } from '#model/install/installation.ts';
import type { KeepalivedConfig } from '#plan/core/node/keepalived-view.ts';
import type { Steps } from '#plan/core/node/local-instance.ts';
import { downAfterExits, type NodeAction, type NodeSnapshot } from '#plan/core/node/snapshot.ts';
import { addressCountOf, parseSubnet } from '#plan/core/subnet.ts';
import { portOf } from '#plan/network/addresses/service-addresses.ts';
import { secureAddress } from './https.ts';

export const keepalivedKey = 'keepalived';

/** VRRP needs an address even if a command moves the real one. This one reaches no network. */
const placeholderAddress = { address: '127.0.0.112', device: 'lo' };

/** Longer than the agent of a removed peer needs to stop its keepalived. */
const keepPeersMs = 60_000;

/** Returns the peers that must get advertisements, each with the time when the ingress record last had it. */
export function recentPeers(
  before: ReadonlyMap<string, number>,
  peers: readonly string[],
  nowMs: number,
): Map<string, number> {
  return new Map([
    ...[...before].filter(([, atMs]) => nowMs - atMs < keepPeersMs),
    ...peers.map((peer) => [peer, nowMs] as const),
  ]);
}

/** Checks whether an address can be that of a host in a network such as `10.0.0.1/24`. */
function isHostIn(address: string, cidr: string): boolean {
  const { base = 0, prefix = 32 } = parseSubnet(cidr) ?? {};
  const offset = numberOfAddress(address) - base;
  return offset > 0 && offset < addressCountOf(prefix) - 1;
}

/** Returns the port at which Caddy serves plain HTTP at each address of the machine. */
export function plainPortOf(listen: readonly string[]): number | undefined {
  const ports = listen.filter((address) => /^(0\.0\.0\.0|\[::\])?:\d+$/.test(address)).map(portOf);
  return ports.find((port) => port === installPorts.routes || !secureAddress(listen));
}

/** `outside`: the address is not for this node. `problem`: it is, but the operator must change something. */
type Desired = { config: KeepalivedConfig } | { outside: true } | { problem: string };

/**
 * Returns the configuration of keepalived for the floating address, or why this node cannot hold it. Undefined if it
 * needs none.
 */
function desiredOf({ caddy, keepalived }: NodeSnapshot): Desired | undefined {
  const { table } = caddy;
  if (!table?.floating || !keepalived || keepalived.isRefused || caddy.mode === 'off') return undefined;
  const { address, controller_port: controllerPort, ip, is_draining: isDraining = false } = table.floating;
  const { command, leftPeers, networks } = keepalived;
  const lan = command ? undefined : networks.find(({ cidr, isEthernet }) => isEthernet && isHostIn(address, cidr));
  if (!command && !lan) return { outside: true };
  if (lan && networks.some(({ cidr }) => cidr.startsWith(`${address}/`) && cidr !== `${address}/32`))
    return { problem: 'it is one of the own addresses of this machine' };
  const caddyPort = plainPortOf(caddyAddressesOf(table, caddy));
  if (caddyPort === undefined)
    return { problem: 'caddy.listen has no port for plain HTTP at all addresses, such as :80' };
  const device = networks.find(({ cidr }) => cidr.startsWith(`${ip}/`))?.device;
  if (device === undefined)
    return { problem: `VRRP needs the node's address, ${ip}, as an IPv4 address of a connected interface` };
  const peers = [...new Set([...table.floating.peers, ...leftPeers])]
    .filter((peer) => peer !== ip && !peer.includes(':'))
    .map((peer) => ({
      address: peer,
      isNeighbour: lan !== undefined && [ip, peer].every((address) => isHostIn(address, lan.cidr)),
    }));
  const held = lan ? { address, device: lan.device } : placeholderAddress;
  return {
    config: {
      address,
      held,
      ip,
      device,
      peers,
      caddyPort,
      sidecarPort: table.routes[0] && portOf(table.routes[0].upstream_addr),
      controllerPort,
      isDraining,
      command,
    },
  };
}

/**
 * Plans the next step towards the desired keepalived of this node: start, reload or stop it, or wait after a crash. It
 * plans nothing while the process, the ingress table or the trust in the store is unknown.
 */
export function planKeepalived(snapshot: NodeSnapshot): Steps {
  const { caddy, keepalived, trustLevel } = snapshot;
  const key = keepalivedKey;
  const stepsOf = (...actions: NodeAction[]): Steps => ({ actions, blocked: [] });
  if (!keepalived?.process.known || trustLevel === 'waiting' || (!caddy.table && caddy.tableUnknown)) return stepsOf();
  const { failures, retryAtMs = 0, state } = keepalived.process.value;
  const desired = desiredOf(snapshot);
  if (!desired || !('config' in desired))
    return state === 'absent'
      ? stepsOf()
      : stepsOf({ kind: 'stop_keepalived', key, reason: 'this node may hold no floating address' });
  const { config } = desired;
  if (state === 'running') {
    const { address, held } = config;
    if (!sameJson(keepalived.started, { address, held }))
      return stepsOf({ kind: 'stop_keepalived', key, reason: 'its address has changed' });
    return sameJson(keepalived.loaded, config)
      ? stepsOf()
      : stepsOf({ kind: 'reload_keepalived', key, config, reason: 'its peers may differ' });
  }
  const remainingMs = retryAtMs - snapshot.monotonicMs;
  if (remainingMs > 0) {
    const exited = explain('crashed', { problem: 'keepalived exited', failures });
    return { actions: [], blocked: [{ key, ...exited, retryAt: snapshot.nowMs + remainingMs }] };
  }
  const checksAddress = !config.command && !caddy.table?.floating?.is_claimed;
  const reason = state === 'exited' ? 'it exited' : 'the cluster has a floating address';
  return stepsOf({ kind: 'start_keepalived', key, config, checksAddress, reason });
}

/** Returns why this node cannot hold the floating address until the operator acts. */
export function keepalivedProblem(
  snapshot: NodeSnapshot,
): Reason<'floating_command_failed' | 'floating_failed' | 'floating_in_use'> | undefined {
  const desired = desiredOf(snapshot);
  const { keepalived, waits } = snapshot;
  const address = snapshot.caddy.table?.floating?.address;
  if (!desired || 'outside' in desired || address === undefined || !keepalived?.process.known) return undefined;
  if ('problem' in desired) return reasonOf('floating_failed', { address, problem: desired.problem });
  const { failures = 0, state } = keepalived.process.value;
  const wait = state === 'running' ? undefined : waits.get(`${keepalivedKey}/${address}`);
  if (wait)
    return wait.code === 'conflict'
      ? reasonOf('floating_in_use', { address })
      : reasonOf('floating_failed', { address, problem: wait.message });
  if (failures >= downAfterExits)
    return reasonOf('floating_failed', { address, problem: 'keepalived exits repeatedly' });
  return keepalived.failure === undefined
    ? undefined
    : reasonOf('floating_command_failed', { address, output: keepalived.failure });
}

/**
 * Returns what the node reports about the floating address: whether it holds it, is a standby, is outside its subnet,
 * or waits. It is `moving` while it has the address but its command has not moved it yet. While the processes are
 * unknown, the previous report stays.
 */
export function floatingReport(snapshot: NodeSnapshot, before: NodeReport['floating']): NodeReport['floating'] {
  const desired = desiredOf(snapshot);
  const { keepalived } = snapshot;
  const address = snapshot.caddy.table?.floating?.address;
  if (!desired || !keepalived || address === undefined) return undefined;
  if (!keepalived.process.known) return before;
  const { command, hasAddress, isFit, isMoved, process, started } = keepalived;
  const isCurrent = started?.address === address;
  const isHeld = isCurrent && hasAddress;
  const isStandby = isCurrent && process.value.state === 'running' && isFit;
  const stateWithoutAddress = isStandby ? 'standby' : 'outside' in desired ? 'outside' : 'waiting';
  const state = isHeld ? (command && !isMoved ? 'moving' : 'holding') : stateWithoutAddress;
  return before?.address === address && before.state === state
    ? before
    : { address, state, since: timestamp(snapshot.nowMs) };
}
