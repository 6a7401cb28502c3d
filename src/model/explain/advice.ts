// Reads the advice and the severity of a reason from its row. Readers add the advice to the sentence.
// Guarantees: every code has both, one that this version does not know too.
import { type About, type Details, type Severity, type Shape, unnamed } from '#model/core/reason-row.ts';
import { isReasonCode, type ReasonCode, rowOf } from './reasons.ts';

const general = "read the log of the program that reports it, and the record's events";

/**
 * Returns the advice for a reason, from its details or else its row: an imperative phrase in lower case, without a full
 * stop.
 */
export function adviceOn(
  code: string,
  about: Partial<About> = {},
  details: Readonly<Record<string, unknown>> = {},
): string {
  if (typeof details['advice'] === 'string')
    return details['advice'].replace(/^[A-Z](?=[a-z])/, (first) => first.toLowerCase());
  const found = isReasonCode(code) ? rowOf(code).advice : undefined;
  if (typeof found !== 'function') return found ?? general;
  try {
    return found({ ...unnamed, ...about }, details as Details<Shape>);
  } catch {
    // A node can report a code with the details of another one.
    return general;
  }
}

/** Checks whether the dashboard could take a part of a text for a command. */
export const hasCommand = (text: string): boolean => /photoncloud-ctl/i.test(text);

/**
 * Returns a mark if the advice for these details may have a command that is not the catalog's. A node can report any
 * details.
 * `problem` and `output` are parts of the sentence only.
 */
export function reportedMark({
  output: _output,
  problem: _problem,
  ...others
}: Readonly<Record<string, unknown>> = {}): {
  is_reported?: true;
} {
  return hasCommand(JSON.stringify(others)) ? { is_reported: true } : {};
}

/** Returns the advice for a reason as a sentence, for the next step of an error. */
export function nextStep(code: ReasonCode, about: Partial<About> = {}, details: object = {}): string {
  const advice = adviceOn(code, about, { ...details });
  return advice.startsWith('photoncloud-ctl') ? `Run ${advice}` : advice.charAt(0).toUpperCase() + advice.slice(1);
}

/** Returns the usual severity of a reason. A check that knows more, such as that a service is down, may change it. */
export function severityOf(code: string): Severity {
  return (isReasonCode(code) ? rowOf(code).severity : undefined) ?? 'warning';
}
