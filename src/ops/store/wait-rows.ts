// Waits until the records of a cluster show that a change is complete.
// Guarantees: evaluates only after all watched records are listed. Reports an unreachable store and waits for it. In a
// controller, an evaluation has a deadline, and the changes that arrive before its turn share it.
import { adviceFields, adviceIn, advise, commandFor, type WithActions } from '#model/core/advice.ts';
import { asPhotonError, PhotonError } from '#model/core/errors.ts';
import { sameJson } from '#model/core/json.ts';
import { leaderKey } from '#model/core/keys.ts';
import { compute, type OpContext } from '#ops/core/context.ts';
import { type StoreEvent, stream, withMirror } from '#ops/core/stream.ts';
import type { Mirror } from '#store/mirror.ts';
import type { Progress } from '#plan/apps/rollouts/progress.ts';

/** One thing to wait for. */
export interface Row {
  name: string;
  /** The argument of `why` that explains it. */
  about?: string;
  /** The service whose output may explain a failure. */
  service?: string;
  /** May be interrupted and repeated, and may miss a state that has not lasted. */
  evaluate: (mirror: Mirror) => Progress;
}

/** Rows, and the prefixes of the records that they depend on. */
export interface Rows {
  rows: Row[];
  watched: string[];
}

/** Like `Rows`, for a wait that may learn its rows only from the records. */
interface WaitFor {
  rows: Row[] | ((mirror: Mirror) => Row[]);
  watched: string[];
  /** The timeout begins again whenever another row is done. */
  isTimeoutPerRow?: boolean;
}

/** `progress` has every row, in the same order each time. */
export type WaitEvent = { type: 'progress'; rows: (Progress & { name: string })[] } | StoreEvent;

/** How a wait ended. */
export interface WaitResult {
  outcome: 'done' | 'failed' | 'timed_out' | 'interrupted';
  /** The first row that failed, else the first that is blocked, else the first that still waits. */
  pending?: { about?: string; advice?: string } & WithActions;
  /** The services that failed or are blocked; after a timeout, all that are not done. */
  unfinished?: string[];
  /** Why nothing could progress until the timeout. */
  cause?: 'store_unreachable' | 'no_leader';
}

export type Wait = AsyncGenerator<WaitEvent, WaitResult>;

/** Waits until every row is done, one fails, or `timeoutMs` has passed. Throws `too_large`, as `compute`. */
export function waitRows(context: OpContext, waitFor: WaitFor, timeoutMs: number): Wait {
  return stream(context.signal, async (emit, signal) => {
    const result = await withMirror(context, waitFor.watched, emit, (mirror) =>
      evaluateRows({ ...context, signal }, mirror, waitFor, timeoutMs, emit),
    );
    if (result.outcome !== 'timed_out' || result.cause) return result;
    const leader = await context.store.get(leaderKey(context.clusterId)).catch(() => undefined);
    return leader && !leader.kv ? { ...result, cause: 'no_leader' } : result;
  });
}

export function countDone(rows: readonly Progress[]): number {
  return rows.filter(({ state }) => state === 'done').length;
}

function explainFailure(thrown: unknown): unknown {
  if (asPhotonError(thrown).code !== 'too_large') return thrown;
  return new PhotonError('too_large', 'could not wait: checking the progress takes too long. The change continues', {
    next: advise`Wait for fewer services at once, or check them with: ${commandFor('clusterStatus')}`,
  });
}

/**
 * Evaluates the rows after each change of the mirror, and emits their progress, until all are done, one fails, the time
 * is over or the signal fires. Returns the outcome, with the unfinished row that best explains it.
 */
async function evaluateRows(
  context: OpContext,
  mirror: Mirror,
  { isTimeoutPerRow, rows: rowSource }: WaitFor,
  timeoutMs: number,
  emit: (event: WaitEvent) => void,
): Promise<WaitResult> {
  const { clock, signal } = context;
  const { promise, reject, resolve } = Promise.withResolvers<WaitResult['outcome']>();
  const startTimer = () => clock.after(timeoutMs, () => resolve('timed_out'));
  let rows = Array.isArray(rowSource) ? rowSource : [];
  let isMirrorReady = false;
  let latestProgress: (Progress & { name: string })[] = [];
  let isOver = false;
  /** An evaluation waits for its turn, and will see the latest records. */
  let isQueued = false;
  const computeProgress = (): typeof latestProgress => {
    isQueued = false;
    if (isOver) return latestProgress;
    if (!Array.isArray(rowSource)) rows = rowSource(mirror);
    return rows.map((row) => ({ name: row.name, ...row.evaluate(mirror) }));
  };
  const report = (next: typeof latestProgress): void => {
    if (isOver) return;
    if (!sameJson(latestProgress, next)) emit({ type: 'progress', rows: next });
    if (isTimeoutPerRow && countDone(next) > countDone(latestProgress)) {
      timer.cancel();
      timer = startTimer();
    }
    latestProgress = next;
    if (latestProgress.some(({ state }) => state === 'failed')) resolve('failed');
    else if (latestProgress.every(({ state }) => state === 'done')) resolve('done');
  };
  const evaluate = (): void => {
    if (!isMirrorReady || isQueued) return;
    isQueued = true;
    compute(context, computeProgress)
      .then(report)
      .catch((thrown: unknown) => reject(explainFailure(thrown)));
  };
  mirror.ready.then(
    () => {
      isMirrorReady = true;
      evaluate();
    },
    () => undefined,
  );
  const changes = mirror.onChange(evaluate);
  let timer = startTimer();
  const interrupt = (): void => resolve('interrupted');
  if (signal.aborted) interrupt();
  signal.addEventListener('abort', interrupt);
  const outcome = await promise.finally(() => {
    isOver = true;
    signal.removeEventListener('abort', interrupt);
    timer.cancel();
    changes.cancel();
  });
  const isUnreachable = outcome === 'timed_out' && mirror.state() !== 'live';
  const unfinishedRows = rows
    .map((row, at) => ({ ...row, ...latestProgress[at] }))
    .filter(({ state }) => state !== 'done');
  const blocked = unfinishedRows.filter(({ advice, state }) => state === 'failed' || advice !== undefined);
  const mostUrgent = blocked.find(({ state }) => state === 'failed') ?? blocked[0] ?? unfinishedRows[0];
  const unfinished = (outcome === 'failed' ? blocked : unfinishedRows).flatMap(({ service }) => service ?? []);
  return {
    outcome,
    ...(mostUrgent && {
      pending: {
        ...(mostUrgent.about !== undefined && { about: mostUrgent.about }),
        ...adviceFields(adviceIn(mostUrgent)),
      },
    }),
    ...(unfinished.length > 0 && { unfinished }),
    ...(isUnreachable && { cause: 'store_unreachable' }),
  };
}
