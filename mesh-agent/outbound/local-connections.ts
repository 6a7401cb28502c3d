// Connections that a service's own app has opened, on a port of its own or to a virtual address.
import type { Socket } from 'node:net';
import type { Clock } from '#platform/ports.ts';
import type { LocalAddress } from '#mesh-agent/config/config.ts';
import { closeServer, createTcpServer, drained, listen } from '#mesh-agent/io/listen.ts';
import { resetStream } from '#mesh-agent/io/splice.ts';

export class LocalConnections {
  readonly #open = new Set<Socket>();
  #onEmpty: (() => void)[] = [];

  add(socket: Socket): void {
    this.#open.add(socket);
    socket.once('close', () => {
      this.#open.delete(socket);
      if (this.#open.size > 0) return;
      for (const resolve of this.#onEmpty) resolve();
      this.#onEmpty = [];
    });
  }

  /** Resolves when the last one has closed. */
  closed(): Promise<void> {
    return this.#open.size === 0 ? Promise.resolve() : new Promise((resolve) => this.#onEmpty.push(resolve));
  }

  /** Waits for the connections to close, and resets those still open after `drainMs`. `closeIdle` closes idle ones. */
  async drain(clock: Clock, drainMs: number, closeIdle: () => void, closed = this.closed()): Promise<void> {
    const abort = (): void => {
      for (const socket of this.#open) resetStream(socket);
    };
    await drained(clock, closed, drainMs, { closeIdle, abort });
  }
}

interface LocalPort {
  stop(drainMs: number): Promise<void>;
  /** Resolves when the last connection has closed. */
  leave(): Promise<void>;
}

export interface LocalPortOptions {
  address: LocalAddress;
  take: (socket: Socket) => Promise<void>;
  closeIdle: () => void;
  clock: Clock;
}

/** Opens a port for the app. Throws PhotonError `port_taken`. */
export async function openLocalPort({ address, take, closeIdle, clock }: LocalPortOptions): Promise<LocalPort> {
  const open = new LocalConnections();
  const onConnection = (socket: Socket): Promise<void> => {
    open.add(socket);
    return take(socket);
  };
  const server = createTcpServer(onConnection);
  await listen(server, address);
  return {
    stop: (drainMs) => open.drain(clock, drainMs, closeIdle, closeServer(server)),
    leave: () => closeServer(server),
  };
}
