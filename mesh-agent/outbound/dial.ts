// Connects to one endpoint with the transport that policies require.
// Guarantees: the returned stream is connected; with TLS, the server has proved to be the called service of this
// cluster (whole SPIFFE id), with a valid and unrevoked certificate. Never falls back to plaintext after a TLS error.
import { connect as connectTcp, type Socket } from 'node:net';
import { connect as connectTls, type DetailedPeerCertificate, TLSSocket } from 'node:tls';
import { contain } from '#platform/exceptions.ts';
import type { Clock } from '#platform/ports.ts';
import { type PeerVerdict, presentedLeaf, verifyPeer } from '#pki/verify.ts';
import type { Transport } from '#plan/network/policies/mtls-policy.ts';
import type { Address } from '#mesh-agent/config/config.ts';
import { CallFailure } from '#mesh-agent/io/call-failure.ts';
import { type NamedPort, preambleOf, serverNameOf } from '#mesh-agent/io/called-port.ts';
import type { Identity } from '#mesh-agent/config/identity.ts';
import { noteCarrier } from '#mesh-agent/io/splice.ts';

export interface DialOptions {
  address: Address;
  /** Errors name it in place of the address, because the visitors of a route read them. */
  instanceId?: string | undefined;
  transport: Transport;
  /** The port of the app, if the mesh port leads to several. */
  namedPort?: NamedPort | undefined;
  /** Whether a connection in plaintext begins with a preamble. */
  hasPreamble?: boolean;
  /** What the connection is for, unless it names a port. */
  serverName?: string | undefined;
  /** The called service, which the server must prove to be. */
  service: string;
  clusterId: string;
  identity: Identity | undefined;
  revoked: { has(fingerprint: string): boolean };
  /** Called with the reason if the server is not the called service. */
  onRefused: (verdict: Extract<PeerVerdict, { ok: false }>) => void;
  clock: Clock;
  connectMs: number;
  handshakeMs: number;
}

export interface Dialled {
  stream: Socket;
  /** Of the server's certificate, with TLS. */
  fingerprintSha256: string | undefined;
}

const nameOf = ({ address: { host, port }, instanceId }: DialOptions): string => instanceId ?? `${host}:${port}`;

/** Connects to an endpoint. Throws CallFailure connect_failed, identity_mismatch or no_identity. */
export async function dial(options: DialOptions): Promise<Dialled> {
  const { transport, identity } = options;
  if (transport !== 'plain' && !identity) {
    throw new CallFailure(
      'no_identity',
      `calls to ${options.service} need a certificate, and this service has no valid one`,
    );
  }
  const tcp = await openTcp(options.clock, options.address, options.connectMs, nameOf(options));
  if (transport === 'plain' && options.hasPreamble) tcp.write(preambleOf(options.namedPort));
  if (transport === 'plain' || !identity) return { stream: tcp, fingerprintSha256: undefined };
  try {
    return await secure(tcp, identity, options);
  } catch (thrown) {
    tcp.destroy();
    throw thrown;
  }
}

/** Connects before a deadline. Throws CallFailure connect_failed. */
export function openTcp(
  clock: Clock,
  { host, port }: Address,
  timeoutMs: number,
  name = `${host}:${port}`,
): Promise<Socket> {
  return new Promise((resolve, reject) => {
    const socket = connectTcp({
      host,
      port,
      allowHalfOpen: true,
      noDelay: true,
      keepAlive: true,
      keepAliveInitialDelay: 30_000,
    });
    const fail = (cause: NodeJS.ErrnoException): void => {
      cancelTimeout();
      socket.destroy();
      reject(
        new CallFailure('connect_failed', `could not connect to ${name}: ${cause.code ?? cause.message}`, { cause }),
      );
    };
    const owner = { destroy: fail };
    const onTimeout = contain(errorScope, owner, () => fail(new Error(`no response within ${timeoutMs} ms`)));
    const onError = contain(errorScope, owner, fail);
    const onConnect = contain(errorScope, owner, () => {
      cancelTimeout();
      socket.removeListener('error', onError);
      resolve(socket);
    });
    const cancelTimeout = clock.deadline(timeoutMs, onTimeout);
    socket.on('error', ignoreError);
    socket.once('error', onError);
    socket.once('connect', onConnect);
  });
}

const errorScope = 'outgoing_connection';

/** Ignores errors between two owners of a stream: the next owner finds it destroyed. */
const ignoreError = (): void => undefined;

/** Runs the TLS handshake on a TCP connection, and verifies that the server is the expected service. */
function secure(tcp: Socket, identity: Identity, options: DialOptions): Promise<Dialled> {
  return new Promise((resolve, reject) => {
    const tls = connectTls({
      // Half-open mode comes from the TCP connection.
      socket: tcp,
      secureContext: options.transport === 'mtls' ? identity.ownContext : identity.anonymousContext,
      // The server is verified below by its SPIFFE id; host names do not matter.
      rejectUnauthorized: false,
      checkServerIdentity: () => undefined,
      minVersion: 'TLSv1.3',
      ...(options.namedPort !== undefined && { servername: serverNameOf(options.namedPort) }),
      ...(options.serverName !== undefined && { servername: options.serverName }),
    });
    // Node reads the whole chain to check host names, which leaks native memory (see presentedLeaf): return the leaf
    // only.
    tls.getPeerCertificate = () => TLSSocket.prototype.getPeerCertificate.call(tls) as DetailedPeerCertificate;
    tls.on('error', ignoreError);
    noteCarrier(tls, tcp);
    const fail = (failure: CallFailure): void => {
      cancelTimeout();
      tls.destroy();
      reject(failure);
    };
    const failHandshake = (message: string, cause?: Error): void =>
      fail(new CallFailure('connect_failed', `TLS handshake with ${nameOf(options)} failed: ${message}`, { cause }));
    const owner = { destroy: (error: Error) => failHandshake(error.message, error) };
    const onTimeout = contain(errorScope, owner, () => failHandshake(`timed out after ${options.handshakeMs} ms`));
    const onError = contain(errorScope, owner, owner.destroy);
    const onClose = contain(errorScope, owner, () => failHandshake('the connection closed'));
    const cancelTimeout = options.clock.deadline(options.handshakeMs, onTimeout);
    const onHandshakeDone = (): void => {
      cancelTimeout();
      tls.removeListener('error', onError);
      tls.removeListener('close', onClose);
      const verdict = checkServer(tls, identity, options);
      if (!verdict.ok) {
        options.onRefused(verdict);
        return fail(
          new CallFailure('identity_mismatch', `${nameOf(options)} is not ${options.service}: ${verdict.message}`),
        );
      }
      resolve({ stream: tls, fingerprintSha256: verdict.fingerprintSha256 });
    };
    tls.once('error', onError);
    tls.once('close', onClose);
    tls.once('secureConnect', contain(errorScope, owner, onHandshakeDone));
  });
}

/** Verifies that the server's certificate is that of the called service. A resumed session is refused. */
function checkServer(tls: TLSSocket, identity: Identity, options: DialOptions): ReturnType<typeof verifyPeer> {
  if (tls.isSessionReused())
    return { ok: false, reason: 'tls_unauthorized', message: 'the session was resumed, which skips the checks' };
  return verifyPeer(presentedLeaf(tls), {
    anchors: identity.anchors,
    clusterId: options.clusterId,
    expect: { kind: 'service', name: options.service },
    now: options.clock.now(),
    revoked: options.revoked,
    tls: {
      authorized: tls.authorized,
      error: tls.authorizationError === undefined ? undefined : String(tls.authorizationError),
    },
  });
}
