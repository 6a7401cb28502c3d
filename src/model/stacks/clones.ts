// Reads what the record of a stack says about its confinement as a clone (ADR 69).
import type { Stack } from '#model/core/generated.ts';

/** Checks whether a stack is a clone that may not reach the internet. */
export function isWithoutInternet(record: Stack | undefined): boolean {
  return record?.clone !== undefined && !record.clone.allows_internet;
}

/** Checks whether a stack is the clone of a rehearsal. */
export function isRehearsal(record: Stack | undefined): boolean {
  return record?.clone?.is_disposable === true && record.clone.pull_request === undefined;
}
