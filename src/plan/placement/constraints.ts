// Evaluates the `placement` of a service for a node: its constraints, its affinity to other services, and its
// preferences.
// Guarantees: a node on which an expression fails gets no instance, and loses none. Affinity never moves a running
// instance, so two services cannot chase each other. A service of a stack keeps no service of another stack from a
// node.
import { parseConstraint } from '#model/placement/constraints.ts';
import { type NodeTest, nodeTestOf, type Verdict } from '#model/placement/expressions.ts';
import type { Node, Service } from '#model/core/generated.ts';
import type { ClusterTables } from '#plan/core/cluster/snapshot.ts';

export type PlacementSpec = NonNullable<Service['placement']>;

/** A service that a node must run, or must not. */
export interface Affinity {
  service: string;
  isNegated: boolean;
}

/** The instances on a node, by service. */
type Neighbours = Pick<ReadonlyMap<string, unknown>, 'has'>;

interface Rules {
  constraints: { text: string; test: NodeTest }[];
  affinities: Affinity[];
  preferences: { weight: number; rule: NodeTest | Affinity }[];
}

const compiled = new WeakMap<PlacementSpec, Rules>();
const noRules: Rules = { constraints: [], affinities: [], preferences: [] };

function ruleOf(text: string): NodeTest | Affinity {
  const constraint = parseConstraint(text);
  if (!constraint) return () => ({ problem: 'it is not a constraint' });
  return constraint.form === 'affinity' ? constraint : nodeTestOf(constraint);
}

/** Compiles the constraints, affinities and preferences of a placement, and caches the result. */
function rulesOf(placement: PlacementSpec | undefined): Rules {
  if (!placement?.constraints && !placement?.preferences) return noRules;
  let rules = compiled.get(placement);
  if (rules) return rules;
  const preferences = (placement.preferences ?? []).map(({ constraint, weight }) => ({
    weight,
    rule: ruleOf(constraint),
  }));
  rules = { constraints: [], affinities: [], preferences };
  for (const text of placement.constraints ?? []) {
    const rule = ruleOf(text);
    if (typeof rule === 'function') rules.constraints.push({ text, test: rule });
    else rules.affinities.push(rule);
  }
  compiled.set(placement, rules);
  return rules;
}

/** Returns the first constraint that a node does not meet; otherwise the first that fails there, with its problem. */
export function unmetConstraint(
  placement: PlacementSpec | undefined,
  node: Node,
): { text: string; problem?: string } | undefined {
  let failed: { text: string; problem: string } | undefined;
  for (const { test, text } of rulesOf(placement).constraints) {
    const verdict: Verdict = test(node);
    if (verdict === false) return { text };
    if (verdict !== true) failed ??= { text, ...verdict };
  }
  return failed;
}

export function hasRoles({ roles }: PlacementSpec, node: Node): boolean {
  return roles?.every((role) => node.roles?.includes(role)) ?? true;
}

/** Checks whether the roles and constraints of a service allow new instances on a node. */
export function allows(placement: PlacementSpec, node: Node): boolean {
  return hasRoles(placement, node) && !unmetConstraint(placement, node);
}

/**
 * Checks whether the roles or constraints of a service certainly exclude a node: only then does an instance leave it.
 */
export function excludes(placement: PlacementSpec, node: Node): boolean {
  const unmet = unmetConstraint(placement, node);
  return !hasRoles(placement, node) || (unmet !== undefined && unmet.problem === undefined);
}

/** Returns the sum of the weights of the preferences that a node meets. */
export function scoreOf(placement: PlacementSpec, node: Node, neighbours: Neighbours): number {
  let score = 0;
  for (const { rule, weight } of rulesOf(placement).preferences)
    if (typeof rule === 'function' ? rule(node) === true : isMet(rule, neighbours)) score += weight;
  return score;
}

export function isMet({ isNegated, service }: Affinity, neighbours: Neighbours): boolean {
  return neighbours.has(service) !== isNegated;
}

/** Returns the affinities that a service itself requires. */
export function ownAffinities({ placement }: Pick<Service, 'placement'>): readonly Affinity[] {
  return rulesOf(placement).affinities;
}

/**
 * Returns by service the affinities that other services impose on it: `not beside` holds for both, whichever starts
 * first.
 */
export function imposedAffinities({ invalid, services }: ClusterTables): Map<string, Affinity[]> {
  const imposed = new Map<string, Affinity[]>();
  const fromInvalidRecords = [...invalid.values()].flatMap(({ service }) => service ?? []);
  for (const record of [...services.values()].map((entry) => entry.record).concat(fromInvalidRecords))
    for (const { isNegated, service } of ownAffinities(record)) {
      const mayImpose = record.stack === undefined || record.stack === services.get(service)?.record.stack;
      if (isNegated && mayImpose)
        imposed.set(service, [...(imposed.get(service) ?? []), { service: record.name, isNegated }]);
    }
  for (const list of imposed.values()) list.sort((a, b) => (a.service < b.service ? -1 : 1));
  return imposed;
}
