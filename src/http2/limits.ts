// The limits of one HTTP/2 connection, which bound its cost to this side.
import type { Backlog } from './backlog.ts';
import { maxWindowBytes } from './frames.ts';

export interface Http2Limits {
  /** Streams that the peer may have open at once. */
  maxStreams: number;
  /** Size of one header block, and of its fields as SETTINGS_MAX_HEADER_LIST_SIZE counts them. */
  headerBytes: number;
  /** Window of a new stream, and of a stream whose reader keeps up. */
  firstWindowBytes: number;
  windowBytes: number;
  /** Window of all streams together; 2^31 - 1 means no limit. */
  connectionWindowBytes: number;
  /** Unconsumed bytes of all streams, above which no stream gets more than its first window. */
  unconsumedBytes: number;
  /** Rate of requests that the peer cancels or that are refused. */
  resets: { burst: number; perS: number };
  /**
   * Rate of frames without effect: PING, SETTINGS, empty DATA, tiny windows. A useful frame returns one. A larger
   * initial window counts once for each stream that waits for it.
   */
  idleFrames: { burst: number; perS: number };
  /** Deadline for the peer's preface and settings. */
  prefaceMs: number;
  /** Shared with other connections. */
  backlog: Backlog;
  /** Accepts any visible text as :authority: clients of gRPC may send their whole target, such as a URL. */
  anyAuthority?: boolean;
}

export const defaultLimits: Omit<Http2Limits, 'backlog'> = {
  maxStreams: 1000,
  headerBytes: 1_048_576,
  // Odd, so that a body rarely ends exactly where the window does: see `connectionWindowBytes`.
  firstWindowBytes: 65_535,
  windowBytes: 262_143,
  // Unlimited: a slow reader must not stop other streams, and node's server resets a stream if this window delays its
  // last frame.
  connectionWindowBytes: maxWindowBytes,
  unconsumedBytes: 4_194_304,
  // Callers with short deadlines cancel hundreds of requests a second. Each completed request returns one.
  resets: { burst: 3000, perS: 250 },
  idleFrames: { burst: 10_000, perS: 1000 },
  prefaceMs: 10_000,
};
