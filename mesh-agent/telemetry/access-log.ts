// Logs one line per finished call, as the operator has configured.
import type { Log, Random } from '#platform/ports.ts';

/**
 * off: none. errors: calls that the mesh could not make, and responses of 500 and above. sampled: these, and some of
 * the others. all.
 */
export const accessLogModes = ['off', 'errors', 'sampled', 'all'] as const;
export type AccessLogMode = (typeof accessLogModes)[number];

export interface FinishedCall {
  side: 'outbound' | 'inbound';
  /** The calling service; for inbound calls from the handshake. */
  source: string | undefined;
  target: string;
  instance: string | undefined;
  transport: string | undefined;
  protocol: 'http1' | 'http2' | 'tcp';
  method: string | undefined;
  /** With its query, which is not logged, as it may contain secrets. */
  path: string | undefined;
  status: number | undefined;
  /** Why the mesh failed, or which side truncated the response. */
  code: string | undefined;
  /** The access rule that refused the caller. */
  rule?: string | undefined;
  /** Until the response was complete. */
  durationMs: number;
  traceparent: string | undefined;
}

/** Of the other calls, logs one in this many. */
const sample = 100;
/** Callers choose these values, and could fill the log with them. */
const maxLength = 1000;
const shortened = (value: string | undefined): string | undefined => value?.slice(0, maxLength);

export class AccessLog {
  readonly #log: Log;
  readonly #mode: AccessLogMode;
  readonly #random: Random;

  constructor(log: Log, mode: AccessLogMode, random: Random) {
    this.#log = log;
    this.#mode = mode;
    this.#random = random;
  }

  /** Checks whether to log a call with this result. */
  wants(status: number | undefined, code: string | undefined): boolean {
    if (this.#mode === 'off') return false;
    const isFailure = code !== undefined || (status !== undefined && status >= 500);
    return isFailure || this.#mode === 'all' || (this.#mode === 'sampled' && this.#random.next() * sample < 1);
  }

  note({ method, path, durationMs, traceparent, ...rest }: FinishedCall): void {
    const asked = {
      method: shortened(method),
      path: shortened(path?.split('?', 1)[0]),
      trace_id: shortened(traceparent?.split('-')[1]),
    };
    this.#log.info({ ...rest, ...asked, duration_ms: Math.round(durationMs * 10) / 10 }, 'call');
  }
}
