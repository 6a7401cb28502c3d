// Frees the memory of a large read as soon as its bytes are forwarded. Node.js allocates a buffer for each read, and
// leaving those to V8 would cost as much as the rest of a large response (ADR 54).
// Guarantees: memory is freed only after the write has succeeded, as the kernel reads from it until then.
// Callers must: pass only bytes of a socket's `data` event, and keep no other part of that read.
import { Socket } from 'node:net';
import type { Duplex } from 'node:stream';
import { contain } from '#platform/exceptions.ts';

/** For a smaller read, the callback costs more than it saves. */
const minBytes = 8192;

/** Returns the bytes if they are worth freeing, and no others share their memory. */
export function freeable(bytes: Buffer): Buffer | undefined {
  return bytes.length >= minBytes && bytes.length === bytes.buffer.byteLength ? bytes : undefined;
}

/**
 * Returns a write callback that frees the memory of these read buffers at once, by detaching them; pass it to the last
 * write that uses them. Returns undefined if there are none, or if `to` is not a socket: only a socket is known to keep
 * no reference after a write.
 */
export function freeAfterWrite(to: Duplex, reads: readonly Buffer[]): ((error?: Error | null) => void) | undefined {
  if (reads.length === 0 || !(to instanceof Socket)) return undefined;
  return contain('read_memory', undefined, (error?: Error | null) => {
    if (!error) for (const { buffer } of reads) (buffer as ArrayBuffer).transfer(0);
  });
}
