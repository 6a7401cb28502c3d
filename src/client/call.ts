// callService: calls another service through the application's mesh agent.
// Guarantees: the head of the response arrives as soon as possible, and its body is a stream; a truncated body fails
// while it is read; an error before the head is a PhotonError (mesh_*, timeout, aborted). An HTTP error of the called
// service is a response, not an exception. The mesh agent retries what it can; this client only retries the connection
// to the mesh agent, while that restarts. Connections are reused within the process.
// Callers must: read the body of the response, or call `discard()`.
import { Agent, type IncomingMessage, request } from 'node:http';
import { Readable } from 'node:stream';
import { systemClock } from '#platform/time/clock.ts';
import { PhotonError } from '#model/core/errors.ts';
import { errorHeader, meshFailureOf } from './failures.ts';

export interface CallOptions {
  /** GET by default, POST with a body. */
  method?: string;
  headers?: Record<string, string | string[]>;
  /** Text and bytes are sent with their length, a stream in chunks. */
  body?: string | Uint8Array | Readable | AsyncIterable<Uint8Array>;
  /** Until the head of the response, over all attempts; 30 s by default, 0 for no limit. The body may take longer. */
  timeoutMs?: number;
  /**
   * Retries while the mesh agent is unreachable; 3 by default. A request that may have arrived is repeated only if it
   * is idempotent.
   */
  retries?: number;
  /** Cancels the call, also while the body is read. */
  signal?: AbortSignal;
  /** URL of the mesh agent; by default PHOTONCLOUD_MESH in the environment. */
  mesh?: string;
}

export interface CallAnswer {
  status: number;
  /** Lower-case names; set-cookie is always a list. */
  headers: IncomingMessage['headers'];
  /** Raw bytes. */
  body: Readable;
  text(): Promise<string>;
  json(): Promise<unknown>;
  bytes(): Promise<Buffer>;
  /** Ends the call without reading the rest. */
  discard(): void;
}

const defaultTimeoutMs = 30_000;
const defaultRetries = 3;
const firstPauseMs = 50;
const agent = new Agent({ keepAlive: true, maxFreeSockets: 32 });
const serviceName = /^[a-z0-9]([a-z0-9-]{0,61}[a-z0-9])?(:[1-9][0-9]{0,4})?$/;

/**
 * Calls `path` (with its query) of a service, or of an extra port such as `auth:9300`. Throws PhotonError
 * invalid_argument, mesh_*, timeout or aborted.
 */
export async function callService(name: string, path: string, options: CallOptions = {}): Promise<CallAnswer> {
  const mesh = meshUrl(options.mesh ?? process.env['PHOTONCLOUD_MESH']);
  if (!serviceName.test(name))
    throw new PhotonError('invalid_argument', `${JSON.stringify(name)} is not a valid service name`, {
      expected: 'a name such as creditservice',
    });
  if (!path.startsWith('/') || /[\s#]/.test(path))
    throw new PhotonError('invalid_argument', `${JSON.stringify(path)} is not a valid path`, {
      expected: 'a path such as /v1/accounts?limit=10',
    });
  if (options.signal?.aborted)
    throw new PhotonError('aborted', 'the caller cancelled the call', {
      where: `${name}${path}`,
      cause: options.signal.reason,
    });
  const { timeoutMs = defaultTimeoutMs, retries = defaultRetries } = options;
  const deadline = timeoutMs > 0 ? performance.now() + timeoutMs : Number.POSITIVE_INFINITY;
  for (let attempt = 0; ; attempt++) {
    try {
      return await callOnce(mesh, name, path, {
        ...options,
        timeoutMs: timeoutMs > 0 ? Math.max(1, Math.ceil(deadline - performance.now())) : 0,
      });
    } catch (thrown) {
      const pauseMs = firstPauseMs * 2 ** attempt * (0.5 + Math.random());
      if (attempt >= retries || !mayRepeat(thrown, options) || performance.now() + pauseMs >= deadline) throw thrown;
      await systemClock.sleep(pauseMs, options.signal).catch(() => undefined);
    }
  }
}

/** Makes one call through the sidecar. An error of the sidecar is thrown; any response of the app is returned. */
async function callOnce(mesh: URL, name: string, path: string, options: CallOptions): Promise<CallAnswer> {
  const answer = await send(mesh, name, path, options);
  const code = answer.headers[errorHeader];
  if (typeof code !== 'string') return answerOf(answer);
  const message = await textOf(answer).catch(() => '');
  throw new PhotonError(
    meshFailureOf(code)?.error ?? 'mesh_upstream_failed',
    message.trim() || `the mesh agent answered ${code}`,
    {
      where: `${name}${path}`,
    },
  );
}

const idempotent = new Set(['GET', 'HEAD', 'OPTIONS', 'TRACE', 'PUT', 'DELETE']);

/**
 * Checks whether a call whose connection to the sidecar failed can be repeated: if the connection was refused, or the
 * method is idempotent (RFC 9110 §9.2.2). A call with a streamed body cannot.
 */
function mayRepeat(thrown: unknown, { method, body }: CallOptions): boolean {
  if (!(thrown instanceof PhotonError) || thrown.code !== 'mesh_upstream_failed' || !thrown.cause || isStream(body))
    return false;
  const refused = (thrown.cause as NodeJS.ErrnoException).code === 'ECONNREFUSED';
  return refused || idempotent.has(method ?? (body === undefined ? 'GET' : 'POST'));
}

function isStream(body: CallOptions['body']): body is Readable | AsyncIterable<Uint8Array> {
  return body !== undefined && typeof body !== 'string' && !(body instanceof Uint8Array);
}

/** Parses the address of the sidecar. Throws unless it is an http URL. */
function meshUrl(mesh: string | undefined): URL {
  if (mesh === undefined || mesh === '') {
    throw new PhotonError('invalid_argument', 'the address of the mesh agent is missing', {
      expected: 'PHOTONCLOUD_MESH in the environment, such as http://127.0.0.1:20003',
    });
  }
  const url = URL.parse(mesh);
  if (url?.protocol !== 'http:')
    throw new PhotonError('invalid_argument', `PHOTONCLOUD_MESH is ${JSON.stringify(mesh)}`, {
      expected: 'an http:// URL',
    });
  return url;
}

/** Sends a request for a service to the sidecar, and resolves when the head of the response arrives. */
function send(mesh: URL, name: string, path: string, options: CallOptions): Promise<IncomingMessage> {
  const { body, signal, timeoutMs = defaultTimeoutMs } = options;
  return new Promise((resolve, reject) => {
    const where = `${name}${path}`;
    const req = request({
      agent,
      host: mesh.hostname.replace(/^\[|\]$/g, ''),
      port: mesh.port || 80,
      method: options.method ?? (body === undefined ? 'GET' : 'POST'),
      path,
      headers: { ...options.headers, host: name, 'x-photoncloud-service': name.replace(/:.*/, ''), ...lengthOf(body) },
    });
    let timedOut = false;
    const cancelDeadline =
      timeoutMs > 0
        ? systemClock.deadline(timeoutMs, () => {
            timedOut = true;
            req.destroy();
          })
        : undefined;
    const abort = (): void => void req.destroy();
    signal?.addEventListener('abort', abort, { once: true });
    req.on('error', (cause) => {
      cancelDeadline?.();
      signal?.removeEventListener('abort', abort);
      if (signal?.aborted)
        reject(new PhotonError('aborted', 'the caller cancelled the call', { where, cause: signal.reason }));
      else if (timedOut) reject(new PhotonError('timeout', `timed out after ${timeoutMs} ms`, { where }));
      else reject(new PhotonError('mesh_upstream_failed', `the call failed: ${cause.message}`, { where, cause }));
    });
    req.on('response', (answer) => {
      cancelDeadline?.();
      answer.once('close', () => signal?.removeEventListener('abort', abort));
      resolve(answer);
    });
    sendBody(req, body);
  });
}

function lengthOf(body: CallOptions['body']): Record<string, string> {
  if (typeof body === 'string') return { 'content-length': String(Buffer.byteLength(body)) };
  return body instanceof Uint8Array ? { 'content-length': String(body.byteLength) } : {};
}

function sendBody(req: ReturnType<typeof request>, body: CallOptions['body']): void {
  if (!isStream(body)) {
    req.end(body);
    return;
  }
  const source = body instanceof Readable ? body : Readable.from(body);
  // A failed source must not look like a complete body.
  source.once('error', (error) => req.destroy(error));
  req.once('close', () => source.destroy());
  source.pipe(req);
}

function answerOf(answer: IncomingMessage): CallAnswer {
  return {
    status: answer.statusCode ?? 0,
    headers: answer.headers,
    body: answer,
    text: () => textOf(answer),
    json: async () => JSON.parse(await textOf(answer)) as unknown,
    bytes: () => bytesOf(answer),
    discard: () => void answer.destroy(),
  };
}

async function textOf(answer: IncomingMessage): Promise<string> {
  return (await bytesOf(answer)).toString('utf8');
}

async function bytesOf(answer: IncomingMessage): Promise<Buffer> {
  const chunks: Buffer[] = [];
  try {
    for await (const chunk of answer) chunks.push(chunk as Buffer);
  } catch (cause) {
    throw new PhotonError('mesh_upstream_failed', 'the response was truncated', { cause });
  }
  return Buffer.concat(chunks);
}
