// All time and size limits of the data path.

export interface Limits {
  /** From accepting a connection until its protocol is known, if the server may speak first. */
  detectMs: number;
  /** A TLS handshake; also the wait for the first bytes of a caller that must speak first. */
  handshakeMs: number;
  connectMs: number;
  /** Connections to the app. The address of an ended container refuses nothing, it is silent; a busy app answers the second attempt. */
  appConnectMs: number;
  /** From the first byte of a request to the end of its head. */
  requestHeadMs: number;
  /** No traffic on an open stream. */
  idleMs: number;
  /** No traffic on a stream that one side has ended. */
  halfClosedIdleMs: number;
  /** Idle HTTP connections from other mesh agents and apps. */
  keepAliveMs: number;
  /** Idle HTTP connections from the own app or Caddy, which may keep theirs for minutes. */
  localKeepAliveMs: number;
  /** Idle HTTP connections to other mesh agents; shorter than their keepAliveMs. */
  poolIdleMs: number;
  /** Idle HTTP connections to the app; node:http closes them after 5 s by default. */
  appIdleMs: number;
  /** How long another mesh agent may leave an HTTP/2 ping unanswered. */
  lostMs: number;
  /** How long a first call waits for the store's answer about a service. */
  discoveryMs: number;
  /** A draining instance accepts connections until none has arrived for this long: then its callers know of the drain. */
  drainOpenMs: number;
  /** After that, idle HTTP/1 connections stay for this long: TCP takes seconds to repeat a request that was lost several times. */
  drainLateMs: number;
  /** During a drain, a `tcp` connection without traffic for this long counts as idle. */
  drainIdleMs: number;
  /** How long connections may continue after a stop. */
  drainMs: number;
  /** Open connections to one instance; above `clientConnections`, so that one caller cannot take them all. */
  maxInbound: number;
  /** Open connections and calls of one client, in this process: a service of this machine, or a caller elsewhere. */
  clientConnections: number;
  clientCalls: number;
  /** Unread bytes of one client, above which it loses a connection; its calls are refused from half of it. A slow download has 64 KB. */
  clientBytes: number;
  /** Open calls to one service. */
  maxOutbound: number;
  /** Calls that wait for an instance of one service. */
  maxWaiting: number;
  /** Size of a message's head. */
  maxHeadBytes: number;
  /** Endpoints tried for one call without a pause. */
  maxAttempts: number;
  /** Retries may add this share to the calls, and always this many per second. */
  retryShare: number;
  retryFloor: number;
}

export const defaultLimits: Limits = {
  detectMs: 3000,
  handshakeMs: 10_000,
  connectMs: 3000,
  appConnectMs: 1500,
  requestHeadMs: 15_000,
  idleMs: 3_600_000,
  halfClosedIdleMs: 300_000,
  keepAliveMs: 75_000,
  localKeepAliveMs: 300_000,
  poolIdleMs: 30_000,
  appIdleMs: 4000,
  lostMs: 60_000,
  discoveryMs: 3000,
  drainOpenMs: 2000,
  drainLateMs: 8000,
  drainIdleMs: 2000,
  drainMs: 15_000,
  maxInbound: 6144,
  clientConnections: 4096,
  clientCalls: 8192,
  clientBytes: 268_435_456,
  maxOutbound: 4096,
  maxWaiting: 1024,
  maxHeadBytes: 65_536,
  maxAttempts: 3,
  retryShare: 0.2,
  retryFloor: 10,
};
