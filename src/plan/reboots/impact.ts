// What the reboot of a node interrupts, and what forbids it. Pure.
import { type Advice, advise, commandFor } from '#model/core/advice.ts';
import { desiredOf } from '#model/apps/defaults.ts';
import { PhotonError } from '#model/core/errors.ts';
import type { Node, ServiceInstance } from '#model/core/generated.ts';
import { whyStillOnNode, type LeftOver } from '#plan/placement/drain.ts';
import type { ClusterTables } from '#plan/core/cluster/snapshot.ts';
import { forbidsReboot } from './record.ts';
import type { RollingReboot } from '#model/core/generated.ts';

export type RebootStep = RollingReboot['steps'][number];

/** A member of the store with a vote. `hosts`: of its URLs. */
export interface Voter {
  hosts: string[];
  isHealthy: boolean;
  /** Absent if it was not asked, or does not respond. */
  version?: string;
}

export function runsOn({ hosts }: Voter, { hostname = '', ip }: Node): boolean {
  return hosts.includes(ip) || hosts.includes(hostname);
}

/**
 * Returns the hosts of the members that are down; undefined if most seem to be. Then either the store is down, or the
 * caller cannot reach the members at their own addresses, as behind a proxy.
 */
export function downMembersOf(voters: readonly Voter[]): string[] | undefined {
  const down = voters.filter(({ isHealthy }) => !isHealthy);
  return down.length < voters.length / 2 ? down.flatMap(({ hosts }) => hosts.slice(0, 1)).sort() : undefined;
}

/** Checks whether the store loses its quorum while this node is down. */
export function stopsStore(voters: readonly Voter[], node: Node): boolean {
  const others = voters.filter((voter) => !runsOn(voter, node));
  return others.length < voters.length && others.filter(({ isHealthy }) => isHealthy).length <= voters.length / 2;
}

/** Returns the instances of a service that get calls. */
export function readyInstancesOf({ instances, liveness }: ClusterTables, service: string): ServiceInstance[] {
  return [...(instances.get(service)?.values() ?? [])].flatMap(({ record }) =>
    record.state === 'ready' && desiredOf(record) === 'running' && !record.job && liveness.has(record.node_id)
      ? record
      : [],
  );
}

/** Returns the services that lose all their ready instances if these stop. */
export function downWithout(tables: ClusterTables, stopped: readonly LeftOver[]): string[] {
  return [...Map.groupBy(stopped, ({ service }) => service)].flatMap(([service, own]) => {
    const ready = readyInstancesOf(tables, service);
    return ready.length > 0 && ready.every(({ instance_id: id }) => own.some(({ instance }) => instance === id))
      ? service
      : [];
  });
}

/**
 * Returns the instances on a draining node that the controller does not move. A global one leaves only after all
 * others.
 */
export function stayingInstancesOf(tables: ClusterTables, remaining: readonly LeftOver[]): LeftOver[] {
  const withReason = (...codes: string[]): LeftOver[] =>
    remaining.filter((leftover) => codes.includes(whyStillOnNode(tables, leftover).reason));
  const immovable = withReason('bound', 'bound_to_node', 'no_node', 'unmanaged');
  return immovable.length === 0 ? [] : [...immovable, ...withReason('leaves_last')];
}

export const lacksUpdater = 'its node-agent.toml names no updater';

/** Returns why the reboot or the update of a node can't begin; undefined if it can. */
export function rebootRefusal(
  { liveness, nodes }: ClusterTables,
  node: Node,
  isUpdate: boolean,
): PhotonError | undefined {
  const { machine_id: machine, node_id: id, policy } = node;
  const refusal = (
    code: 'conflict' | 'policy_refused' | 'unsupported',
    problem: string,
    next: string | Advice,
  ): PhotonError =>
    new PhotonError(code, `could not ${isUpdate ? 'update' : 'reboot'} node/${id}: ${problem}`, { next });
  if (policy?.reboot === false && node.system?.startsWith('proxmox'))
    return refusal(
      'policy_refused',
      `it is a host of Proxmox VE, whose guests would stop, and ${forbidsReboot}`,
      'Drain it and reboot it in Proxmox VE, or set reboot = true under [policy] in its node-agent.toml',
    );
  if (policy?.reboot === false)
    return refusal('policy_refused', forbidsReboot, 'Reboot it by hand, or change its node-agent.toml');
  if (!liveness.has(id))
    return refusal(
      'conflict',
      'it has no running agent',
      advise`For the reason: ${commandFor('explainSubject', { subject: `node/${id}` })}`,
    );
  if (isUpdate && !node.os_update)
    return refusal(
      'policy_refused',
      lacksUpdater,
      'Set updater = "apt" or "rauc" under [os_update] there, and restart its agent',
    );
  const nodeOnSameMachine = [...nodes.values()].find(
    ({ record }) => machine !== undefined && record.machine_id === machine && record.node_id !== id,
  );
  return (
    nodeOnSameMachine &&
    refusal(
      'unsupported',
      `node/${nodeOnSameMachine.record.node_id} runs on the same machine`,
      'Drain both, and reboot it by hand',
    )
  );
}
