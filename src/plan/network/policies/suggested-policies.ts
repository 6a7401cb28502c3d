// Suggests the policies that allow the calls of the last day, so that `mesh_access: deny` refuses none of them.
// Guarantees: with the suggested policies, exactly the calls that were seen and those that policies already allow are
// allowed. A call that a policy denies stays denied. Reports of nodes are claims: each suggestion names the nodes that
// saw the call.
import { sha256Hex } from '#model/core/digest.ts';
import type { MTLSPolicy, SeenCalls } from '#model/core/generated.ts';
import { parseTimestamp } from '#model/core/time.ts';
import { reservedService } from '#model/network/rules.ts';
import { type AccessQuery, decideAccess } from './access-policy.ts';
import { anyService } from './policy-order.ts';
import { dayMs, reportEveryMs, silentMs } from './seen-calls.ts';

/** The input of `suggestPolicies`. */
export interface SuggestionFacts extends Omit<AccessQuery, 'target' | 'meshAccess'> {
  nowMs: number;
  reports: readonly SeenCalls[];
  services: ReadonlySet<string>;
  /** Services with a sidecar → nodes of their instances. */
  places: ReadonlyMap<string, ReadonlySet<string>>;
}

/** The result of `suggestPolicies`. */
export interface Suggestions {
  policies: { policy: MTLSPolicy; nodes: string[] }[];
  /** Services whose callers without an identity would be refused. */
  anonymous: { target: string; nodes: string[] }[];
  /** Nodes that have not reported for the whole day, so that callers of their services may be missing. */
  incomplete: { node: string; services: string[] }[];
}

/** A policy id is a DNS label. */
const maxIdLength = 63;

/**
 * Suggests a policy for each recent call that `mesh_access: deny` would refuse. Calls that a policy denies get none.
 * Callers without an identity can't get one either, and are listed in `anonymous`.
 */
export function suggestPolicies(facts: SuggestionFacts): Suggestions {
  const usedIds = new Set(facts.policies.map(({ policy_id: id }) => id));
  const suggestions: Suggestions = { policies: [], anonymous: [], incomplete: incompleteNodes(facts) };
  for (const { source, target, nodes } of recentCalls(facts)) {
    const isAnonymous = source === anyService;
    const { allowed, rule } = decideAccess({ ...facts, target, meshAccess: 'deny' }, isAnonymous ? undefined : source);
    if (allowed || (!isAnonymous && rule.from === 'policy')) continue;
    if (isAnonymous) {
      suggestions.anonymous.push({ target, nodes });
      continue;
    }
    const policy_id = freeId(source, target, usedIds);
    usedIds.add(policy_id);
    const pair = { source_service: source, target_service: target };
    suggestions.policies.push({
      policy: { policy_id, environment: facts.environment, ...pair, access: 'allow' },
      nodes,
    });
  }
  return suggestions;
}

interface Call {
  source: string;
  target: string;
  nodes: string[];
}

/**
 * Returns the allowed calls of the last day between existing services, each with the nodes that have reported it,
 * sorted by target and source. Anonymous callers (`*`) and the ingress count as existing.
 */
function recentCalls({ reports, services, nowMs }: SuggestionFacts): Call[] {
  const calls = new Map<string, Call>();
  for (const { node_id: node, calls: reported } of reports) {
    for (const { denied, source, target, last_seen } of reported) {
      // The record is written every few hours, so that the last call may be later.
      const isOld = nowMs - (parseTimestamp(last_seen) ?? 0) > dayMs + reportEveryMs;
      const exists =
        services.has(target) && (services.has(source) || source === anyService || source === reservedService);
      if (denied || isOld || !exists) continue;
      const key = `${target} ${source}`;
      const call = calls.get(key) ?? { source, target, nodes: [] };
      call.nodes.push(node);
      calls.set(key, call);
    }
  }
  return [...calls].sort(([a], [b]) => (a < b ? -1 : 1)).map(([, call]) => ({ ...call, nodes: call.nodes.toSorted() }));
}

/** Lists the nodes whose report of calls is missing, outdated or covers less than a day, with their services. */
function incompleteNodes({ reports, places, nowMs }: SuggestionFacts): Suggestions['incomplete'] {
  const completeNodes = new Set(
    reports
      .filter(
        ({ since, updated_at: last }) =>
          nowMs - (parseTimestamp(since) ?? nowMs) >= dayMs && nowMs - (parseTimestamp(last) ?? 0) < silentMs,
      )
      .map(({ node_id: node }) => node),
  );
  const incomplete = new Map<string, string[]>();
  for (const [service, nodes] of places)
    for (const node of nodes)
      if (!completeNodes.has(node)) incomplete.set(node, [...(incomplete.get(node) ?? []), service]);
  return [...incomplete]
    .sort(([a], [b]) => (a < b ? -1 : 1))
    .map(([node, services]) => ({ node, services: services.toSorted() }));
}

/** Returns the policy id `SOURCE-to-TARGET`, or one from a hash of the pair if that is too long or in use. */
function freeId(source: string, target: string, usedIds: ReadonlySet<string>): string {
  const id = `${source}-to-${target}`;
  return id.length <= maxIdLength && !usedIds.has(id) ? id : `access-${sha256Hex(`${source} ${target}`).slice(0, 16)}`;
}
