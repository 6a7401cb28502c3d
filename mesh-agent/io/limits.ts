// All time and size limits of the data path.

export const defaultLimits = {
  /** From accepting a connection until its protocol is known, if the server may speak first. */
  detectMs: 3000,
  /** A TLS handshake; also the wait for the first bytes of a caller that must speak first. */
  handshakeMs: 10_000,
  connectMs: 3000,
  /**
   * Connections to the app. The address of an ended container refuses nothing, it is silent; a busy app answers the
   * second attempt.
   */
  appConnectMs: 1500,
  /** From the first byte of a request to the end of its head. */
  requestHeadMs: 15_000,
  /** No traffic on an open stream. */
  idleMs: 3_600_000,
  /** No traffic on a stream that one side has ended. */
  halfClosedIdleMs: 300_000,
  /** Idle HTTP connections from other mesh agents and apps. */
  keepAliveMs: 75_000,
  /** Idle HTTP connections from the own app or Caddy, which may keep theirs for minutes. */
  localKeepAliveMs: 300_000,
  /** Idle HTTP connections to other mesh agents; shorter than their keepAliveMs. */
  poolIdleMs: 30_000,
  /** Idle HTTP connections to the app; node:http closes them after 5 s by default. */
  appIdleMs: 4000,
  /** How long another mesh agent may leave an HTTP/2 ping unanswered. */
  lostMs: 60_000,
  /** How long a first call waits for the store's answer about a service. */
  discoveryMs: 3000,
  /** The pause between the checks of an instance's subsets, and before a caller asks again. */
  subsetPauseMs: 1000,
  /** The time for all checks of an instance. */
  subsetCheckMs: 5000,
  /** How long their result holds, for both sidecars; longer than the pause and the checks together. */
  subsetHoldsMs: 7000,
  /**
   * A draining instance accepts connections until none has arrived for this long: then its callers know of the drain.
   */
  drainOpenMs: 2000,
  /**
   * After that, idle HTTP/1 connections stay for this long: TCP takes seconds to repeat a request that was lost several
   * times.
   */
  drainLateMs: 8000,
  /** During a drain, a `tcp` connection without traffic for this long counts as idle. */
  drainIdleMs: 2000,
  /** How long connections may continue after a stop. */
  drainMs: 15_000,
  /** Open connections to one instance; above `clientConnections`, so that one caller cannot take them all. */
  maxInbound: 6144,
  /** Open connections and calls of one client (client-shares.ts), in this process. */
  clientConnections: 4096,
  clientCalls: 8192,
  /**
   * Unread bytes of one client, above which it loses a connection; its calls are refused from half of it. A slow
   * download has 64 KB.
   */
  clientBytes: 268_435_456,
  /** Open calls to one service. */
  maxOutbound: 4096,
  /** Calls that wait for an instance of one service. */
  maxWaiting: 1024,
  /** How long the replacement of a service's only instance holds the requests of its routes. */
  holdMs: 60_000,
  /** Size of a message's head. */
  maxHeadBytes: 65_536,
  /** Endpoints tried for one call without a pause. */
  maxAttempts: 3,
  /** Retries may add this share to the calls, and always this many per second. */
  retryShare: 0.2,
  retryFloor: 10,
};

export type Limits = typeof defaultLimits;
