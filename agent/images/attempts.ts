// Repeats the work of an order on an image until it succeeds, or until the controller deletes the order.
// Guarantees: a failure stays in the report until an attempt has succeeded, so that its alert does not end with each one.
import { asPhotonError, type PhotonError } from '#model/core/errors.ts';
import { imageBackoff, pauseMs } from '#plan/core/backoff.ts';
import type { Clock } from '#platform/ports.ts';
import type { OrderRun, Progress } from '#agent/volumes/orders/handler.ts';

/** Until the work counts as failed: a mirror may fail once. */
const attempts = 2;
/** The limit of the schema. */
const maxCauseLength = 1000;

/**
 * Runs `work` with growing pauses, and returns its first result. `show` reports its progress. Rejects only when
 * the order ends.
 */
export async function untilSuccess<T>(
  clock: Clock,
  run: OrderRun,
  work: (show: (progress: Progress) => void) => Promise<T>,
): Promise<T> {
  for (let failures = 0; ; failures++) {
    await clock.sleep(pauseMs(imageBackoff, failures, 1), run.signal);
    const show = failures >= attempts ? () => undefined : (progress: Progress) => run.report(progress);
    try {
      return await work(show);
    } catch (thrown) {
      run.signal.throwIfAborted();
      const attempt = failures + 1;
      if (attempt < attempts) run.report({ output: 'the first attempt has failed; it tries again' });
      else run.report({ ...problemOf(asPhotonError(thrown)), attempt });
    }
  }
}

function problemOf(error: PhotonError): Progress {
  const cause = error.describe().slice(0, maxCauseLength).toWellFormed();
  return { problem: error.explain(), ...(error.next !== undefined && { cause }) };
}
