// Derives from the store which services may call each other in the kernel, and where their containers are. Pure.
// Guarantees: while a record is unknown, the last decision stays. An unreadable record allows no new caller, and no
// instance.
import { appAbilitiesOf } from '#model/core/drivers.ts';
import type { Assignment, CallTarget, ServiceInstance } from '#model/core/generated.ts';
import type { ByTarget, CalledInstance, CalledService } from '#plan/core/node/network-view.ts';
import { mayAnswer } from '#plan/core/observed-instance.ts';
import type { AccessQuery } from '#plan/network/policies/access-policy.ts';
import { mayCallLocally, needsSidecars } from '#plan/network/policies/local-calls.ts';
import { commonNetwork } from '#plan/network/policies/networks.ts';

/** The policies and networks of the cluster. */
export interface CallRules extends Pick<AccessQuery, 'environment' | 'meshAccess' | 'networksOf' | 'policies'> {
  /** Set if a policy was never readable: it may deny any call. */
  hasUnknown: boolean;
}

/** Returns the services whose containers have a bridge and a sidecar, in order. */
export function bridgedServices(assignments: readonly Assignment[]): string[] {
  const bridged = assignments.filter(
    (assignment) => assignment.mesh.mode === 'agent' && appAbilitiesOf(assignment)?.hasOwnNetwork,
  );
  return [...new Set(bridged.map(({ service }) => service))].sort();
}

/** Returns the services that have a container with `run.isolated`, in order. */
export function isolatedServices(assignments: readonly Assignment[]): string[] {
  return [...new Set(assignments.flatMap(({ run, service }) => (run?.isolated ? service : [])))].sort();
}

/**
 * Returns, for each target service, the services that the policies allow to call it without sidecars. At least one
 * service of each pair runs on this node (`services.here`). While a policy is unreadable, only the `previous` callers
 * are considered, so that no new one is allowed. An `isolated` service calls only over its networks, which are its stack's.
 */
export function callersAfter(
  previous: ByTarget,
  services: { here: string[]; elsewhere: string[]; isolated?: string[] },
  rules: CallRules,
): ByTarget {
  const all = [...new Set([...services.here, ...services.elsewhere])].sort();
  const candidatesFor = (target: string): readonly string[] => {
    if (rules.hasUnknown) return previous.get(target) ?? [];
    return services.here.includes(target) ? all : services.here;
  };
  const isCutOff = (source: string, target: string): boolean =>
    services.isolated?.includes(source) === true && commonNetwork(rules.networksOf, source, target) === undefined;
  return new Map(
    all.map((target) => {
      const callers = candidatesFor(target).filter(
        (source) => !isCutOff(source, target) && mayCallLocally({ ...rules, target }, source),
      );
      return [target, callers];
    }),
  );
}

/**
 * Returns what the firewall of the node `nodeId` needs to know about a service's instances, sorted by id. Only an
 * instance on another node gets its address, and also its ports unless only sidecars may call it. `records` has
 * undefined for each unreadable instance. Returns undefined, for unknown, if there is no record at all, as the store
 * may have been emptied.
 */
export function calledServiceOf(
  nodeId: string,
  records: readonly (ServiceInstance | undefined)[],
  { sites, spec }: Partial<CallTarget> = {},
): CalledService | undefined {
  if (records.length === 0) return undefined;
  const present = records.filter((record) => record !== undefined).filter(({ state }) => state !== 'gone');
  const instances = present.map((record): CalledInstance => {
    const {
      container_address: address,
      container_port: port,
      extra_ports: extra = [],
      instance_id: id,
      node_id: node,
    } = record;
    const common = { id, node, phase: phaseIn(record) };
    if (node === nodeId || address === undefined) return common;
    const ports = spec && { isEveryPort: spec.every_port === true, protocol: spec.protocol, port, extra };
    return { ...common, address, ...(ports && !needsSidecars(spec) && { ports }) };
  });
  return {
    instances: instances.sort((a, b) => (a.id < b.id ? -1 : 1)),
    hasUnreadable: records.includes(undefined),
    prefersNear: sites !== undefined || spec?.traffic?.prefer_local === true,
  };
}

/** Returns an instance's phase for callers. `lost`: its node is lost or reboots, but its app may still respond. */
function phaseIn(record: ServiceInstance): CalledInstance['phase'] {
  const { desired = 'running', state } = record;
  if (desired !== 'running' || state === 'draining') return 'leaving';
  if (state === 'ready') return 'ready';
  return mayAnswer(record) ? 'lost' : 'unready';
}
