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
 * Returns the protocol that a connection's first bytes show, or undefined if more bytes are needed. A space within the
 * first 32 bytes, after only letters, `-` and `_`, counts as the end of an HTTP/1 method (RFC 9110 §5.6.2).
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
  const ifComplete = (bytes: Uint8Array): 'preamble' | undefined =>
    bytes.length >= preambleBytes ? 'preamble' : undefined;
  return detectBy((bytes) => (beginsPreamble(bytes) ? ifComplete(bytes) : classify(bytes)), {
    clock,
    stream,
    timeoutMs,
  });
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

/**
 * Calls `kindOf` with all bytes so far until it returns a result, and leaves the stream paused, with those bytes put
 * back. Resolves to `closed` if the stream ends first. On timeout it resolves to `silent` if nothing has arrived, and
 * otherwise to `opaque`.
 */
function detectBy<T extends string>(
  kindOf: (bytes: Uint8Array) => T | undefined,
  { clock, stream, timeoutMs }: Source,
): Promise<T | DetectedProtocol> {
  // A stream that ended earlier does not emit its end again.
  if (stream.readableEnded || stream.destroyed) return Promise.resolve('closed');
  return new Promise((resolve) => {
    let seenBytes = 0;
    const finish = (protocol: T | DetectedProtocol): void => {
      cancelTimeout();
      stream.removeListener('readable', onReadable);
      stream.removeListener('end', onClosed);
      stream.removeListener('error', onClosed);
      stream.removeListener('close', onClosed);
      stream.pause();
      resolve(protocol);
    };
    const owner = { destroy: () => finish('closed') };
    const onReadable = contain('connection', owner, (): void => {
      // Putting bytes back emits the event again: only more bytes matter.
      if (seenBytes > 0 && stream.readableLength <= seenBytes) return;
      // Without a size, it would return only the first chunk. A size of 0 lets an empty stream end.
      const bytes = stream.read(stream.readableLength) as Buffer | null;
      if (bytes === null) return;
      // Put back at once, as a stream with unread bytes cannot end.
      stream.unshift(bytes);
      seenBytes = bytes.length;
      const protocol = kindOf(bytes);
      if (protocol) finish(protocol);
    });
    const onClosed = contain('connection', owner, () => finish('closed'));
    // On timeout, the bytes of an incomplete method pass unchanged.
    const onTimeout = contain('connection', owner, () => finish(seenBytes > 0 ? 'opaque' : 'silent'));
    const cancelTimeout = clock.deadline(timeoutMs, onTimeout);
    stream.on('readable', onReadable);
    stream.once('end', onClosed);
    stream.once('error', onClosed);
    stream.once('close', onClosed);
  });
}
