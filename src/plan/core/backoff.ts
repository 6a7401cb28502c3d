// Calculates growing pauses between attempts: exponential, limited, randomised, and reset after a stable time.
// Guarantees: the same inputs give the same pause; a pause is at least half of its step and never above the limit.
// The caller must: use its own source of randomness for `jitter`, and always the same clock for `now`.

import type { ErrorCode } from '#model/core/errors.ts';

/** How the pauses grow. Durations are in ms. */
export interface BackoffRule {
  /** Pause after the first failure. */
  firstMs: number;
  /** Longest pause. */
  capMs: number;
  /** Growth per failure. */
  factor: number;
  /** After this time without a failure, the next one counts as the first. */
  forgetAfterMs: number;
}

export const actionBackoff: BackoffRule = { firstMs: 500, capMs: 30_000, factor: 2, forgetAfterMs: 300_000 };
/**
 * For crashes of an app: a quick first restart, at most five minutes between restarts, and a reset after ten stable
 * minutes.
 */
export const crashBackoff: BackoffRule = { firstMs: 1000, capMs: 300_000, factor: 2, forgetAfterMs: 600_000 };
/** For a missing image: more frequent requests would only load the registry. */
export const imageBackoff: BackoffRule = { firstMs: 5000, capMs: 300_000, factor: 2, forgetAfterMs: 3_600_000 };
/** For a restore that has failed: each attempt downloads the backup again. */
export const restoreBackoff: BackoffRule = { firstMs: 60_000, capMs: 3_600_000, factor: 2, forgetAfterMs: Infinity };

/** The state of the pauses for one thing that fails. */
export interface Backoff {
  /** Failures in a row. */
  failures: number;
  failedAt: number;
  /** Earliest time of the next attempt, on the caller's clock. */
  retryAt: number;
}

/**
 * Returns the pause after `failures` failures in a row: it grows exponentially, up to `rule.capMs`. `jitter`, in [0,
 * 1), selects 50 to 100 % of that.
 */
export function pauseMs(rule: BackoffRule, failures: number, jitter: number): number {
  if (failures <= 0) return 0;
  const step = Math.min(rule.capMs, rule.firstMs * rule.factor ** Math.min(failures - 1, 64));
  return Math.round(step * (0.5 + jitter / 2));
}

/**
 * Returns the backoff state after one more failure at `now`. The count starts again at 1 if the previous failure was at
 * least `rule.forgetAfterMs` ago.
 */
export function afterFailure(rule: BackoffRule, before: Backoff | undefined, now: number, jitter: number): Backoff {
  const failures = before && now - before.failedAt < rule.forgetAfterMs ? before.failures + 1 : 1;
  return { failures, failedAt: now, retryAt: now + pauseMs(rule, failures, jitter) };
}
/** For sidecars and Caddy: many apps need them, so they restart quickly, with pauses of 30 s at most. */
export const processBackoff: BackoffRule = { firstMs: 200, capMs: 30_000, factor: 2, forgetAfterMs: 60_000 };
/**
 * For a port in use: the controller reassigns a port as soon as the record of its previous instance is gone, but a
 * sidecar or the engine's proxy may keep it for some seconds.
 */
export const portBackoff: BackoffRule = { firstMs: 500, capMs: 60_000, factor: 2, forgetAfterMs: 600_000 };
/** After this many failures, another process has the port: 8 to 16 seconds after the first failure. */
const portTakenAfter = 6;

/** Returns the backoff rule for the error code of a failed action. */
export function backoffFor(code: ErrorCode): BackoffRule {
  if (code === 'image_missing') return imageBackoff;
  // Each attempt makes a controller sign and record a certificate.
  if (code === 'clock_skew') return crashBackoff;
  return code === 'port_taken' ? portBackoff : actionBackoff;
}

/** Checks whether a failure may pass within seconds, and need not be reported yet. */
export function isTransientFailure(failure: { code: string; failures: number }): boolean {
  return failure.code === 'port_taken' && failure.failures < portTakenAfter;
}

/** After this many attempts, a start needs a user: 15 to 35 seconds after the first failure. */
const lastingAfter: Readonly<Record<string, number>> = { files_missing: 7, image_missing: 4, process_failed: 7 };

/**
 * Returns the number of attempts to report for a start that keeps failing: the threshold of its error code, once
 * `failures` has reached it, so that further attempts do not change the report. Returns undefined below the threshold,
 * or if the code has none.
 */
export function lastingAttempts({ code, failures }: { code: string; failures: number }): number | undefined {
  const threshold = lastingAfter[code];
  return threshold !== undefined && failures >= threshold ? threshold : undefined;
}
