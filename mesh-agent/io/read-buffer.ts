// Reads a socket into one buffer again and again. Node.js allocates one for each read, and collecting those is much of
// the cost of a large response.
// Guarantees: the bytes of a `data` event stay valid, unless their listener has released them.
import type { OnReadOpts, Socket } from 'node:net';

/** As much as Node.js reads at once. A slow client holds one such read. */
const bufferBytes = 65_536;
/** Until a read fills it. A websocket keeps its buffer for hours, and a node may have thousands. */
const firstBufferBytes = 4096;
/** A smaller read is copied, so that it cannot keep a whole buffer alive. */
const minSharedBytes = bufferBytes / 4;

let released: Buffer | undefined;

/** Lets the next read overwrite the bytes of a `data` event. Call during that event, if nothing refers to them. */
export function releaseRead(bytes: Buffer): void {
  released = bytes;
}

/** Returns the option `onread` for a socket, which then emits `data` as usual. */
export function reusedReadBuffer(socket: () => Socket): OnReadOpts {
  let buffer = Buffer.allocUnsafeSlow(firstBufferBytes);
  const callback = (count: number): boolean => {
    const bytes = buffer.subarray(0, count);
    if (count === firstBufferBytes && buffer.length === count) buffer = Buffer.allocUnsafeSlow(bufferBytes);
    if (count < minSharedBytes) return socket().push(Buffer.from(bytes));

    const wantsMore = socket().push(bytes);
    if (released !== bytes) buffer = Buffer.allocUnsafeSlow(bufferBytes);
    return wantsMore;
  };
  return { buffer: () => buffer, callback };
}
