// Buffers that stay in memory for a while.

/** Copies a small slice of a large buffer, which would otherwise stay in memory as a whole. */
export function keep(bytes: Buffer): Buffer {
  if (bytes.length * 4 >= bytes.buffer.byteLength) return bytes;
  const copy = Buffer.allocUnsafeSlow(bytes.length);
  bytes.copy(copy);
  return copy;
}

const joinedBytes = 4096;

/** Appends a piece. Joins neighbours of similar size, as small buffers cost more than their bytes. */
export function appendRetained(pieces: Buffer[], bytes: Buffer): void {
  let last = keep(bytes);
  for (
    let before = pieces.at(-1);
    before && before.length <= last.length && last.length < joinedBytes;
    before = pieces.at(-1)
  ) {
    pieces.pop();
    const joined = Buffer.allocUnsafeSlow(before.length + last.length);
    before.copy(joined);
    last.copy(joined, before.length);
    last = joined;
  }
  pieces.push(last);
}
