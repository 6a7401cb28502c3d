// Whether a stack exists, by its record.
import type { Stack } from '#model/core/generated.ts';

/**
 * Checks whether a record means that its stack exists, even without services: it has a source, or a deployment that no
 * deletion has cancelled. The record of a deleted stack may stay with its data.
 */
export function existsWithoutServices(record: Stack): boolean {
  const { cancelled = 0, deployment = Infinity, deployments, source } = record;
  // Only a record of format 3 has `deployments`.
  return source !== undefined || (deployments === undefined && deployment > cancelled);
}
