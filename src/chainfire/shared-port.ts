// One port for gRPC and for the monitoring pages: the first bytes of a connection show which protocol the client uses.
// Guarantees: a client that sends nothing, or reads its page slowly, is disconnected.
import { createServer, type IncomingMessage, type ServerResponse } from 'node:http';
import type { Socket } from 'node:net';
import { contain, containEach } from '#platform/exceptions.ts';
import { systemClock } from '#platform/time/clock.ts';
import type { Pages } from './answers.ts';
import type { GrpcServer } from './grpc.ts';

/** The start of the HTTP/2 preface: no method of HTTP/1 starts with these letters. */
const http2 = 'PRI';
const exchangeMs = 10_000;

export class SharedPort {
  readonly #grpc: GrpcServer;
  readonly #http1;
  readonly #nonGrpcSockets = new Set<Socket>();

  constructor(grpc: GrpcServer, pages: Pages) {
    this.#grpc = grpc;
    const answer = async (request: IncomingMessage, response: ServerResponse): Promise<void> => {
      const { status, type, body } = await pages(request.method ?? '', request.url ?? '');
      response.writeHead(status, { 'content-type': type, connection: 'close' }).end(body);
    };
    this.#http1 = createServer(containEach('page', answer));
  }

  /**
   * Hands a new connection to the gRPC or the HTTP/1 server, by its first bytes. `certificateNames` are those in the
   * client's certificate.
   */
  take(socket: Socket, certificateNames: readonly string[]): void {
    const owner = { destroy: () => socket.destroy() };
    let firstBytes = Buffer.alloc(0);
    const cancelTimeout = systemClock.deadline(exchangeMs, owner.destroy);
    this.#nonGrpcSockets.add(socket);
    const forget = (): void => {
      cancelTimeout();
      this.#nonGrpcSockets.delete(socket);
    };
    const onData = contain('connection', owner, (bytes: Buffer) => {
      firstBytes = Buffer.concat([firstBytes, bytes]);
      const start = firstBytes.toString('latin1', 0, http2.length);
      if (start.length < http2.length && http2.startsWith(start)) return;
      socket.off('data', onData);
      socket.pause();
      socket.unshift(firstBytes);
      if (start === http2) {
        forget();
        this.#grpc.take(socket, certificateNames);
      } else this.#http1.emit('connection', socket);
      socket.resume();
    });
    socket.on('data', onData);
    socket.on('error', owner.destroy);
    socket.once('close', forget);
  }

  /** Closes the connections that do not use gRPC. */
  close(): void {
    for (const socket of this.#nonGrpcSockets) socket.destroy();
  }
}
