// Moves the callers of a mesh port to the next process, which listens on the same socket.
// Guarantees: each caller is asked to reconnect as its protocol allows, also one that was accepted just before the
// handover.
import { leaveWithin } from '#mesh-agent/http2/server.ts';
import type { Joined } from '#mesh-agent/io/splice.ts';
import { type InboundHttp, spreadMs } from './http.ts';
import type { ListeningPort } from './listening-port.ts';
import type { OpenConnections } from './open-connections.ts';
import type { PortContext } from './options.ts';
import type { PortDrain } from './port-drain.ts';

/** Acts on the state `handed_over` of a port. */
export class PortHandover {
  readonly #context: PortContext;
  readonly #port: ListeningPort;
  readonly #connections: OpenConnections;
  readonly #http: InboundHttp;
  readonly #drain: PortDrain;

  constructor(
    context: PortContext,
    port: ListeningPort,
    connections: OpenConnections,
    http: InboundHttp,
    drain: PortDrain,
  ) {
    this.#context = context;
    this.#port = port;
    this.#connections = connections;
    this.#http = http;
    this.#drain = drain;
  }

  /**
   * Leaves new connections to the next process, and asks the callers of open ones to reconnect. `withinMs`: the time
   * until this process exits. Resolves when the last connection has closed.
   */
  begin(withinMs: number): Promise<void> {
    const closed = this.#port.handOver(this.#context.clock.monotonic() + withinMs);
    this.#http.leaveOutdated();
    for (const joined of this.#connections.spliced()) this.#sendGoaway(joined);
    this.#drain.closeSplicedInTurn();
    return closed;
  }

  /** Hands over a connection whose requests the port has begun to parse, which `begin` may have missed. */
  noteParsed(): void {
    if (this.#port.state.is === 'handed_over') this.#http.leaveOutdated();
  }

  /** Hands over a connection whose bytes pass unchanged, which `begin` may have missed. */
  noteSpliced(joined: Joined): void {
    if (this.#port.state.is === 'handed_over') this.#sendGoaway(joined);
  }

  /**
   * Sends GOAWAY soon: busy HTTP/2 connections whose bytes pass unchanged would otherwise last until they are reset.
   */
  #sendGoaway(joined: Joined): void {
    leaveWithin(this.#context, spreadMs, { leave: () => joined.sendGoaway(), destroy: () => joined.destroy() });
  }
}
