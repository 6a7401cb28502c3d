// Failures as reasons: each code of the catalogue of errors, so that a record can say why an action failed.
import { type ErrorCode, errorCodes } from '#model/errors.ts';
import { row } from './row.ts';

/** `problem` is the failure in words, those of foreign programs included; programs read the rest. `attempts`: only of a start that keeps failing. */
const failure = row(
  {
    problem: 'text',
    address: 'text?',
    port: 'number?',
    image: 'text?',
    registry: 'text?',
    path: 'text?',
    volumes: 'texts?',
    command: 'text?',
    advice: 'text?',
    attempts: 'number?',
  },
  ({ problem }) => problem,
);

export const failureReasons = Object.fromEntries(errorCodes.map((code) => [code, failure])) as unknown as Readonly<
  Record<ErrorCode, typeof failure>
>;
