// A mesh port of one instance, which has one for each port of its service. It leads each connection through tls.ts,
// authorization.ts and forwarder.ts, and passes changes on to port-drain.ts and handover.ts.
// Guarantees: one port accepts TLS and plaintext; no byte reaches the app before its caller is authorized; each refusal
// is counted. If policies or revocations change, open connections are checked again. After a renewal, HTTP connections
// close with their next response.
import type { Socket } from 'node:net';
import type { Caller } from '#plan/network/policies/mtls-policy.ts';
import { formatAddress, type InstanceConfig } from '#mesh-agent/config/config.ts';
import type { Identity } from '#mesh-agent/config/identity.ts';
import { type NamedPort, portInPreamble, portInServerName, preambleBytes } from '#mesh-agent/io/called-port.ts';
import { detectInbound, type DetectedProtocol } from '#mesh-agent/io/protocol-detect.ts';
import { watchingName } from '#mesh-agent/io/server-names.ts';
import type { LocalCaller, Shortcut } from '#mesh-agent/outbound/shortcut.ts';
import { CallWindow } from '#mesh-agent/telemetry/call-window.ts';
import type { CallCount } from '#plan/explain/usage/error-rates.ts';
import { authorize, checkRequest, denialOf, denyTcp, reauthorize } from './authorization.ts';
import type { Connection, Peer } from './connection.ts';
import { Forwarder } from './forwarder.ts';
import { PortHandover } from './handover.ts';
import { InboundHttp } from './http.ts';
import { ListeningPort } from './listening-port.ts';
import { OpenConnections } from './open-connections.ts';
import type { InboundOptions, PortContext } from './options.ts';
import { PortDrain } from './port-drain.ts';
import { refuse, refuseOverLimit } from './refusal.ts';
import { Shortcuts } from './shortcuts.ts';
import { applySubset, sendSubset, subsetRefusal } from './subsets.ts';
import { InboundTls } from './tls.ts';

/** An open connection, as the admin API shows it. */
export interface InboundConnection {
  peer: string | undefined;
  transport: Caller['transport'] | 'local' | undefined;
  remote: string;
  since: number;
}

/** A mesh port, as its service sees it. */
export class Inbound {
  readonly #context: PortContext;
  readonly #port: ListeningPort;
  readonly #connections: OpenConnections;
  readonly #tls: InboundTls;
  readonly #http: InboundHttp;
  readonly #drain: PortDrain;
  readonly #handover: PortHandover;
  readonly #forwarder: Forwarder;
  readonly #shortcuts: Shortcuts;
  #instance: InstanceConfig;

  constructor({ instance, identity, ...options }: InboundOptions) {
    const context = { ...options, instance: () => this.#instance, calls: new CallWindow(options.clock) };
    this.#instance = instance;
    this.#context = context;
    this.#port = new ListeningPort((tcp) => this.#accept(tcp));
    this.#connections = new OpenConnections(context);
    this.#tls = new InboundTls(context, this.#connections);
    this.#http = this.#createHttp();
    this.#drain = new PortDrain(context, this.#port, this.#connections, this.#http);
    this.#handover = new PortHandover(context, this.#port, this.#connections, this.#http, this.#drain);
    this.#forwarder = new Forwarder(context, this.#connections, this.#http, this.#handover);
    this.#shortcuts = new Shortcuts(context, this.#connections, this.#drain);
    this.setIdentity(identity);
  }

  get instanceId(): string {
    return this.#instance.id;
  }

  /** Checks whether new connections are accepted. */
  get listening(): boolean {
    return this.#port.listening;
  }

  get open(): number {
    return this.#connections.all.size + this.#shortcuts.connecting;
  }

  calls(): CallCount {
    return this.#context.calls.total();
  }

  connections(): InboundConnection[] {
    return [...this.#connections.all].map(({ isShortcut, spiffeId, peer, remote, since }) => ({
      peer: spiffeId,
      transport: isShortcut ? 'local' : peer?.caller.transport,
      remote,
      since,
    }));
  }

  /**
   * Returns a shortcut by which a service of this sidecar calls the app without connecting to this mesh port; undefined
   * if it must connect to the port.
   */
  shortcutFor(caller: LocalCaller): Shortcut | undefined {
    const { draining, protocol, subsets } = this.#instance;
    if (draining || subsets || protocol === 'tcp' || !this.#port.listening) return undefined;
    return this.#shortcuts.find(caller, this.#tls.identity);
  }

  /** Opens the port. Throws PhotonError `port_taken`. */
  async listen(): Promise<void> {
    await this.#port.listen(this.#instance.bind);
    this.#applyDrain();
  }

  /**
   * Applies a new configuration with the same bind address. Throws PhotonError `port_taken` if it must listen again and
   * cannot.
   */
  async update(instance: InstanceConfig): Promise<void> {
    const hasAppMoved = formatAddress(instance.app) !== formatAddress(this.#instance.app);
    this.#instance = instance;
    if (hasAppMoved) this.#appChanged();
    this.#applyDrain();
    if (instance.draining || this.#port.listening || this.#port.state.is === 'handed_over') return;
    await this.listen();
  }

  /** Uses the new certificate for new handshakes; open connections stay. */
  setIdentity(identity: Identity | undefined): void {
    this.#tls.identity = identity;
    if (identity) this.#http.leaveOutdated();
  }

  /**
   * Authorizes all open connections again, and resets those that are no longer allowed or on which this port presented
   * a certificate that is now revoked. Call after a change of policies, networks, revocations or the service's record.
   */
  recheck(): void {
    for (const connection of this.#connections.all) {
      const { peer } = connection;
      if (!peer) continue;
      const refusal = reauthorize(this.#context, peer);
      if (refusal) refuse(this.#context, connection, refusal);
      else if (this.#tls.presentedRevoked(peer)) this.#tls.closeRevoked(connection);
    }
    this.#shortcuts.recheck();
    // If the app needs no identity, connections were parsed only to refuse their calls, which may be allowed now.
    if (!this.#context.sendsPeer()) this.#http.leaveOutdated();
  }

  /** Applies the result of the instance's checks. Call after each round. */
  subsetChecked(): void {
    applySubset(this.#context, this.#connections.all, this.#port.listening);
  }

  /** Notes the callers of open connections as recent callers. */
  noteCallers(): void {
    this.#connections.noteCallers();
  }

  /**
   * Leaves new connections to the next process, which listens on the same socket. Resolves when the last open one has
   * closed.
   */
  leave(withinMs: number): Promise<void> {
    this.#shortcuts.retire();
    return this.#handover.begin(withinMs);
  }

  /** Opens no further connection to the app: its instance has ended, and another program may have its port. */
  forgetApp(): void {
    // Nothing can listen at port 0.
    if (this.#instance.app.port === 0) return;
    this.#instance = { ...this.#instance, app: { ...this.#instance.app, port: 0 } };
    this.#appChanged();
  }

  /** Stops accepting, lets open connections finish for up to drainMs, then resets them. */
  async close(drainMs: number): Promise<void> {
    this.#instance = { ...this.#instance, draining: true };
    await Promise.all([this.#drain.finish(drainMs), this.#shortcuts.close(drainMs)]);
    this.#http.close();
  }

  #appChanged(): void {
    this.#http.appChanged();
    this.#shortcuts.retire();
  }

  /** Begins or cancels the drain, as the instance's configuration says. */
  #applyDrain(): void {
    if (!this.#instance.draining) return this.#drain.cancel();
    this.#shortcuts.retire();
    this.#drain.begin();
  }

  /** Creates the handler of the HTTP requests to this instance. */
  #createHttp(): InboundHttp {
    const { called, accessLog, calls, clock, random, limits, sendsPeer } = this.#context;
    const connections = this.#connections;
    return new InboundHttp({
      service: called,
      instance: this.#instance.id,
      accessLog,
      calls,
      app: () => this.#instance.app,
      clientOf: (stream) => connections.clientOf(connections.of(stream)),
      peerOf: (stream) => connections.of(stream)?.spiffeId,
      refuse: (stream) => checkRequest(this.#context, connections.of(stream)),
      closing: (stream) =>
        this.#instance.draining ||
        this.#port.state.is === 'handed_over' ||
        !sendsPeer() ||
        this.#tls.presentedOld(connections.of(stream)?.peer),
      clock,
      random,
      limits,
    });
  }

  /**
   * Detects from its first bytes whether a new connection uses TLS, a preamble or plaintext, and accepts it as such. A
   * preamble is a few bytes by which a calling sidecar without TLS names a port of the app.
   */
  async #accept(tcp: Socket): Promise<void> {
    const { clock, limits } = this.#context;
    const connection = this.#connections.add(tcp);
    // Only a `tcp` app may speak first. Other callers get more time: TCP may take 3 s to repeat a lost first packet.
    const timeoutMs = this.#instance.protocol === 'tcp' ? limits.detectMs : limits.handshakeMs;
    const protocol = await detectInbound(clock, tcp, timeoutMs);
    if (protocol === 'closed') tcp.destroy();
    else if (protocol === 'tls') await this.#acceptTls(connection);
    else if (protocol === 'preamble') {
      this.#notePort(connection, portInPreamble(tcp.read(preambleBytes) as Buffer));
      await this.#acceptPlain(connection, undefined);
    } else await this.#acceptPlain(connection, protocol);
  }

  #acceptTls(connection: Connection): Promise<void> {
    return this.#tls.handshake(connection, (peer) => {
      this.#notePort(connection, portInServerName(connection.serverName));
      return this.#serve(connection, peer, undefined);
    });
  }

  /** Records the port that the caller has named as `otherPort`, unless it is the app's TCP port for this mesh port. */
  #notePort(connection: Connection, named: NamedPort | undefined): void {
    if (named?.isUdp || named?.port !== this.#instance.app.port) connection.otherPort = named;
  }

  /**
   * Serves a connection without TLS, if the policy allows that. A caller that has sent nothing (`silent`) is refused,
   * except by a `tcp` service, whose server may speak first. `protocol` is undefined after a preamble.
   */
  async #acceptPlain(
    connection: Connection,
    protocol: Exclude<DetectedProtocol, 'tls' | 'closed'> | undefined,
  ): Promise<void> {
    const context = this.#context;
    const peer: Peer = { caller: { transport: 'plain' }, deniedBy: undefined };
    connection.identify(peer);
    const refusal = authorize(context, peer);
    if (refusal) return refuse(context, connection, refusal);
    if (protocol === 'silent' && this.#instance.protocol !== 'tcp') {
      return refuse(context, connection, {
        reason: 'silent',
        message: `no data within ${context.limits.handshakeMs} ms`,
      });
    }
    await this.#serve(connection, peer, protocol);
  }

  /**
   * Dispatches a connection whose transport is authorized. Two TLS server names mark control connections: one confirms
   * that the caller has left a draining instance, the other watches the instance's subset. Any other connection is
   * checked for access, port and subset, and then forwarded to the app. A denied HTTP caller is forwarded too, so that
   * each of its requests is refused with the reason.
   */
  async #serve(connection: Connection, peer: Peer, protocol: DetectedProtocol | undefined): Promise<void> {
    if (connection.isLeaving) {
      this.#drain.noteLeaving(connection);
      return void connection.stream.destroy();
    }
    // Also for a denied caller, whose calls then get the reason. Sidecars can read the subset in the store anyway.
    if (connection.serverName === watchingName) return this.#watch(connection, peer);

    const denial = denialOf(this.#context, peer);
    const { clock, recentCalls, service } = this.#context;
    const isDenied = denial !== undefined;
    if (isDenied && peer.caller.transport === 'mtls')
      recentCalls.note(peer.caller.source, service, clock.now(), isDenied);
    const { everyPort, protocol: appProtocol } = this.#instance;
    const { otherPort } = connection;
    if (denial && (appProtocol === 'tcp' || otherPort !== undefined)) return denyTcp(this.#context, connection, denial);

    // Bytes to another port pass unparsed, so a caller could send any identity to an app that trusts
    // `x-photoncloud-peer`. The service must allow every port, and not exclude this one.
    if (otherPort !== undefined && (!everyPort || (!otherPort.isUdp && everyPort.except.includes(otherPort.port))))
      return refuse(this.#context, connection, {
        reason: 'no_port',
        message: `this mesh port does not lead to port ${otherPort.port}`,
      });
    const refusal = subsetRefusal(this.#context, connection, peer);
    if (refusal) return refuse(this.#context, connection, refusal);

    this.#drain.noteCall(connection);
    this.#connections.admit(connection, peer);
    return this.#forwarder.forward(connection, peer, protocol);
  }

  /**
   * Subscribes a caller to the instance's subset and sends the current one, unless the caller has too many connections.
   */
  #watch(connection: Connection, peer: Peer): void {
    if (!this.#connections.clientOf(connection).connect(connection.tcp))
      return refuseOverLimit(this.#context, connection, 'too_many_connections');
    connection.watch(peer);
    sendSubset(this.#context, connection, this.#port.listening);
  }
}
