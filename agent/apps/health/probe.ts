// Probes the health of apps over the network.
// Guarantees: never rejects, always answers within the timeout, and leaves no connection open.
import type { HookTarget } from '#plan/core/node/snapshot.ts';
import type { IncomingHttpHeaders } from 'node:http';
import { connect as http2Connect, constants, type ClientHttp2Session } from 'node:http2';
import { connect, type OnReadOpts, type Socket } from 'node:net';
import { contain, type Owner } from '#platform/exceptions.ts';
import { systemClock } from '#platform/time/clock.ts';
import type { ProbeTarget, Prober } from '#platform/ports.ts';
import { followListeners, listenersBeside, listenersOf } from '#platform/system/procfs.ts';
import { misplacedListener, misplacedOnHost, misplacedProcess } from '#plan/apps/health/probing.ts';

/**
 * `isUnreached`: there was no response, maybe because the app listens elsewhere. `timeoutMs`: there was none within
 * this time.
 */
type Failure = { ok: false; reason: string; isUnreached?: true; status?: number; timeoutMs?: number };
type Answer = { ok: true } | Failure;

const pass: Answer = { ok: true };
const fail = (reason: string): Failure => ({ ok: false, reason });
const unreached = (reason: string): Failure => ({ ok: false, reason, isUnreached: true });
const late = (timeoutMs: number): Failure => ({ ...fail(`no response within ${timeoutMs} ms`), timeoutMs });
/** The engine's proxy accepts every connection, and closes it if the app refuses. Wait this long for that. */
const proxyTellsWithinMs = 300;
/** A health answer has only a few bytes. */
const maxGrpcAnswerLength = 1_024;
const closed = unreached('the connection was closed before a response');
const reset = unreached('connection reset before a response');
const unserved = '; set health: {type: tcp}, or serve grpc.health.v1 in the app';
/**
 * Advice by gRPC status: UNIMPLEMENTED, and NOT_FOUND for a service name that the app's health service does not know.
 */
const grpcRemedies: Readonly<Record<string, string>> = {
  12: unserved,
  5: '; set health.path to a service whose health the app reports',
};
const servingStatus = ['UNKNOWN', 'SERVING', 'NOT_SERVING', 'SERVICE_UNKNOWN'];

/** Creates the prober, which probes apps and calls their hooks over the network. */
export function createProber(): Prober {
  return {
    probe: async (target, ended) => {
      const answer = await probes[target.type](target, ended);
      return answer.ok ? confirmAppHasPort(target) : withListenerHint(answer, target);
    },
    followListeners,
    call: async (target, ended) => {
      const answer = await requestStatus(target, 'POST', 'photoncloud-agent', ended);
      return answer.ok && answer.status >= 400 ? fail(`it answered ${answer.status}`) : answer;
    },
  };
}

/**
 * Confirms that a successful probe has reached the app: on the host network, a container also starts if another process
 * has its port. Passes if that cannot be checked, since only root sees the container's sockets.
 */
function confirmAppHasPort({ container, pid, port }: ProbeTarget): Answer {
  if (container !== 'host' || pid === undefined || process.getuid?.() !== 0) return pass;
  return listenersOf(pid).some((listener) => listener.port === port)
    ? pass
    : fail(`port ${port} is in use by another process`);
}

/** Adds where the app listens instead. If the app answered, its listeners are not searched. */
function withListenerHint({ isUnreached, ...failure }: Failure, target: ProbeTarget): Failure {
  const misplaced = isUnreached ? misplacedApp(target) : undefined;
  return misplaced === undefined ? failure : fail(`${failure.reason}: ${misplaced}`);
}

/** Returns a hint if the app listens at another address or port than the one that was probed. */
function misplacedApp(target: ProbeTarget): string | undefined {
  const { pid, container, addr, port } = target;
  if (pid === undefined || container === 'published') return undefined;
  if (container === 'host') return misplacedOnHost(target, listenersOf(pid));
  return container ? misplacedListener(port, listenersBeside(pid, addr)) : misplacedProcess(target, listenersOf(pid));
}

const what = 'probe';
/** Returns an owner that turns an exception into a failed probe. */
const failing = (done: (answer: Failure) => void): Owner => ({ destroy: (error) => done(fail(error.message)) });

/** Returns the first answer, or a failure after the timeout. `begin` returns a function that closes its connection. */
function timed<Target extends { timeoutMs: number }, Success = Answer>(
  target: Target,
  begin: (target: Target, done: (answer: Success | Failure) => void) => () => void,
): Promise<Success | Failure> {
  const { timeoutMs } = target;
  return new Promise((resolve) => {
    let close: (() => void) | undefined;
    const cancelTimeout = systemClock.deadline(timeoutMs, () => done(late(timeoutMs)));
    let over = false;
    const done = (answer: Success | Failure): void => {
      if (over) return;
      over = true;
      cancelTimeout();
      close?.();
      resolve(answer);
    };
    try {
      close = begin(target, done);
      if (over) close();
    } catch (error) {
      done(fail((error as Error).message));
    }
  });
}

/**
 * Connects to an app, and stops trying when it ends: the next program at this address would get the request. An open
 * connection stays.
 */
function connectUntil(
  { addr, port }: Pick<HookTarget, 'addr' | 'port'>,
  ended: AbortSignal | undefined,
  onread?: OnReadOpts,
): Socket {
  const socket = connect({ host: addr, port, ...(onread && { onread }) });
  const giveUp = (): void => void (socket.connecting && socket.destroy(new Error('the app has exited')));
  ended?.addEventListener('abort', giveUp);
  return socket.once('close', () => ended?.removeEventListener('abort', giveUp));
}

type Status = { ok: true; status: number };

/** Shared by all requests. Also the limit of a head, as in node:http. */
const readBuffer = Buffer.alloc(16_384);

/**
 * Requests an HTTP status, without following redirects or reading the body. node:http would take most of an idle
 * agent's time.
 */
function requestStatus(
  target: HookTarget & Pick<ProbeTarget, 'headers'>,
  method: 'GET' | 'POST',
  userAgent: string,
  ended: AbortSignal | undefined,
): Promise<Status | Failure> {
  return timed<HookTarget, Status>(target, ({ addr, port, path }, done) => {
    if (/[^\x21-\xff]/.test(path)) throw new Error('the path has a character that must be escaped');
    let unparsed = '';
    const callback = (length: number): boolean => {
      const completeHeads = (unparsed + readBuffer.toString('latin1', 0, length)).split(/\n\r?\n/);
      unparsed = completeHeads.pop() ?? '';
      // An interim answer, such as 103, precedes the real one.
      const finalHead = completeHeads.find((head) => !/^HTTP\/1\.\d 1\d\d/.test(head));
      const status = Number(/^HTTP\/1\.\d (\d{3})\b/.exec(finalHead ?? '')?.[1]);
      if (status > 0) done({ ok: true, status });
      else if (finalHead !== undefined || !'HTTP/'.startsWith(unparsed.slice(0, 5)))
        done(fail('the response is not HTTP/1'));
      else if (unparsed.length > readBuffer.length) done(fail('the head of the response is too long'));
      return true;
    };
    const socket = connectUntil({ addr, port }, ended, { buffer: readBuffer, callback });
    socket.on('error', (error) => done(failureOf(error)));
    socket.on('end', () => done(reset));
    const host = `${addr.includes(':') ? `[${addr}]` : addr}:${port}`;
    const headers = { host, 'user-agent': userAgent, ...target.headers, connection: 'close' };
    const fields = Object.entries(headers)
      .map(([name, value]) => `${name}: ${value}\r\n`)
      .join('');
    socket.write(
      `${method} ${path || '/'} HTTP/1.1\r\n${fields}${method === 'POST' ? 'content-length: 0\r\n' : ''}\r\n`,
      'latin1',
    );
    return () => socket.destroy();
  });
}

const probes: Record<ProbeTarget['type'], (target: ProbeTarget, ended?: AbortSignal) => Promise<Answer>> = {
  tcp: (target) => timed(target, target.container === 'published' ? staysOpen : accepts),
  http: async (target, ended) => {
    const answer = await requestStatus(target, 'GET', 'photoncloud-probe', ended);
    if (!answer.ok) return answer;
    return answer.status >= 200 && answer.status <= (target.maxStatus ?? 399)
      ? pass
      : { ...fail(`GET ${target.path} answered ${answer.status}`), status: answer.status };
  },
  grpc: (target, ended) => timed(target, (_, done) => servesGrpc(target, done, ended)),
};

/** Runs a gRPC health check, and passes its result to `done`. Returns a function that cancels it. */
function servesGrpc(
  { addr, port, path }: ProbeTarget,
  done: (answer: Answer) => void,
  ended?: AbortSignal,
): () => void {
  const socket = connectUntil({ addr, port }, ended);
  const session = http2Connect(`http://${addr.includes(':') ? `[${addr}]` : addr}:${port}`, {
    createConnection: () => socket,
  });
  session.on('error', (error) => done(failureOf(error)));
  session.on('close', () => done(closed));
  // The default path means the whole server.
  checkHealth(session, path === '/' ? '' : path, done);
  return () => session.destroy();
}

function accepts({ addr, port }: ProbeTarget, done: (answer: Answer) => void): () => void {
  const socket = connect({ host: addr, port });
  socket.once('connect', () => done(pass));
  socket.on('error', (error) => done(failureOf(error)));
  return () => socket.destroy();
}

/** Checks that a connection stays open, for a container that is reachable only through the engine's proxy. */
function staysOpen({ addr, port, timeoutMs }: ProbeTarget, done: (answer: Answer) => void): () => void {
  const socket = connect({ host: addr, port });
  let giveUp: (() => void) | undefined;
  socket.once(
    'connect',
    () => (giveUp = systemClock.deadline(Math.min(proxyTellsWithinMs, timeoutMs / 2), () => done(pass))),
  );
  socket.once('data', () => done(pass));
  socket.once('end', () => done(closed));
  socket.on('error', (error) => done(failureOf(error)));
  return () => {
    giveUp?.();
    socket.destroy();
  };
}

/** Calls grpc.health.v1.Health/Check; an empty name means the whole server. */
function checkHealth(session: ClientHttp2Session, service: string, done: (answer: Answer) => void): void {
  const stream = session.request({
    [constants.HTTP2_HEADER_METHOD]: 'POST',
    [constants.HTTP2_HEADER_PATH]: '/grpc.health.v1.Health/Check',
    'content-type': 'application/grpc',
    te: 'trailers',
  });
  const chunks: Buffer[] = [];
  let length = 0;
  let httpStatus = 0;
  let grpcStatus: string | undefined;
  let grpcMessage = '';
  const takeStatus = (headers: Record<string, string | string[] | number | undefined>): void => {
    if (headers['grpc-status'] === undefined) return;
    grpcStatus = String(headers['grpc-status']);
    grpcMessage = String(headers['grpc-message'] ?? '');
  };
  const takeHead = (headers: IncomingHttpHeaders & { ':status'?: number }): void => {
    httpStatus = Number(headers[':status']);
    takeStatus(headers);
  };
  const takeBody = (chunk: Buffer): void => {
    length += chunk.length;
    if (length > maxGrpcAnswerLength) done(fail('the response to a health check is too long'));
    else chunks.push(chunk);
  };
  const end = (): void => {
    if (httpStatus === 0) done(closed);
    else if (httpStatus !== 200)
      done(fail(`the gRPC health check answered HTTP ${httpStatus}${httpStatus === 404 ? unserved : ''}`));
    else if (grpcStatus !== '0') done(fail(grpcFailure(grpcStatus, grpcMessage)));
    else done(answerOf(Buffer.concat(chunks)));
  };
  const owner = failing(done);
  stream.on('response', contain(what, owner, takeHead));
  stream.on('trailers', contain(what, owner, takeStatus));
  stream.on('data', contain(what, owner, takeBody));
  stream.on('error', (error) => done(failureOf(error)));
  stream.on('end', contain(what, owner, end));
  stream.end(healthRequest(service));
}

function grpcFailure(status = 'missing', message: string): string {
  const said = message === '' ? '' : ` (${message})`;
  return `the gRPC health check failed with status ${status}${said}${grpcRemedies[status] ?? ''}`;
}

/** Encodes one uncompressed gRPC message. HealthCheckRequest has one field: 1, the name of a service. */
function healthRequest(service: string): Buffer {
  const name = Buffer.from(service);
  // The protobuf field is the tag 0x0a, the length as a varint, and the name.
  const length = name.length < 0x80 ? [name.length] : [(name.length & 0x7f) | 0x80, name.length >>> 7];
  const message = name.length === 0 ? name : Buffer.concat([Buffer.from([0x0a, ...length]), name]);
  // A gRPC message starts with a compression flag and four bytes of length.
  const head = Buffer.alloc(5);
  head.writeUInt32BE(message.length, 1);
  return Buffer.concat([head, message]);
}

/** Decodes the gRPC answer. HealthCheckResponse has one field: 1, a varint of ServingStatus with the default 0. */
function answerOf(body: Buffer): Answer {
  if (body.length < 5 || body[0] !== 0 || body.readUInt32BE(1) !== body.length - 5)
    return fail('the response is not one gRPC message');
  const message = body.subarray(5);
  const status = message.length === 0 ? 0 : message[0] === 0x08 ? message[1] : undefined;
  if (status === 1) return pass;
  return fail(`the app reports ${servingStatus[status ?? -1] ?? 'an unknown health status'}`);
}

function failureOf(error: Error): Failure {
  // If the connection fails, an HTTP/2 stream reports its own error, with the real one as its cause.
  if (error.cause instanceof Error) return failureOf(error.cause);
  const { code, message } = error as NodeJS.ErrnoException;
  if (code === 'ECONNREFUSED') return unreached('connection refused');
  if (code === 'ECONNRESET') return reset;
  return fail(message || code || 'connection failed');
}
