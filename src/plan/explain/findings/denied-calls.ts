// Finds recent calls that failed because no policy allows them, or because a container's address cannot be called. A
// TCP caller sees only a reset.
// Guarantees: pure. A denied call counts only while no policy decides about it. A report counts only if its node runs
// one of the services.
import type { ParsedEntry } from '#model/store/entry.ts';
import { parseTimestamp } from '#model/core/time.ts';
import { explain, type Explained } from '#model/explain/reasons.ts';
import type { UnroutedCause } from '#model/network/reasons.ts';
import { anyMeshOf } from '#model/network/wireguard.ts';
import { decideAccess, meshAccessOf } from '#plan/network/policies/access-policy.ts';
import { mayCallLocally, needsSidecars } from '#plan/network/policies/local-calls.ts';
import { networkLookup, networksInAddresses } from '#plan/network/policies/networks.ts';
import { silentMs } from '#plan/network/policies/seen-calls.ts';
import { areConnected, obstacleOnNodes } from '#plan/network/wireguard/obstacles.ts';
import { byId, validRecordsOf } from '#plan/core/entries.ts';
import type { IndexedFacts } from './facts.ts';
import { type ClusterFinding, findingOf, serviceSubject } from './finding.ts';

/** Calls between two services that a node has refused. */
interface DeniedCall {
  source: string;
  target: string;
  reason: Explained;
}

/** Returns a finding for each refused call. It belongs to the caller, and affects the target. */
export function callFindings({ all, nowMs }: IndexedFacts): ClusterFinding[] {
  return deniedCalls(all, nowMs).map(({ reason, source, target }) =>
    findingOf(serviceSubject(source), reason, { service: source, affects: [serviceSubject(target)] }),
  );
}

/**
 * Returns the recent refused calls, one for each pair of existing services: those that no policy allows, and allowed
 * ones that went directly to a container's address, which the caller cannot reach.
 */
function deniedCalls(all: readonly ParsedEntry[], nowMs: number): DeniedCall[] {
  const [meta] = validRecordsOf(all, 'cluster');
  if (!meta) return [];
  const networksOf = networkLookup(networksInAddresses(validRecordsOf(all, 'service-address')));
  const query = {
    environment: meta.environment,
    meshAccess: meshAccessOf(meta),
    networksOf,
    policies: validRecordsOf(all, 'policy'),
  };
  const services = byId(all, 'service');
  const nodes = byId(all, 'node');
  const instances = validRecordsOf(all, 'instance');
  const servicesOnNodes = new Set(instances.map(({ node_id: node, service }) => `${node}/${service}`));
  const instanceByAddress = new Map(instances.map((instance) => [instance.container_address, instance]));
  const found = new Map<string, DeniedCall>();
  const add = (source: string, target: string, reason: Explained) =>
    found.set(`${source} ${target}`, { source, target, reason });
  /** Adds the call if no policy decides about it, and returns whether it is denied. */
  const addIfDenied = (source: string, target: string, node: string): boolean => {
    const { allowed, rule } = decideAccess({ ...query, target }, source);
    if (!allowed && rule.from === 'mesh_access') add(source, target, explain('call_denied', { source, target, node }));
    return !allowed;
  };
  for (const { node_id: node, calls, refused = [] } of validRecordsOf(all, 'calls')) {
    for (const { denied, last_seen: last, source, target } of calls) {
      // While the calls continue, the node renews their time within `silentMs`.
      const isRecent = nowMs - (parseTimestamp(last) ?? 0) <= silentMs;
      if (denied && isRecent && services.has(source) && servicesOnNodes.has(`${node}/${target}`))
        addIfDenied(source, target, node);
    }
    // Direct connections to the address of a container.
    for (const { address, source } of refused) {
      const { node_id: targetNode = '', service: target = '' } = instanceByAddress.get(address) ?? {};
      const targetService = services.get(target);
      if (!targetService || !servicesOnNodes.has(`${node}/${source}`) || addIfDenied(source, target, node)) continue;
      const isProxied =
        needsSidecars(targetService) ||
        !mayCallLocally({ ...query, target }, source) ||
        nodes.get(node)?.policy?.local_calls === false;
      const callerNodeRecord = nodes.get(node);
      const targetNodeRecord = nodes.get(targetNode);
      const causeInMesh =
        callerNodeRecord &&
        targetNodeRecord &&
        obstacleOnNodes({ node: callerNodeRecord, service: source }, { node: targetNodeRecord, service: target })
          ? 'node'
          : 'no_path';
      const cause: UnroutedCause = isProxied ? 'sidecars' : anyMeshOf(meta) === undefined ? 'no_network' : causeInMesh;
      // The report may be older than the connection.
      if (
        cause === 'no_path' &&
        callerNodeRecord &&
        targetNodeRecord &&
        areConnected(callerNodeRecord, targetNodeRecord)
      )
        continue;
      if (isProxied || targetNode !== node)
        add(source, target, explain('call_unrouted', { source, target, address, cause }));
    }
  }
  return [...found.values()];
}
