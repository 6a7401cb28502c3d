// What a record keeps of a failure: its code, the problem without advice, and the facts. Advice is kept only if the catalogue has other.
import type { ErrorFacts, PhotonError } from '#model/core/errors.ts';
import { nextStep } from './advice.ts';

export interface Failure {
  code: string;
  message: string;
  facts: ErrorFacts;
}

export function failureOf(error: PhotonError): Failure {
  const { code, facts, next } = error;
  const isOwn = next !== undefined && next !== nextStep(code, {}, facts);
  return { code, message: error.describe(), facts: { ...facts, ...(isOwn && { advice: next }) } };
}
