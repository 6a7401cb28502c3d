// Waits until the records of a cluster show that a change is complete.
// Guarantees: evaluates only after all watched records are listed. Reports an unreachable store and waits for it.
import { covers, leaderKey } from '#model/keys.ts';
import type { OpContext } from '#ops/context.ts';
import { type StoreEvent, stream, withMirror } from '#ops/stream.ts';
import type { Mirror } from '#store/mirror.ts';
import type { Progress } from './rollout-progress.ts';

/** One thing to wait for. */
export interface Row {
  name: string;
  /** The argument of `why` that explains it. */
  about?: string;
  evaluate: (mirror: Mirror) => Progress;
}

/** Rows, and the prefixes of the records that they depend on. */
export interface Rows {
  rows: Row[];
  watched: string[];
}

/** `progress` has every row, in the same order each time. */
export type WaitEvent = { type: 'progress'; rows: (Progress & { name: string })[] } | StoreEvent;

/** How a wait ended. */
export interface WaitResult {
  outcome: 'done' | 'failed' | 'timed_out' | 'interrupted';
  /** The first row that failed, else the first that still waits. */
  pending?: { about?: string; advice?: string };
  /** Why nothing could progress until the timeout. */
  cause?: 'store_unreachable' | 'no_leader';
}

export type Wait = AsyncGenerator<WaitEvent, WaitResult>;

/** Waits until every row is done, one fails, or `timeoutMs` has passed. Throws nothing. */
export function waitRows(context: OpContext, { rows, watched }: Rows, timeoutMs: number): Wait {
  return stream(context.signal, async (emit, signal) => {
    // The prefixes of a mirror must not overlap.
    const prefixes = [...new Set(watched)].filter((one) => !watched.some((other) => other !== one && covers(other, one)));
    const result = await withMirror(context, prefixes, emit, (mirror) =>
      evaluateRows({ ...context, signal }, mirror, rows, timeoutMs, emit),
    );
    if (result.outcome !== 'timed_out' || result.cause) return result;
    const leader = await context.store.get(leaderKey(context.clusterId)).catch(() => undefined);
    return leader && !leader.kv ? { ...result, cause: 'no_leader' } : result;
  });
}

async function evaluateRows(
  { clock, signal }: OpContext,
  mirror: Mirror,
  rows: readonly Row[],
  timeoutMs: number,
  emit: (event: WaitEvent) => void,
): Promise<WaitResult> {
  const { promise, resolve } = Promise.withResolvers<WaitResult['outcome']>();
  let isListed = false;
  let pending = pendingOf(rows[0]);
  const evaluate = (): void => {
    if (!isListed) return;
    const all = rows.map((row) => ({ name: row.name, ...row.evaluate(mirror) }));
    const at = ['failed', 'waiting'].map((state) => all.findIndex((one) => one.state === state)).find((found) => found >= 0) ?? -1;
    pending = pendingOf(rows[at], all[at]);
    emit({ type: 'progress', rows: all });
    if (all[at]?.state !== 'waiting') resolve(all[at] ? 'failed' : 'done');
  };
  mirror.ready.then(
    () => {
      isListed = true;
      evaluate();
    },
    () => undefined,
  );
  const changes = mirror.onChange(evaluate);
  const timer = clock.after(timeoutMs, () => resolve('timed_out'));
  const interrupt = (): void => resolve('interrupted');
  if (signal.aborted) interrupt();
  signal.addEventListener('abort', interrupt);
  const outcome = await promise;
  signal.removeEventListener('abort', interrupt);
  timer.cancel();
  changes.cancel();
  const isUnreachable = outcome === 'timed_out' && mirror.state() !== 'live';
  return { outcome, ...(pending && { pending }), ...(isUnreachable && { cause: 'store_unreachable' }) };
}

function pendingOf(row: Row | undefined, progress?: Progress): WaitResult['pending'] {
  return (
    row && { ...(row.about !== undefined && { about: row.about }), ...(progress?.advice !== undefined && { advice: progress.advice }) }
  );
}
