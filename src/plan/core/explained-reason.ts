// Reasons of instances and tasks, with the text that the operator reads.
// Guarantees: an unknown code of a newer program keeps its text.
import type { ReasonDetails } from '#model/core/generated.ts';
import { readReason, type ReasonFields, reasonTextOf, sentenceOf } from '#model/explain/reasons.ts';

/** A reason with its sentence, from the catalog or from a record. */
export interface ExplainedReason {
  reason: string;
  message: string;
  details?: ReasonDetails | undefined;
  since?: string | undefined;
  retry_at?: string;
}

/**
 * Returns the reason of an instance or task with its message. For a code that this version does not know, the message
 * is the text in the record. Without a code, as in a record written by hand, `state` is the reason.
 */
export function reasonIn(fields: ReasonFields, state: string): ExplainedReason {
  const { reason_code: code, reason_details: details } = fields;
  const known = readReason(code, details);
  return { reason: code ?? state, details, message: known ? sentenceOf(known) : (reasonTextOf(fields) ?? '') };
}
