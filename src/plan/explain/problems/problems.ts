// Selects the findings that need attention: for `problems`, `status`, the dashboard and alerts.
// Guarantees: pure; linear in the number of records; each problem once, the most severe first. A normal rollout is no
// problem. A symptom names its cause, if that is known, and no message has a recognizable password.
import { type Advice, adviceFields } from '#model/core/advice.ts';
import { withOutput } from '#model/secrets/app-output.ts';
import { withoutCredentials } from '#model/secrets/passwords.ts';
import { createAdviser } from '#plan/explain/findings/advice.ts';
import { earliest, type IndexedFacts, indexFacts, type ProblemFacts } from '#plan/explain/findings/facts.ts';
import { type ClusterFinding, recordOfSubject } from '#plan/explain/findings/finding.ts';
import { findAll } from '#plan/explain/findings/findings.ts';
import { createCauseFinder } from './causes.ts';
import { bySeverity, type ClusterProblem } from './problem.ts';

export function findProblems(facts: ProblemFacts): ClusterProblem[] {
  return problemsIn(indexFacts(facts));
}

/** Does the work of `findProblems` for a caller that has indexed the facts already. */
export function problemsIn(facts: IndexedFacts): ClusterProblem[] {
  const { stacks } = facts;
  const isVisible = ({ stack }: ClusterFinding): boolean => !stacks || (stack !== undefined && stacks.includes(stack));
  const listed = findAll(facts)
    .filter((finding) => !finding.isQuiet && isVisible(finding))
    .map((finding) => withoutCriticalClone(facts, finding));

  // The instances of a service often fail alike, and are one problem then.
  const groups = Map.groupBy(listed, (finding) =>
    finding.instance === undefined ? finding : `${finding.subject} ${finding.reason}`,
  );
  const adviser = createAdviser(facts.tables);
  const causeOf = createCauseFinder(facts, listed);
  const problems = [...groups.values()].flatMap(([first, ...alike]) => {
    if (!first) return [];
    const cause = causeOf(first);
    // A fault of another service or of a node can only be fixed there.
    const toFix = cause && !isSameRecord(first, cause) ? cause : first;
    return problemOf(first, { alike, cause, advice: adviser(toFix) });
  });
  return problems.sort(bySeverity);
}

/** Lowers a critical finding of a clone to a warning: a clone exists to be broken, and has no visitors. */
function withoutCriticalClone({ tables }: IndexedFacts, finding: ClusterFinding): ClusterFinding {
  const isOfClone = tables.stacks.get(finding.stack ?? '')?.record.clone !== undefined;
  return isOfClone && finding.severity === 'critical' ? { ...finding, severity: 'warning' } : finding;
}

const isSameRecord = (a: ClusterFinding, b: ClusterFinding): boolean =>
  recordOfSubject(a.subject) === recordOfSubject(b.subject);

function problemOf(
  finding: ClusterFinding,
  {
    advice,
    alike,
    cause,
  }: { alike: readonly ClusterFinding[]; cause: ClusterFinding | undefined; advice: string | Advice },
): ClusterProblem {
  const { details, reason, severity, stack, subject } = finding;
  const since = earliest([finding, ...alike].map((each) => each.since));
  return {
    subject,
    ...(stack !== undefined && { stack }),
    severity,
    ...(since !== undefined && { since }),
    reason,
    ...(details && { details }),
    message: withoutCredentials(messageOf(finding, alike.length) + (cause ? causeText(finding, cause) : '')),
    ...adviceFields(advice),
  };
}

/** Returns the sentence that follows the message of a symptom. */
function causeText(symptom: ClusterFinding, cause: ClusterFinding): string {
  const place = isSameRecord(symptom, cause) ? '' : ` in ${recordOfSubject(cause.subject).replace('/', ' ')}`;
  return `. Cause${place}: ${messageOf(cause, 0)}`;
}

/** Returns the message with the last output, and with the instance or the run, which the subject does not name. */
function messageOf({ instance, message: sentence, output, run }: ClusterFinding, others: number): string {
  const message = withOutput(sentence, output || undefined);
  if (run !== undefined) return `run ${run}: ${message}`;
  if (instance === undefined) return message;
  return others === 0 ? `${instance}: ${message}` : `${instance} and ${others} more: ${message}`;
}
