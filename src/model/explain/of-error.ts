// Converts a failure for a record: its code, the problem, and the facts. Its advice is kept only if it differs from the
// catalog's.
import type { ErrorFacts, PhotonError } from '#model/core/errors.ts';
import { nextStep } from './advice.ts';

export interface Failure {
  code: string;
  message: string;
  facts: ErrorFacts;
}

export function failureOf(error: PhotonError): Failure {
  const { code, facts, next } = error;
  const isOwn = next !== undefined && next !== nextStep(code, {}, facts).text;
  return { code, message: error.describe(), facts: { ...facts, ...(isOwn && { advice: next }) } };
}
