// Refuses clients whose certificate is revoked. The records are in this store, below `mtls/revoked/` of the
// certificate's cluster.
// Guarantees: a revoked certificate is refused right after the handshake, and its open connections end within two
// seconds. Records count only while authentication is on: otherwise every client could write them, not only controllers
// and operators.
import type { PeerCertificate, TLSSocket } from 'node:tls';
import { contain } from '#platform/exceptions.ts';
import type { RevokedCertificate } from '#model/core/generated.ts';
import { keyOf } from '#model/core/keys.ts';
import { isRefused } from '#plan/certificates/revocation.ts';
import { KeyValue } from '#chainfire/wire/etcd.ts';
import type { Keyspace } from '#chainfire/data/keyspace.ts';
import type { Users } from './users.ts';

/**
 * Half of the promised time. The owner of the certificate usually receives the record before, and requests another
 * certificate.
 */
const checkMs = 1000;

export interface RevocationsOptions {
  keyspace: Pick<Keyspace, 'history'>;
  users: Pick<Users, 'enabled'>;
  /** Called once for each certificate. */
  onRefused: (fingerprint: string) => void;
}

export class Revocations {
  readonly #options: RevocationsOptions;
  /** Fingerprint and cluster of the certificate. */
  readonly #open = new Map<TLSSocket, readonly [fingerprint: string, clusterId: string]>();
  readonly #refused = new Set<string>();
  readonly #timer: NodeJS.Timeout;

  constructor(options: RevocationsOptions) {
    this.#options = options;
    const check = (): void => {
      for (const socket of this.#open.keys()) this.#check(socket);
    };
    this.#timer = setInterval(contain('revocations', undefined, check), checkMs).unref();
  }

  /** Closes the connection, now or later, if the certificate is revoked. Returns whether it is accepted now. */
  admit(socket: TLSSocket, { fingerprint256, subject }: PeerCertificate): boolean {
    // Certificates of this project name their cluster as organization. Others have no records.
    if (typeof subject?.O !== 'string') return true;
    this.#open.set(socket, [fingerprint256.replaceAll(':', '').toLowerCase(), subject.O]);
    socket.once('close', () => this.#open.delete(socket));
    return this.#check(socket);
  }

  close(): void {
    clearInterval(this.#timer);
  }

  #check(socket: TLSSocket): boolean {
    const [fingerprint = '', clusterId = ''] = this.#open.get(socket) ?? [];
    if (!this.#isRevoked(fingerprint, clusterId)) return true;
    socket.destroy();
    if (!this.#refused.has(fingerprint)) this.#options.onRefused(fingerprint);
    this.#refused.add(fingerprint);
    return false;
  }

  #isRevoked(fingerprint: string, clusterId: string): boolean {
    const { keyspace, users } = this.#options;
    const head = keyspace.history.head(Buffer.from(keyOf(clusterId, 'revoked-certificate', fingerprint)));
    if (!head || !users.enabled) return false;
    try {
      const record = JSON.parse(KeyValue.decode(keyspace.history.kv(head)).value.toString()) as RevokedCertificate;
      return isRefused(record, Date.now());
    } catch {
      // An unreadable record still revokes.
      return true;
    }
  }
}
