// The frames of HTTP/2 (RFC 9113).

export const frameTypes = {
  data: 0,
  headers: 1,
  priority: 2,
  reset: 3,
  settings: 4,
  push: 5,
  ping: 6,
  goaway: 7,
  window: 8,
  continuation: 9,
} as const;
export const flags = { endStream: 1, ack: 1, endHeaders: 4, padded: 8, priority: 0x20 } as const;
export const settings = { headerTable: 1, push: 2, maxStreams: 3, window: 4, maxFrame: 5, maxHeaders: 6 } as const;
export const errors = {
  none: 0,
  protocol: 1,
  internal: 2,
  flowControl: 3,
  streamClosed: 5,
  frameSize: 6,
  refused: 7,
  cancel: 8,
  compression: 9,
  enhanceYourCalm: 11,
} as const;

const errorNames =
  `NO_ERROR PROTOCOL_ERROR INTERNAL_ERROR FLOW_CONTROL_ERROR SETTINGS_TIMEOUT STREAM_CLOSED FRAME_SIZE_ERROR REFUSED_STREAM CANCEL
  COMPRESSION_ERROR CONNECT_ERROR ENHANCE_YOUR_CALM INADEQUATE_SECURITY HTTP_1_1_REQUIRED`.split(/\s+/);

/** Returns the name of an error code in RFC 9113 §7. */
export const errorName = (code: number): string => errorNames[code] ?? `error ${code}`;

/** The peer broke a rule. If thrown, it closes the connection with this code. */
export class Http2Error extends Error {
  readonly code: number;

  constructor(code: number, message: string) {
    super(message);
    this.code = code;
  }
}

export const preface = Buffer.from('PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n');
export const headLength = 9;
/** Largest payload of a frame, in both directions: we ask no peer for more. */
export const maxFrame = 16_384;
export const defaultWindow = 65_535;
export const maxWindowBytes = 2 ** 31 - 1;

/** Returns a frame with its head written; the caller fills the payload. */
export function frame(type: number, flags: number, stream: number, length: number): Buffer {
  return head(Buffer.allocUnsafe(headLength + length), type, flags, stream, length);
}

/** Returns the head alone; the payload follows as a separate buffer. */
export function frameHead(type: number, flags: number, stream: number, length: number): Buffer {
  return head(Buffer.allocUnsafe(headLength), type, flags, stream, length);
}

function head(bytes: Buffer, type: number, flags: number, stream: number, length: number): Buffer {
  bytes[0] = length >>> 16;
  bytes[1] = (length >>> 8) & 0xff;
  bytes[2] = length & 0xff;
  bytes[3] = type;
  bytes[4] = flags;
  bytes.writeUInt32BE(stream, 5);
  return bytes;
}

/** Returns a frame whose payload is one number: RST_STREAM, WINDOW_UPDATE. */
export function numberFrame(type: number, stream: number, value: number): Buffer {
  const bytes = frame(type, 0, stream, 4);
  bytes.writeUInt32BE(value, headLength);
  return bytes;
}

export function settingsFrame(values: readonly (readonly [setting: number, value: number])[]): Buffer {
  const bytes = frame(frameTypes.settings, 0, 0, 6 * values.length);
  for (const [at, [setting, value]] of values.entries()) {
    bytes.writeUInt16BE(setting, headLength + 6 * at);
    bytes.writeUInt32BE(value, headLength + 6 * at + 2);
  }
  return bytes;
}

export function goawayFrame(lastStream: number, error: number, reason: string): Buffer {
  const text = Buffer.from(reason);
  const bytes = frame(frameTypes.goaway, 0, 0, 8 + text.length);
  bytes.writeUInt32BE(lastStream, headLength);
  bytes.writeUInt32BE(error, headLength + 4);
  text.copy(bytes, headLength + 8);
  return bytes;
}

export function pingFrame(payload: Buffer, isAck: boolean): Buffer {
  const bytes = frame(frameTypes.ping, isAck ? flags.ack : 0, 0, 8);
  payload.copy(bytes, headLength);
  return bytes;
}

/** Checks whether the bytes begin as an HTTP/2 server does: with a SETTINGS frame. */
export function beginsWithSettings(bytes: Buffer): boolean {
  return (
    bytes.length >= headLength &&
    bytes[3] === frameTypes.settings &&
    bytes.readUInt32BE(5) === 0 &&
    bytes.readUIntBE(0, 3) % 6 === 0
  );
}

/** Returns the payload without its padding. Throws Http2Error. */
export function withoutPadding(flagged: number, payload: Buffer): Buffer {
  if ((flagged & flags.padded) === 0) return payload;
  const padding = payload[0] ?? maxFrame;
  if (padding >= payload.length) throw new Http2Error(errors.protocol, 'the padding is longer than the frame');
  return payload.subarray(1, payload.length - padding);
}

/** Assembles frames from the chunks of the socket. Passes on type, flags, stream and payload. */
export class FrameReader {
  #parts: Buffer[] = [];
  #length = 0;
  /** Bytes that must arrive before the next frame can be read. */
  #needed: number = headLength;

  /**
   * Calls `take` for each frame that these bytes complete. If `take` throws, the rest of the chunk is lost. Throws
   * Http2Error if a frame is too large.
   */
  read(bytes: Buffer, take: (type: number, flagged: number, stream: number, payload: Buffer) => void): void {
    this.#parts.push(bytes);
    this.#length += bytes.length;
    if (this.#length < this.#needed) return;
    const all = this.#parts.length === 1 ? bytes : Buffer.concat(this.#parts, this.#length);
    this.#parts = [];
    this.#needed = headLength;
    let at = 0;
    while (all.length - at >= headLength) {
      const length = all.readUIntBE(at, 3);
      if (length > maxFrame) throw new Http2Error(errors.frameSize, `a frame is larger than ${maxFrame} bytes`);
      const end = at + headLength + length;
      if (all.length < end) {
        this.#needed = headLength + length;
        break;
      }
      take(
        all.readUInt8(at + 3),
        all.readUInt8(at + 4),
        all.readUInt32BE(at + 5) & 0x7fffffff,
        all.subarray(at + headLength, end),
      );
      at = end;
    }
    this.#length = all.length - at;
    if (this.#length > 0) this.#parts.push(all.subarray(at));
  }
}
