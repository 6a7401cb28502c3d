// Serves the connections of an HTTPS listener whose clients have chosen HTTP/2.
// Guarantees: a handler sees what it would with HTTP/1.1, and neither side takes a message that was cut short for a
// complete one. Streams, their resets, the size of headers, the time of a request and the time without one are limited.
import type { IncomingMessage, ServerResponse } from 'node:http';
import { createServer, type Http2ServerRequest, Http2ServerResponse, type ServerHttp2Session } from 'node:http2';
import type { TLSSocket } from 'node:tls';
import { contain } from '#platform/exceptions.ts';

/** The limits and handlers of all sessions. */
export interface Http2Options {
  /** From the headers of a request to its last byte, and between two requests. */
  timeoutMs: number;
  maxHeaderBytes: number;
  /** `stream` closes with the request, whatever the handler does. */
  onRequest: (request: IncomingMessage, response: ServerResponse, stream: Http2ServerRequest['stream']) => unknown;
  onDropped: (socket: TLSSocket, reason: string) => void;
}

/** Open requests of one connection. */
export const maxStreams = 128;

class Response extends Http2ServerResponse {
  /**
   * Destroys the response, by default with an error: without one, Node.js would report to the client that nothing is
   * missing.
   */
  override destroy(error = new Error('the response was cut short')): this {
    return super.destroy(error);
  }
}

/** The caller must call `close`, and `destroy` if it cannot wait for open requests. */
export class Http2Sessions {
  readonly #options: Http2Options;
  readonly #open = new Map<ServerHttp2Session, TLSSocket>();

  constructor(options: Http2Options) {
    this.#options = options;
  }

  /** Serves HTTP/2 on a connection after its TLS handshake, and closes it after `timeoutMs` without an open stream. */
  serve(socket: TLSSocket): void {
    const { maxHeaderBytes, onDropped, timeoutMs } = this.#options;
    const server = createServer({
      Http2ServerResponse: Response,
      settings: { maxConcurrentStreams: maxStreams, maxHeaderListSize: maxHeaderBytes },
      // The work of a request continues after its reset, so the limit of streams alone would not limit it.
      streamResetBurst: 2 * maxStreams,
      streamResetRate: 10,
      maxSessionInvalidFrames: maxStreams,
    });
    const guarded = <A extends unknown[]>(callback: (...given: A) => unknown) =>
      contain('api_connection', { destroy: () => socket.destroy() }, callback);
    server.on('session', (session) => {
      let streams = 0;
      // Not the timeout of Node.js, which any frame resets. A client that ignores the first notice loses its
      // connection.
      const endIdle = (): void => {
        if (streams > 0) return;
        if (session.closed || session.destroyed) return void socket.destroy();
        session.close();
        idle.refresh();
      };
      const idle = setTimeout(guarded(endIdle), timeoutMs);
      session.on('stream', (stream) => {
        streams++;
        stream.once('close', () => --streams === 0 && !socket.destroyed && idle.refresh());
      });
      this.#open.set(session, socket);
      socket.once('close', () => {
        clearTimeout(idle);
        this.#open.delete(session);
      });
    });
    const failed = ({ code }: NodeJS.ErrnoException): void => onDropped(socket, code ?? 'not_http');
    server.on('sessionError', guarded(failed));
    server.on('request', (request, response) =>
      contain('api_request', response, () => this.#take(socket, request, response))(),
    );
    server.emit('connection', socket);
  }

  /** Refuses further requests. Each connection ends after its open ones. */
  close(): void {
    for (const session of this.#open.keys()) session.close();
  }

  /** Ends all connections at once. */
  destroy(): void {
    for (const socket of this.#open.values()) socket.destroy();
  }

  /** Passes an HTTP/2 request to the handler in the form of an HTTP/1 request, with a time limit for its body. */
  #take(socket: TLSSocket, request: Http2ServerRequest, response: Http2ServerResponse): unknown {
    const { onDropped, onRequest, timeoutMs } = this.#options;
    const { headers, stream } = request;
    if (stream.destroyed) return undefined;
    // The stand-in of Node.js loses the address and the certificate when its stream closes.
    Object.defineProperty(request, 'socket', { value: socket });
    Object.defineProperty(response, 'destroyed', { get: () => stream.destroyed });
    request.on('error', () => undefined).once('aborted', () => request.destroy(new Error('aborted')));
    if (!stream.endAfterHeaders) {
      // fastify would ignore a body that no header announces.
      if (headers['content-length'] === undefined) headers['transfer-encoding'] = 'chunked';
      const endLate = (): void => {
        if (stream.state.remoteClose) return;
        onDropped(socket, 'request_timeout');
        response.destroy();
      };
      const late = setTimeout(contain('api_request', response, endLate), timeoutMs);
      stream.once('close', () => clearTimeout(late));
    }
    return onRequest(request as unknown as IncomingMessage, response as unknown as ServerResponse, stream);
  }
}
