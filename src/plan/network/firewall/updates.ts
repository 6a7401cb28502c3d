// Plans when a node writes its firewall, and which containers and sidecars must wait for the rules. Pure.
// Guarantees: what is unknown keeps its rules. Without a trusted store the rules stay as they are, and are restored if
// another program removes them. They are removed only after the node was, and when nothing of it runs any more. A
// private port has its rules before a sidecar opens it. Only rules that this run of the agent has written let anything
// start.
import { parseCalledName } from '#model/core/address.ts';
import { appAbilitiesOf } from '#model/core/drivers.ts';
import type { Assignment } from '#model/core/generated.ts';
import { type Reason, reasonOf } from '#model/explain/reasons.ts';
import { dnsAddressOf } from '#model/network/service-range.ts';
import type { LocalInstance, Steps } from '#plan/core/node/local-instance.ts';
import type { UnitNetwork } from '#plan/core/unit.ts';
import { containerNetworkOf } from '#plan/network/addresses/service-addresses.ts';
import {
  downAfterExits,
  meshKey,
  meshProcessOf,
  type NodeAction,
  type NodeSnapshot,
  writtenRulesOf,
} from '#plan/core/node/snapshot.ts';
import { processUserOf } from '#plan/grants/process-users.ts';
import { closedAppsOf, lacksClosing } from './closed-apps.ts';
import { cgroupNameOf, tableOf } from './table-names.ts';
import { hostsAfter } from './hosts-file.ts';
import { planDockerRule, localCallRulesOf } from './local-calls.ts';
import { desiredRulesOf, networksOf, rangeOf } from './desired-rules.ts';
import { reachesMetadata } from './cloud-metadata.ts';
import type { FirewallView, FirewallSnapshot } from '#plan/core/node/network-view.ts';
import { sameJson } from '#model/core/json.ts';
import type { BridgeRule } from '#plan/core/node/firewall-rules.ts';
import { localAddressesIn } from '#plan/core/node/sidecar-config.ts';
import { addressOf, portTableOf, privateSidecarPortsOf } from '#plan/network/ports/port-table.ts';

export const firewallKey = 'packet-filter';
const hostsKey = 'hosts-file';

/** Returns the DNS server and the virtual addresses, while containers can use them. */
export function namesOf({ firewall, waits }: Pick<NodeSnapshot, 'firewall' | 'waits'>): NodeSnapshot['names'] {
  const range = firewall && rangeOf(firewall);
  if (!firewall?.view.known || range === undefined) return undefined;
  const isRefused = waits.has(firewallKey) && firewall.view.value.written?.range !== range;
  return isRefused ? undefined : { dns: dnsAddressOf(range), range };
}

/**
 * Checks whether earlier rules may still lead to the sidecars, although names are off now: containers that were created
 * before have no other DNS server. `firewall`: undefined if the agent must leave it alone.
 */
export function mayHaveNames(firewall: FirewallSnapshot | undefined): boolean {
  const view = firewall?.view;
  return !view?.known || (view.value.table !== 'absent' && view.value.conflict === undefined);
}

/** Checks whether containers must not be created yet: if the kernel refuses the rules, they need other DNS servers. */
export function areNamesUnproven({ names, firewall }: NodeSnapshot): boolean {
  return names !== undefined && firewall?.view.known === true && firewall.view.value.table === 'absent';
}

/**
 * Returns the firewall, if the agent can change it. Otherwise the node has a condition, and nothing waits for rules.
 */
function workingFilter({ firewall, waits }: NodeSnapshot): FirewallView | undefined {
  return firewall?.view.known && !firewall.isNodeDeleted && !waits.has(firewallKey) ? firewall.view.value : undefined;
}

/** Returns the rule that this agent has written for a bridge. */
function writtenRuleOf(snapshot: NodeSnapshot, bridge: string | undefined): BridgeRule | undefined {
  return writtenRulesOf(snapshot)?.bridges.find((candidate) => candidate.bridge === bridge);
}

/**
 * Checks whether a new container must not start yet, because its bridge has no rules: it would have neither names nor
 * protection.
 */
export function isFilterPending(snapshot: NodeSnapshot, { bridge }: UnitNetwork): boolean {
  return workingFilter(snapshot) !== undefined && bridge !== undefined && !writtenRuleOf(snapshot, bridge);
}

/**
 * Checks whether sidecars must wait for the firewall: without rules, all users would reach the ports of their saved
 * configuration.
 */
export function isTablePending(snapshot: NodeSnapshot): boolean {
  return workingFilter(snapshot)?.table === 'absent';
}

/**
 * Checks whether the sidecar must not get new local ports of a service yet, because all users of the machine would
 * reach them.
 */
export function arePortsPending(snapshot: NodeSnapshot, service: string): boolean {
  if (!workingFilter(snapshot) || snapshot.trustLevel !== 'trusted' || !networksOf(snapshot)) return false;
  const known = new Set([
    ...localAddressesIn(snapshot.mesh.files.get(service)?.config),
    ...privateSidecarPortsOf(snapshot).map(addressOf),
  ]);
  return portTableOf(snapshot)
    .filter(({ owner }) => owner.program === 'sidecar' && owner.assignment?.service === service)
    .some((port) => port.access === 'private' && port.state !== 'refused' && !known.has(addressOf(port)));
}

/**
 * Checks whether a container on the host network must not start yet, because no rule has its cgroup: it would count as
 * its user.
 */
export function isHostFilterPending(
  { clusterId, nodeId, firewall, waits }: NodeSnapshot,
  { run, service }: Assignment,
): boolean {
  if (run?.network !== 'host' || !firewall?.view.known || !firewall.cgroups?.known || waits.has(firewallKey))
    return false;
  const own = firewall.cgroups.value.get(cgroupNameOf(tableOf(clusterId, nodeId), service));
  return !writtenRulesOf({ firewall })?.hostServices?.some(({ cgroup }) => cgroup.path === own?.path);
}

/**
 * Checks whether a new container must not start yet, because the sidecar of its service does not respond DNS queries.
 * If that sidecar fails, the node has a condition, and the container starts without names.
 */
export function isSidecarPending(snapshot: NodeSnapshot, service: string): boolean {
  // The sidecar of a whole node already runs, and learns of a service while its container is created.
  return snapshot.names !== undefined && snapshot.mesh.isolation !== 'node' && isSidecarStarting(snapshot, service);
}

/** Checks whether the sidecar does not serve a service yet, and has not failed. */
export function isSidecarStarting({ mesh, waits }: NodeSnapshot, service: string): boolean {
  if (mesh.served.has(service) || !mesh.processes.known) return false;
  const process = meshProcessOf(mesh.isolation, service);
  const isDown = (mesh.processes.value.get(process)?.failures ?? 0) >= downAfterExits;
  return !isDown && !waits.has(`process/${process}`) && !waits.has(meshKey(service));
}

/** Returns why a container with `run.internal` must not start: without its rule, it would reach other networks. */
function internalGate(snapshot: NodeSnapshot, assignment: Assignment): Reason | undefined {
  if (!assignment.run?.internal) return undefined;
  const { firewall, waits } = snapshot;
  if (!firewall) return reasonOf('internal_open', { problem: 'mesh.packet_filter is false' });
  if (!firewall.view.known) return reasonOf('internal_open', { problem: firewall.view.reason });
  const network = containerNetworkOf(snapshot, assignment);
  if (network && network.bridge === undefined)
    return reasonOf('internal_open', { problem: "the agent does not see Docker's bridges" });
  if (firewall.view.value.table !== 'absent' && writtenRuleOf(snapshot, network?.bridge)?.isInternal) return undefined;
  const failed = waits.get(firewallKey);
  return failed
    ? reasonOf('internal_open', { problem: failed.message })
    : reasonOf('network_pending', { service: assignment.service });
}

/**
 * Returns why a container must wait: its bridge is still open to the metadata service for other instances, or not yet
 * for this one.
 */
function metadataGate(snapshot: NodeSnapshot, assignment: Assignment): Reason | undefined {
  const { run, service } = assignment;
  const view = snapshot.firewall?.view;
  const bridge = containerNetworkOf(snapshot, assignment)?.bridge;
  if (!view?.known || bridge === undefined) return undefined;
  const isOpen = writtenRuleOf(snapshot, bridge)?.hasMetadata === true;
  const willOpen = (): boolean =>
    snapshot.trustLevel === 'trusted' && !!workingFilter(snapshot) && reachesMetadata(snapshot, service);
  return (run?.cloud_metadata ? !isOpen && willOpen() : isOpen) ? reasonOf('network_pending', { service }) : undefined;
}

/**
 * Returns why an agent that runs as root fails to load its firewall rules. An agent without root never could load them.
 */
export function filterFailureOf({ firewall, waits }: NodeSnapshot): string | undefined {
  if (firewall?.agentUid !== 0) return undefined;
  return firewall.view.known ? waits.get(firewallKey)?.message : firewall.view.reason;
}

/**
 * Returns why a process must not start: without the rules, it could call as another service. No rule keeps root from
 * that.
 */
function processGate(snapshot: NodeSnapshot, assignment: Assignment): Reason | undefined {
  const abilities = appAbilitiesOf(assignment);
  if (!abilities?.usesMachineUsers || abilities.isModule || snapshot.firewall?.agentUid !== 0) return undefined;
  const problem = processUserOf(snapshot.processUsers, assignment) === 'root' ? undefined : filterFailureOf(snapshot);
  if (problem !== undefined) return reasonOf('process_unisolated', { problem });
  return isTablePending(snapshot) ? reasonOf('network_pending', { service: assignment.service }) : undefined;
}

/** Returns why a start must wait for the firewall rules that confine the app. Every start waits for them. */
export function filterGate(snapshot: NodeSnapshot, assignment: Assignment): Reason | undefined {
  return processGate(snapshot, assignment) ?? internalGate(snapshot, assignment) ?? metadataGate(snapshot, assignment);
}

/** Returns why a start must wait: the container would get calls before the agent has seen its database. */
export function closingGate(snapshot: NodeSnapshot, work: LocalInstance): Reason | undefined {
  const rules = workingFilter(snapshot)?.written?.rules;
  if (!rules || !lacksClosing(snapshot, work, rules)) return undefined;
  return reasonOf('network_pending', { service: work.assignment.service });
}

/** Returns what is open on this node, or does not work. */
export function filterProblem({
  firewall,
  waits,
}: Pick<NodeSnapshot, 'firewall' | 'waits'>): Reason<'isolation_off' | 'names_off'> | undefined {
  if (!firewall) return undefined;
  const { range, view } = firewall;
  if (!view.known) return reasonOf('isolation_off', { problem: view.reason });
  const failed = waits.get(firewallKey);
  if (failed) return reasonOf('isolation_off', { problem: failed.message });
  if (firewall.cgroups?.known === false) return reasonOf('isolation_off', { problem: firewall.cgroups.reason });
  return view.value.conflict === undefined ? undefined : reasonOf('names_off', { range, network: view.value.conflict });
}

/** Writes the table and the hosts file if they differ from the desired ones; removes them from a deleted node. */
export function planFirewall(snapshot: NodeSnapshot, work: readonly LocalInstance[]): Steps {
  const { firewall, trustLevel } = snapshot;
  const actions = planDockerRule(snapshot);
  if (firewall?.isNodeDeleted) actions.push(...stepsOfRemoval(snapshot, firewall));
  else if (firewall && trustLevel !== 'waiting') actions.push(...stepsOfRules(snapshot, firewall, work));
  const hosts =
    firewall && (trustLevel === 'trusted' || firewall.isNodeDeleted) ? hostsText(snapshot, firewall) : undefined;
  if (hosts !== undefined && hosts !== firewall?.hosts.text)
    actions.push({ kind: 'write_hosts', key: hostsKey, content: hosts, reason: 'addresses of services have changed' });
  return { actions, blocked: [] };
}

/** Plans to write the firewall's rules if they differ from the desired ones, or another program has changed them. */
function stepsOfRules(
  snapshot: NodeSnapshot,
  firewall: FirewallSnapshot,
  work: readonly LocalInstance[],
): NodeAction[] {
  if (!firewall.view.known) return [];
  const { isLocal, table, written } = firewall.view.value;
  // Rules from the saved desired state are better than none.
  const mayChange = snapshot.trustLevel === 'trusted' || snapshot.isFromLastBoot || (table === 'absent' && !written);
  const others = (mayChange ? desiredRulesOf(snapshot, firewall) : undefined) ?? written?.rules;
  // The table of a previous agent stays. Without the instances, a new one would end the calls between machines.
  if (!others || (table !== 'absent' && !written && firewall.local?.isListed === false)) return [];
  const range = rangeOf(firewall);
  // Only the other rules make a bridge prove its service.
  const guarded = new Set<string | undefined>(others.bridges.map(({ bridge }) => bridge));
  const networks = (networksOf(snapshot) ?? []).filter(({ bridge }) => guarded.has(bridge));
  const rules = {
    ...others,
    closedApps: closedAppsOf(snapshot, work),
    localCalls: localCallRulesOf(snapshot, firewall, { networks, work, hasNames: range !== undefined }),
  };
  const isSame = sameJson(rules, written?.rules);
  if (isSame && table === 'current' && (range === undefined || isLocal)) return [];
  const reason = !written
    ? 'the agent has started'
    : isSame
      ? 'another program changed them'
      : 'services here have changed';
  return [{ kind: 'write_packet_filter', key: firewallKey, rules, ...(range !== undefined && { range }), reason }];
}

function stepsOfRemoval(snapshot: NodeSnapshot, { range, view }: FirewallSnapshot): NodeAction[] {
  if (!view.known || view.value.table === 'absent' || !isIdle(snapshot)) return [];
  return [{ kind: 'remove_packet_filter', key: firewallKey, range, reason: 'the node was removed from the cluster' }];
}

function isIdle({ engines }: NodeSnapshot): boolean {
  return Object.values(engines).every(
    (engine) => !engine || (engine.known && engine.value.every(({ state }) => state !== 'running')),
  );
}

function hostsText({ clusterId, nodeId }: NodeSnapshot, firewall: FirewallSnapshot): string {
  const { addresses, hosts } = firewall;
  const named = hosts.hasNames && rangeOf(firewall) !== undefined ? [...addresses] : [];
  const services = named
    .filter(([name]) => parseCalledName(name).port === undefined)
    .sort(([a], [b]) => (a < b ? -1 : 1));
  const lines = services.map(([service, address]) => `${address} ${service}.mesh ${service}.${clusterId}.mesh`);
  return hostsAfter(hosts.text, tableOf(clusterId, nodeId), lines);
}
