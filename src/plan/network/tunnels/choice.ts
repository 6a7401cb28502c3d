// Chooses the instance for a new connection of a tunnel. Pure.
import type { ServiceInstance } from '#model/core/generated.ts';

/** Ids of instances, by how earlier connections ended. */
export interface ConnectionHistory {
  /** The last one that worked. */
  worked?: string;
  failed: ReadonlySet<string>;
}

export type Candidate = Pick<ServiceInstance, 'instance_id' | 'state' | 'desired'>;

/** Checks whether an instance may get a new connection: not during a drain, which would close it soon. */
export function isReady({ desired = 'running', state }: Candidate): boolean {
  return state === 'ready' && desired === 'running';
}

/** Chooses an instance that is not yet `tried` for this connection: first the one that worked last, and failed ones last. */
export function chooseInstance<C extends Candidate>(
  candidates: readonly C[],
  { failed, worked }: ConnectionHistory,
  tried: ReadonlySet<string>,
): C | undefined {
  const rank = ({ instance_id: id }: C): number => (failed.has(id) ? 2 : id === worked ? 0 : 1);
  return candidates.filter(({ instance_id: id }) => !tried.has(id)).sort((one, other) => rank(one) - rank(other))[0];
}
