// The result of a check of a machine or the cluster, and facts that may be unknown.
import type { Advice, WithActions } from '#model/core/advice.ts';

/** One line of `doctor`. */
export interface Finding extends WithActions {
  /** Code of the check, in snake_case. */
  check: string;
  result: 'pass' | 'warn' | 'fail';
  /** The code under which `problems` and `why` know it. Absent for what only a probe of `doctor` finds. */
  reason?: string;
  message: string;
  /** What to do next; absent if the check passes. */
  advice?: string;
}

/** A result of a check that has not passed. */
export type Trouble = Omit<Finding, 'check' | 'result'> & { result: 'warn' | 'fail'; advice: string };

/** Why a fact could not be read. */
export interface Unknown {
  unknown: string;
  /** How to find out. */
  next: string | Advice;
  /** The store does not respond, which is a fault of its own. */
  isOutage?: boolean;
}

/** A fact, or why it is unknown. */
export type Known<T> = { value: T } | Unknown;

/** Checks whether the fact could be read. */
export function isKnown<T>(fact: Known<T>): fact is { value: T } {
  return 'value' in fact;
}
