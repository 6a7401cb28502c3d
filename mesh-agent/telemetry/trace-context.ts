// W3C trace context (https://www.w3.org/TR/trace-context/): forwards an existing one, or begins a new one.
import { randomFillSync } from 'node:crypto';

export const traceField = 'traceparent';

/** One in this many new traces has the flag `recorded`, which apps follow. */
const recorded = 100;

const idBytes = 24;
const randomPool = Buffer.alloc(idBytes * 256);
let poolOffset = randomPool.length;

/** Returns a traceparent of a new trace. */
export function beginTrace(): string {
  if (poolOffset === randomPool.length) {
    randomFillSync(randomPool);
    poolOffset = 0;
  }
  const id = randomPool.toString('hex', poolOffset, poolOffset + idBytes);
  poolOffset += idBytes;
  const flags = Number.parseInt(id.slice(0, 8), 16) % recorded === 0 ? '01' : '00';
  return `00-${id.slice(0, 32)}-${id.slice(32)}-${flags}`;
}
