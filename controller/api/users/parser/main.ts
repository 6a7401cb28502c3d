// The worker: runs parsers for the controller that has started it, and exits with it.
// Guarantees: each request gets one answer of a limited size, unless the process runs out of memory.
import { asPhotonError } from '#model/core/errors.ts';
import { type ParserName, parsers } from '#ops/write/parsers.ts';
import { runWithin } from '#platform/time/time-limit.ts';
import { tooCostly } from './limits.ts';
import type { ParseAnswer, ParseRequest } from './protocol.ts';

/** Twice the largest request. */
const maxAnswerBytes = 16 * 1024 * 1024;

/** Estimates the bytes of a value. A part counts each time it is used, as it does once the controller encodes it. */
function sizeOf(value: unknown): number {
  if (typeof value === 'string' || value instanceof Uint8Array) return value.length;
  if (typeof value !== 'object' || value === null) return 1;
  let size = 8;
  const parts =
    value instanceof Map || value instanceof Set || Array.isArray(value) ? value : Object.entries(value).flat();
  for (const part of parts) size += sizeOf(part);
  return size;
}

function failedAnswer(thrown: unknown): ParseAnswer {
  const { advice: next, cause, code, expected, facts, message, where } = asPhotonError(thrown);
  return { error: { code, message, cause, facts, where, expected, next } };
}

function answerOf(parse: () => unknown): ParseAnswer {
  try {
    return { value: parse() };
  } catch (thrown) {
    return failedAnswer(thrown);
  }
}

async function answer({ input, maxMs, name }: ParseRequest): Promise<ParseAnswer> {
  const parser = (await parsers[name as ParserName]()) as (...input: unknown[]) => unknown;
  const parse = (): ParseAnswer => {
    const result = answerOf(() => parser(...input));
    if (sizeOf(result) > maxAnswerBytes) throw tooCostly('within its limit of memory');
    return result;
  };
  return runWithin(maxMs, parse, () => failedAnswer(tooCostly('in time')));
}

process.on('message', (request: ParseRequest) => {
  void answer(request)
    .catch(failedAnswer)
    .then((result) => process.send?.(result));
});
