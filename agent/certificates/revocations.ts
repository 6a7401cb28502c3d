// Follows the revoked certificates of this node, and the certificate authorities, in the store.
// Guarantees: uses its own mirror, so that no other work waits for it. If the store is unreachable, or a record becomes
// unreadable, the last known content stays.
import type { ChangeSet } from '#store/follow.ts';
import { retryOnce } from '#platform/exceptions.ts';
import type { NodePorts } from '#platform/ports.ts';
import { parseEntry } from '#model/validation/parse-entry.ts';
import type { CertificateAuthorities, RevokedCertificate } from '#model/core/generated.ts';
import { keyOf, prefixOf } from '#model/core/keys.ts';
import { parseSpiffeId } from '#pki/spiffe.ts';
import { jitterOf } from '#plan/certificates/lifetime.ts';
import { revokedView } from '#plan/certificates/replace-revoked.ts';
import type { CertificateView } from '#plan/core/node/snapshot.ts';
import { type Mirror, openMirror } from '#store/mirror.ts';
import type { Part } from '#agent/core/part.ts';

export interface RevocationsOptions extends NodePorts {
  /** Called if the revocations of this node or the authorities have changed. */
  onChange: () => void;
}

interface Known {
  record: RevokedCertificate;
  seenMs: number;
}

/** Answers from the last known records. */
export class Revocations implements Part {
  readonly #options: RevocationsOptions;
  readonly #prefix: string;
  /** By key. Includes revocations that name no node. */
  readonly #known = new Map<string, Known>();
  #mirror: Mirror | undefined;
  #authorities: CertificateAuthorities | undefined;

  constructor(options: RevocationsOptions) {
    this.#options = options;
    this.#prefix = prefixOf(options.clusterId, 'revoked-certificate');
  }

  start(): void {
    this.#mirror = openMirror(this.#options.store, [this.#prefix, keyOf(this.#options.clusterId, 'ca')], this.#options);
    this.#mirror.onChange((change) => retryOnce('record', () => this.#take(change)));
  }

  /** Returns the cluster's certificate authorities; undefined if they were never received. */
  authorities(): CertificateAuthorities | undefined {
    return this.#authorities;
  }

  /** Returns the certificate with `revoked` set if the store lists it as revoked; otherwise unchanged. */
  check(certificate: CertificateView): CertificateView {
    const { fingerprint } = certificate;
    const known = this.#known.get(this.#prefix + fingerprint);
    if (!known) return certificate;
    const { record, seenMs } = known;
    // Counts the certificates that the same command has revoked: they have the same time.
    const together = [...(this.#mirror?.entries(this.#prefix) ?? [])].filter(({ value }) =>
      value.includes(`"${record.revoked_at}"`),
    ).length;
    return { ...certificate, revoked: revokedView(record, { seenMs, together, chance: jitterOf(fingerprint) }) };
  }

  /** Returns the services that get no more certificates on this node, with the reason. */
  barred(): Map<string, string> {
    const barred = new Map<string, string>();
    for (const { record } of this.#known.values()) {
      const subject = parseSpiffeId(record.subject);
      // A revocation without a node affects only that one certificate.
      if (record.reissue === false && record.node_id !== undefined && subject.ok && subject.identity.kind === 'service')
        barred.set(subject.identity.name, record.reason);
    }
    return barred;
  }

  close(): void {
    this.#mirror?.close();
  }

  /** Applies changes of the CA, and of the revocations that concern this node. */
  #take({ changes }: ChangeSet): void {
    const { clock, clusterId, nodeId, onChange } = this.#options;
    let changed = false;
    for (const { key, after } of changes) {
      const parsed = after && parseEntry(clusterId, after);
      // A change without `after` is a deletion.
      if (!parsed) changed = this.#known.delete(key) || changed;
      else if (parsed.ok && parsed.kind === 'revoked-certificate') {
        const { record } = parsed.entry;
        if ((record.node_id ?? nodeId) !== nodeId) continue;
        this.#known.set(key, { record, seenMs: this.#known.get(key)?.seenMs ?? clock.monotonic() });
        changed = true;
      } else if (parsed.ok && parsed.kind === 'ca') {
        this.#authorities = parsed.entry.record;
        changed = true;
      }
    }
    if (changed) onChange();
  }
}
