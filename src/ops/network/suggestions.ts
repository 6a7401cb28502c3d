// Reads the calls that nodes have reported, and suggests policies for them.
import type { ClusterMeta, MTLSPolicy, ServiceInstance } from '#model/core/generated.ts';
import { meshModeOf } from '#model/network/defaults.ts';
import { networkLookup, networksInServices } from '#plan/network/policies/networks.ts';
import { type Suggestions, suggestPolicies } from '#plan/network/policies/suggested-policies.ts';
import type { OpContext } from '#ops/core/context.ts';
import { listKind, readRecords } from '#ops/store/read.ts';
import { documentKind } from '#ops/store/kinds.ts';
import { readMeta } from './meta.ts';
import { recordsIn, keyIdsOf } from '#plan/core/entries.ts';

/** The result of `suggestMissingPolicies`. */
export interface SuggestedPolicies {
  /**
   * Each document for `apply`, with the nodes that reported its calls: a node could report calls that never happened.
   */
  policies: { record: MTLSPolicy & { kind: string }; nodes: string[] }[];
  /** The existing policies allow all reported calls. */
  all_allowed: boolean;
  /** Callers that no policy can allow, or that may be missing. */
  warnings: string[];
}

/**
 * Returns the policies that would allow the calls of the last day. Throws `not_found` without a valid meta record.
 * @role viewer for stacks
 */
export async function suggestMissingPolicies(context: OpContext): Promise<SuggestedPolicies> {
  const found = await readSuggestions(context, await readMeta(context));
  const policies = found.policies.map(({ policy, nodes }) => ({
    record: { kind: documentKind('policy'), ...policy },
    nodes: [...nodes],
  }));
  const anonymous = found.anonymous.map(
    ({ target, nodes }) =>
      `${target} has callers without an identity on ${nodes.join(', ')}, which no policy can name: require mTLS for ${target}, and repeat the command a day later`,
  );
  const incomplete = describeIncomplete(found);
  const warnings = incomplete === undefined ? anonymous : [...anonymous, incomplete];
  return { policies, all_allowed: policies.length + anonymous.length === 0, warnings };
}

/**
 * Returns the policies for the calls of the last day. `written`: policies that are about to be written, which replace
 * those in the store.
 */
export async function readSuggestions(
  context: OpContext,
  { environment }: Pick<ClusterMeta, 'environment'>,
  written: readonly MTLSPolicy[] = [],
): Promise<Suggestions> {
  const [reports, policies, instances, services] = await Promise.all([
    readRecords(context, 'calls'),
    policiesWith(context, written),
    readRecords(context, 'instance'),
    listKind(context, 'service'),
  ]);
  const servicesWithSidecar = new Set(
    recordsIn(services).flatMap((service) => (meshModeOf(service) === 'agent' ? service.name : [])),
  );
  return suggestPolicies({
    nowMs: context.clock.now(),
    environment,
    policies,
    networksOf: networkLookup(networksInServices(recordsIn(services))),
    reports,
    services: new Set(services.map((found) => keyIdsOf(found)[0] ?? '')),
    places: nodesByService(instances.filter(({ service }) => servicesWithSidecar.has(service))),
  });
}

/** Returns the policies in the store after others are written. */
export async function policiesWith(context: OpContext, written: readonly MTLSPolicy[]): Promise<MTLSPolicy[]> {
  const existing = await readRecords(context, 'policy');
  return [...new Map([...existing, ...written].map((policy) => [policy.policy_id, policy])).values()];
}

/** Returns the nodes that may have missed callers, as a sentence; undefined if there are none. */
export function describeIncomplete({ incomplete }: Suggestions): string | undefined {
  if (incomplete.length === 0) return undefined;
  const nodes = incomplete.map(({ node, services }) => `${node} (${services.join(', ')})`).join(', ');
  return `callers may be missing, as these nodes have not reported them for a whole day: ${nodes}`;
}

function nodesByService(instances: readonly ServiceInstance[]): Map<string, Set<string>> {
  const places = new Map<string, Set<string>>();
  for (const { service, node_id: node } of instances) places.set(service, (places.get(service) ?? new Set()).add(node));
  return places;
}
