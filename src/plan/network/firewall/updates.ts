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
import { moduleUsersOf, uidOf } from '#plan/network/ports/port-users.ts';

export const firewallKey = 'packet-filter';
const hostsKey = 'hosts-file';

/**
 * Returns the address of the DNS server and the range of virtual addresses, by which containers call services by name.
 * Returns undefined if the machine can't use the range, or if the write of its firewall rules has failed.
 */
export function namesOf({ firewall, waits }: Pick<NodeSnapshot, 'firewall' | 'waits'>): NodeSnapshot['names'] {
  const range = firewall && rangeOf(firewall);
  if (!firewall?.view.known || range === undefined) return undefined;
  const hasWriteFailed = waits.has(firewallKey) && firewall.view.value.written?.range !== range;
  return hasWriteFailed ? undefined : { dns: dnsAddressOf(range), range };
}

/**
 * Checks whether earlier rules may still lead to the sidecars, although names are off now: containers that were created
 * before have no other DNS server. `firewall`: undefined if the agent must leave it alone.
 */
export function mayHaveNames(firewall: FirewallSnapshot | undefined): boolean {
  const view = firewall?.view;
  return !view?.known || (view.value.table !== 'absent' && view.value.conflict === undefined);
}

/**
 * Checks whether containers must not be created yet, because the firewall rules for service names are not written. If
 * the kernel refuses those, containers need other DNS servers.
 */
export function areNamesUnproven({ names, firewall }: NodeSnapshot): boolean {
  return names !== undefined && firewall?.view.known === true && firewall.view.value.table === 'absent';
}

/**
 * Returns the state of the firewall if the agent can change it. Returns undefined if it is off or unreadable, its last
 * write has failed, or the node was deleted; nothing waits for rules then.
 */
function writableFirewallOf({ firewall, waits }: NodeSnapshot): FirewallView | undefined {
  return firewall?.view.known && !firewall.isNodeDeleted && !waits.has(firewallKey) ? firewall.view.value : undefined;
}

/** Returns the rule that this agent has written for a bridge. */
export function writtenRuleOf(snapshot: NodeSnapshot, bridge: string | undefined): BridgeRule | undefined {
  return writtenRulesOf(snapshot)?.bridges.find((candidate) => candidate.bridge === bridge);
}

/**
 * Checks whether a new container must not start yet, because its bridge has no rules: it would have neither names nor
 * protection.
 */
export function isFilterPending(snapshot: NodeSnapshot, { bridge }: UnitNetwork): boolean {
  return writableFirewallOf(snapshot) !== undefined && bridge !== undefined && !writtenRuleOf(snapshot, bridge);
}

/**
 * Checks whether sidecars must wait for the firewall: without rules, all users would reach the ports of their saved
 * configuration.
 */
export function isTablePending(snapshot: NodeSnapshot): boolean {
  return writableFirewallOf(snapshot)?.table === 'absent';
}

/**
 * Checks whether a service's sidecar must not get its new configuration yet, because that has a new private port
 * without a firewall rule: all users of the machine would reach it.
 */
export function arePortsPending(snapshot: NodeSnapshot, service: string): boolean {
  if (!writableFirewallOf(snapshot) || snapshot.trustLevel !== 'trusted' || !networksOf(snapshot)) return false;
  const configuredOrProtected = new Set([
    ...localAddressesIn(snapshot.mesh.files.get(service)?.config),
    ...privateSidecarPortsOf(snapshot).map(addressOf),
  ]);
  return portTableOf(snapshot)
    .filter(({ owner }) => owner.program === 'sidecar' && owner.assignment?.service === service)
    .some(
      (port) => port.access === 'private' && port.state !== 'refused' && !configuredOrProtected.has(addressOf(port)),
    );
}

/**
 * Checks whether a container on the host network must not start yet, because no written firewall rule has its cgroup:
 * the firewall would identify it by its Unix user instead of its service. False if the firewall can't be written.
 */
export function isHostFilterPending(
  { clusterId, nodeId, firewall, waits }: NodeSnapshot,
  { run, service }: Assignment,
): boolean {
  if (run?.network !== 'host' || !firewall?.view.known || !firewall.cgroups?.known || waits.has(firewallKey))
    return false;
  const serviceCgroup = firewall.cgroups.value.get(cgroupNameOf(tableOf(clusterId, nodeId), service));
  return !writtenRulesOf({ firewall })?.hostServices?.some(({ cgroup }) => cgroup.path === serviceCgroup?.path);
}

/**
 * Checks whether a new container must not start yet, because the sidecar of its service does not serve DNS yet.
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

/**
 * Returns why a container with `run.internal` or `run.isolated` may not start: the firewall is off or
 * has failed, or its rule is not written yet. Returns undefined if it may start.
 */
function internalGate(snapshot: NodeSnapshot, assignment: Assignment): Reason | undefined {
  const { internal, isolated } = assignment.run ?? {};
  if (!internal && !isolated) return undefined;
  const { firewall, waits } = snapshot;
  if (!firewall) return reasonOf('internal_open', { problem: 'mesh.packet_filter is false' });
  if (!firewall.view.known) return reasonOf('internal_open', { problem: firewall.view.reason });
  const network = containerNetworkOf(snapshot, assignment);
  if (network && network.bridge === undefined)
    return reasonOf('internal_open', { problem: "the agent does not see Docker's bridges" });

  const rule = firewall.view.value.table === 'absent' ? undefined : writtenRuleOf(snapshot, network?.bridge);
  if ((!internal || rule?.isInternal) && (!isolated || rule?.isIsolated)) return undefined;

  const failed = waits.get(firewallKey);
  return failed
    ? reasonOf('internal_open', { problem: failed.message })
    : reasonOf('network_pending', { service: assignment.service });
}

/**
 * Returns why a container must wait for the firewall's rule about the cloud's metadata service; undefined if it may
 * start. A container that asks for access waits while its bridge is about to be opened. Any other waits while its
 * bridge is still open.
 */
function metadataGate(snapshot: NodeSnapshot, assignment: Assignment): Reason | undefined {
  const { run, service } = assignment;
  const view = snapshot.firewall?.view;
  const bridge = containerNetworkOf(snapshot, assignment)?.bridge;
  if (!view?.known || bridge === undefined) return undefined;
  const isOpen = writtenRuleOf(snapshot, bridge)?.hasMetadata === true;
  const willOpen = (): boolean =>
    snapshot.trustLevel === 'trusted' && !!writableFirewallOf(snapshot) && reachesMetadata(snapshot, service);
  const mustWait = run?.cloud_metadata ? !isOpen && willOpen() : isOpen;
  return mustWait ? reasonOf('network_pending', { service }) : undefined;
}

/**
 * Returns why the agent can't read or write the firewall; undefined if it can. Also undefined for an agent without
 * root, which is not expected to.
 */
export function filterFailureOf({ firewall, waits }: NodeSnapshot): string | undefined {
  if (firewall?.agentUid !== 0) return undefined;
  return firewall.view.known ? waits.get(firewallKey)?.message : firewall.view.reason;
}

/**
 * Returns why an app that runs as a process of the machine must not start: without the firewall's rules, it could call
 * as another service. Applies only if the agent runs as root. A process that runs as root ignores a failed firewall, as
 * no rule would restrict it, but still waits for a pending one.
 */
function processGate(snapshot: NodeSnapshot, assignment: Assignment): Reason | undefined {
  const abilities = appAbilitiesOf(assignment);
  if (!abilities?.usesMachineUsers || abilities.isModule || snapshot.firewall?.agentUid !== 0) return undefined;
  const problem = processUserOf(snapshot.processUsers, assignment) === 'root' ? undefined : filterFailureOf(snapshot);
  if (problem !== undefined) return reasonOf('process_unisolated', { problem });
  return isTablePending(snapshot) ? reasonOf('network_pending', { service: assignment.service }) : undefined;
}

/**
 * Returns why the WebAssembly module of a service must not start: it has sockets, and only the firewall's rule for its
 * user keeps it from the other ports of the machine.
 */
function moduleGate(snapshot: NodeSnapshot, assignment: Assignment): Reason | undefined {
  if (!appAbilitiesOf(assignment)?.isModule || assignment.job) return undefined;
  const { firewall, waits } = snapshot;
  const unconfined = (problem: string): Reason => reasonOf('module_unconfined', { problem });
  if (!firewall) return unconfined('mesh.packet_filter is false');
  if (!firewall.view.known) return unconfined(firewall.view.reason);
  const uid = uidOf(snapshot, assignment);
  if (uid === undefined || !moduleUsersOf(snapshot).includes(uid)) return unconfined('it has no user of its own');
  if (firewall.view.value.table !== 'absent' && writtenRulesOf(snapshot)?.moduleUids?.includes(uid)) return undefined;

  const failed = waits.get(firewallKey);
  return failed ? unconfined(failed.message) : reasonOf('network_pending', { service: assignment.service });
}

/** Returns why an app must wait for the firewall rules that confine it; undefined if it may start. */
export function filterGate(snapshot: NodeSnapshot, assignment: Assignment): Reason | undefined {
  return (
    processGate(snapshot, assignment) ??
    moduleGate(snapshot, assignment) ??
    internalGate(snapshot, assignment) ??
    metadataGate(snapshot, assignment)
  );
}

/**
 * Returns why an instance must not start yet: it may get no calls until the agent has seen its database, and the
 * written firewall rules do not block it. Returns undefined if it may start.
 */
export function closingGate(snapshot: NodeSnapshot, instance: LocalInstance): Reason | undefined {
  const rules = writableFirewallOf(snapshot)?.written?.rules;
  if (!rules || !lacksClosing(snapshot, instance, rules)) return undefined;
  return reasonOf('network_pending', { service: instance.assignment.service });
}

/**
 * Returns the problem of the node's firewall, if any: `isolation_off` if the agent can't read or write it, or can't use
 * cgroups; `names_off` if another network of the machine overlaps the virtual addresses of services.
 */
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

/**
 * Plans the node's nftables table, Docker's chains, and the services' lines in the hosts file: writes what differs from
 * the desired state, and removes the table and the lines from a deleted node. Plans no table while the agent has no
 * state yet, and changes the hosts file only with a trusted store or on a deleted node.
 */
export function planFirewall(snapshot: NodeSnapshot, instances: readonly LocalInstance[]): Steps {
  const { firewall, trustLevel } = snapshot;
  const actions = planDockerRule(snapshot);
  if (firewall?.isNodeDeleted) actions.push(...planRulesRemoval(snapshot, firewall));
  else if (firewall && trustLevel !== 'waiting') actions.push(...planRulesWrite(snapshot, firewall, instances));

  const hosts =
    firewall && (trustLevel === 'trusted' || firewall.isNodeDeleted) ? hostsText(snapshot, firewall) : undefined;
  if (hosts !== undefined && hosts !== firewall?.hosts.text)
    actions.push({ kind: 'write_hosts', key: hostsKey, content: hosts, reason: 'addresses of services have changed' });
  return { actions, blocked: [] };
}

/**
 * Plans to write the firewall's rules if they differ from the desired ones, or if another program has changed them.
 * Without a trusted store, the base rules stay as they were last written; only those for blocked apps and for calls
 * between containers are computed again.
 */
function planRulesWrite(
  snapshot: NodeSnapshot,
  firewall: FirewallSnapshot,
  instances: readonly LocalInstance[],
): NodeAction[] {
  if (!firewall.view.known) return [];
  const { isLocal: isRangeLocal, table, written } = firewall.view.value;
  // Rules from the saved desired state are better than none.
  const mayChange = snapshot.trustLevel === 'trusted' || snapshot.isFromLastBoot || (table === 'absent' && !written);
  const baseRules = (mayChange ? desiredRulesOf(snapshot, firewall) : undefined) ?? written?.rules;
  if (!baseRules) return [];

  // Until the store has listed the instances, a new table would end the calls between machines.
  const isFromPreviousAgent = table !== 'absent' && !written;
  if (isFromPreviousAgent && firewall.local?.isListed === false) return [];

  const range = rangeOf(firewall);
  // Only the base rules ensure that packets from a bridge are those of its service.
  const guardedBridges = new Set<string | undefined>(baseRules.bridges.map(({ bridge }) => bridge));
  const networks = (networksOf(snapshot) ?? []).filter(({ bridge }) => guardedBridges.has(bridge));
  const rules = {
    ...baseRules,
    closedApps: closedAppsOf(snapshot, instances),
    localCalls: localCallRulesOf(snapshot, firewall, { networks, work: instances, hasNames: range !== undefined }),
  };
  const isSame = sameJson(rules, written?.rules);
  if (isSame && table === 'current' && (range === undefined || isRangeLocal)) return [];

  const rewriteReason = isSame ? 'another program changed them' : 'services here have changed';
  const reason = written ? rewriteReason : 'the agent has started';
  return [{ kind: 'write_packet_filter', key: firewallKey, rules, ...(range !== undefined && { range }), reason }];
}

/** Plans to remove the firewall table of a deleted node, once none of its apps runs any more. */
function planRulesRemoval(snapshot: NodeSnapshot, { range, view }: FirewallSnapshot): NodeAction[] {
  if (!view.known || view.value.table === 'absent' || !isIdle(snapshot)) return [];
  return [{ kind: 'remove_packet_filter', key: firewallKey, range, reason: 'the node was removed from the cluster' }];
}

/** Checks whether certainly no container or process runs: false while an enabled engine does not respond. */
function isIdle({ engines }: NodeSnapshot): boolean {
  return Object.values(engines).every(
    (engine) => !engine || (engine.known && engine.value.every(({ state }) => state !== 'running')),
  );
}

/**
 * Returns the desired hosts file: the current one, with one line for each service's virtual address in the agent's
 * block. The block is removed if names are off.
 */
function hostsText({ clusterId, nodeId }: NodeSnapshot, firewall: FirewallSnapshot): string {
  const { addresses, hosts } = firewall;
  const named = hosts.hasNames && rangeOf(firewall) !== undefined ? [...addresses] : [];
  const services = named
    .filter(([name]) => parseCalledName(name).port === undefined)
    .sort(([a], [b]) => (a < b ? -1 : 1));
  const lines = services.map(([service, address]) => `${address} ${service}.mesh ${service}.${clusterId}.mesh`);
  return hostsAfter(hosts.text, tableOf(clusterId, nodeId), lines);
}
