// W3C trace context (https://www.w3.org/TR/trace-context/): forwards an existing one, or begins a new one.
import { randomFillSync } from 'node:crypto';

export const traceField = 'traceparent';

/** One in this many new traces has the flag `recorded`, which apps follow. */
const recorded = 100;

const idBytes = 24;
const drawn = Buffer.alloc(idBytes * 256);
let at = drawn.length;

/** Returns a traceparent of a new trace. */
export function beginTrace(): string {
  if (at === drawn.length) {
    randomFillSync(drawn);
    at = 0;
  }
  const id = drawn.toString('hex', at, at + idBytes);
  at += idBytes;
  const flags = Number.parseInt(id.slice(0, 8), 16) % recorded === 0 ? '01' : '00';
  return `00-${id.slice(0, 32)}-${id.slice(32)}-${flags}`;
}
