// The open connections of a mesh port.
// Guarantees: there are at most `maxInbound`, and connections that are not admitted yet make room first; the callers of
// admitted connections are noted as recent callers.
import type { Socket } from 'node:net';
import type { Duplex } from 'node:stream';
import type { TLSSocket } from 'node:tls';
import { contain } from '#platform/exceptions.ts';
import { senderOf } from '#model/core/address.ts';
import { anyService } from '#plan/network/policies/policy-order.ts';
import type { Client } from '#mesh-agent/io/client-shares.ts';
import { type Joined, noteCarrier, resetStream } from '#mesh-agent/io/splice.ts';
import { Connection, type Peer } from './connection.ts';
import type { PortContext } from './options.ts';

/** Holds each connection from its acceptance until it closes. */
export class OpenConnections {
  readonly #context: PortContext;
  readonly #all = new Set<Connection>();
  /** Not admitted yet, the oldest first. */
  readonly #waiting = new Set<Connection>();
  readonly #byStream = new WeakMap<Duplex, Connection>();

  constructor(context: PortContext) {
    this.#context = context;
  }

  get all(): ReadonlySet<Connection> {
    return this.#all;
  }

  spliced(): Joined[] {
    return [...this.#all].flatMap(({ state }) => (state.is === 'spliced' ? state.joined : []));
  }

  of(stream: Duplex): Connection | undefined {
    return this.#byStream.get(stream);
  }

  /** Returns the client whose limits apply to a connection: chosen by the caller's identity, or else by its address. */
  clientOf(connection: Connection | undefined): Client {
    const { clients, stack } = this.#context;
    return clients.of(connection?.spiffeId ?? senderOf(connection?.tcp.remoteAddress ?? ''), stack());
  }

  /** Adds a connection. At the limit, resets the oldest one that is not admitted, which may be the new one. */
  add(tcp: Socket, { isShortcut = false } = {}): Connection {
    const { clock, metrics, service } = this.#context;
    const connection = new Connection(tcp, clock.now(), isShortcut);
    this.#all.add(connection);
    this.#waiting.add(connection);
    this.#byStream.set(tcp, connection);
    metrics.inboundOpen.inc({ service });
    tcp.on('error', () => undefined);
    const forget = (): void => {
      this.#noteCaller(connection);
      this.#remove(connection);
      metrics.inboundOpen.dec({ service });
    };
    tcp.once('close', contain('connection', { destroy: forget }, forget));
    this.#makeRoom(connection);
    return connection;
  }

  /** Notes that `tls` carries the connection's bytes from now on. */
  secure(connection: Connection, tls: TLSSocket): void {
    connection.stream = tls;
    noteCarrier(tls, connection.tcp);
    this.#byStream.set(tls, connection);
    // Closing the TLS stream also closes its connection.
    tls.once('close', () => connection.tcp.destroy());
  }

  /** Admits a connection, which from now on does not make room for others. */
  admit(connection: Connection, peer: Peer): void {
    connection.admit(peer);
    this.#waiting.delete(connection);
    this.#noteCaller(connection);
  }

  /** Notes the callers of open connections, which may stay open for days. */
  noteCallers(): void {
    for (const connection of this.#all) this.#noteCaller(connection);
  }

  /**
   * Records the caller of an admitted, allowed connection as a recent caller of the service. A caller without an mTLS
   * identity is recorded as `anyService`.
   */
  #noteCaller({ state }: Connection): void {
    if ((state.is !== 'admitted' && state.is !== 'spliced') || state.peer.deniedBy) return;
    const { caller } = state.peer;
    const { recentCalls, service, clock } = this.#context;
    recentCalls.note(caller.transport === 'mtls' ? caller.source : anyService, service, clock.now());
  }

  /**
   * Resets the oldest connection that is not admitted, if there are too many: idle unidentified ones must not block
   * other callers.
   */
  #makeRoom(latest: Connection): void {
    const { limits, metrics, service } = this.#context;
    if (this.#all.size <= limits.maxInbound) return;
    const [oldest = latest] = this.#waiting;
    this.#remove(oldest);
    metrics.refusals.inc({ service, reason: 'too_many_connections' });
    resetStream(oldest.stream);
  }

  #remove(connection: Connection): void {
    this.#all.delete(connection);
    this.#waiting.delete(connection);
  }
}
