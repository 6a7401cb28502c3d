// Forwards HTTP requests to the app, with the caller's identity from the TLS handshake, which a caller cannot forge.
import type { Socket } from 'node:net';
import type { Duplex } from 'node:stream';
import type { Clock, Random } from '#platform/ports.ts';
import { knownField } from '#http2/field.ts';
import type { AccessLog, FinishedCall } from '#mesh-agent/telemetry/access-log.ts';
import type { Address } from '#mesh-agent/config/config.ts';
import type { DetectedProtocol } from '#mesh-agent/io/protocol-detect.ts';
import { openTcp } from '#mesh-agent/outbound/dial.ts';
import { CallFailure } from '#mesh-agent/io/call-failure.ts';
import type { Client } from '#mesh-agent/io/client-shares.ts';
import { exchange, type ExchangeOptions, type ExchangeResult } from '#mesh-agent/http1/proxy-request.ts';
import { Http1Front } from '#mesh-agent/http1/server.ts';
import { isRepeatable, type RequestHead, writeRequestHead } from '#mesh-agent/http1/message-head.ts';
import type { Downstream } from '#mesh-agent/http1/downstream.ts';
import { Pool } from '#mesh-agent/http1/pool.ts';
import { Http2Front } from '#mesh-agent/http2/server.ts';
import { relay, requestHead } from '#mesh-agent/http2/relay.ts';
import type { Http2Request } from '#mesh-agent/http2/request.ts';
import { Sessions } from '#mesh-agent/http2/sessions.ts';
import type { Limits } from '#mesh-agent/io/limits.ts';
import { ownInAnswers, ownInRequests, peerHeader } from '#mesh-agent/http1/reserved-headers.ts';
import { countsAsError } from '#plan/explain/usage/error-rates.ts';
import type { CallWindow } from '#mesh-agent/telemetry/call-window.ts';
import { traceField } from '#mesh-agent/telemetry/trace-context.ts';

/** Why a caller may not call the service. */
export interface Denial {
  message: string;
  rule: string;
}

export interface InboundHttpOptions {
  service: string;
  instance: string;
  app: () => Address;
  clientOf: (stream: Duplex) => Client;
  /** SPIFFE id of a connection's caller; undefined if it has none. */
  peerOf: (stream: Duplex) => string | undefined;
  /** Called for each request. Returns the reason if the caller may not call the service. */
  refuse: (stream: Duplex) => Denial | undefined;
  /** Whether a connection must close after its next response. */
  closing: (stream: Duplex) => boolean;
  clock: Clock;
  random: Random;
  limits: Limits;
  accessLog: AccessLog;
  calls: CallWindow;
}

/** After a renewal, callers of long sessions reconnect spread over this time. */
export const spreadMs = 5000;

export class InboundHttp {
  readonly #options: InboundHttpOptions;
  readonly #http1: Http1Front;
  readonly #http2: Http2Front;
  #pool: Pool;
  #sessions: Sessions;

  constructor(options: InboundHttpOptions) {
    this.#options = options;
    const { clientOf, clock, limits } = options;
    this.#http1 = new Http1Front(
      (downstream, request) => clientOf(downstream.stream).call(() => this.#forwardHttp1(downstream, request)),
      {
        clock,
        limits,
        keepAliveMs: limits.keepAliveMs,
      },
    );
    this.#http2 = new Http2Front(
      (request, connection) => clientOf(connection).call(() => this.#forwardHttp2(request, connection)),
      options,
      limits.keepAliveMs,
    );
    [this.#pool, this.#sessions] = this.#createAppConnections();
  }

  /** Serves the requests of a connection: as HTTP/2 if it began with that preface, and otherwise as HTTP/1. */
  take(stream: Duplex, protocol: DetectedProtocol): void {
    const client = this.#options.clientOf(stream);
    if (protocol === 'h2c') this.#http2.take(stream, client.http2);
    else this.#http1.take(stream, client.backlog);
  }

  /** Reconnects after the app has got a new address. */
  appChanged(): void {
    this.close();
    [this.#pool, this.#sessions] = this.#createAppConnections();
  }

  /** Closes connections that wait for a request; sends GOAWAY over HTTP/2. */
  closeIdle(): void {
    this.#http1.closeIdle();
    this.#http2.leave(() => true);
  }

  /**
   * Sends GOAWAY, spread over `withinMs`, on the HTTP/2 connections that `options.closing` selects. HTTP/1 connections
   * need no call: they check `closing` at their next response.
   */
  leaveOutdated(withinMs = spreadMs): void {
    this.#http2.leave(this.#options.closing, withinMs);
  }

  close(): void {
    this.#pool.retire();
    this.#sessions.retire();
  }

  #createAppConnections(): [Pool, Sessions] {
    const { app, clock, limits } = this.#options;
    return connectionsToApp(this.#options, () => openTcp(clock, app(), limits.appConnectMs));
  }

  /** Checks the caller's access, passes an HTTP/2 request to the app, and logs the result. */
  async #forwardHttp2(request: Http2Request, connection: Duplex): Promise<void> {
    const { clock, limits } = this.#options;
    const peer = this.#options.peerOf(connection);
    const facts = { method: request.get(':method'), path: request.target, traceparent: request.get(traceField) };
    const call: CallFacts = { protocol: 'http2', peer, startedAt: clock.monotonic(), ...facts };
    this.#checkAccess(connection, call);
    const result = await relay({
      request,
      head: requestHead(
        request.head,
        request.get('host') ?? this.#options.service,
        peer === undefined ? [] : [knownField(peerHeader, peer)],
      ),
      dropFromAnswer: ownInAnswers,
      sessions: this.#sessions,
      // The caller's mesh agent enforces the call's deadline.
      headTimeoutMs: limits.idleMs,
      clock,
    });
    this.#logResult(call, result);
  }

  /** Checks the caller's access, passes an HTTP/1 request to the app, and logs the result. */
  async #forwardHttp1(downstream: Downstream, request: RequestHead): Promise<void> {
    const { clock, closing, limits } = this.#options;
    const { method, target: path, fields } = request;
    const facts = { method, path, traceparent: fields.get(traceField) };
    const call: CallFacts = {
      protocol: 'http1',
      peer: this.#options.peerOf(downstream.stream),
      startedAt: clock.monotonic(),
      ...facts,
    };
    this.#checkAccess(downstream.stream, call);
    if (method === 'CONNECT') throw new CallFailure('bad_request', 'CONNECT is not supported');
    const result = await exchangeWithApp({
      pool: this.#pool,
      downstream,
      request,
      head: this.#headOf(downstream.stream, request),
      dropFromAnswer: ownInAnswers,
      closeAfter: () => closing(downstream.stream),
      // The caller's mesh agent enforces the call's deadline.
      headTimeoutMs: limits.idleMs,
      clock,
      splice: limits,
    });
    this.#logResult(call, result);
  }

  /** Throws CallFailure access_denied if the caller may not call the service. */
  #checkAccess(stream: Duplex, call: CallFacts): void {
    const denial = this.#options.refuse(stream);
    if (!denial) return;
    const failure = new CallFailure('access_denied', denial.message);
    this.#log(call, failure.status, failure.code, denial.rule);
    throw failure;
  }

  /**
   * Counts a request for the error rate, and logs it. Then throws CallFailure if no response has begun, so that the
   * client gets an error response.
   */
  #logResult(call: CallFacts, result: ExchangeResult): void {
    const failure = failureOf(result);
    const code = failure?.code ?? (result.end === 'cut' ? `cut_by_${result.by}` : undefined);
    const status = failure?.status ?? (result.end === 'answered' ? result.status : undefined);
    this.#options.calls.note(countsAsError(result));
    this.#log(call, status, code);
    if (failure) throw failure;
  }

  /** Writes a call to the access log, if the log wants calls with this result. */
  #log(
    { peer: source, startedAt, ...facts }: CallFacts,
    status: number | undefined,
    code: string | undefined,
    rule?: string,
  ): void {
    const { service: target, instance, accessLog, clock } = this.#options;
    if (!accessLog.wants(status, code)) return;
    const call = {
      side: 'inbound',
      source,
      target,
      instance,
      transport: undefined,
      ...facts,
      status,
      code,
      rule,
    } as const;
    accessLog.note({ ...call, durationMs: clock.monotonic() - startedAt });
  }

  /**
   * Returns the HTTP/1 head for the app: without the fields that only the mesh may set, with a default host, and with
   * the caller's verified identity if it has one.
   */
  #headOf(stream: Duplex, request: RequestHead): string {
    const { target, fields } = request;
    const peer = this.#options.peerOf(stream);
    const lines =
      fields.passed(ownInRequests) +
      (fields.count('host') === 0 ? `host: ${this.#options.service}\r\n` : '') +
      (peer === undefined ? '' : `${peerHeader}: ${peer}\r\n`);
    return writeRequestHead(request, target, lines);
  }
}

interface CallFacts extends Pick<FinishedCall, 'protocol' | 'method' | 'path' | 'traceparent'> {
  peer: string | undefined;
  startedAt: number;
}

/** Creates the reusable connections to an app, for HTTP/1 and HTTP/2. */
export function connectionsToApp(
  { clock, limits }: Pick<InboundHttpOptions, 'clock' | 'limits'>,
  connect: () => Promise<Socket>,
): [Pool, Sessions] {
  // A silent app on this machine is busy: if it ends, the kernel reports it.
  const lostMs = Number.POSITIVE_INFINITY;
  const options = { connect, idleMs: limits.appIdleMs, greetingMs: limits.lostMs, lostMs, clock, limits };
  return [new Pool(options), new Sessions(options)];
}

/** Forwards a request, and repeats it once if the app may have closed an idle connection just as it was sent. */
export async function exchangeWithApp(options: ExchangeOptions): Promise<ExchangeResult> {
  const { clock, headTimeoutMs, pool, request } = options;
  const deadline = clock.monotonic() + headTimeoutMs;
  const result = await exchange(options);
  if (result.end !== 'unanswered' || !result.reused || result.timedOut || !isRepeatable(request)) return result;

  pool.dropIdle();
  const retry = await exchange({ ...options, headTimeoutMs: Math.max(1, deadline - clock.monotonic()) });
  // The request may have made the app exit: its caller must not take it for unsent.
  return retry.end === 'unsent' ? result : retry;
}

export function unreachableApp(cause: Error): CallFailure {
  return new CallFailure('app_unreachable', `could not reach the app: ${cause.message}`);
}

/** Returns the failure to report to the client if the app sent no response; undefined once a response has begun. */
function failureOf(result: ExchangeResult): CallFailure | undefined {
  if (result.end === 'unsent') return unreachableApp(result.error);
  if (result.end !== 'unanswered') return undefined;
  return new CallFailure(
    result.timedOut ? 'timeout' : 'upstream_failed',
    `the app did not respond: ${result.error.message}`,
  );
}
