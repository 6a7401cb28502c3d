// Selects the findings that need attention: for `problems`, `status`, the dashboard and alerts.
// Guarantees: pure; linear in the number of records; each problem once, the most severe first. A normal rollout is no
// problem.
import { type Advice, adviceFields } from '#model/core/advice.ts';
import { createAdviser } from '#plan/explain/findings/advice.ts';
import { earliest, type IndexedFacts, indexFacts, type ProblemFacts } from '#plan/explain/findings/facts.ts';
import type { ClusterFinding } from '#plan/explain/findings/finding.ts';
import { findAll } from '#plan/explain/findings/findings.ts';
import { bySeverity, type ClusterProblem } from './problem.ts';

export function findProblems(facts: ProblemFacts): ClusterProblem[] {
  return problemsIn(indexFacts(facts));
}

/** Does the work of `findProblems` for a caller that has indexed the facts already. */
export function problemsIn(facts: IndexedFacts): ClusterProblem[] {
  const { stacks } = facts;
  const isVisible = ({ stack }: ClusterFinding): boolean => !stacks || (stack !== undefined && stacks.includes(stack));
  const listed = findAll(facts).filter((finding) => !finding.isQuiet && isVisible(finding));

  // The instances of a service often fail alike, and are one problem then.
  const groups = Map.groupBy(listed, (finding) =>
    finding.instance === undefined ? finding : `${finding.subject} ${finding.reason}`,
  );
  const adviser = createAdviser(facts.tables);
  const problems = [...groups.values()].flatMap(([first, ...alike]) =>
    first ? problemOf(first, alike, adviser(first)) : [],
  );
  return problems.sort(bySeverity);
}

function problemOf(finding: ClusterFinding, alike: readonly ClusterFinding[], advice: string | Advice): ClusterProblem {
  const { details, reason, severity, stack, subject } = finding;
  const since = earliest([finding, ...alike].map((each) => each.since));
  return {
    subject,
    ...(stack !== undefined && { stack }),
    severity,
    ...(since !== undefined && { since }),
    reason,
    ...(details && { details }),
    message: messageOf(finding, alike.length),
    ...adviceFields(advice),
  };
}

/** Returns the message with the instance or the run, which the subject does not name. */
function messageOf({ instance, message, run }: ClusterFinding, others: number): string {
  if (run !== undefined) return `run ${run}: ${message}`;
  if (instance === undefined) return message;
  return others === 0 ? `${instance}: ${message}` : `${instance} and ${others} more: ${message}`;
}
