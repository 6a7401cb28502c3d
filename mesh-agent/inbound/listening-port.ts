// The listening socket of a mesh port, and its states:
//
//   open ─stopAccepting→ stopped ─listen→ open
//   open, stopped ─handOver→ handed_over, which is final
import type { Server, Socket } from 'node:net';
import type { Address } from '#mesh-agent/config/config.ts';
import { closeServer, createTcpServer, listen } from '#mesh-agent/io/listen.ts';

/** `closed` resolves when the last connection has closed. */
type PortState =
  /** The port listens, or tries to. */
  | { is: 'open' }
  /** New connections are refused. */
  | { is: 'stopped'; closed: Promise<void> }
  /** The next process accepts on the same socket. Open connections are reset at `resetAt`, by the monotonic clock. */
  | { is: 'handed_over'; closed: Promise<void>; resetAt: number };

/** Accepts TCP connections. No transition ends an open one. */
export class ListeningPort {
  readonly #server: Server;
  #state: PortState = { is: 'open' };

  constructor(accept: (tcp: Socket) => Promise<void>) {
    this.#server = createTcpServer(accept);
  }

  get state(): Readonly<PortState> {
    return this.#state;
  }

  /** Checks whether new connections are accepted. */
  get listening(): boolean {
    return this.#server.listening;
  }

  /** Opens the port. Not allowed after the handover. Throws PhotonError `port_taken`. */
  listen(bind: Address): Promise<void> {
    this.#state = { is: 'open' };
    return listen(this.#server, bind);
  }

  /** Stops accepting connections. Resolves when the last connection has closed. */
  stopAccepting(): Promise<void> {
    if (this.#state.is === 'open') this.#state = { is: 'stopped', closed: closeServer(this.#server) };
    return this.#state.closed;
  }

  /** Stops accepting connections, as a successor has the port. Resolves when the last connection has closed. */
  handOver(resetAt: number): Promise<void> {
    this.#state = { is: 'handed_over', closed: this.stopAccepting(), resetAt };
    return this.#state.closed;
  }
}
