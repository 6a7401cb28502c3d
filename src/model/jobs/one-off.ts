// Recognizes the jobs of `run`.
import type { Service } from '#model/core/generated.ts';

/** In the metadata of the job: the name of its service. */
export const runOf = 'photoncloud.run_of';

/**
 * Checks whether a service is the job that `run` creates for one command. It has a stack only for its names and
 * volumes.
 */
export function isOneOff({ kind, metadata }: Service): boolean {
  return kind === 'job' && metadata?.[runOf] !== undefined;
}
