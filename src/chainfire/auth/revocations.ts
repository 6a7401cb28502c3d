// Refuses clients whose certificate is revoked. The records are in this store, below `mtls/revoked/` of the
// certificate's cluster.
// Guarantees: a revoked certificate is refused right after the handshake, and its open connections end within two
// seconds. Records count only while authentication is on: otherwise every client could write them, not only controllers
// and operators.
import type { PeerCertificate, TLSSocket } from 'node:tls';
import { contain } from '#platform/exceptions.ts';
import type { RevokedCertificate } from '#model/core/generated.ts';
import { keyOf } from '#model/core/keys.ts';
import { isOperatorUser } from '#plan/access/access-roles.ts';
import { issuedAtOf } from '#plan/certificates/lifetime.ts';
import { isRefused, isRevokedAfterIssue, userFingerprint } from '#plan/certificates/revocation.ts';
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

/** The certificate of a connection. */
interface Shown {
  clusterId: string;
  fingerprint: string;
  user: string;
  issuedAtMs: number;
}

export class Revocations {
  readonly #options: RevocationsOptions;
  readonly #open = new Map<TLSSocket, Shown>();
  readonly #refused = new Set<string>();
  readonly #timer: NodeJS.Timeout;

  constructor(options: RevocationsOptions) {
    this.#options = options;
    const check = (): void => {
      for (const [socket, shown] of this.#open) this.#check(socket, shown);
    };
    this.#timer = setInterval(contain('revocations', undefined, check), checkMs).unref();
  }

  /** Closes the connection, now or later, if the certificate is revoked. Returns whether it is accepted now. */
  admit(socket: TLSSocket, { fingerprint256, subject, valid_from: from, valid_to: to }: PeerCertificate): boolean {
    // Certificates of this project name their cluster as organization. Others have no records.
    if (typeof subject?.O !== 'string') return true;
    const shown = {
      clusterId: subject.O,
      fingerprint: fingerprint256.replaceAll(':', '').toLowerCase(),
      user: String(subject.CN),
      issuedAtMs: issuedAtOf({ notBefore: Date.parse(from), notAfter: Date.parse(to) }),
    };
    this.#open.set(socket, shown);
    socket.once('close', () => this.#open.delete(socket));
    return this.#check(socket, shown);
  }

  close(): void {
    clearInterval(this.#timer);
  }

  /**
   * Returns true unless the certificate is revoked: by its fingerprint, or for an operator by a revocation of the user
   * after the certificate was issued. If it is revoked, closes the socket and reports that once.
   */
  #check(socket: TLSSocket, shown: Shown): boolean {
    const { clusterId, fingerprint, issuedAtMs, user } = shown;
    const coversIt = (record: RevokedCertificate): boolean => isRevokedAfterIssue(record, issuedAtMs);
    const isRevoked =
      this.#hasRecord(clusterId, fingerprint, (record) => isRefused(record, Date.now())) ||
      // Any operator can write such a record. For a controller, it would also lock out root, which could delete it.
      (isOperatorUser(user) && this.#hasRecord(clusterId, userFingerprint(user), coversIt));
    if (!isRevoked) return true;

    socket.destroy();
    if (!this.#refused.has(fingerprint)) this.#options.onRefused(fingerprint);
    this.#refused.add(fingerprint);
    return false;
  }

  /** Checks whether the store has a revocation of this fingerprint that `applies` accepts. */
  #hasRecord(clusterId: string, fingerprint: string, applies: (record: RevokedCertificate) => boolean): boolean {
    const { keyspace, users } = this.#options;
    const head = keyspace.history.head(Buffer.from(keyOf(clusterId, 'revoked-certificate', fingerprint)));
    if (!head || !users.enabled) return false;
    try {
      const record = JSON.parse(KeyValue.decode(keyspace.history.kv(head)).value.toString()) as RevokedCertificate;
      return applies(record);
    } catch {
      // An unreadable record still revokes.
      return true;
    }
  }
}
