// The TLS side of a mesh port: its own certificate, handshakes, and the identity of callers.
// Guarantees: TLS 1.3 only, never resumed; a caller must pass the checks of chain, one URI SAN, SPIFFE id with cluster,
// validity, revocation and policy, in this order. A connection on which the port presented a revoked certificate is
// reset once a newer one exists.
import type { TLSSocket } from 'node:tls';
import { contain } from '#platform/exceptions.ts';
import { asPhotonError } from '#model/core/errors.ts';
import { presentedLeaf, type TlsFacts, verifyPeer } from '#pki/verify.ts';
import type { Identity } from '#mesh-agent/config/identity.ts';
import { resetStream } from '#mesh-agent/io/splice.ts';
import { authorize } from './authorization.ts';
import type { Connection, Peer } from './connection.ts';
import type { OpenConnections } from './open-connections.ts';
import type { PortContext } from './options.ts';
import { type Refusal, refuse } from './refusal.ts';
import { acceptTls } from './tls-accept.ts';

/** Ends the TLS of callers. */
export class InboundTls {
  /** The certificate for new handshakes. Without one, callers that use TLS are refused. */
  identity: Identity | undefined;
  readonly #context: PortContext;
  readonly #connections: OpenConnections;

  constructor(context: PortContext, connections: OpenConnections) {
    this.#context = context;
    this.#connections = connections;
  }

  /**
   * Performs the TLS handshake and authorizes the caller, then either refuses the connection or calls `serve`. Nothing
   * is awaited between the last check and `serve`, so that no revocation comes between them.
   */
  async handshake(connection: Connection, serve: (peer: Peer) => Promise<void>): Promise<void> {
    const context = this.#context;
    const { identity } = this;
    if (!identity)
      return refuse(context, connection, { reason: 'no_identity', message: 'this service has no valid certificate' });

    const { clock, limits } = context;
    const { tcp } = connection;
    const onTimeout = (): void =>
      refuse(context, connection, { reason: 'handshake_timeout', message: 'the handshake timed out' });
    const cancelTimeout = clock.deadline(
      limits.handshakeMs,
      contain('connection', { destroy: () => tcp.destroy() }, onTimeout),
    );
    let result: Peer | Refusal;
    try {
      const { tls, facts } = await acceptTls(tcp, identity.ownContext);
      this.#connections.secure(connection, tls);
      result = this.#check(connection, tls, facts, identity.fingerprintSha256);
    } catch (thrown) {
      this.#count('failed');
      // A closed connection was refused for another reason, or by the caller.
      const isClosed =
        !this.#connections.all.has(connection) || (thrown as NodeJS.ErrnoException).code === 'ECONNRESET';
      if (!isClosed)
        refuse(context, connection, { reason: 'handshake_failed', message: asPhotonError(thrown).message });
      return;
    } finally {
      cancelTimeout();
    }

    this.#count('reason' in result ? 'refused' : 'ok');
    if ('reason' in result) return refuse(context, connection, result);
    if (result.deniedBy && !connection.isLeaving) {
      // The denial may be due to a record that has not reached this sidecar yet.
      await context.awaitRecords(result.caller);
      if (tcp.destroyed) return;
      const refusal = authorize(context, result);
      if (refusal) return refuse(context, connection, refusal);
    }
    // The certificate may have been revoked and replaced during the handshake.
    if (this.presentedRevoked(result)) return this.closeRevoked(connection);
    await serve(result);
  }

  /** Checks whether the service has a newer certificate than the one presented to this caller. */
  presentedOld(peer: Peer | undefined): boolean {
    return peer?.presented !== undefined && peer.presented !== this.identity?.fingerprintSha256;
  }

  /**
   * Checks whether the certificate presented to this caller is old and revoked. Until a newer one exists, the caller
   * must refuse it.
   */
  presentedRevoked(peer: Peer): boolean {
    return this.presentedOld(peer) && this.#context.revoked().has(peer.presented ?? '');
  }

  /** Logs and resets a connection for which `presentedRevoked` holds. */
  closeRevoked({ remote, peer, spiffeId, stream }: Connection): void {
    const { log, instance } = this.#context;
    log.warn(
      { instance: instance().id, peer: spiffeId, remote, reason: 'own_revoked' },
      `closed: the certificate ${peer?.presented}, which was presented to the caller, is revoked`,
    );
    resetStream(stream);
  }

  /**
   * Identifies the caller of a TLS connection by its certificate and authorizes it, or returns why it is refused. A
   * caller without a certificate is anonymous (transport `tls`). `presented`: the fingerprint of this port's
   * certificate.
   */
  #check(connection: Connection, tls: TLSSocket, facts: TlsFacts, presented: string): Peer | Refusal {
    if (tls.isSessionReused()) return { reason: 'session_resumed', message: 'a resumed session skips the checks' };
    const chain = presentedLeaf(tls);
    if (chain.length === 0)
      return this.#identify(connection, { caller: { transport: 'tls' }, presented, deniedBy: undefined });
    const { clusterId, clock, revoked } = this.#context;
    const anchors = this.identity?.anchors ?? [];
    const verified = verifyPeer(chain, { anchors, clusterId, now: clock.now(), revoked: revoked(), tls: facts });
    if (!verified.ok) {
      connection.distrust(verified.spiffeId);
      return { reason: verified.reason, message: verified.message };
    }
    const { identity, spiffeId, fingerprintSha256: fingerprint } = verified;
    if (identity.kind !== 'service') {
      connection.distrust(spiffeId);
      return { reason: 'wrong_kind', message: `${spiffeId} is a node, but only services may call services` };
    }
    const caller = { transport: 'mtls', source: identity.name } as const;
    return this.#identify(connection, { caller, spiffeId, fingerprint, presented, deniedBy: undefined });
  }

  /** Records the caller on the connection, and returns the caller if it is authorized, or else the refusal. */
  #identify(connection: Connection, peer: Peer): Peer | Refusal {
    connection.identify(peer);
    return authorize(this.#context, peer) ?? peer;
  }

  #count(result: 'ok' | 'refused' | 'failed'): void {
    const { metrics, service } = this.#context;
    metrics.handshakes.inc({ service, side: 'inbound', result });
  }
}
