// A TCP proxy that can make either direction slow, silent, or end it after a given number of bytes.
// Guarantees: never changes or reorders bytes; buffers nothing beyond the sockets' own buffers; passes a reset on.
import { once } from 'node:events';
import { connect, createServer, type Server, type Socket } from 'node:net';
import { resetStream } from '#mesh-agent/io/splice.ts';

/** What happens to the bytes of one direction, over all connections, once it is set. */
export type Treatment =
  | { kind: 'pass' }
  /** After this many bytes nothing arrives any more, not even the end. */
  | { kind: 'hold'; afterBytes: number; onHeld?: () => void }
  | { kind: 'drip'; bytesPerS: number; pause: (ms: number) => Promise<void> }
  /** After this many bytes the receiver sees the end of the connection, or a reset. */
  | { kind: 'end' | 'reset'; afterBytes: number };

export class Wire {
  requests: Treatment = { kind: 'pass' };
  answers: Treatment = { kind: 'pass' };
  readonly #server: Server;
  /** Client sockets, with their server sockets. */
  readonly #open = new Map<Socket, Socket>();

  private constructor(to: number) {
    this.#server = createServer({ allowHalfOpen: true, noDelay: true }, (near) => {
      const far = connect({ port: to, host: '127.0.0.1', allowHalfOpen: true, noDelay: true });
      this.#open.set(near, far);
      near.on('close', () => this.#open.delete(near));
      for (const socket of [near, far]) socket.on('error', () => undefined);
      void carry(near, far, () => this.requests);
      void carry(far, near, () => this.answers);
    });
  }

  static async to(port: number): Promise<Wire> {
    const wire = new Wire(port);
    await once(wire.#server.listen(0, '127.0.0.1'), 'listening');
    return wire;
  }

  get port(): number {
    return (this.#server.address() as { port: number }).port;
  }

  /** Resets all connections. */
  cut(): void {
    for (const pair of this.#open) pair.forEach(resetStream);
  }

  /** Ends the client's side of all connections. */
  endRequests(): void {
    for (const far of this.#open.values()) far.end();
  }

  close(): void {
    this.cut();
    this.#server.close();
  }
}

/** Between two drops. */
const dripS = 0.05;

async function carry(from: Socket, to: Socket, treatment: () => Treatment): Promise<void> {
  try {
    for await (const bytes of from.iterator({ destroyOnReturn: false }) as AsyncIterable<Buffer>)
      await treat(bytes, to, treatment());
    if (to.writable && treatment().kind !== 'hold') to.end();
  } catch {
    resetStream(to);
    resetStream(from);
  }
}

/** Passes bytes on as the treatment says. Throws if the connection must be reset, or was. */
async function treat(bytes: Buffer, to: Socket, treatment: Treatment): Promise<void> {
  switch (treatment.kind) {
    case 'pass':
      return put(bytes, to);
    case 'drip': {
      const most = Math.ceil(treatment.bytesPerS * dripS);
      for (let at = 0; at < bytes.length; at += most) {
        const part = bytes.subarray(at, at + most);
        await put(part, to);
        await treatment.pause((part.length / treatment.bytesPerS) * 1000);
      }
      return;
    }
    default: {
      const passed = Math.min(treatment.afterBytes, bytes.length);
      treatment.afterBytes -= passed;
      await put(bytes.subarray(0, passed), to);
      if (treatment.afterBytes > 0) return;
      if (treatment.kind === 'hold') return treatment.onHeld?.();
      if (treatment.kind === 'reset') throw new Error('the test resets the connection');
      if (to.writable) to.end();
    }
  }
}

async function put(bytes: Buffer, to: Socket): Promise<void> {
  if (to.destroyed) throw new Error('the receiver has disconnected');
  if (bytes.length === 0 || !to.writable || to.write(bytes)) return;
  await Promise.race([once(to, 'drain'), once(to, 'close')]);
}
