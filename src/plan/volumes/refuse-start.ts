// Decides that no app starts on data to which a container outside of the cluster writes, and which later writers the
// agent kills. Pure.
import { PhotonError } from '#model/core/errors.ts';
import { pastMs } from '#model/core/time.ts';
import { type Reason, reasonOf } from '#model/explain/reasons.ts';
import { isNamedAfter } from '#model/stacks/names.ts';
import { takenOverSuffix } from '#model/stacks/takeover.ts';
import type { SecondWriter } from '#plan/core/unit.ts';
import { type ForeignData, howToStop } from './outside-writers.ts';

/** A service of Docker Compose, and the service of the cluster that has taken it over on this node. */
export interface TakenOver {
  project: string;
  service: string;
  successor: string;
}

const writerShownMs = 86_400_000;
const maxNames = 16;

/**
 * Throws `process_failed` if running containers have the data mounted for writing. `mayShare`: the app has already run
 * on it, and it has no database. A file server must not keep the app down then, so only the app's predecessor of Docker
 * Compose counts.
 */
export function refuseStart(
  service: string,
  { source, uses, writers }: Omit<ForeignData, 'is_empty'>,
  mayShare: boolean,
): void {
  const predecessors = uses.filter((use) => isPredecessor(use.service, service));
  const blocking = writers.filter((writer) => !mayShare || predecessors.some(({ container }) => container === writer));
  const problem = `the container ${blocking.join(', ')}, which is not of the cluster, writes to ${source}`;
  if (blocking.length > 0) throw new PhotonError('process_failed', problem, { next: howToStop(blocking) });
}

/**
 * Checks whether the agent kills a container that writes to the data of a running service: an old one of its takeover,
 * or one that Docker Compose has created since in its place. The name of a service alone is not enough, as another
 * project may have it too.
 */
export function isRevived(
  { container, project, service }: Omit<ForeignData['uses'][number], 'target'>,
  successor: string,
  takenOver: readonly TakenOver[],
): boolean {
  const isRecreated = takenOver.some(
    (takenOver) => takenOver.project === project && takenOver.service === service && takenOver.successor === successor,
  );
  return isRecreated || (container.endsWith(takenOverSuffix) && isPredecessor(service, successor));
}

/** Returns the second writers that still run, or have run within the last day. */
export function recentWriters(writers: readonly SecondWriter[], nowMs: number): SecondWriter[] {
  return writers.filter(
    ({ problem, seen_at: at }) => problem !== undefined || nowMs - pastMs(at, nowMs) < writerShownMs,
  );
}

/** Returns what the operator must know of the second writers. */
export function secondWriterProblems({
  nowMs,
  secondWriters: all = [],
}: {
  nowMs: number;
  secondWriters?: readonly SecondWriter[] | undefined;
}): Extract<Reason, { code: 'second_writer' | 'second_writer_killed' }>[] {
  const namesOf = (group: readonly SecondWriter[]) => {
    const list = (field: 'container' | 'service'): string[] =>
      [...new Set(group.map((writer) => writer[field]))].sort().slice(0, maxNames);
    return { containers: list('container'), services: list('service') };
  };
  const running = all.filter(({ problem }) => problem !== undefined);
  const killed = recentWriters(all, nowMs).filter((writer) => !running.includes(writer));
  const [problem] = running.flatMap((writer) => writer.problem ?? []).sort();
  return [
    ...(problem === undefined ? [] : [reasonOf('second_writer', { ...namesOf(running), problem })]),
    ...(killed.length === 0 ? [] : [reasonOf('second_writer_killed', namesOf(killed))]),
  ];
}

/** Checks whether a service of the cluster is named after a service of Docker Compose. */
function isPredecessor(name: string, service: string): boolean {
  const stacks = [...service.matchAll(/-/g)].map(({ index }) => service.slice(0, index));
  return (
    stacks.some((stack) => isNamedAfter(service, stack, name)) ||
    `-${service}`.endsWith(`-${name.toLowerCase().replaceAll(/[_.]+/g, '-')}`)
  );
}
