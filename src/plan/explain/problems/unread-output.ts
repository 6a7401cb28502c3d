// Finds the instances and builds whose problem needs their last output, which no record has. Pure.
import type { ServiceInstance } from '#model/core/generated.ts';
import type { ReasonCode } from '#model/explain/reasons.ts';
import { byId } from '#plan/core/entries.ts';
import type { ProblemFacts } from '#plan/explain/findings/facts.ts';
import { silentNodes } from '#plan/nodes/silent.ts';
import { followingObstacles } from '#plan/stacks/following.ts';

const reasons: ReadonlySet<string> = new Set<ReasonCode>(['not_restarted', 'verify_failed']);

/**
 * Returns an instance for each problem of an app that has exited without a restart, or fails the requests of its route.
 * Leaves out those whose node can't be asked.
 */
export function instancesWithUnreadOutput({ access, all }: ProblemFacts): ServiceInstance[] {
  // A user with direct access would wait for ever to register a certificate.
  if (access?.isFull) return [];

  const silent = silentNodes(all);
  const statuses = byId(all, 'service-status');
  const instances = all.flatMap((parsed) => (parsed.ok && parsed.kind === 'instance' ? parsed.entry.record : []));
  const unread = instances.filter(({ instance_id: id, node_id: node, reason_code: code = '', service }) => {
    const failure = statuses.get(service)?.conditions.find(({ type }) => type === 'route_fails');
    return !silent.has(node) && (reasons.has(code) || failure?.details?.['instance'] === id);
  });
  const byProblem = Map.groupBy(unread, ({ reason_code: code, service }) => `${service} ${code}`);
  return [...byProblem.values()].flatMap(([first]) => first ?? []);
}

export interface FailedBuild {
  stack: string;
  commit: string;
}

/** Returns the commits that are a problem because they have failed in their build; none if no builder can be asked. */
export function failedBuilds({ access, all }: ProblemFacts): FailedBuild[] {
  if (access?.isFull) return [];

  const statuses = byId(all, 'stack-status');
  return [...byId(all, 'stack')].flatMap(([stack, record]) => {
    const git = record?.source?.git;
    const obstacles = git ? followingObstacles(stack, git, statuses.get(stack)) : [];
    const failure = obstacles.find(({ details }) => details?.['stage'] === 'build');
    return failure ? { stack, commit: String(failure.details?.['commit']) } : [];
  });
}
