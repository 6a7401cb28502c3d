// Turns callbacks into progress that the caller of an operation iterates.
import { silentLog } from '#platform/silent-log.ts';
import { type Mirror, openMirror } from '#store/mirror.ts';
import type { OpContext } from './context.ts';

/**
 * Runs `work`, yields the events that it emits in their order, and returns its result. Its signal fires with `signal`, and if the caller
 * stops iterating; the generator ends only after `work` has.
 */
export async function* stream<E, R>(
  signal: AbortSignal,
  work: (emit: (event: E) => void, signal: AbortSignal) => Promise<R>,
): AsyncGenerator<E, R> {
  const stop = new AbortController();
  const events: E[] = [];
  const state = { isOver: false, wake: (): void => undefined };
  const emit = (event: E): void => {
    events.push(event);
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
      yield* events.splice(0);
    }
    return await result;
  } finally {
    stop.abort();
    await ended;
  }
}

/** A sentence for the operator. The operation continues. */
export interface WarningEvent {
  type: 'warning';
  message: string;
}

/** The store has stopped answering, or answers again. The operation waits for it. */
export interface StoreEvent {
  type: 'store';
  reachable: boolean;
}

const checkMs = 1000;

/** Mirrors the records below the prefixes while `use` runs, and emits each change of the store's reachability. */
export async function withMirror<R>(
  { store, clock, random }: OpContext,
  prefixes: readonly string[],
  emit: (event: StoreEvent) => void,
  use: (mirror: Mirror) => Promise<R>,
): Promise<R> {
  const mirror = openMirror(store, [...new Set(prefixes)], { clock, random, log: silentLog });
  mirror.ready.catch(() => undefined);
  let wasReachable = true;
  let timer = clock.after(checkMs, function check() {
    const reachable = mirror.state() !== 'stale';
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
