// Reads the advice and the severity of a reason from its row. Readers add the advice to the sentence.
// Guarantees: every code has both, one that this version does not know too.
import { type Advice, asAdvice, asSentence } from '#model/core/advice.ts';
import { type About, type Details, type Severity, type Shape, unnamed } from '#model/core/reason-row.ts';
import { isReasonCode, type ReasonCode, rowOf } from './reasons.ts';

const fallbackAdvice = 'fix what the message names. For more, read the log of the program that reports it';

/**
 * Returns the advice for a reason: that in its details, or else that in the catalog of reasons. It is an imperative
 * phrase in lower case, without a full stop. `about`: the names to use in commands; missing ones become placeholders.
 */
export function adviceOn(
  code: string,
  about: Partial<About> = {},
  details: Readonly<Record<string, unknown>> = {},
): Advice {
  // A node can report any details, so advice in them is only text.
  const reported = details['advice'];
  if (typeof reported === 'string')
    return asAdvice(reported.replace(/^[A-Z](?=[a-z])/, (first) => first.toLowerCase()));

  const catalogAdvice = isReasonCode(code) ? rowOf(code).advice : undefined;
  if (typeof catalogAdvice !== 'function') return asAdvice(catalogAdvice ?? fallbackAdvice);
  try {
    return asAdvice(catalogAdvice({ ...unnamed, ...about }, details as Details<Shape>));
  } catch {
    // A node can report a code with the details of another one.
    return asAdvice(fallbackAdvice);
  }
}

/** Returns the advice for a reason as a sentence, for the next step of an error. */
export function nextStep(code: ReasonCode, about: Partial<About> = {}, details: object = {}): Advice {
  return asSentence(adviceOn(code, about, { ...details }));
}

/** Returns the usual severity of a reason. A check that knows more, such as that a service is down, may change it. */
export function severityOf(code: string): Severity {
  return (isReasonCode(code) ? rowOf(code).severity : undefined) ?? 'warning';
}
