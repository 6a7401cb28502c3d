// Requests to the API of an agent.
// Guarantees: sends nothing to a server without the node's own certificate. Checks everything that it receives, and
// limits its size: a compromised node can send anything.
import type { IncomingMessage, OutgoingHttpHeaders } from 'node:http';
import { connect, type TLSSocket } from 'node:tls';
import { WebSocket } from 'ws';
import { parseJsonObject } from '#model/core/json.ts';
import { endSilent } from '#platform/net/end-silent.ts';
import { type OpenResponse, openResponse, readBody } from '#platform/net/http-request.ts';
import { systemClock } from '#platform/time/clock.ts';
import { timeoutError } from '#platform/time/deadline.ts';
import { isIp } from '#model/core/address.ts';
import { asPhotonError, PhotonError } from '#model/core/errors.ts';
import { parseTimestamp } from '#model/core/time.ts';
import { fingerprintSha256 } from '#pki/x509/certificate.ts';
import { presentedLeaf } from '#pki/verify.ts';
import { type InstanceCalls, parseCallCount } from '#plan/explain/usage/error-rates.ts';
import { type NodeLoad, parseNodeLoad } from '#plan/explain/usage/usage.ts';
import { type NodeVolume, parseNodeVolume } from '#plan/volumes/report.ts';
import { type GoneInstance, type LogItem, plainText } from './agent-protocol.ts';

/** The address of an agent, or of a controller that relays to one, and how to recognize it. */
export interface AgentServer {
  /** For messages. */
  name: string;
  host: string;
  port: number;
  /**
   * Fingerprints of the node's valid certificates; for a controller, the root that must have issued its certificate,
   * unless it is public.
   */
  certificates: readonly string[] | { rootPem: string | undefined };
}

const answerMs = 10_000;
const maxItemLength = 1_000_000;
/** In characters. Callers keep all lines of a response, except those of an app's output. */
const maxResponseLength = 16 * 2 ** 20;

/** What is needed to read from an agent. */
export interface AgentRequest {
  server: AgentServer;
  own: { certPem: string; keyPem: string } | undefined;
  /** For a controller: a token, and its host name. */
  headers?: Record<string, string>;
  /** Default: GET. */
  method?: 'DELETE' | undefined;
  path: string;
  signal: AbortSignal;
  /**
   * Time limit of the beginning of the response; default 10 s. It may also shorten the limit of the connection, but not
   * extend it.
   */
  answerMs?: number;
}

/** Yields the output in a response, as it arrives. Throws as `readLines`. */
export async function* readItems(request: AgentRequest): AsyncGenerator<LogItem[]> {
  for await (const lines of readLines(request, Infinity)) {
    const items = lines.flatMap((line) => itemOf(line) ?? []);
    if (items.length > 0) yield items;
  }
}

/** Yields the removed instances whose output the node still has. Skips invalid lines. Throws as `readLines`. */
export async function* readGone(request: AgentRequest): AsyncGenerator<GoneInstance[]> {
  for await (const lines of readLines(request))
    yield lines.flatMap(({ ended_at, instance_id, service, stack, started_at }) =>
      typeof started_at === 'string' && typeof ended_at === 'string' && isName(instance_id) && isName(service)
        ? [{ service, instance_id, ...(isName(stack) && { stack }), started_at, ended_at }]
        : [],
    );
}

/** Yields the usage of a node and its instances. Throws as `readLines`. */
export async function* readUsage(request: AgentRequest): AsyncGenerator<NodeLoad> {
  for await (const lines of readLines(request)) yield* lines.map(parseNodeLoad);
}

/** Yields the recent calls of the instances of a service. Throws as `readLines`. */
export async function* readCalls(request: AgentRequest): AsyncGenerator<InstanceCalls> {
  for await (const lines of readLines(request)) {
    for (const line of lines) {
      const id = line['instance_id'];
      const count = parseCallCount(line);
      if (isName(id) && count) yield { instance_id: id, ...count };
    }
  }
}

/**
 * Yields the volumes of a node; none for a deletion. Throws as `readLines`, and `conflict` if the volume to delete is
 * in use.
 */
export async function* readVolumes(request: AgentRequest): AsyncGenerator<NodeVolume[]> {
  for await (const lines of readLines(request)) yield lines.flatMap((line) => parseNodeVolume(line) ?? []);
}

function isName(value: unknown): value is string {
  return typeof value === 'string' && /^[a-z0-9-]{1,100}$/.test(value);
}

/**
 * Checks that a node's agent is reachable, and has the key of one of the node's certificates. Sends no request. Throws
 * `api_unreachable`.
 */
export async function reachAgent(server: AgentServer): Promise<void> {
  const socket = await openSocket(server, undefined, new AbortController().signal).catch((error: unknown) => {
    throw unreachable(server, error);
  });
  socket.destroySoon();
}

/** Returns the response to a request with these headers, whatever its status. Throws `api_unreachable`. */
export async function requestUpgrade(request: AgentRequest, headers: OutgoingHttpHeaders): Promise<OpenResponse> {
  const { method, own, path, server, signal, answerMs: limitMs = answerMs } = request;
  try {
    const socket = await openSocket(server, own, signal, limitMs);
    return await openResponse(
      {
        createConnection: () => socket,
        method,
        path,
        headers: { ...headers, host: 'agent', ...request.headers },
        signal,
      },
      limitMs,
    );
  } catch (error) {
    throw unreachable(server, error);
  }
}

/**
 * Opens a websocket. Throws `not_found`, `api_denied` or `policy_refused` if the agent refuses it, and
 * `api_unreachable`. Listen for messages at once, without waiting for anything else.
 */
export async function openChannel({
  headers,
  own,
  path,
  server,
  signal,
  answerMs: limitMs = answerMs,
}: AgentRequest): Promise<WebSocket> {
  const socket = await openSocket(server, own, signal, limitMs).catch((error: unknown) => {
    throw unreachable(server, error);
  });
  const options = {
    createConnection: () => socket,
    headers,
    maxPayload: maxItemLength,
    perMessageDeflate: false,
    autoPong: false,
  };
  const channel = new WebSocket(`ws://agent${path}`, options);
  // The time limit of `ws` is only for connections that it opens itself.
  const cancelTimeout = systemClock.deadline(limitMs, () => socket.destroy(timeoutError(limitMs)));
  return new Promise((resolve, reject) => {
    channel.once('open', () => {
      cancelTimeout();
      // The first message may have arrived together with the answer, before the caller can listen.
      channel.pause();
      setImmediate(() => channel.resume());
      endSilent(channel);
      resolve(channel);
    });
    channel.once('unexpected-response', (_, response) => {
      cancelTimeout();
      readAgentError(response, server, limitMs)
        .then(reject, reject)
        .finally(() => socket.destroy());
    });
    channel.on('error', (error) => {
      cancelTimeout();
      reject(unreachable(server, error));
    });
  });
}

function addressOf({ host, port }: AgentServer): string {
  return `https://${host.includes(':') ? `[${host}]` : host}:${port}`;
}

type Fields = Record<string, unknown>;

/**
 * Yields the objects in a response, as they arrive. Throws `not_found`, `api_denied` or `policy_refused` if the agent
 * refuses the request, and `api_unreachable` if the response does not come, ends early, or is too long.
 */
export async function* readLines(request: AgentRequest, maxLength = maxResponseLength): AsyncGenerator<Fields[]> {
  const { server } = request;
  const { response } = await requestUpgrade(request, {});
  if (response.statusCode !== 200) throw await readAgentError(response, server, request.answerMs);
  let incompleteLine = '';
  let length = 0;
  try {
    for await (const text of response.setEncoding('utf8') as AsyncIterable<string>) {
      length += text.length;
      if (length > maxLength) throw new Error('its response is too long');
      const lines = (incompleteLine + text).split('\n');
      incompleteLine = lines.pop() ?? '';
      if (incompleteLine.length > maxItemLength) throw new Error('it sent a line that is too long');
      yield lines.flatMap(parseLine);
    }
  } catch (error) {
    throw unreachable(server, error);
  } finally {
    response.destroy();
  }
}

/** Parses a line as one JSON object. Empty lines and other texts are left out. */
export function parseLine(line: string): Fields[] {
  const fields = parseJsonObject(line);
  return fields ? [fields] : [];
}

/** Validates a parsed line as a log line, or as a `live` or `dropped` marker. Returns undefined if it is invalid. */
function itemOf({ at, cut, dropped, live, text, time }: Fields): LogItem | undefined {
  if (live === true) return { live };
  if (dropped === true) return { dropped };
  if (
    typeof at !== 'string' ||
    typeof text !== 'string' ||
    typeof time !== 'string' ||
    parseTimestamp(time) === undefined
  )
    return undefined;
  return { time, text, at, ...(cut === true && { cut }) };
}

/** Opens a TLS connection to an agent, and verifies the server by its fingerprint or by the root CA. */
function openSocket(
  { certificates, host, port }: AgentServer,
  ownCertificate: AgentRequest['own'],
  signal: AbortSignal,
  limitMs = answerMs,
): Promise<TLSSocket> {
  return new Promise((resolve, reject) => {
    // The fingerprint identifies the server.
    const trust =
      'rootPem' in certificates
        ? { ca: certificates.rootPem, servername: isIp(host) ? '' : host }
        : { rejectUnauthorized: false };
    const options = {
      host,
      port,
      cert: ownCertificate?.certPem,
      key: ownCertificate?.keyPem,
      ...trust,
      minVersion: 'TLSv1.3',
    } as const;
    const socket = connect(options, () => {
      cancelTimeout();
      const [leaf] = presentedLeaf(socket);
      if ('rootPem' in certificates || (leaf && certificates.includes(fingerprintSha256(leaf)))) resolve(socket);
      else socket.destroy(new Error('the server there does not have the certificate of the node'));
    });
    const connectMs = Math.min(limitMs, answerMs);
    const cancelTimeout = systemClock.deadline(connectMs, () => socket.destroy(timeoutError(connectMs)));
    const stop = (): void => void socket.destroy();
    signal.addEventListener('abort', stop, { once: true });
    socket.on('error', reject);
    socket.on('close', () => {
      cancelTimeout();
      signal.removeEventListener('abort', stop);
      reject(new Error('the connection closed'));
    });
  });
}

const codes = { 401: 'api_denied', 403: 'policy_refused', 404: 'not_found', 409: 'conflict' } as const;

/** Converts an agent's error response into an error with its status and reason. */
async function readAgentError(
  response: IncomingMessage,
  server: AgentServer,
  limitMs = answerMs,
): Promise<PhotonError> {
  // Without a readable reason, the status is enough.
  const text = await readBody(response, { timeoutMs: limitMs, maxAnswerBytes: maxItemLength }).catch(() => '');
  // A controller's own refusal has `detail`.
  const { detail, message: problem = detail } = parseLine(text)[0] ?? {};
  const status = response.statusCode ?? 0;
  const reason = typeof problem === 'string' ? plainText(problem.slice(0, 500)) : 'it gave no reason';
  return new PhotonError(
    codes[status as keyof typeof codes] ?? 'api_unreachable',
    `${server.name} answered ${status}: ${reason}`,
    {
      where: addressOf(server),
    },
  );
}

function unreachable(server: AgentServer, cause: unknown): PhotonError {
  return new PhotonError('api_unreachable', `no response from ${server.name}: ${asPhotonError(cause).message}`, {
    where: addressOf(server),
    next: 'Check that the agent runs, and that no firewall blocks this port',
    cause,
  });
}
