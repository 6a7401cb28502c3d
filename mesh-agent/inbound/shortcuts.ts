// Lets the services of this process call the app of a mesh port in one pass, without a connection to the port.
// Guarantees: a shortcut only forwards. A caller that the port would refuse, a call that needs TLS, and each call during
// a drain or a handover connect to the port instead. Each connection to the app counts as one to the port, so policies,
// revocations and drains apply to it.
import type { Socket } from 'node:net';
import { knownField } from '#http2/field.ts';
import { countsAsError } from '#plan/explain/usage/error-rates.ts';
import type { Identity } from '#mesh-agent/config/identity.ts';
import type { Pool } from '#mesh-agent/http1/pool.ts';
import type { ExchangeResult } from '#mesh-agent/http1/proxy-request.ts';
import { ownInAnswers, peerHeader } from '#mesh-agent/http1/reserved-headers.ts';
import { relay } from '#mesh-agent/http2/relay.ts';
import type { Sessions } from '#mesh-agent/http2/sessions.ts';
import { resetStream } from '#mesh-agent/io/splice.ts';
import { openTcp } from '#mesh-agent/outbound/dial.ts';
import { LocalConnections } from '#mesh-agent/outbound/local-connections.ts';
import type { LocalCaller, LocalExchange, LocalRelay, Shortcut } from '#mesh-agent/outbound/shortcut.ts';
import { authorize } from './authorization.ts';
import type { Connection, Peer } from './connection.ts';
import { connectionsToApp, exchangeWithApp, unreachableApp } from './http.ts';
import type { OpenConnections } from './open-connections.ts';
import type { PortContext } from './options.ts';
import type { PortDrain } from './port-drain.ts';

/** The shortcuts of one mesh port. */
export class Shortcuts {
  readonly #context: PortContext;
  readonly #connections: OpenConnections;
  readonly #drain: PortDrain;
  /** By the calling service. */
  readonly #byCaller = new Map<string, CallerShortcut>();
  readonly #callers = new WeakMap<Connection, string>();
  readonly #draining = new WeakSet<Connection>();
  readonly #appSockets = new LocalConnections();
  #connecting = 0;

  constructor(context: PortContext, connections: OpenConnections, drain: PortDrain) {
    this.#context = context;
    this.#connections = connections;
    this.#drain = drain;
  }

  /** Returns the number of connections that the app has not accepted yet. */
  get connecting(): number {
    return this.#connecting;
  }

  /**
   * Returns the shortcut by which a service of this sidecar calls the app directly; undefined if the policies forbid
   * it, or if the call would use TLS and a certificate is missing or expired. The shortcut is cached for each caller,
   * and replaced when a certificate or the transport changes.
   */
  find(caller: LocalCaller, portIdentity: Identity | undefined): Shortcut | undefined {
    const { identity, service, transport } = caller;
    const now = this.#context.clock.now();
    if (
      transport !== 'plain' &&
      !(identity && portIdentity && now < Math.min(identity.notAfter, portIdentity.notAfter))
    )
      return undefined;

    let shortcut = this.#byCaller.get(service);
    if (
      !shortcut ||
      shortcut.caller.identity !== identity ||
      shortcut.caller.transport !== transport ||
      shortcut.portIdentity !== portIdentity
    ) {
      shortcut?.retire();
      shortcut = new CallerShortcut(this.#context, caller, portIdentity, () => this.#connect(caller, portIdentity));
      shortcut.isAllowed = this.#allows(caller, portIdentity);
      this.#byCaller.set(service, shortcut);
    }
    return shortcut.isAllowed ? shortcut : undefined;
  }

  /**
   * Applies a change of policies or revocations: retires the shortcuts that are no longer allowed, and resets their
   * open connections if the port's certificate is revoked. If a policy now demands TLS, the caller is still allowed, so
   * its open requests get `drainMs` to finish. The port itself resets the connections of callers that it refuses.
   */
  recheck(): void {
    for (const [service, shortcut] of this.#byCaller) {
      if (shortcut.isAllowed && this.#allows(shortcut.caller, shortcut.portIdentity)) continue;
      this.#byCaller.delete(service);
      shortcut.retire();
    }

    const { clock, limits, needsTls, revoked } = this.#context;
    for (const connection of this.#connections.all) {
      const source = this.#callers.get(connection);
      if (source === undefined || connection.stream.destroyed) continue;

      if (revoked().has(connection.peer?.presented ?? '')) this.#reset(connection, 'revoked');
      else if (needsTls(source) && !this.#draining.has(connection)) {
        this.#draining.add(connection);
        const cancel = clock.deadline(limits.drainMs, () => this.#reset(connection, 'policy'));
        connection.stream.once('close', cancel);
      }
    }
  }

  /** Closes idle connections now, and the others after their requests. */
  retire(): void {
    for (const shortcut of this.#byCaller.values()) shortcut.retire();
    this.#byCaller.clear();
  }

  /** Lets open requests finish for up to drainMs, then resets them. */
  close(drainMs: number): Promise<void> {
    return this.#appSockets.drain(this.#context.clock, drainMs, () => this.retire());
  }

  #reset(connection: Connection, reason: 'revoked' | 'policy'): void {
    const { instance, log } = this.#context;
    const source = this.#callers.get(connection);
    log.warn({ instance: instance().id, source, reason }, 'closed an open connection from another service');
    resetStream(connection.stream);
  }

  /** Checks whether a connection to the port would pass its handshake and reach the app. */
  #allows(caller: LocalCaller, portIdentity: Identity | undefined): boolean {
    const { needsTls, revoked } = this.#context;
    const peer = peerOf(caller, portIdentity);
    if (needsTls(caller.service)) return false;
    // This also sets `peer.deniedBy`.
    const refusal = authorize(this.#context, peer);
    if (refusal || peer.deniedBy) return false;

    // In plaintext, the port presents no certificate.
    if (peer.presented === undefined) return true;
    // Each certificate was verified against its own roots when it was loaded, so equal roots are enough.
    return caller.identity?.pem.ca === portIdentity?.pem.ca && !revoked().has(peer.presented);
  }

  /** Connects a caller in this sidecar directly to the app. Throws if the caller is not admitted. */
  async #connect(caller: LocalCaller, portIdentity: Identity | undefined): Promise<Socket> {
    const { clock, instance, limits } = this.#context;
    const { app, id } = instance();
    this.#connecting++;
    const socket = await openTcp(clock, app, limits.appConnectMs, id).finally(() => this.#connecting--);
    try {
      this.#admit(socket, caller, portIdentity);
    } catch (thrown) {
      socket.destroy();
      throw thrown;
    }
    return socket;
  }

  /** Counts a connection to the app as one to the port. Throws if the caller may no longer take the shortcut. */
  #admit(socket: Socket, caller: LocalCaller, portIdentity: Identity | undefined): void {
    const { metrics, service } = this.#context;
    if (!this.#allows(caller, portIdentity)) throw new Error('the policies changed while connecting');

    const connection = this.#connections.add(socket, { isShortcut: true });
    this.#connections.admit(connection, peerOf(caller, portIdentity));
    this.#drain.noteCall(connection);
    this.#callers.set(connection, caller.service);
    this.#appSockets.add(socket);
    metrics.inboundConnections.inc({ service, transport: 'local' });
  }
}

/** Returns what a handshake would say about the caller. */
function peerOf({ identity, service, transport }: LocalCaller, portIdentity: Identity | undefined): Peer {
  if (transport === 'plain' || !identity || !portIdentity)
    return { caller: { transport: 'plain' }, deniedBy: undefined };
  const presented = portIdentity.fingerprintSha256;
  if (transport === 'tls') return { caller: { transport }, presented, deniedBy: undefined };
  const { spiffeId, fingerprintSha256: fingerprint } = identity;
  return { caller: { transport, source: service }, spiffeId, fingerprint, presented, deniedBy: undefined };
}

/** The connections of one caller to the app. */
class CallerShortcut implements Shortcut {
  readonly caller: LocalCaller;
  readonly portIdentity: Identity | undefined;
  isAllowed = false;
  readonly #context: PortContext;
  readonly #spiffeId: string | undefined;
  readonly #pool: Pool;
  readonly #sessions: Sessions;

  constructor(
    context: PortContext,
    caller: LocalCaller,
    portIdentity: Identity | undefined,
    connect: () => Promise<Socket>,
  ) {
    this.caller = caller;
    this.portIdentity = portIdentity;
    this.#context = context;
    this.#spiffeId = peerOf(caller, portIdentity).spiffeId;
    [this.#pool, this.#sessions] = connectionsToApp(context, connect);
  }

  /** Forwards an HTTP/1 request to the app, with the caller's identity if the app needs it. */
  async exchange(options: LocalExchange): Promise<ExchangeResult> {
    const peer = this.#peerForApp();
    // The field goes before the empty line that ends the head.
    const head = peer === undefined ? options.head : `${options.head.slice(0, -2)}${peerHeader}: ${peer}\r\n\r\n`;
    return this.#recordResult(
      await exchangeWithApp({ ...options, head, pool: this.#pool, dropFromAnswer: ownInAnswers }),
    );
  }

  /** Forwards an HTTP/2 request to the app, with the caller's identity if the app needs it. */
  async relay(options: LocalRelay): Promise<ExchangeResult> {
    const peer = this.#peerForApp();
    const head = peer === undefined ? options.head : [...options.head, knownField(peerHeader, peer)];
    return this.#recordResult(
      await relay({ ...options, head, sessions: this.#sessions, dropFromAnswer: ownInAnswers }),
    );
  }

  retire(): void {
    this.#pool.retire();
    this.#sessions.retire();
  }

  #peerForApp(): string | undefined {
    return this.#context.sendsPeer() ? this.#spiffeId : undefined;
  }

  /**
   * Counts a result for the error rate of the instance, and converts it to what the caller would have seen through the
   * mesh port, so that retries behave the same with and without a shortcut.
   */
  #recordResult(result: ExchangeResult): ExchangeResult {
    const { calls, instance, log } = this.#context;
    calls.note(countsAsError(result));
    if (result.end === 'unanswered' && !result.timedOut) return { ...result, reused: false, hasAppFailed: true };
    if (result.end !== 'unsent') return result;
    // The port accepts a request for an app that hangs, and its caller times out.
    if (result.timedOut) return { end: 'unanswered', error: result.error, reused: false, timedOut: true };
    const error = unreachableApp(result.error);
    log.warn({ instance: instance().id, source: this.caller.service }, error.message);
    return { end: 'unsent', error };
  }
}
