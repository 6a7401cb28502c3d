// Turns callbacks into progress that the caller of an operation iterates.
import type { WithActions } from '#model/core/advice.ts';
import { PhotonError } from '#model/core/errors.ts';
import { covers } from '#model/core/keys.ts';
import { silentLog } from '#platform/silent-log.ts';
import { type Mirror, openMirror } from '#store/mirror.ts';
import type { OpContext } from './context.ts';

/** Of the events that arrive while the caller is busy with earlier ones, as JSON. */
const maxBacklogBytes = 16 * 1024 * 1024;

/**
 * Runs `work`, yields the events that it emits in their order, and returns its result. Its signal fires with `signal`,
 * and if the caller stops iterating; the generator ends only after `work` has. Throws `too_large` if the caller stays
 * far behind.
 */
export async function* stream<E, R>(
  signal: AbortSignal,
  work: (emit: (event: E) => void, signal: AbortSignal) => Promise<R>,
): AsyncGenerator<E, R> {
  const stop = new AbortController();
  const events: E[] = [];
  // `backlog`: the size of the events that were emitted while the caller was busy with earlier ones.
  const state = { isOver: false, isCallerWaiting: true, backlog: 0, wake: (): void => undefined };
  const emit = (event: E): void => {
    if (!state.isCallerWaiting) state.backlog += JSON.stringify(event).length;
    if (state.backlog > maxBacklogBytes) stop.abort();
    else events.push(event);
    state.wake();
  };
  const result = work(emit, AbortSignal.any([signal, stop.signal]));
  const ended = Promise.allSettled([result]).then(() => {
    state.isOver = true;
    state.wake();
  });
  try {
    while (!state.isOver || events.length > 0) {
      if (events.length === 0) await new Promise<void>((resolve) => (state.wake = resolve));
      Object.assign(state, { isCallerWaiting: false, backlog: 0 });
      yield* events.splice(0);
      if (state.backlog > maxBacklogBytes)
        throw new PhotonError('too_large', 'the output is read more slowly than it arrives', {
          next: 'Read it faster, or select less',
        });
      state.isCallerWaiting = true;
    }
    return await result;
  } finally {
    stop.abort();
    await ended;
  }
}

/** Runs an operation that reports progress: passes each event to `take`, and returns the result. */
export async function follow<E, R>(operation: AsyncGenerator<E, R>, take: (event: E) => void): Promise<R> {
  for (;;) {
    const next = await operation.next();
    if (next.done) return next.value;
    take(next.value);
  }
}

/** A sentence for the operator. The operation continues. */
export interface WarningEvent extends WithActions {
  type: 'warning';
  message: string;
}

/** The store has stopped answering, or responds again. The operation waits for it. */
export interface StoreEvent {
  type: 'store';
  reachable: boolean;
}

const checkMs = 1000;
/** Each prefix needs a watch of its own, and a user can name thousands of records. */
const maxWatchesInFolder = 16;

/** Returns the folder of the cluster with a key or prefix, such as `photoncloud/clusters/demo/services/`. */
function folderOf(prefix: string): string {
  return /^(?:[^/]*\/){4}/.exec(prefix)?.[0] ?? prefix;
}

/**
 * Returns a few prefixes that cover all of these, and do not overlap. Many in one folder are replaced by that folder.
 */
function prefixesToWatch(prefixes: readonly string[]): string[] {
  const byFolder = Map.groupBy(new Set(prefixes), folderOf);
  const merged = [...byFolder].flatMap(([folder, below]) => (below.length > maxWatchesInFolder ? [folder] : below));
  return merged.filter((prefix) => !merged.some((other) => other !== prefix && covers(other, prefix)));
}

/**
 * Runs `use` with a mirror, a local copy that a watch keeps current, of at least the records below the prefixes.
 * Meanwhile it emits an event when the store becomes unreachable, or reachable again.
 */
export async function withMirror<R>(
  { store, clock, random }: OpContext,
  prefixes: readonly string[],
  emit: (event: StoreEvent) => void,
  use: (mirror: Mirror) => Promise<R>,
): Promise<R> {
  const mirror = openMirror(store, prefixesToWatch(prefixes), { clock, random, log: silentLog });
  mirror.ready.catch(() => undefined);
  let wasReachable = true;
  let timer = clock.after(checkMs, function check() {
    // A mirror is also stale between its list and the confirmation of its watches.
    const reachable = mirror.state() !== 'stale' || clock.monotonic() - mirror.lastContactAt() < checkMs;
    if (reachable !== wasReachable) emit({ type: 'store', reachable });
    wasReachable = reachable;
    timer = clock.after(checkMs, check);
  });
  try {
    return await use(mirror);
  } finally {
    timer.cancel();
    mirror.close();
  }
}

/** `warning`: a problem that the operator may have to fix. `note`: a fact or a next step. */
export interface MessageEvent extends WithActions {
  type: 'warning' | 'note';
  message: string;
  /** It has the words of a commit or a catalog. Show it as it is, even if it looks like advice. */
  is_quote?: true;
}
