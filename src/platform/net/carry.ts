// Carries a TCP connection through a websocket, one end on each side.
// Guarantees: reads no faster than the other side takes. Each direction ends after all of its data, without ending the
// other one. If one connection fails, the others are reset, so that incomplete data never looks complete.
import type { Socket } from 'node:net';
import { Duplex } from 'node:stream';
import { pipeline } from 'node:stream/promises';
import type { WebSocket } from 'ws';

/** Forwards bytes between a socket and a websocket. Resolves when both connections have ended. Never rejects. */
export async function carry(socket: Socket, channel: WebSocket): Promise<void> {
  const stream = new ChannelStream(channel);
  stream.once('error', () => socket.resetAndDestroy());
  await pipeline(socket, stream, socket).catch(() => undefined);
}

/** An empty message is the end of one direction: the end of a websocket would end both. */
const end = Buffer.alloc(0);

class ChannelStream extends Duplex {
  readonly #channel: WebSocket;
  #hasEnded = false;

  constructor(channel: WebSocket) {
    super();
    this.#channel = channel;
    channel.on('message', (data) => this.#receive(data as Buffer));
    channel.once('close', () => {
      if (!this.#hasEnded || !this.writableFinished) this.destroy(new Error('the connection closed'));
    });
  }

  override _read(): void {
    if (this.#channel.isPaused) this.#channel.resume();
  }

  override _write(data: Buffer, _encoding: string, done: (error?: Error | null) => void): void {
    this.#channel.send(data, done);
  }

  override _final(done: (error?: Error | null) => void): void {
    this.#channel.send(end, done);
  }

  override _destroy(error: Error | null, done: (error?: Error | null) => void): void {
    if (error) this.#channel.terminate();
    else this.#channel.close();
    done(error);
  }

  #receive(data: Buffer): void {
    if (this.#hasEnded) return;
    if (data.length > 0) {
      if (!this.push(data)) this.#channel.pause();
      return;
    }
    this.#hasEnded = true;
    this.push(null);
    // No reader does this any more, and the end of the websocket must arrive.
    this.#channel.resume();
  }
}
