// Decides whether the peer of an HTTP/2 connection is still alive while requests wait for it. Pure.

/** Monotonic ms. */
export interface Contact {
  /** Time of the last received frame, and of the last part of a response. */
  lastReceivedAt: number;
  lastResponseAt: number;
  /** Time of the last ping; undefined if there was none. */
  pingedAt: number | undefined;
  /** Pings since the last part of a response. */
  pings: number;
}

/** silent: the session gets no new requests; lost: its waiting requests fail. */
export type Verdict = 'alive' | 'ping' | 'silent' | 'lost';

/**
 * Silence before each ping after the last part of a response. gRPC servers close a connection at the third ping within
 * five minutes of the previous one, unless they have sent data in between.
 */
const pausesMs = [1000, 30_000, 310_000] as const;
const silentMs = 3000;

/**
 * Decides what to do about an HTTP/2 peer for which requests are waiting. While a ping is unanswered, the peer is
 * `silent` after `silentMs` and `lost` after `lostMs`. Otherwise the result is `ping` once the connection has been idle
 * for a pause that grows with each ping. All other cases are `alive`. Times are monotonic ms.
 */
export function checkLiveness(
  { lastReceivedAt, lastResponseAt, pingedAt, pings }: Contact,
  now: number,
  lostMs: number,
): Verdict {
  if (pingedAt !== undefined && pingedAt > lastReceivedAt) {
    const waitedMs = now - pingedAt;
    if (waitedMs >= lostMs) return 'lost';
    return waitedMs >= silentMs ? 'silent' : 'alive';
  }
  const idleSince = Math.max(lastReceivedAt, lastResponseAt, pingedAt ?? 0);
  return now - idleSince >= (pausesMs[pings] ?? pausesMs[2]) ? 'ping' : 'alive';
}
