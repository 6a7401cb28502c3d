// Converts a failure for a record: its code, the problem, and the facts. Its advice is kept only if it differs from the
// catalog's.
import type { ErrorFacts, PhotonError } from '#model/core/errors.ts';
import { nextStep } from './advice.ts';

export interface Failure {
  code: string;
  message: string;
  facts: ErrorFacts;
}

/** Converts an error for storage in a record. Its next step is kept only if it is not the usual one for its code. */
export function failureOf(error: PhotonError): Failure {
  const { code, facts, next } = error;
  const hasCustomAdvice = next !== undefined && next !== nextStep(code, {}, facts).text;
  return { code, message: error.describe(), facts: { ...facts, ...(hasCustomAdvice && { advice: next }) } };
}
