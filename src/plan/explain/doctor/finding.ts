// Findings of doctor: one for each problem and each impossible check, and one for each check without problems.
// Guarantees: a problem has advice; what could not be checked never passes.
import { adviceFields } from '#model/core/advice.ts';
import { type Reason, sentenceOf } from '#model/explain/reasons.ts';
import { adviceOn, severityOf } from '#model/explain/advice.ts';
import type { About, Severity } from '#model/core/reason-row.ts';
import { type Finding, isKnown, type Known, type Trouble, type Unknown } from '#plan/core/finding.ts';
import { aboutFinding, type ClusterFinding } from '#plan/explain/findings/finding.ts';

/** Returns what a probe has found, with the sentence and advice of its reason. A critical reason makes `doctor` fail. */
export function troubleOf(reason: Reason, about?: Partial<About>): Trouble {
  return {
    result: resultOf(severityOf(reason.code)),
    message: sentenceOf(reason),
    ...adviceFields(adviceOn(reason.code, about, { ...reason.details })),
  };
}

/** Returns a finding of the cluster as a problem of `doctor`, which fails if `problems` calls it critical. */
export function troubleOfFinding(finding: ClusterFinding): Trouble {
  const { details, message, reason, severity } = finding;
  return {
    result: resultOf(severity),
    reason,
    message,
    ...adviceFields(adviceOn(reason, aboutFinding(finding), details)),
  };
}

function resultOf(severity: Severity): Trouble['result'] {
  return severity === 'critical' ? 'fail' : 'warn';
}

/** Returns a problem that makes `doctor` fail, although its reason is usually a warning. */
export function fail(reason: Reason, about?: Partial<About>): Trouble {
  return { ...troubleOf(reason, about), result: 'fail' };
}

/** Returns the warning for a check whose facts could not be read; a failure if the store does not respond. */
export function notChecked({ isOutage, next, unknown }: Unknown): Trouble {
  return { result: isOutage ? 'fail' : 'warn', message: `not checked: ${unknown}`, ...adviceFields(next) };
}

/**
 * Returns the findings of a check: its distinct problems, or else one line that it passed. Empty if there was nothing
 * to check. `count`: how many things were checked; with 0, only problems are reported.
 */
export function checkFindings(
  check: string,
  troubles: readonly (Trouble | undefined)[],
  count: number,
  passMessage: string,
): Finding[] {
  const byMessage = new Map(troubles.flatMap((trouble) => (trouble === undefined ? [] : [[trouble.message, trouble]])));
  if (byMessage.size > 0) return [...byMessage.values()].map((trouble) => ({ check, ...trouble }));
  return count === 0 ? [] : [{ check, result: 'pass', message: passMessage }];
}

/** Runs a check on a fact and returns its problems, or a warning if the fact is unknown. */
export function troublesOf<T>(fact: Known<T>, check: (value: T) => (Trouble | undefined)[]): (Trouble | undefined)[] {
  return isKnown(fact) ? check(fact.value) : [notChecked(fact)];
}
