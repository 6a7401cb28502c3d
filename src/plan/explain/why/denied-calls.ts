// Finds recent calls that failed because no policy allows them. A TCP caller sees only a reset.
// Guarantees: pure. A call counts only while no policy decides about it, and only if the node that reports it runs the called service.
import type { ParsedEntry } from '#model/store/entry.ts';
import { parseTimestamp } from '#model/core/time.ts';
import { decideAccess, meshAccessOf } from '#plan/network/policies/access-policy.ts';
import { networkLookup, networksInAddresses } from '#plan/network/policies/networks.ts';
import { silentMs } from '#plan/network/policies/seen-calls.ts';
import { byId, validRecordsOf } from '#plan/core/entries.ts';

/** Calls between two services. `node`: one that has refused them. */
export interface DeniedCall {
  source: string;
  target: string;
  node: string;
}

/** Returns the recent calls that no policy allows, one for each pair of existing services. */
export function deniedCalls(all: readonly ParsedEntry[], nowMs: number): DeniedCall[] {
  const [meta] = validRecordsOf(all, 'cluster');
  if (!meta) return [];
  const networksOf = networkLookup(networksInAddresses(validRecordsOf(all, 'service-address')));
  const query = { environment: meta.environment, meshAccess: meshAccessOf(meta), networksOf, policies: validRecordsOf(all, 'policy') };
  const services = byId(all, 'service');
  const places = new Set(validRecordsOf(all, 'instance').map(({ node_id: node, service }) => `${node}/${service}`));
  const found = new Map<string, DeniedCall>();
  for (const { node_id: node, calls } of validRecordsOf(all, 'calls')) {
    for (const { denied, last_seen: last, source, target } of calls) {
      // While the calls continue, the node renews their time within `silentMs`.
      if (!denied || nowMs - (parseTimestamp(last) ?? 0) > silentMs || !services.has(source) || !places.has(`${node}/${target}`)) continue;
      const { allowed, rule } = decideAccess({ ...query, target }, source);
      if (!allowed && rule.from === 'mesh_access') found.set(`${source} ${target}`, { source, target, node });
    }
  }
  return [...found.values()];
}
