// HTTP/2 frames as bytes (RFC 9113 §4 and §6), for tests that use no library.

export const kinds = {
  data: 0,
  headers: 1,
  priority: 2,
  reset: 3,
  settings: 4,
  push: 5,
  ping: 6,
  goaway: 7,
  windowUpdate: 8,
  continuation: 9,
} as const;

export const endStream = 0x1;
export const ack = 0x1;
export const endHeaders = 0x4;
export const padded = 0x8;
export const prioritized = 0x20;

/** Identifiers of settings (§6.5.2). */
export const setting = {
  headerTableSize: 1,
  enablePush: 2,
  maxConcurrentStreams: 3,
  initialWindowSize: 4,
  maxFrameSize: 5,
  maxHeaderListSize: 6,
} as const;

/** Names of error codes by their number (§7). */
export const codes = [
  'NO_ERROR',
  'PROTOCOL_ERROR',
  'INTERNAL_ERROR',
  'FLOW_CONTROL_ERROR',
  'SETTINGS_TIMEOUT',
  'STREAM_CLOSED',
  'FRAME_SIZE_ERROR',
  'REFUSED_STREAM',
  'CANCEL',
  'COMPRESSION_ERROR',
  'CONNECT_ERROR',
  'ENHANCE_YOUR_CALM',
  'INADEQUATE_SECURITY',
  'HTTP_1_1_REQUIRED',
] as const;
export type Code = (typeof codes)[number];

export interface Frame {
  kind: number;
  flags: number;
  /** With the reserved bit, which must never be set. */
  stream: number;
  payload: Buffer;
}

export const frameHeadBytes = 9;
const none = Buffer.alloc(0);

export function frame(kind: number, flags: number, stream: number, payload: Uint8Array = none): Buffer {
  const head = Buffer.alloc(frameHeadBytes);
  head.writeUIntBE(payload.length, 0, 3);
  head.writeUInt8(kind, 3);
  head.writeUInt8(flags, 4);
  head.writeUInt32BE(stream, 5);
  return Buffer.concat([head, payload]);
}

/** Returns the first frame of the bytes, or undefined if it is incomplete. */
export function firstFrame(bytes: Buffer): Frame | undefined {
  if (bytes.length < frameHeadBytes) return undefined;
  const end = frameHeadBytes + bytes.readUIntBE(0, 3);
  if (bytes.length < end) return undefined;
  return {
    kind: bytes.readUInt8(3),
    flags: bytes.readUInt8(4),
    stream: bytes.readUInt32BE(5),
    payload: bytes.subarray(frameHeadBytes, end),
  };
}

export function uint32(...values: number[]): Buffer {
  const bytes = Buffer.alloc(4 * values.length);
  for (const [at, value] of values.entries()) bytes.writeUInt32BE(value, 4 * at);
  return bytes;
}

export const data = (stream: number, payload: Uint8Array | string = none, flags = 0): Buffer =>
  frame(kinds.data, flags, stream, Buffer.from(payload));

/** By default the whole head of a message without a body. */
export const headers = (stream: number, block: Uint8Array, flags = endStream | endHeaders): Buffer =>
  frame(kinds.headers, flags, stream, block);

export const continuation = (stream: number, block: Uint8Array, flags = endHeaders): Buffer =>
  frame(kinds.continuation, flags, stream, block);

export const reset = (stream: number, code: Code = 'CANCEL'): Buffer =>
  frame(kinds.reset, 0, stream, uint32(codes.indexOf(code)));

export const goaway = (last: number, code: Code = 'NO_ERROR'): Buffer =>
  frame(kinds.goaway, 0, 0, uint32(last, codes.indexOf(code)));

export const windowUpdate = (stream: number, increment: number): Buffer =>
  frame(kinds.windowUpdate, 0, stream, uint32(increment));

export const ping = (payload = '12345678', flags = 0): Buffer =>
  frame(kinds.ping, flags, 0, Buffer.from(payload, 'latin1'));

export function settings(...values: [identifier: number, value: number][]): Buffer {
  const bytes = Buffer.alloc(6 * values.length);
  for (const [at, [identifier, value]] of values.entries()) {
    bytes.writeUInt16BE(identifier, 6 * at);
    bytes.writeUInt32BE(value, 6 * at + 2);
  }
  return frame(kinds.settings, 0, 0, bytes);
}

/** The payload of a frame with the flag PADDED. */
export const pad = (payload: Uint8Array | string, length: number): Buffer =>
  Buffer.concat([Buffer.from([length]), Buffer.from(payload), Buffer.alloc(length)]);

/** A client's first bytes (§3.4), before its settings. */
export const magic = Buffer.from('PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n', 'latin1');
export const preface = Buffer.concat([magic, settings()]);
