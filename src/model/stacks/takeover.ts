// Reads the record of a takeover, by which a stack replaces the containers of Docker Compose. Pure.
import type { Takeover } from '#model/core/generated.ts';

export type OldContainer = Takeover['containers'][number];

/**
 * Ends the name of a container while a stack replaces it, so that the stack's container can have its `container_name`.
 */
export const takenOverSuffix = '.taken-over';

/** Checks whether the controller still works on a takeover, or on handing the stack back to Docker Compose. */
export function isUnderWay({ phase }: Takeover): boolean {
  return phase !== 'running' && phase !== 'returned';
}

/**
 * Returns the takeover in the phase in which the controller hands the stack back to Docker Compose. `problem`: the
 * cause, unless a user has asked for it.
 */
export function returning(takeover: Takeover, now: string, problem?: string): Takeover {
  if (takeover.phase === 'returning') return takeover;

  const { message: _message, return_problem: _problem, ...kept } = takeover;
  return { ...kept, phase: 'returning', since: now, ...(problem !== undefined && { problem }) };
}

/** Groups containers by their stage, in the order in which they start. */
export function stagesOf(containers: readonly OldContainer[]): OldContainer[][] {
  return [...Map.groupBy(containers, ({ stage }) => stage)].sort(([a], [b]) => a - b).map(([, group]) => group);
}
