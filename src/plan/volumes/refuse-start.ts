// Decides that no app starts on data to which a container outside of the cluster writes. Pure.
import { PhotonError } from '#model/core/errors.ts';
import { isNamedAfter } from '#model/stacks/names.ts';
import { type ForeignData, howToStop } from './outside-writers.ts';

/**
 * Throws `process_failed` if running containers have the data mounted for writing. `mayShare`: the app has already run on it, and it has
 * no database. A file server must not keep the app down then, so only the app's predecessor of Docker Compose counts.
 */
export function refuseStart(service: string, { source, uses, writers }: Omit<ForeignData, 'is_empty'>, mayShare: boolean): void {
  const predecessors = uses.filter((one) => isPredecessor(one.service, service));
  const blocking = writers.filter((one) => !mayShare || predecessors.some(({ container }) => container === one));
  const problem = `the container ${blocking.join(', ')}, which is not of the cluster, writes to ${source}`;
  if (blocking.length > 0) throw new PhotonError('process_failed', problem, { next: howToStop(blocking) });
}

/** Checks whether a service of the cluster is named after a service of Docker Compose. */
export function isPredecessor(name: string, service: string): boolean {
  const stacks = [...service.matchAll(/-/g)].map(({ index }) => service.slice(0, index));
  return (
    stacks.some((stack) => isNamedAfter(service, stack, name)) || `-${service}`.endsWith(`-${name.toLowerCase().replaceAll(/[_.]+/g, '-')}`)
  );
}
