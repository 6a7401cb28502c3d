// Applies the store's record of the authorities to this controller: which CA signs, which roots are trusted.
// Guarantees: an unreadable record is unknown, not absent: it is never overwritten, and the previous CA keeps signing,
// as this process last read it or as the latest certificate on record shows. Without a record, this controller's CA
// becomes the cluster's.
import type { ClusterPorts, KeyValue } from '#platform/ports.ts';
import { encodeRecord } from '#model/validation/validate.ts';
import { parseRecord } from '#model/validation/parse-entry.ts';
import { PhotonError } from '#model/core/errors.ts';
import type { CertificateAuthorities } from '#model/core/generated.ts';
import { keyOf } from '#model/core/keys.ts';
import { parseTimestamp } from '#model/core/time.ts';
import type { CaDirectory } from '#pki/ca/ca-directory.ts';
import { firstRecord } from '#pki/ca/authority-record.ts';
import { getRecords } from '#store/read.ts';

export interface AuthorityWatchOptions extends Omit<ClusterPorts, 'random'> {
  authorities: CaDirectory;
}

export class AuthorityWatch {
  readonly #options: AuthorityWatchOptions;
  #applied = false;
  /** mod_revision of the last broken record that was logged. */
  #loggedRevision = 0;

  constructor(options: AuthorityWatchOptions) {
    this.#options = options;
  }

  /** Reads the record from the store itself. Then `authorities.signing()` returns the current CA. Throws store_*. */
  async refresh(): Promise<void> {
    const { store, clusterId } = this.#options;
    const key = keyOf(clusterId, 'ca');
    await this.take((await store.get(key)).kv);
  }

  /** Applies the value of `mtls/ca`, perhaps from a mirror; undefined if the key does not exist. */
  async take(kv: KeyValue | undefined): Promise<void> {
    if (!kv) return this.#writeFirstRecord();
    const record = parseRecord(this.#options.clusterId, 'ca', kv);
    if (record) this.#apply(record);
    else await this.#keepPrevious(kv);
  }

  #apply(record: CertificateAuthorities): void {
    this.#applied = true;
    this.#options.authorities.apply(record);
  }

  /** Writes the cluster's first record, unless another controller has written it. */
  async #writeFirstRecord(): Promise<void> {
    const { store, clusterId, clock, authorities } = this.#options;
    const key = keyOf(clusterId, 'ca');
    const record = firstRecord(authorities.generations(), await this.#latestIssuer(), clock.now());
    const { succeeded, current } = await store.transact(
      [{ key, modRevision: 0 }],
      [{ type: 'put', key, value: encodeRecord(record) }],
    );
    if (succeeded) this.#apply(record);
    else await this.take(current.get(key));
  }

  /**
   * Handles an unreadable record of the authorities: the CA that signed last keeps signing. Warns once per revision.
   */
  async #keepPrevious({ key, modRevision }: KeyValue): Promise<void> {
    const { authorities, clock, log } = this.#options;
    if (!this.#applied) {
      const latest = await this.#latestIssuer();
      if (latest !== undefined && !authorities.caIds().includes(latest)) {
        throw new PhotonError(
          'store_foreign',
          `could not read this record, and the last signing CA ${latest} does not belong to this controller`,
          {
            where: key,
            next: 'Fix the record, or delete it',
          },
        );
      }
      this.#apply(firstRecord(authorities.generations(), latest, clock.now()));
    }
    if (this.#loggedRevision === modRevision) return;
    this.#loggedRevision = modRevision;
    log.warn(
      { key },
      'could not read the record of the authorities; the previous CA keeps signing. Fix the record, or delete it',
    );
  }

  /** Returns the CA of the latest certificate on record. */
  async #latestIssuer(): Promise<string | undefined> {
    const lists = await Promise.all([
      getRecords(this.#options, 'service-certificate'),
      getRecords(this.#options, 'node-certificate'),
    ]);
    let latest: { caId: string; at: number } | undefined;
    for (const { ca_id: caId, last_rotated_at: text } of lists.flat()) {
      const at = parseTimestamp(text) ?? 0;
      if (!latest || at > latest.at) latest = { caId, at };
    }
    return latest?.caId;
  }
}
