// The datagrams between one UDP client and an app, as a stream that sidecars carry like a TCP connection. Each has its
// length before it.
// Guarantees: a datagram passes whole or not at all; if the stream is full, it is dropped. When one direction ends, so
// does the other.
import { createSocket } from 'node:dgram';
import { Duplex } from 'node:stream';
import { contain } from '#platform/exceptions.ts';
import type { Address } from '#mesh-agent/config/config.ts';

/** What may wait in a stream, as in the buffer of a socket. */
const maxWaitingBytes = 131_072;

type Send = (datagram: Buffer, done: () => void) => void;

export class DatagramStream extends Duplex {
  readonly #send: Send;
  #received = Buffer.alloc(0);
  #hasEnded = false;

  /** `send` gets the datagrams that are written to the stream. */
  constructor(send: Send) {
    super({ allowHalfOpen: true });
    this.#send = send;
    // A stream that fails has lost datagrams, which UDP allows.
    this.on('error', () => undefined);
  }

  /** Checks whether `add` still passes datagrams on. */
  get isOpen(): boolean {
    return !this.#hasEnded && !this.destroyed;
  }

  /**
   * Makes a datagram readable from the stream, after its two-byte length. Drops it if the stream is full or has ended.
   */
  add(datagram: Buffer): void {
    if (!this.isOpen || this.readableLength >= maxWaitingBytes) return;
    this.push(Buffer.concat([Buffer.from([datagram.length >> 8, datagram.length & 0xff]), datagram]));
  }

  /** Ends the stream after the datagrams that wait in it. */
  leave(): void {
    if (this.isOpen) this.push(null);
    this.#hasEnded = true;
  }

  override _read(): void {
    // Datagrams arrive unasked.
  }

  /** Splits the stream into datagrams by their two-byte lengths, and sends the complete ones. */
  override _write(chunk: Buffer, _encoding: string, done: () => void): void {
    let rest = Buffer.concat([this.#received, chunk]);
    // Starts at 1 for the call at the end, so that `done` runs once, even if no datagram is complete.
    let pendingSends = 1;
    const onSent = (): void => {
      pendingSends--;
      if (pendingSends === 0) done();
    };
    while (rest.length >= 2 && rest.length >= 2 + rest.readUInt16BE(0)) {
      const end = 2 + rest.readUInt16BE(0);
      pendingSends++;
      this.#send(rest.subarray(2, end), onSent);
      rest = rest.subarray(end);
    }
    this.#received = rest;
    onSent();
  }

  override _final(done: () => void): void {
    this.leave();
    done();
  }
}

/**
 * Opens a stream to the UDP port of an app, with a socket of its own. Rejects if the machine has no socket or no route.
 */
export function openUdp({ host, port }: Address): Promise<DatagramStream> {
  return new Promise((resolve, reject) => {
    const socket = createSocket('udp4');
    const stream = new DatagramStream((datagram, done) => socket.send(datagram, done));
    stream.once('close', () => socket.close());
    const fail = (error: Error): void => {
      stream.destroy();
      reject(error);
    };
    let isConnected = false;
    // Later errors only report that the app does not listen.
    socket.on('error', (error) => (isConnected ? undefined : fail(error)));
    socket.on(
      'message',
      contain('connection', stream, (datagram: Buffer) => stream.add(datagram)),
    );
    socket.once('connect', () => {
      isConnected = true;
      resolve(stream);
    });
    socket.connect(port, host);
  });
}
