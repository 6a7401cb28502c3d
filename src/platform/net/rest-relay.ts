// Passes on the requests of restic's REST protocol, as streams. They have no deadline: an upload takes as long as its
// target needs.
// Guarantees: only the headers of that protocol pass. A response that ends early does not look complete.
import { hash, randomBytes } from 'node:crypto';
import { once } from 'node:events';
import {
  createServer,
  type IncomingHttpHeaders,
  type IncomingMessage,
  request,
  type RequestOptions,
  type ServerResponse,
} from 'node:http';
import type { AddressInfo } from 'node:net';
import type { Readable } from 'node:stream';
import { pipeline } from 'node:stream/promises';
import { type ErrorCode, PhotonError } from '#model/core/errors.ts';

export interface RestRequest {
  method: string;
  /** Below the repository, such as `/index/`. */
  path: string;
  headers?: IncomingHttpHeaders;
  body?: Readable;
}

export interface RestResponse {
  status: number;
  /** restic prints it. */
  reason?: string | undefined;
  headers?: IncomingHttpHeaders;
  /** The caller must read it. */
  body: AsyncIterable<Buffer> | Buffer[];
}

export type RestServer = (request: RestRequest) => Promise<RestResponse>;

const protocolHeaders = (headers: IncomingHttpHeaders = {}): IncomingHttpHeaders =>
  Object.fromEntries(
    Object.entries(headers).filter(([name]) => /^(accept|range|content-(length|range|type))$/.test(name)),
  );

/** Sends a request to the server that `to` names. */
export function sendRest(
  to: RequestOptions,
  { body, headers, method, path }: RestRequest,
): Promise<RestResponse & { body: Readable }> {
  return new Promise((resolve, reject) => {
    const all = { ...protocolHeaders(headers), ...(!body && { 'content-length': '0' }) };
    const sent = request({ ...to, method, path, headers: all }, (answer) =>
      resolve({
        status: answer.statusCode ?? 502,
        reason: answer.statusMessage,
        headers: answer.headers,
        body: answer,
      }),
    );
    sent.on('error', reject);
    // Unlike a pipeline, this keeps the caller's connection open for the reason of a failure.
    if (body) body.on('error', (error) => sent.destroy(error)).pipe(sent);
    else sent.end();
    // After an early refusal, restic hangs until it has sent the rest of its file.
    sent.once('close', () => body?.unpipe(sent).resume());
  });
}

/** Reads the body of a response. Throws `too_large`: a target could send one without end. */
export async function contentOf({ body }: RestResponse, maxBytes = 2 ** 20): Promise<Buffer> {
  const chunks: Buffer[] = [];
  let bytes = 0;
  for await (const chunk of body) {
    bytes += chunk.length;
    if (bytes > maxBytes) throw new PhotonError('too_large', 'the response of the target is too long');
    chunks.push(chunk);
  }
  return Buffer.concat(chunks);
}

/** A node can add files until a listing would exhaust the controller's memory. */
export const maxListingBytes = 8_388_608;

/** Returns the listing of a folder, as a response that can be read repeatedly. Throws `too_large`. */
export async function listFolder(server: RestServer, folder: string): Promise<RestResponse> {
  const response = await server({
    method: 'GET',
    path: `/${folder}/`,
    headers: { accept: 'application/vnd.x.restic.rest.v2' },
  });
  const body: Buffer[] = [];
  let size = 0;
  for await (const chunk of response.body) {
    if ((size += chunk.length) > maxListingBytes)
      throw new PhotonError('too_large', `the repository has too many files in ${folder}/`);
    body.push(chunk);
  }
  return { ...response, body };
}

/** Responds with what `server` returns or throws. Never rejects. */
export async function serveRest(server: RestServer, asked: IncomingMessage, response: ServerResponse): Promise<void> {
  const { headers, method = '', socket, url: path = '' } = asked;
  if (socket.destroyed) return;
  // A response that waits behind another one does not notice that their connection has closed.
  const closed = new AbortController();
  const abort = (): void => closed.abort();
  socket.once('close', abort);
  const answer = await server({ method, path, headers, ...(method === 'POST' && { body: asked }) }).catch(failureOf);
  asked.resume();
  response.writeHead(
    answer.status,
    answer.reason?.replaceAll(/[^ -~]/g, ' ').slice(0, 1000),
    protocolHeaders(answer.headers),
  );
  await pipeline(answer.body, response, { signal: closed.signal }).catch(() => response.destroy());
  socket.off('close', abort);
}

/** restic retries a 502 for a quarter of an hour. */
const statusByCode: Partial<Record<ErrorCode, number>> = { api_denied: 403, disk_full: 507 };

function failureOf(error: Error): RestResponse {
  if (!(error instanceof PhotonError)) return { status: 502, reason: error.message, body: [] };
  return { status: statusByCode[error.code] ?? 502, reason: error.explain(), body: [] };
}

/**
 * Calls `use` with a location for restic that leads to `server`. It has a random password, which other local processes
 * lack.
 */
export async function withRestLocation<T>(server: RestServer, use: (location: string) => Promise<T>): Promise<T> {
  const login = `restic:${randomBytes(24).toString('hex')}`;
  const expected = hash('sha256', `Basic ${btoa(login)}`);
  const listener = createServer(
    { requestTimeout: 0, headersTimeout: 10_000, keepAliveTimeout: 0 },
    (asked, response) => {
      if (hash('sha256', asked.headers.authorization ?? '') === expected) void serveRest(server, asked, response);
      else response.writeHead(401, { connection: 'close' }).end();
    },
  );
  listener.maxConnections = 256;
  await once(listener.listen(0, '127.0.0.1'), 'listening');
  try {
    return await use(`rest:http://${login}@127.0.0.1:${(listener.address() as AddressInfo).port}/`);
  } finally {
    listener.close().closeAllConnections();
  }
}
