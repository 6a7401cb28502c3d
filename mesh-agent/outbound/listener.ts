// The ports where a service's own app (or the local Caddy) calls other services: the control port and the fixed
// upstream ports.
// Guarantees: serves only peers from loopback, the configured subnets and the app's own addresses; reports every
// failure with status and code; never forwards fields that only the mesh may set. On a fixed port, requests of http and
// grpc services are balanced one by one; other connections are forwarded as a whole.
import { BlockList, isIPv6, type Socket } from 'node:net';
import type { Duplex } from 'node:stream';
import { Field } from '#http2/field.ts';
import { retryOnce } from '#platform/exceptions.ts';
import type { CalledPort } from '#model/core/address.ts';
import { routeHeader } from '#model/ingress/route-options.ts';
import { reservedService } from '#model/network/rules.ts';
import { countsAsError } from '#plan/explain/usage/error-rates.ts';
import { countsForService } from '#plan/explain/usage/requests.ts';
import type { BasePorts } from '#platform/ports.ts';
import type { AccessLog, FinishedCall } from '#mesh-agent/telemetry/access-log.ts';
import type { Calls, Carried } from './router.ts';
import { detect, type DetectedProtocol } from '#mesh-agent/io/protocol-detect.ts';
import { Drain } from '#mesh-agent/io/drain.ts';
import { CallFailure, failureAnswer, thrownFailure } from '#mesh-agent/io/call-failure.ts';
import type { Client } from '#mesh-agent/io/client-shares.ts';
import { Http1Front } from '#mesh-agent/http1/server.ts';
import { type RequestHead, writeRequestHead } from '#mesh-agent/http1/message-head.ts';
import type { Downstream } from '#mesh-agent/http1/downstream.ts';
import { Http2Front } from '#mesh-agent/http2/server.ts';
import { requestHead } from '#mesh-agent/http2/relay.ts';
import type { Http2Request } from '#mesh-agent/http2/request.ts';
import type { Limits } from '#mesh-agent/io/limits.ts';
import type { MeshMetrics } from '#mesh-agent/telemetry/metrics.ts';
import type { RequestHistory } from '#mesh-agent/telemetry/request-history.ts';
import type { StackNames } from '#mesh-agent/names/address-table.ts';
import { connectTarget, type Destination, destinationOf } from './destination.ts';
import { answerProxyCheck } from './proxy-check.ts';
import { asksForPasswords, PasswordRequests } from '#mesh-agent/passwords/password-requests.ts';
import type { HostScope } from '#mesh-agent/names/host-names.ts';
import { ownInRequests } from '#mesh-agent/http1/reserved-headers.ts';
import { type Joined, resetStream, splice } from '#mesh-agent/io/splice.ts';
import { beginTrace, traceField } from '#mesh-agent/telemetry/trace-context.ts';

export interface OutboundOptions extends BasePorts {
  service: string;
  clusterId: string;
  /** Host names that only the service's own stack knows. Throws CallFailure if they are not loaded yet. */
  stackNames: () => StackNames | Promise<StackNames>;
  stackOf: (target: string) => string | undefined;
  /** Returns the client whose limits apply to the calls of a target. The target is empty while it is unknown. */
  clientFor: (target: string) => Client;
  calls: Calls;
  limits: Limits;
  metrics: MeshMetrics;
  requests: RequestHistory;
  accessLog: AccessLog;
}

/** How a call ended. */
type Ended = Pick<FinishedCall, 'instance' | 'transport' | 'status' | 'code'> & { headMs: number | undefined };

type Opened = Awaited<ReturnType<Calls['open']>>;

/** An open call. Only a request has a `route`. */
type Call = Pick<FinishedCall, 'protocol' | 'method' | 'path' | 'target' | 'traceparent'> & {
  startedAt: number;
  route?: string;
};

/** Callers with long HTTP/2 connections reconnect spread over this time. */
const leaveSpreadMs = 5000;

export class Outbound {
  readonly #options: OutboundOptions;
  readonly #front: Http1Front;
  readonly #passwords: PasswordRequests;
  readonly #http2: Http2Front;
  readonly #fixedTargets = new WeakMap<Duplex, string>();
  readonly #joined = new Set<Joined>();
  readonly #drain: Drain;
  /** When open connections are reset, as the next process has taken over; monotonic ms. */
  #leavesAt: number | undefined;
  #allowed = allowList([], []);

  constructor(options: OutboundOptions) {
    this.#options = options;
    const { clock, limits } = options;
    const http1 = { clock, limits, keepAliveMs: limits.localKeepAliveMs };
    this.#front = new Http1Front((downstream, request) => this.#request(downstream, request), http1);
    this.#passwords = new PasswordRequests(http1, () => this.#leavesAt !== undefined);
    this.#http2 = new Http2Front(
      (request, connection) => this.#relay(request, connection),
      options,
      limits.localKeepAliveMs,
    );
    this.#drain = new Drain({
      open: () => [...this.#joined],
      leftMs: () => this.#leavesAt && this.#leavesAt - clock.monotonic(),
      hasOther: () => true,
      idleMs: limits.drainIdleMs,
      clock,
    });
  }

  /** Allows subnets in CIDR form and single addresses to use the ports, besides loopback. */
  allow(subnets: readonly string[], addresses: readonly string[]): void {
    this.#allowed = allowList(subnets, addresses);
  }

  /** Serves a connection on the control port. */
  async control(socket: Socket): Promise<void> {
    if (!this.#admit(socket, { target: '', isHttp: true, isChecked: false })) return;
    const { clock, limits } = this.#options;
    this.#serveHttp(socket, await detect(clock, socket, limits.localKeepAliveMs));
  }

  /**
   * Serves a connection whose target `service` is already known, from its fixed port or virtual address. HTTP is
   * forwarded request by request, anything else as raw bytes. The checks of Caddy (`reservedService`) are handled here.
   * `isChecked` skips the check of the caller's address.
   */
  async upstream(socket: Socket, { service, isChecked }: { service: string; isChecked: boolean }): Promise<void> {
    const { clientFor, clock, limits, service: caller, stackOf } = this.#options;
    if (caller === reservedService) {
      if (await answerProxyCheck(clock, socket, limits.detectMs)) return;
      await this.#loadStackOf(service);
    }
    if (!this.#admit(socket, { target: service, isHttp: false, isChecked })) return;
    try {
      // Caddy also opens connections that it uses only later.
      if (caller === reservedService && (await asksForPasswords(clock, socket, limits.localKeepAliveMs)))
        return this.#passwords.take(socket, clientFor(service).backlog, stackOf(service));

      const spoken = await this.#detectProtocol(service, socket);
      this.#fixedTargets.set(socket, service);
      if (spoken !== 'tls' && spoken !== 'opaque') return this.#serveHttp(socket, spoken);
      await this.#forwardUnparsed(socket, service);
    } catch (thrown) {
      resetStream(socket);
      thrownFailure(thrown);
    }
  }

  /** Serves a stream that is never parsed, from a caller that was already checked. */
  async carry(stream: Duplex, service: string): Promise<void> {
    try {
      await this.#forwardUnparsed(stream, service);
    } catch (thrown) {
      resetStream(stream);
      thrownFailure(thrown);
    }
  }

  /** Waits until the stack of a service is known. If that fails, the call itself reports why. */
  async #loadStackOf(service: string): Promise<void> {
    try {
      await this.#options.calls.find(service);
    } catch (thrown) {
      thrownFailure(thrown);
    }
  }

  /**
   * Detects the protocol of a connection; `opaque` for a service of protocol `tcp`, where the server may speak first.
   * Caddy speaks HTTP to any port.
   */
  async #detectProtocol(service: string, socket: Socket): Promise<DetectedProtocol> {
    const { calls, clock, limits, service: caller } = this.#options;
    try {
      const { protocol = 'tcp' } = await calls.find(service);
      const isOpaque = protocol === 'tcp' && caller !== reservedService;
      return isOpaque ? 'opaque' : await detect(clock, socket, limits.localKeepAliveMs);
    } catch (thrown) {
      thrownFailure(thrown);
      // HTTP clients get the reason with the answer to their request.
      const spoken = await detect(clock, socket, limits.detectMs);
      return spoken === 'silent' ? 'opaque' : spoken;
    }
  }

  /** Closes connections that wait for a request; sends GOAWAY over HTTP/2. */
  closeIdle(): void {
    this.#front.closeIdle();
    this.#passwords.closeIdle();
    this.#http2.leave(() => true);
  }

  /**
   * Leaves new connections to the next process: HTTP connections close with their next response, others one after
   * another.
   */
  leave(withinMs: number): void {
    this.#leavesAt = this.#options.clock.monotonic() + withinMs;
    this.#leaveSessions();
    this.#drain.start();
  }

  close(): void {
    this.#drain.stop();
  }

  #leaveSessions(): void {
    this.#http2.leave(() => true, leaveSpreadMs);
  }

  /** Passes a connection to the HTTP/1 or HTTP/2 server; closes it if the client has closed it or sent nothing. */
  #serveHttp(socket: Socket, spoken: DetectedProtocol): void {
    const client = this.#options.clientFor(this.#fixedTargets.get(socket) ?? '');
    if (spoken === 'closed' || spoken === 'silent') socket.destroy();
    else if (spoken === 'h2c') this.#http2.take(socket, client.http2);
    else this.#front.take(socket, client.backlog);
    // This connection was accepted just before the handover.
    if (this.#leavesAt !== undefined) this.#leaveSessions();
  }

  /**
   * Returns true if the caller's address is allowed and it has room for another connection. Otherwise refuses the
   * connection and returns false. `isChecked` skips the check of the address.
   */
  #admit(
    socket: Socket,
    { target, isHttp, isChecked }: { target: string; isHttp: boolean; isChecked: boolean },
  ): boolean {
    const { clientFor, service } = this.#options;
    socket.on('error', () => undefined);
    const address = (socket.remoteAddress ?? '').replace(/^::ffff:(?=[0-9.]+$)/i, '');
    const isAllowed = isChecked || (address !== '' && this.#allowed.check(address, isIPv6(address) ? 'ipv6' : 'ipv4'));
    if (isAllowed && clientFor(target).connect(socket)) return true;
    // The peer has already disconnected.
    if (!isAllowed && address === '') socket.destroy();
    else if (isAllowed)
      this.#refuse(socket, isHttp, new CallFailure('overloaded', `${service} has too many open connections`));
    else this.#refuse(socket, isHttp, new CallFailure('peer_refused', `${address} may not call as ${service}`));
    return false;
  }

  /** Counts a refused connection and closes it: after an error response if `isHttp`, otherwise with a reset. */
  #refuse(socket: Socket, isHttp: boolean, failure: CallFailure): void {
    const { metrics, service, log } = this.#options;
    const isStranger = failure.code === 'peer_refused';
    const reason = isStranger ? 'control_peer' : 'too_many_connections';
    metrics.refusals.inc({ service, reason });
    if (isStranger) log.warn({ remote: socket.remoteAddress, reason }, failure.message);
    if (!isHttp) return resetStream(socket);
    socket.write(failureAnswer(failure, { keep: false, bodiless: false }), 'latin1');
    socket.destroySoon();
  }

  /** Forwards an app's HTTP/1 request, or opens a tunnel for CONNECT, and logs the call. */
  async #request(downstream: Downstream, request: RequestHead): Promise<void> {
    const fixedTarget = this.#fixedTargets.get(downstream.stream);
    const traceparent = request.fields.get(traceField) ?? beginTrace();
    const call: Call = {
      protocol: 'http1',
      target: fixedTarget ?? '',
      method: request.method,
      path: request.target,
      traceparent,
      startedAt: this.#options.clock.monotonic(),
      route: this.#routeOf(request.fields),
    };
    await this.#runRecordingFailure(call, async () => {
      if (request.method === 'CONNECT') {
        if (fixedTarget !== undefined) throw new CallFailure('bad_request', 'CONNECT is not supported on a fixed port');
        await this.#setTarget(call, connectTarget(request.target, await this.#scope()));
        return this.#tunnel(downstream, call);
      }
      const destination = fixedTarget === undefined ? destinationOf(request, await this.#scope()) : undefined;
      if (destination) await this.#setTarget(call, destination);
      call.path = destination?.path ?? call.path;
      const head = headOf(request, destination, { service: call.target, traceparent });
      const closeAfter = (): boolean => this.#leavesAt !== undefined;
      return this.#recordResponse(
        call,
        await this.#options.calls.request(call.target, { downstream, request, head, closeAfter }),
      );
    });
  }

  /** Forwards an app's HTTP/2 request, and logs the call. */
  async #relay(request: Http2Request, connection: Duplex): Promise<void> {
    const fixedTarget = this.#fixedTargets.get(connection);
    const traceparent = request.get(traceField) ?? beginTrace();
    const method = request.get(':method');
    const startedAt = this.#options.clock.monotonic();
    const call: Call = {
      protocol: 'http2',
      target: fixedTarget ?? '',
      method,
      path: request.target,
      traceparent,
      startedAt,
      route: this.#routeOf(request),
    };
    await this.#runRecordingFailure(call, async () => {
      if (call.method === 'CONNECT') throw new CallFailure('bad_request', 'CONNECT is supported over HTTP/1 only');
      const destination =
        fixedTarget === undefined
          ? destinationOf({ target: request.target, fields: request }, await this.#scope())
          : undefined;
      if (destination) await this.#setTarget(call, destination);
      const newTraceFields = request.get(traceField) === undefined ? [new Field(traceField, traceparent)] : [];
      const head = requestHead(request.head, destination?.host ?? request.get('host') ?? call.target, newTraceFields);
      return this.#recordResponse(call, await this.#options.calls.relay(call.target, request, head));
    });
  }

  /** Returns the id of the route of a request from Caddy; empty for the request of an app, whatever it sends. */
  #routeOf(fields: { get(name: string): string | undefined }): string {
    return this.#options.service === reservedService ? (fields.get(routeHeader)?.slice(0, 32) ?? '') : '';
  }

  /** Sets the target of a call, first by its service, so that the log names even an unknown one. */
  async #setTarget(call: Call, called: CalledPort): Promise<void> {
    call.target = called.service;
    call.target = await this.#options.calls.nameOf(called);
  }

  async #scope(): Promise<HostScope> {
    const { clusterId, stackNames } = this.#options;
    return { clusterId, own: await stackNames() };
  }

  /** Serves a CONNECT request: connects to the target, responds with 200, and then copies bytes both ways. */
  async #tunnel(downstream: Downstream, call: Call): Promise<void> {
    await this.#withConnection(call, async (opened) => {
      if (downstream.isGone) return;
      const socket = downstream.detach();
      downstream.outbox.text('HTTP/1.1 200 Connection established\r\n\r\n');
      downstream.outbox.flush();
      await this.#join(socket, opened, call);
    });
  }

  /** Opens a connection to the target for `use`, and ends it when `use` has resolved. Throws CallFailure. */
  async #withConnection({ target }: Call, use: (opened: Opened) => Promise<void>): Promise<void> {
    const opened = await this.#options.calls.open(target);
    try {
      await use(opened);
    } finally {
      // A clean end would make truncated data look complete.
      if (!opened.stream.destroyed) resetStream(opened.stream);
      retryOnce('call', opened.finish);
    }
  }

  /** Forwards a connection as a whole. Throws CallFailure before any data was sent to the local peer. */
  async #forwardUnparsed(socket: Duplex, target: string): Promise<void> {
    const unasked = { method: undefined, path: undefined, traceparent: undefined };
    const call: Call = { protocol: 'tcp', target, ...unasked, startedAt: this.#options.clock.monotonic() };
    await this.#runRecordingFailure(call, () =>
      this.#withConnection(call, (opened) => this.#join(socket, opened, call)),
    );
  }

  /** Copies bytes both ways between the caller and the upstream until they close, and then records the call. */
  async #join(socket: Duplex, { stream, instanceId, transport }: Opened, call: Call): Promise<void> {
    const { limits, metrics, service, clientFor, clock } = this.#options;
    const options = { ...limits, backlog: clientFor(call.target).backlog, clock };
    let pair: Joined | undefined;
    const { end, forth, back } = await splice(socket, stream, options, (joined) => this.#joined.add((pair = joined)));
    if (pair) this.#joined.delete(pair);
    metrics.bytes.inc({ service, side: 'outbound', direction: 'forth' }, forth);
    metrics.bytes.inc({ service, side: 'outbound', direction: 'back' }, back);
    const code = end === 'done' ? undefined : `cut_${end}`;
    this.#recordFinished(call, { instance: instanceId, transport, status: undefined, code, headMs: undefined });
  }

  /** Records a request whose response has begun, whether it was completed or truncated. */
  #recordResponse(call: Call, { result, instanceId, transport }: Carried): void {
    const isWhole = result.end === 'answered';
    const ended = { status: isWhole ? result.status : undefined, code: isWhole ? result.code : `cut_by_${result.by}` };
    this.#count(call, isWhole ? result.code : undefined, countsAsError(result), instanceId, result.headMs);
    this.#recordFinished(call, { instance: instanceId, transport, ...ended, headMs: result.headMs });
  }

  /**
   * Counts an HTTP request for the history. `route` is undefined for raw TCP, which is not counted, and empty for the
   * request of an app, which counts only if `countsForService`. Each request of an ingress route counts.
   */
  #count(
    { path, route, target }: Call,
    code: string | undefined,
    isError: boolean,
    instanceId: string | undefined,
    headMs?: number,
  ): void {
    const { requests, stackOf } = this.#options;
    if (route !== undefined && (route !== '' || countsForService(code)))
      requests.note({ target, route, path, instanceId, isError, headMs }, stackOf);
  }

  /** Runs a call within the limits of its client. Records a failure in metrics and logs, and rethrows it. */
  async #runRecordingFailure(call: Call, run: () => Promise<void>): Promise<void> {
    try {
      await this.#options.clientFor(call.target).call(run);
    } catch (thrown) {
      const failure = thrownFailure(thrown);
      this.#options.log.debug({ target: call.target, code: failure.code }, `a call failed: ${failure.message}`);
      // An unknown name comes from the app, and must not become a metric label.
      const isKnown = failure.code !== 'unknown_service' && failure.code !== 'bad_request';
      const ended = {
        instance: undefined,
        transport: undefined,
        status: failure.status,
        code: failure.code,
        headMs: undefined,
      };
      if (isKnown) this.#count(call, failure.code, true, failure.instanceId);
      this.#recordFinished(call, ended, isKnown ? call.target : '');
      throw failure;
    }
  }

  /** Counts a finished call with `label` as its target, and writes it to the access log, depending on its mode. */
  #recordFinished(call: Call, ended: Ended, label = call.target): void {
    const { metrics, service: source, accessLog, clock } = this.#options;
    const { status, code, headMs, instance, transport } = ended;
    metrics.calls.note(source, label, transport ?? 'none', code ?? status ?? 'done', headMs);
    if (!accessLog.wants(status, code)) return;
    const { startedAt, route: _route, ...asked } = call;
    accessLog.note({
      side: 'outbound',
      source,
      ...asked,
      instance,
      transport,
      status,
      code,
      durationMs: clock.monotonic() - startedAt,
    });
  }
}

const ownAndHost = new Set([...ownInRequests, 'host']);

/**
 * Returns the head of a request for the upstream: without the sidecar's own headers, and with a host and a trace id.
 */
function headOf(
  request: RequestHead,
  destination: Destination | undefined,
  { service, traceparent }: { service: string; traceparent: string },
): string {
  const { target, fields } = request;
  const host = destination?.host ?? (fields.count('host') === 0 ? service : undefined);
  const lines =
    (host === undefined ? '' : `host: ${host}\r\n`) +
    fields.passed(host === undefined ? ownInRequests : ownAndHost) +
    (fields.count(traceField) === 0 ? `${traceField}: ${traceparent}\r\n` : '');
  return writeRequestHead(request, destination?.path ?? target, lines);
}

function allowList(subnets: readonly string[], addresses: readonly string[]): BlockList {
  const list = new BlockList();
  list.addSubnet('127.0.0.0', 8, 'ipv4');
  list.addAddress('::1', 'ipv6');
  for (const subnet of subnets) {
    const [network = '', prefix = '0'] = subnet.split('/');
    list.addSubnet(network, Number(prefix), isIPv6(network) ? 'ipv6' : 'ipv4');
  }
  for (const address of addresses) list.addAddress(address, isIPv6(address) ? 'ipv6' : 'ipv4');
  return list;
}
