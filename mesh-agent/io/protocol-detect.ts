// Detects a connection's protocol from its first bytes, which remain readable.
// Guarantees: works with bytes that arrive one at a time; the total wait is limited; if a stream ends or fails early,
// returns what is known.
import type { Duplex } from 'node:stream';
import { contain } from '#platform/exceptions.ts';
import type { Clock } from '#platform/ports.ts';
import { beginsPreamble, preambleBytes } from './called-port.ts';

/**
 * tls: a TLS record. h2c: the preface of plaintext HTTP/2. http1: a method name. opaque: anything else. silent: no data
 * in time (in some protocols the server speaks first). closed: the stream ended without data.
 */
export type DetectedProtocol = 'tls' | 'h2c' | 'http1' | 'opaque' | 'silent' | 'closed';

const preface = Buffer.from('PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n', 'latin1');
const tlsHandshake = 0x16;

/**
 * Returns the protocol, or undefined while it is still ambiguous. Letters of a token (RFC 9110 §5.6.2) may be a method.
 */
export function classify(bytes: Uint8Array): Exclude<DetectedProtocol, 'silent' | 'closed'> | undefined {
  const [first] = bytes;
  if (first === undefined) return undefined;
  if (first === tlsHandshake) return 'tls';
  const length = Math.min(bytes.length, preface.length);
  if (preface.subarray(0, length).equals(bytes.subarray(0, length)))
    return length === preface.length ? 'h2c' : undefined;
  for (const byte of bytes.subarray(0, 32)) {
    if (byte === 0x20) return 'http1';
    if (!isMethodByte(byte)) return 'opaque';
  }
  return bytes.length < 32 ? undefined : 'opaque';
}

function isMethodByte(byte: number): boolean {
  return (byte >= 0x41 && byte <= 0x5a) || (byte >= 0x61 && byte <= 0x7a) || byte === 0x2d || byte === 0x5f;
}

/** Detects the protocol. Never rejects. Leaves the stream paused, with all its bytes. */
export function detect(clock: Clock, stream: Duplex, timeoutMs: number): Promise<DetectedProtocol> {
  return detectBy(classify, { clock, stream, timeoutMs });
}

/** Detects the protocol on a mesh port, where the caller's sidecar may send a preamble. */
export function detectInbound(clock: Clock, stream: Duplex, timeoutMs: number): Promise<DetectedProtocol | 'preamble'> {
  const whole = (bytes: Uint8Array): 'preamble' | undefined => (bytes.length >= preambleBytes ? 'preamble' : undefined);
  return detectBy((bytes) => (beginsPreamble(bytes) ? whole(bytes) : classify(bytes)), { clock, stream, timeoutMs });
}

/** Checks whether a stream begins with these bytes. Never rejects. Leaves the stream paused, with all its bytes. */
export async function beginsWith(start: Buffer, source: Source): Promise<boolean> {
  const compare = (bytes: Uint8Array): 'same' | 'opaque' | undefined => {
    if (!start.subarray(0, bytes.length).equals(bytes.subarray(0, start.length))) return 'opaque';
    return bytes.length >= start.length ? 'same' : undefined;
  };
  return (await detectBy(compare, source)) === 'same';
}

interface Source {
  clock: Clock;
  stream: Duplex;
  timeoutMs: number;
}

/** Detects the protocol of a connection from its first bytes, and leaves these in the stream. */
function detectBy<T extends string>(
  kindOf: (bytes: Uint8Array) => T | undefined,
  { clock, stream, timeoutMs }: Source,
): Promise<T | DetectedProtocol> {
  // A stream that ended earlier does not emit its end again.
  if (stream.readableEnded || stream.destroyed) return Promise.resolve('closed');
  return new Promise((resolve) => {
    let seen = 0;
    const finish = (spoken: T | DetectedProtocol): void => {
      giveUp();
      stream.removeListener('readable', onReadable);
      stream.removeListener('end', onGone);
      stream.removeListener('error', onGone);
      stream.removeListener('close', onGone);
      stream.pause();
      resolve(spoken);
    };
    const owner = { destroy: () => finish('closed') };
    const onReadable = contain('connection', owner, (): void => {
      // Putting bytes back emits the event again: only more bytes matter.
      if (seen > 0 && stream.readableLength <= seen) return;
      const bytes = stream.read() as Buffer | null;
      if (bytes === null) return;
      // Put back at once, as a stream with unread bytes cannot end.
      stream.unshift(bytes);
      seen = bytes.length;
      const spoken = kindOf(bytes);
      if (spoken) finish(spoken);
    });
    const onGone = contain('connection', owner, () => finish('closed'));
    // On timeout, the bytes of an incomplete method pass unchanged.
    const onLate = contain('connection', owner, () => finish(seen > 0 ? 'opaque' : 'silent'));
    const giveUp = clock.deadline(timeoutMs, onLate);
    stream.on('readable', onReadable);
    stream.once('end', onGone);
    stream.once('error', onGone);
    stream.once('close', onGone);
  });
}
