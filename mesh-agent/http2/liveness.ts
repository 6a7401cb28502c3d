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

/** Decides whether to ping, or whether the peer is silent or lost. `lostMs`: how long a ping may stay unanswered. */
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
  const quietSince = Math.max(lastReceivedAt, lastResponseAt, pingedAt ?? 0);
  return now - quietSince >= (pausesMs[pings] ?? pausesMs[2]) ? 'ping' : 'alive';
}
