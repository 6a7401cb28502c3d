// The format in which the engine sends the output of a container.

/**
 * Removes the heads from Docker's stream of a container without a terminal. Each piece has a head of 8 bytes; its last four are the length.
 */
export function withoutHeads(stream: Buffer): Buffer {
  const pieces: Buffer[] = [];
  for (let at = 0; at + 8 <= stream.length; ) {
    const end = at + 8 + stream.readUInt32BE(at + 4);
    pieces.push(stream.subarray(at + 8, Math.min(end, stream.length)));
    at = end;
  }
  return Buffer.concat(pieces);
}
