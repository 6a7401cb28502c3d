// The HTTP/1.1 client of all programs. Only src/client, the library for apps, rest-relay.ts and Docker's own library do
// without it.
// Guarantees: each function ends by its deadline, which includes name lookup, connecting, a proxy's tunnel and the TLS
// handshake; a response over its limit fails; a failure closes the connection, and only the caller's own `agent` reuses
// one.
import { type ClientRequest, type IncomingHttpHeaders, type IncomingMessage, request as httpRequest } from 'node:http';
import { request as httpsRequest, type RequestOptions } from 'node:https';
import type { Duplex } from 'node:stream';
import type { ConnectionOptions } from 'node:tls';
import { systemClock } from '#platform/time/clock.ts';
import { timeoutError } from '#platform/time/deadline.ts';

/** Node's options, those for TLS included. TLS is used if `protocol` is `https:`. */
export type HttpRequest = RequestOptions & Pick<ConnectionOptions, 'secureContext'>;

/** A whole response, with its body decoded as UTF-8. */
export interface Answer {
  status: number;
  headers: IncomingHttpHeaders;
  text: string;
}

/** The limits of one request. */
export interface Bounds {
  timeoutMs: number;
  /** In bytes. */
  maxAnswerBytes: number;
}

/** A response whose body is not read yet. With the status 101 it has the socket, which then speaks the new protocol. */
export interface OpenResponse {
  response: IncomingMessage;
  socket?: Duplex;
}

/**
 * Sends a request and reads the whole response, whatever its status. Rejects with Node's own error, or with the code
 * `ETIMEDOUT`.
 */
export async function exchange(
  options: HttpRequest,
  { timeoutMs, maxAnswerBytes }: Bounds,
  body?: string,
): Promise<Answer> {
  const request = send(options, timeoutMs, body);
  const answer = headOf(request).then(async ({ response }) => ({
    status: response.statusCode ?? 0,
    headers: response.headers,
    text: await textOf(response, maxAnswerBytes),
  }));
  return within(timeoutMs, request, answer);
}

/**
 * Sends a request, and returns when the head of the response has arrived: for streams and upgrades. Rejects as
 * `exchange`. Callers must read or destroy the response. Servers close idle connections at any moment, so after a reset
 * of a reused one, a GET or a request with an `Idempotency-Key` is repeated. Any other request may have taken effect.
 */
export async function openResponse(options: HttpRequest, timeoutMs: number, body?: string): Promise<OpenResponse> {
  const request = send(options, timeoutMs, body);
  return within(timeoutMs, request, headOf(request)).catch((thrown: NodeJS.ErrnoException) => {
    const isSafe = request.method === 'GET' || request.hasHeader('idempotency-key');
    if (!isSafe || !request.reusedSocket || !['ECONNRESET', 'EPIPE'].includes(thrown.code ?? '')) throw thrown;
    return openResponse(options, timeoutMs, body);
  });
}

/** Reads the body of a response from `openResponse`. Rejects as `exchange`. */
export function readBody(response: IncomingMessage, { timeoutMs, maxAnswerBytes }: Bounds): Promise<string> {
  return within(timeoutMs, response, textOf(response, maxAnswerBytes));
}

function send(options: HttpRequest, timeoutMs: number, body?: string): ClientRequest {
  const request = options.protocol === 'https:' ? httpsRequest : httpRequest;
  // Node ignores `createConnection` if there is an agent, and `false` creates one.
  const fresh = options.createConnection ? {} : { agent: false };
  // `destroy` does not reach a connection to a proxy that has not granted the tunnel. Only this option closes it.
  const tunnel = options.agent ? { timeout: timeoutMs + 1000 } : {};
  return request({ ...fresh, ...tunnel, ...options }).end(body);
}

/** Waits for the head of a response. After a requested upgrade, it also returns the socket. */
function headOf(request: ClientRequest): Promise<OpenResponse> {
  return new Promise((resolve, reject) => {
    request.on('error', reject);
    request.on('response', (response) => resolve({ response }));
    request.on('upgrade', (response, socket, first) => {
      if (!request.hasHeader('upgrade')) {
        socket.destroy();
        return reject(new Error('it changed the protocol without a request'));
      }
      if (first.length > 0) socket.unshift(first);
      resolve({ response, socket });
    });
  });
}

async function textOf(response: IncomingMessage, maxBytes: number): Promise<string> {
  const chunks: Buffer[] = [];
  let bytes = 0;
  for await (const chunk of response as AsyncIterable<Buffer>) {
    bytes += chunk.length;
    if (bytes > maxBytes) throw new Error('the response is too long');
    chunks.push(chunk);
  }
  return Buffer.concat(chunks).toString('utf8');
}

/**
 * Returns `result`, or rejects and destroys the connection after the timeout. It does not wait for the error of the
 * destroyed request: Node emits none while the request has no socket.
 */
function within<T>(timeoutMs: number, connection: { destroy(): unknown }, result: Promise<T>): Promise<T> {
  return new Promise((resolve, reject) => {
    const cancel = systemClock.deadline(timeoutMs, () => {
      reject(timeoutError(timeoutMs));
      connection.destroy();
    });
    result.finally(cancel).then(resolve, reject);
  });
}
