// How a sidecar names the port of the app that it calls: with TLS as the server name, in plaintext by a preamble.
// The preamble also shows at once that no TLS follows, so an app that speaks first need not wait.

/** A port of an app. */
export interface NamedPort {
  port: number;
  /** The connection carries datagrams: see datagram-stream.ts. */
  isUdp: boolean;
}

/** Begins no TLS record, no HTTP request and no text in UTF-8. */
const mark = Buffer.from('\xf7mesh', 'latin1');

export const preambleBytes = mark.length + 3;

/**
 * Returns the bytes that start a plaintext connection between sidecars, and name a port of the app: a mark, a UDP flag
 * and the port. The default, port 0, means the app's port that the mesh port belongs to.
 */
export function preambleOf({ isUdp, port }: NamedPort = { port: 0, isUdp: false }): Buffer {
  return Buffer.concat([mark, Buffer.from([Number(isUdp), port >> 8, port & 0xff])]);
}

/** Checks whether the first bytes of a connection are a preamble, or may become one. */
export function beginsPreamble(bytes: Uint8Array): boolean {
  const length = Math.min(bytes.length, mark.length);
  return mark.subarray(0, length).equals(bytes.subarray(0, length));
}

/** Returns the port that a preamble names; undefined for port 0, which means the mesh port's own app port. */
export function portInPreamble(preamble: Buffer): NamedPort | undefined {
  const port = preamble.readUInt16BE(mark.length + 1);
  return port === 0 ? undefined : { port, isUdp: preamble[mark.length] === 1 };
}

export function serverNameOf({ isUdp, port }: NamedPort): string {
  return `${port}.${isUdp ? 'udp' : 'tcp'}.mesh`;
}

/** Returns the port in a TLS server name such as `80.tcp.mesh`; undefined for any other name. */
export function portInServerName(name: unknown): NamedPort | undefined {
  const [, digits, protocol] = /^([1-9]\d{0,4})\.(tcp|udp)\.mesh$/.exec(String(name)) ?? [];
  return Number(digits) <= 65_535 ? { port: Number(digits), isUdp: protocol === 'udp' } : undefined;
}
