// HTTP/2 connections to the mesh agent, and the handling of their requests.
// Guarantees: the cost of one connection is limited, and it affects no other; a drain sends GOAWAY and lets requests
// finish.
import type { Duplex } from 'node:stream';
import { contain, endOwner, type Owner } from '#platform/exceptions.ts';
import type { Clock, Random } from '#platform/ports.ts';
import { Connection } from '#http2/connection.ts';
import type { Http2Limits } from '#http2/limits.ts';
import { Alarm } from '#mesh-agent/io/resettable-timeout.ts';
import { CallFailure, thrownFailure } from '#mesh-agent/io/call-failure.ts';
import { Http2Request } from './request.ts';

/** Forwards a request. Throws CallFailure if no response has begun. */
type Pass = (request: Http2Request, socket: Duplex) => Promise<void>;

interface Ports {
  clock: Clock;
  random: Random;
}

export class Http2Front {
  readonly #pass: Pass;
  readonly #ports: Ports;
  readonly #keepAliveMs: number;
  readonly #connections = new Set<Connection>();

  constructor(pass: Pass, ports: Ports, keepAliveMs: number) {
    this.#pass = pass;
    this.#ports = ports;
    this.#keepAliveMs = keepAliveMs;
  }

  /** Serves HTTP/2 on an accepted socket, and sends GOAWAY once the connection has had no request for `keepAliveMs`. */
  take(socket: Duplex, limits: Http2Limits): void {
    const { clock } = this.#ports;
    const idleTimeout = new Alarm(clock, 'http2_connection', { destroy: () => connection.destroy() }, () =>
      connection.leave(),
    );
    const connection: Connection = new Connection(socket, limits, clock, {
      onRequest: (stream, fields, isEnd) => {
        idleTimeout.clear();
        this.#answer(new Http2Request(connection, stream, fields, isEnd));
      },
      onTooLarge: (stream) => {
        const failure = new CallFailure(
          'head_too_large',
          `the header fields are larger than ${limits.headerBytes} bytes`,
        );
        new Http2Request(connection, stream, [], false).fail(failure);
      },
      onOver: () => {
        if (connection.openStreams === 0) idleTimeout.set(this.#keepAliveMs);
      },
      onClose: () => {
        idleTimeout.stop();
        this.#connections.delete(connection);
      },
    });
    this.#connections.add(connection);
    idleTimeout.set(this.#keepAliveMs);
  }

  /** Forwards a request, and responds with the failure if that throws. If even that fails, the stream is destroyed. */
  #answer(request: Http2Request): void {
    this.#pass(request, request.caller.socket)
      .catch((thrown: unknown) => request.fail(thrownFailure(thrown)))
      .catch((thrown: unknown) => endOwner('http2_stream', request.stream, thrown));
  }

  /**
   * Sends GOAWAY to the connections that `shouldClose` selects, at once or spread over `withinMs`: open requests
   * finish, new ones are refused.
   */
  leave(shouldClose: (socket: Duplex) => boolean, withinMs = 0): void {
    for (const connection of this.#connections)
      if (shouldClose(connection.socket)) leaveWithin(this.#ports, withinMs, connection);
  }
}

/**
 * Closes a connection gracefully at a random time within `ms`, so that clients do not all reconnect at once. With 0, it
 * does so now.
 */
export function leaveWithin({ clock, random }: Ports, ms: number, connection: Owner & { leave(): void }): void {
  const leave = contain('http2_connection', connection, () => connection.leave());
  if (ms === 0) leave();
  else clock.deadline(random.next() * ms, leave);
}
