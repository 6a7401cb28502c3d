// A mesh port of one instance, which has one for each port of its service: checks callers and forwards their connections.
// Guarantees: one port accepts TLS and plaintext; TLS 1.3 only, never resumed; a caller must pass the checks of chain, one URI SAN, SPIFFE
// id with cluster, validity, revocation and policy, in this order; each refusal is logged and counted. For http services, and grpc services
// that ask for it, requests are parsed and `x-photoncloud-peer` names the caller; other traffic passes unchanged. A caller that may not
// call the service gets the reason as the response to each request; over tcp it is disconnected. If policies or revocations change, open
// connections are checked again, and reset if their caller lost its access, or a certificate of either side was revoked. After a renewal,
// HTTP connections close with their next response. A draining instance first keeps its connections, as a caller may be sending on an
// apparently idle one, and callers close idle ones themselves. Then it stops listening and closes idle connections: over HTTP at once, over
// tcp one after another (drain.ts).
import { createServer as createTcpServer, type Server, type Socket } from 'node:net';
import type { Duplex } from 'node:stream';
import type { TLSSocket } from 'node:tls';
import { contain, containEach } from '#platform/exceptions.ts';
import type { Clock, Log, Random, Timer } from '#platform/ports.ts';
import { senderOf } from '#model/address.ts';
import { asPhotonError } from '#model/errors.ts';
import { presentedLeaf, type TlsFacts, verifyPeer } from '#pki/verify.ts';
import { type AccessDecision, type AccessRule, describeAccess } from '#plan/security/access-policy.ts';
import { type Caller, describeRule, type PolicyRule } from '#plan/security/mtls-policy.ts';
import { anyService } from '#plan/security/policy-order.ts';
import type { Refusals } from '#plan/security/refusal-counts.ts';
import { acceptTls } from './tls-accept.ts';
import type { AccessLog } from '#mesh-agent/telemetry/access-log.ts';
import { formatAddress, type InstanceConfig } from '#mesh-agent/config/config.ts';
import { detect, type Spoken } from '#mesh-agent/io/protocol-detect.ts';
import { CallFailure } from '#mesh-agent/io/call-failure.ts';
import type { Client, Clients } from '#mesh-agent/io/clients.ts';
import { openTcp } from '#mesh-agent/outbound/dial.ts';
import { Drain } from './drain.ts';
import type { Identity } from '#mesh-agent/config/identity.ts';
import { type Denial, InboundHttp, spreadMs } from './http.ts';
import { Goaway } from '#mesh-agent/http2/goaway.ts';
import { leaveWithin } from '#mesh-agent/http2/server.ts';
import type { Limits } from '#mesh-agent/io/limits.ts';
import { closeServer, drained, listen } from '#mesh-agent/io/listen.ts';
import type { MeshMetrics } from '#mesh-agent/telemetry/metrics.ts';
import type { RecentCalls } from '#mesh-agent/telemetry/recent-calls.ts';
import { type Joined, noteCarrier, resetStream, splice } from '#mesh-agent/io/splice.ts';

/** Whether a connection is admitted, whether its caller may call the service, and by which rules. */
export interface Verdict {
  admitted: boolean;
  rule: PolicyRule;
  access: AccessDecision;
}

export interface InboundOptions {
  service: string;
  /** The service with its port, as callers name it. */
  called: string;
  /** Whether requests are parsed, so that the app gets the caller's identity. */
  sendsPeer: () => boolean;
  clusterId: string;
  instance: InstanceConfig;
  identity: Identity | undefined;
  check: (caller: Caller) => Verdict;
  revoked: () => ReadonlySet<string>;
  /** Whether the service has another instance that accepts calls. */
  hasOther: () => boolean;
  clock: Clock;
  random: Random;
  clients: Clients;
  limits: Limits;
  log: Log;
  metrics: MeshMetrics;
  refusals: Refusals;
  recentCalls: RecentCalls;
  accessLog: AccessLog;
}

/** An open connection, as the admin API shows it. */
export interface InboundConnection {
  peer: string | undefined;
  transport: Caller['transport'] | undefined;
  remote: string;
  since: number;
}

interface Connection {
  tcp: Socket;
  /** Carries the app's bytes: the TCP connection, or TLS on it. */
  stream: Duplex;
  remote: string;
  since: number;
  caller: Caller | undefined;
  /** Set while the caller may not call this service. */
  denial: AccessRule | undefined;
  spiffeId: string | undefined;
  fingerprint: string | undefined;
  /** Fingerprint of the certificate that was presented to the caller. */
  shown: string | undefined;
  /** The connection to the app, if bytes pass unchanged. */
  joined: Joined | undefined;
}

type Checked = { ok: true } | { ok: false; reason: string; message: string };

export class Inbound {
  readonly #options: InboundOptions;
  readonly #connections = new Set<Connection>();
  /** Connections whose caller is not identified yet, the oldest first. */
  readonly #unidentified = new Set<Connection>();
  readonly #byStream = new WeakMap<Duplex, Connection>();
  readonly #server: Server;
  readonly #http: InboundHttp;
  readonly #drain: Drain;
  #instance: InstanceConfig;
  #identity: Identity | undefined;
  /** Runs while the instance drains and still accepts connections. */
  #closing: Timer | undefined;
  /** A caller was admitted since the timer started. */
  #wasCalled = false;
  /** Set once the port accepts no more connections; resolves when the last one has closed. */
  #closed: Promise<void> | undefined;
  /** When open connections are reset, as the next process has taken over; ms since 1970. */
  #leavesAt: number | undefined;

  constructor(options: InboundOptions) {
    this.#options = options;
    this.#instance = options.instance;
    this.#server = createTcpServer({ allowHalfOpen: true, noDelay: true, keepAlive: true, keepAliveInitialDelay: 30_000 });
    this.#server.on(
      'connection',
      containEach('connection', (socket: Socket) => this.#accept(socket)),
    );
    this.#http = this.#createHttp();
    this.#drain = this.#createDrain();
    this.setIdentity(options.identity);
  }

  async listen(): Promise<void> {
    await listen(this.#server, this.#instance.bind);
    this.#applyDrain();
  }

  get instanceId(): string {
    return this.#instance.id;
  }

  /** Whether new connections are accepted. */
  get listening(): boolean {
    return this.#server.listening;
  }

  get open(): number {
    return this.#connections.size;
  }

  connections(): InboundConnection[] {
    return [...this.#connections].map(({ spiffeId, caller, remote, since }) => ({
      peer: spiffeId,
      transport: caller?.transport,
      remote,
      since,
    }));
  }

  /** Applies a new configuration with the same bind address. Throws PhotonError if it must listen again and cannot. */
  async update(instance: InstanceConfig): Promise<void> {
    const moved = formatAddress(instance.app) !== formatAddress(this.#instance.app);
    this.#instance = instance;
    if (moved) this.#http.appChanged();
    this.#applyDrain();
    if (instance.draining || this.#server.listening || this.#leavesAt !== undefined) return;
    this.#closed = undefined;
    await this.listen();
  }

  #applyDrain(): void {
    if (!this.#instance.draining) {
      this.#closing?.cancel();
      this.#closing = undefined;
      if (this.#leavesAt === undefined) this.#drain.stop();
      return;
    }
    if (this.#closing) return;
    this.#drain.start();
    this.#http.leaveOutdated(this.#options.limits.drainOpenMs / 2);
    this.#closeWhenUncalled();
  }

  /**
   * A caller that still connects does not know of the drain, as its store is unreachable. If it were refused, it would have no instance to
   * call.
   */
  #closeWhenUncalled(): void {
    this.#wasCalled = false;
    const check = (): void => (this.#wasCalled ? this.#closeWhenUncalled() : this.#stopAccepting());
    const { clock, limits } = this.#options;
    this.#closing = clock.after(limits.drainOpenMs, contain('drain', { destroy: () => this.#stopAccepting() }, check));
  }

  #stopAccepting(): void {
    this.#closing?.cancel();
    this.#closed ??= closeServer(this.#server);
    this.#http.closeIdle();
  }

  /** Leaves new connections to the next process, which listens on the same socket. Resolves when the last open one has closed. */
  leave(withinMs: number): Promise<void> {
    this.#leavesAt = this.#options.clock.now() + withinMs;
    this.#closed ??= closeServer(this.#server);
    this.#http.leaveOutdated();
    for (const { joined } of this.#connections) if (joined) this.#sendGoaway(joined);
    this.#drain.start();
    return this.#closed;
  }

  /** Busy HTTP/2 connections whose bytes pass unchanged would otherwise last until they are reset. */
  #sendGoaway(joined: Joined): void {
    leaveWithin(this.#options, spreadMs, { leave: () => joined.sendGoaway(), destroy: () => joined.destroy() });
  }

  /** Uses the new certificate for new handshakes; open connections stay. */
  setIdentity(identity: Identity | undefined): void {
    this.#identity = identity;
    if (identity) this.#http.leaveOutdated();
  }

  /** Call this after a change of policies, revocations or the service's record. */
  recheck(): void {
    for (const connection of this.#connections) {
      if (!connection.caller) continue;
      const wasAllowed = !connection.denial;
      const checked = this.#check(connection);
      const denial = wasAllowed ? this.#denialOf(connection) : undefined;
      if (!checked.ok) this.#refuse(connection, checked.reason, `${checked.message} (the connection was open)`);
      else if (denial) this.#refuse(connection, 'access_denied', `${denial.message} (the connection was open)`, denial.rule);
      else if (this.#presentedRevoked(connection)) this.#closeRevoked(connection);
    }
    // Connections that were parsed only to refuse their calls.
    if (!this.#options.sendsPeer()) this.#http.leaveOutdated();
  }

  /** Notes the callers of open connections, which may stay open for days. */
  noteCallers(): void {
    for (const connection of this.#connections) this.#noteCaller(connection);
  }

  #noteCaller(connection: Connection): void {
    const { caller, denial } = connection;
    if (!caller || denial || this.#unidentified.has(connection)) return;
    const { recentCalls, service, clock } = this.#options;
    recentCalls.note(caller.transport === 'mtls' ? caller.source : anyService, service, clock.now());
  }

  #presentedRevoked(connection: Connection): boolean {
    return this.#presentedOld(connection) && this.#options.revoked().has(connection.shown ?? '');
  }

  /** Closes a connection whose presented certificate is revoked. Until a newer one exists, refusing it is the caller's task. */
  #closeRevoked({ remote, shown, spiffeId, stream }: Connection): void {
    const { log } = this.#options;
    log.warn(
      { instance: this.#instance.id, peer: spiffeId, remote, reason: 'own_revoked' },
      `closed: the certificate ${shown}, which was presented to the caller, is revoked`,
    );
    resetStream(stream);
  }

  /** Stops accepting, lets open connections finish for up to drainMs, then resets them. */
  async close(drainMs: number): Promise<void> {
    this.#instance = { ...this.#instance, draining: true };
    this.#stopAccepting();
    await drained(this.#options.clock, this.#closed ?? Promise.resolve(), drainMs, {
      closeIdle: () => this.#http.closeIdle(),
      abort: () => {
        for (const { stream } of this.#connections) resetStream(stream);
      },
    });
    this.#http.close();
    this.#drain.stop();
  }

  #createDrain(): Drain {
    const { hasOther, limits, clock } = this.#options;
    return new Drain({
      open: () => [...this.#connections].flatMap(({ joined }) => joined ?? []),
      leftMs: () => {
        const ends = [this.#instance.drainUntil, this.#leavesAt].filter((at) => at !== undefined);
        return ends.length === 0 ? undefined : Math.min(...ends) - clock.now();
      },
      // While this port still accepts, a caller that reconnects may reach it again.
      hasOther: () => !this.#server.listening && ((this.#leavesAt !== undefined && !this.#instance.draining) || hasOther()),
      idleMs: limits.drainIdleMs,
      clock,
    });
  }

  #createHttp(): InboundHttp {
    const { called, accessLog, clock, random, limits } = this.#options;
    return new InboundHttp({
      service: called,
      instance: this.#options.instance.id,
      accessLog,
      app: () => this.#instance.app,
      clientOf: (socket) => this.#clientOf(this.#byStream.get(socket)),
      peerOf: (socket) => this.#byStream.get(socket)?.spiffeId,
      refuse: (socket) => this.#refuseCall(this.#byStream.get(socket)),
      closing: (socket) =>
        this.#instance.draining ||
        this.#leavesAt !== undefined ||
        !this.#options.sendsPeer() ||
        this.#presentedOld(this.#byStream.get(socket)),
      clock,
      random,
      limits,
    });
  }

  async #accept(tcp: Socket): Promise<void> {
    const { clock, limits } = this.#options;
    const connection: Connection = {
      tcp,
      stream: tcp,
      remote: formatAddress({ host: tcp.remoteAddress ?? '', port: tcp.remotePort ?? 0 }),
      since: clock.now(),
      caller: undefined,
      denial: undefined,
      spiffeId: undefined,
      fingerprint: undefined,
      shown: undefined,
      joined: undefined,
    };
    this.#track(connection);
    this.#makeRoom(connection);
    // Only a `tcp` app may speak first. Other callers get more time: TCP may take 3 s to repeat a lost first packet.
    const protocol = await detect(clock, tcp, this.#instance.protocol === 'tcp' ? limits.detectMs : limits.handshakeMs);
    if (protocol === 'closed') tcp.destroy();
    else if (protocol === 'tls') await this.#handshake(connection);
    else await this.#plain(connection, protocol);
  }

  /** Idle unidentified connections must not block other callers. */
  #makeRoom(latest: Connection): void {
    const { limits, metrics, service } = this.#options;
    if (this.#connections.size <= limits.maxInbound) return;
    const [oldest = latest] = this.#unidentified;
    this.#unidentified.delete(oldest);
    this.#connections.delete(oldest);
    metrics.refusals.inc({ service, reason: 'too_many_connections' });
    resetStream(oldest.stream);
  }

  /** The caller by its verified identity, or else by its address. */
  #clientOf(connection: Connection | undefined): Client {
    return this.#options.clients.of(connection?.spiffeId ?? senderOf(connection?.tcp.remoteAddress ?? ''));
  }

  /** For a caller that uses too much. Not logged, as it may try again at once. */
  #reject({ spiffeId, stream }: Connection, reason: 'too_many_connections' | 'overloaded'): void {
    const { metrics, refusals, service } = this.#options;
    metrics.refusals.inc({ service, reason });
    refusals.note(service, spiffeId, reason);
    resetStream(stream);
  }

  #track(connection: Connection): void {
    const { tcp } = connection;
    const { service, metrics } = this.#options;
    this.#connections.add(connection);
    this.#unidentified.add(connection);
    this.#byStream.set(tcp, connection);
    metrics.inboundOpen.inc({ service });
    tcp.on('error', () => undefined);
    const forget = (): void => {
      this.#noteCaller(connection);
      this.#connections.delete(connection);
      this.#unidentified.delete(connection);
      metrics.inboundOpen.dec({ service });
    };
    tcp.once('close', contain('connection', { destroy: forget }, forget));
  }

  async #handshake(connection: Connection): Promise<void> {
    const identity = this.#identity;
    if (!identity) return this.#refuse(connection, 'no_identity', 'this service has no valid certificate');
    const { clock, limits, metrics, service } = this.#options;
    const { tcp } = connection;
    const late = (): void => this.#refuse(connection, 'handshake_timeout', 'the handshake timed out');
    const giveUp = clock.deadline(limits.handshakeMs, contain('connection', { destroy: () => tcp.destroy() }, late));
    connection.shown = identity.fingerprintSha256;
    const count = (result: 'ok' | 'refused' | 'failed'): void => metrics.handshakes.inc({ service, side: 'inbound', result });
    let checked: Checked;
    try {
      const { tls, facts } = await acceptTls(tcp, identity.ownContext);
      this.#secured(connection, tls);
      checked = this.#checkTls(connection, tls, facts);
    } catch (thrown) {
      count('failed');
      // A closed connection was refused for another reason, or by the caller.
      const isGone = !this.#connections.has(connection) || (thrown as NodeJS.ErrnoException).code === 'ECONNRESET';
      if (!isGone) this.#refuse(connection, 'handshake_failed', asPhotonError(thrown).message);
      return;
    } finally {
      giveUp();
    }
    count(checked.ok ? 'ok' : 'refused');
    if (!checked.ok) return this.#refuse(connection, checked.reason, checked.message);
    // The certificate may have been revoked and replaced during the handshake.
    if (this.#presentedRevoked(connection)) return this.#closeRevoked(connection);
    await this.#serve(connection, undefined);
  }

  #secured(connection: Connection, tls: TLSSocket): void {
    connection.stream = tls;
    noteCarrier(tls, connection.tcp);
    this.#byStream.set(tls, connection);
    // Closing the TLS stream also closes its connection.
    tls.once('close', () => connection.tcp.destroy());
  }

  #checkTls(connection: Connection, tls: TLSSocket, facts: TlsFacts): Checked {
    if (tls.isSessionReused()) return { ok: false, reason: 'session_resumed', message: 'a resumed session skips the checks' };
    const chain = presentedLeaf(tls);
    if (chain.length === 0) {
      connection.caller = { transport: 'tls' };
      return this.#check(connection);
    }
    const verdict = verifyPeer(chain, {
      anchors: this.#identity?.anchors ?? [],
      clusterId: this.#options.clusterId,
      now: this.#options.clock.now(),
      revoked: this.#options.revoked(),
      tls: facts,
    });
    // The log names the identity in a refused certificate too.
    connection.spiffeId = verdict.spiffeId;
    if (!verdict.ok) return verdict;
    connection.fingerprint = verdict.fingerprintSha256;
    if (verdict.identity.kind !== 'service') {
      return { ok: false, reason: 'wrong_kind', message: `${verdict.spiffeId} is a node, but only services may call services` };
    }
    connection.caller = { transport: 'mtls', source: verdict.identity.name };
    return this.#check(connection);
  }

  async #plain(connection: Connection, protocol: Exclude<Spoken, 'tls' | 'closed'>): Promise<void> {
    connection.caller = { transport: 'plain' };
    const checked = this.#check(connection);
    if (!checked.ok) return this.#refuse(connection, checked.reason, checked.message);
    if (protocol === 'silent' && this.#instance.protocol !== 'tcp') {
      return this.#refuse(connection, 'silent', `no data within ${this.#options.limits.handshakeMs} ms`);
    }
    await this.#serve(connection, protocol);
  }

  /** Checks revocation, then policies, as both may change while a connection is open. Sets `denial`: such a caller gets the reason later. */
  #check(connection: Connection): Checked {
    const { caller, fingerprint } = connection;
    if (!caller) return { ok: false, reason: 'unknown_caller', message: 'the caller is not identified' };
    if (fingerprint !== undefined && this.#options.revoked().has(fingerprint)) {
      return { ok: false, reason: 'revoked', message: `the certificate ${fingerprint} is revoked` };
    }
    const { admitted, rule, access } = this.#options.check(caller);
    connection.denial = access.allowed ? undefined : access.rule;
    if (admitted) return { ok: true };
    return {
      ok: false,
      reason: `policy_refuses_${caller.transport}`,
      message: `${describeRule(rule)} does not allow ${nameOf(caller)} to connect with ${caller.transport}`,
    };
  }

  #denialOf({ caller, denial }: Connection): Denial | undefined {
    if (!caller || !denial) return undefined;
    const rule = describeAccess(denial);
    return { rule, message: `${nameOf(caller)} may not call ${this.#options.service}: ${rule}` };
  }

  /** Counts a refused HTTP request; undefined if the caller may call this service. */
  #refuseCall(connection: Connection | undefined): Denial | undefined {
    const denial = connection && this.#denialOf(connection);
    if (denial) this.#count(connection, 'access_denied', denial.rule);
    return denial;
  }

  /** Closes a connection to a service of protocol `tcp`, which has no form for the reason. */
  #refuseAccess(connection: Connection, { message, rule }: Denial): void {
    const { accessLog, called: target, clock } = this.#options;
    const code = 'access_denied';
    if (accessLog.wants(undefined, code)) {
      const { caller, since, spiffeId: source } = connection;
      const unasked = { method: undefined, path: undefined, status: undefined, traceparent: undefined };
      const call = { side: 'inbound', source, target, instance: this.#instance.id, protocol: 'tcp', ...unasked } as const;
      accessLog.note({ ...call, transport: caller?.transport, code, rule, durationMs: clock.now() - since });
    }
    this.#refuse(connection, code, message, rule);
  }

  /** Whether the service has a newer certificate than the one presented. */
  #presentedOld(connection: Connection | undefined): boolean {
    return connection?.shown !== undefined && connection.shown !== this.#identity?.fingerprintSha256;
  }

  #count({ spiffeId }: Connection, reason: string, rule?: string): void {
    const { service, metrics, refusals } = this.#options;
    metrics.refusals.inc({ service, reason, ...(rule !== undefined && { rule }) });
    refusals.note(service, spiffeId, reason);
  }

  #refuse(connection: Connection, reason: string, message: string, rule?: string): void {
    const { log } = this.#options;
    this.#count(connection, reason, rule);
    log.warn({ instance: this.#instance.id, peer: connection.spiffeId, remote: connection.remote, reason }, `refused: ${message}`);
    resetStream(connection.stream);
  }

  async #serve(connection: Connection, protocol: Spoken | undefined): Promise<void> {
    const { clock, limits, metrics, service } = this.#options;
    const { stream, caller } = connection;
    const denial = this.#denialOf(connection);
    if (denial && this.#instance.protocol === 'tcp') return this.#refuseAccess(connection, denial);
    this.#wasCalled = true;
    this.#unidentified.delete(connection);
    this.#noteCaller(connection);
    const client = this.#clientOf(connection);
    if (!client.connect(connection.tcp)) return this.#reject(connection, 'too_many_connections');
    metrics.inboundConnections.inc({ service, transport: caller?.transport ?? 'plain' });
    // If the app does not want the caller's identity, nothing is parsed, except to refuse calls with the reason.
    if (!this.#options.sendsPeer() && !denial) return this.#passFor(client, connection);
    const detected = protocol ?? (await detect(clock, stream, limits.requestHeadMs));
    if (detected === 'closed' || detected === 'silent') connection.tcp.destroy();
    else this.#http.take(stream, detected);
    // This connection was accepted just before the handover.
    if (this.#leavesAt !== undefined) this.#http.leaveOutdated();
  }

  async #passFor(client: Client, connection: Connection): Promise<void> {
    try {
      await client.call(() => this.#pass(connection, client));
    } catch (thrown) {
      if (!(thrown instanceof CallFailure)) throw thrown;
      this.#reject(connection, 'overloaded');
    }
  }

  async #pass(connection: Connection, { backlog }: Client): Promise<void> {
    const { stream, remote } = connection;
    const { clock, limits, metrics, service, log } = this.#options;
    let app: Socket;
    try {
      app = await openTcp(clock, this.#instance.app, limits.appConnectMs);
    } catch (thrown) {
      metrics.refusals.inc({ service, reason: 'app_unreachable' });
      log.warn({ err: asPhotonError(thrown), instance: this.#instance.id, remote }, 'could not reach the app');
      resetStream(stream);
      return;
    }
    const { idleMs, halfClosedIdleMs } = limits;
    const options = { idleMs, halfClosedIdleMs, backlog, clock, ...(this.#instance.protocol === 'grpc' && { goaway: new Goaway() }) };
    const { forth, back } = await splice(stream, app, options, (joined) => {
      connection.joined = joined;
      // This connection was accepted just before the handover.
      if (this.#leavesAt !== undefined) this.#sendGoaway(joined);
    });
    metrics.bytes.inc({ service, side: 'inbound', direction: 'forth' }, forth);
    metrics.bytes.inc({ service, side: 'inbound', direction: 'back' }, back);
  }
}

function nameOf(caller: Caller): string {
  return caller.transport === 'mtls' ? caller.source : 'a caller without an identity';
}
