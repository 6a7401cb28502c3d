// Finds out who a client of an API is: the store lists the certificates that are accepted.
// Guarantees: a revoked or deleted certificate is refused within seconds. While the store is unreachable, known clients
// keep their access.
import type { Clock, ClusterStore } from '#platform/ports.ts';
import { parseEntry } from '#model/validation/parse-entry.ts';
import { asPhotonError } from '#model/core/errors.ts';
import type { ClientCertificate, RevokedCertificate } from '#model/core/generated.ts';
import { keyOf } from '#model/core/keys.ts';
import { isAccepted } from '#plan/access/credentials.ts';

/** The store and cluster in which accepted certificates are listed. */
export interface ClientsOptions extends ClusterStore {
  clock: Clock;
}

interface Known {
  client: ClientCertificate;
  revocation: RevokedCertificate | undefined;
  readMs: number;
}

const freshMs = 3000;
const maxKnown = 1024;

/** A short-lived cache of the accepted client certificates, by fingerprint. */
export class ListedClients {
  readonly #options: ClientsOptions;
  /** By fingerprint. */
  readonly #known = new Map<string, Known>();

  constructor(options: ClientsOptions) {
    this.#options = options;
  }

  /**
   * Returns the record of a certificate, cached for `freshMs`; undefined if it is not accepted. If the store fails,
   * uses the outdated cache entry. Throws store_* if there is none, or if the store denies access.
   */
  async find(fingerprint: string): Promise<ClientCertificate | undefined> {
    const { clock } = this.#options;
    let known = this.#known.get(fingerprint);
    if (!known || clock.monotonic() - known.readMs >= freshMs) {
      try {
        known = await this.#read(fingerprint);
      } catch (thrown) {
        if (!known || asPhotonError(thrown).code === 'store_denied') throw thrown;
      }
    }
    return known && isAccepted(known.client, known.revocation, clock.now()) ? known.client : undefined;
  }

  /**
   * Reads a client certificate's record and its revocation, and caches them. Returns undefined if it is unlisted or
   * unreadable.
   */
  async #read(fingerprint: string): Promise<Known | undefined> {
    const { clock, clusterId, store } = this.#options;
    const read = async (kind: 'client-certificate' | 'revoked-certificate') => {
      const { kv } = await store.get(keyOf(clusterId, kind, fingerprint));
      return kv && parseEntry(clusterId, kv);
    };
    const [client, revoked] = await Promise.all([read('client-certificate'), read('revoked-certificate')]);
    this.#known.delete(fingerprint);
    // An unreadable revocation counts too.
    if (!client?.ok || client.kind !== 'client-certificate' || revoked?.ok === false) return undefined;
    const revocation = revoked?.kind === 'revoked-certificate' ? revoked.entry.record : undefined;
    const known = { client: client.entry.record, revocation, readMs: clock.monotonic() };
    if (this.#known.size >= maxKnown) this.#known.clear();
    this.#known.set(fingerprint, known);
    return known;
  }
}
