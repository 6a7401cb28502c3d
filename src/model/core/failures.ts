// Failures as reasons: each code of the catalog of errors, so that a record can say why an action failed.
import { type ErrorCode, errorCodes } from './errors.ts';
import { fact, row, type Row, type RowAdvice, type Severity } from './reason-row.ts';

/**
 * `problem` is the failure in words, those of foreign programs included; programs read the rest. `attempts`: only of a
 * start that keeps failing.
 */
const shape = {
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
} as const;
type Failure = typeof shape;

/** Returns the row of an error code that has advice in its subject. */
export function failure(advice: RowAdvice<Failure>, severity?: Severity): Row<Failure> {
  return row(shape, ({ problem }) => problem, advice, severity);
}

/** An error has its own next step, so its code needs no advice. A row of a subject replaces the one here. */
export const failureReasons = Object.fromEntries(
  errorCodes.map((code) => [code, fact(shape, ({ problem }) => problem)]),
) as Readonly<Record<ErrorCode, Row<Failure>>>;
