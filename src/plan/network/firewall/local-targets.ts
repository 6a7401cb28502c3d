// Derives from the store which services may call each other in the kernel, and where their containers are. Pure.
// Guarantees: while a record is unknown, the last decision stays. An unreadable record allows no new caller, and no
// instance.
import { appAbilitiesOf } from '#model/core/drivers.ts';
import type { Assignment, CallTarget, ServiceInstance } from '#model/core/generated.ts';
import type { ByTarget, CalledInstance, CalledService } from '#plan/core/node/network-view.ts';
import { mayAnswer } from '#plan/core/observed-instance.ts';
import type { AccessQuery } from '#plan/network/policies/access-policy.ts';
import { mayCallLocally, needsSidecars } from '#plan/network/policies/local-calls.ts';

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

/**
 * Returns, for each target, the callers that the policies allow without sidecars. One service of each pair runs `here`.
 */
export function callersAfter(
  previous: ByTarget,
  services: { here: string[]; elsewhere: string[] },
  rules: CallRules,
): ByTarget {
  const all = [...new Set([...services.here, ...services.elsewhere])].sort();
  return new Map(
    all.map((target) => {
      const candidates = rules.hasUnknown
        ? (previous.get(target) ?? [])
        : services.here.includes(target)
          ? all
          : services.here;
      return [target, candidates.filter((source) => mayCallLocally({ ...rules, target }, source))];
    }),
  );
}

/**
 * Returns what the firewall of the node `nodeId` needs of a service's records. `records`: undefined for each unreadable
 * one. Without any record the result is unknown, as the store may have been emptied.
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

function phaseIn(record: ServiceInstance): CalledInstance['phase'] {
  const { desired = 'running', state } = record;
  if (desired !== 'running' || state === 'draining') return 'leaving';
  return state === 'ready' ? 'ready' : mayAnswer(record) ? 'lost' : 'unready';
}
