// Turns an outcome or a signal into a promise that never rejects.

/** Waits for an attempt, and returns whether it has succeeded. */
export function succeeds(attempt: Promise<unknown>): Promise<boolean> {
  return attempt.then(
    () => true,
    () => false,
  );
}

/** Resolves when the signal has fired. */
export async function whenAborted(signal: AbortSignal): Promise<undefined> {
  if (!signal.aborted) await new Promise((resolve) => signal.addEventListener('abort', resolve, { once: true }));
}
