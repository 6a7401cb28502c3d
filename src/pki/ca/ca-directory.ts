// The controller's CA directory: the issuing CA that signs now, and the trusted roots.
// Guarantees: signs only with the CA that the store names; finds a generation copied into the directory within seconds;
// logs an unusable generation once, and uses the others.
// Callers must: call `apply` with every new version of the record `mtls/ca`, but not with an unreadable one, and call
// `close` at the end.
import type { Authority } from './issue.ts';
import { join } from 'node:path';
import type { ClusterPorts, Timer } from '#platform/ports.ts';
import { asPhotonError, PhotonError } from '#model/core/errors.ts';
import type { CertificateAuthorities } from '#model/core/generated.ts';
import { signingCa, trustedRoots } from '#plan/certificates/ca-record.ts';
import {
  type Authorities,
  byAge,
  listGenerations,
  loadGeneration,
  noGeneration,
  type RootAuthority,
} from './authority.ts';
import { MasterKeyFiles } from './master-keys.ts';

const rereadMs = 3000;
/** Limit of the controller's own record. */
const maxListedIds = 16;

/** `caDir` has one subdirectory for each generation. */
export interface CaDirectoryOptions extends Pick<ClusterPorts, 'clock' | 'clusterId' | 'log'> {
  caDir: string;
  /** Decrypts the keys. */
  passphrase?: string | undefined;
}

/** The generations on disk, combined with the store's record of which one signs and which are trusted. */
export class CaDirectory {
  /** Of secrets. */
  readonly masterKeys: MasterKeyFiles;
  readonly #options: CaDirectoryOptions;
  readonly #handlers = new Set<() => void>();
  /** The last logged error of each unusable generation. */
  readonly #loggedErrors = new Map<string, string>();
  #generations: readonly Authorities[] = [];
  #record: CertificateAuthorities | 'unread' | undefined = 'unread';
  #timer: Timer | undefined;
  #closed = false;

  private constructor(options: CaDirectoryOptions) {
    this.#options = options;
    this.masterKeys = new MasterKeyFiles(options.caDir, options.passphrase);
  }

  /** Reads the directory. Throws `invalid_config` if it has no usable generation. */
  static async open(options: CaDirectoryOptions): Promise<CaDirectory> {
    const directory = new CaDirectory(options);
    const refusals = await directory.#read();
    if (directory.#generations.length === 0) throw refusals[0] ?? noGeneration(options.caDir);
    directory.#scheduleRead();
    return directory;
  }

  /**
   * Returns the CA that signs. Throws `store_unreachable` before the first `apply`, and `store_foreign` if the
   * directory lacks its key.
   */
  signing(): Authority {
    const { authorities } = this.#storeRecord();
    const signingRecord = signingCa({ authorities });
    const found = this.#generations.find(({ issuing }) => issuing.caId === signingRecord?.ca_id);
    if (!found) throw this.#missingCaError(signingRecord?.ca_id);
    return found.issuing;
  }

  /** Returns the trusted roots that the directory has, in one PEM; never empty. Throws as `signing` does. */
  bundlePem(): string {
    return [...new Set(this.trusted().map(({ root }) => root.certPem))].join('');
  }

  /** Returns the generations with a trusted root. Throws as `signing` does. */
  trusted(): readonly Authorities[] {
    const ids = new Set(trustedRoots(this.#storeRecord()).map(({ ca_id }) => ca_id));
    const found = this.#generations.filter(({ root }) => ids.has(root.caId));
    if (found.length === 0) throw this.#missingCaError(signingCa(this.#storeRecord())?.ca_id);
    return found;
  }

  /** Returns the intermediate certificates between the authority's certificates and its root, in PEM. */
  chainPem(authority: Authority): string {
    return authority.certPem;
  }

  rootOf({ caId }: Authority): RootAuthority {
    const found = this.#generations.find(({ issuing }) => issuing.caId === caId);
    if (!found) throw this.#missingCaError(caId);
    return found.root;
  }

  /** Returns the ids of the issuing CAs with a key in the directory; at most the newest 16. */
  caIds(): string[] {
    return this.#generations.map(({ issuing }) => issuing.caId).slice(-maxListedIds);
  }

  /** Returns all generations in the directory, oldest first. */
  generations(): readonly Authorities[] {
    return this.#generations;
  }

  /** Takes the store's record. Undefined means that there is none, so that no CA signs. */
  apply(record: CertificateAuthorities | undefined): void {
    const same = JSON.stringify(record) === JSON.stringify(this.#record);
    this.#record = record;
    if (!same) this.#notify();
  }

  /** Calls the handler when a result above may have changed. */
  onChange(handler: () => void): { cancel(): void } {
    const own = (): void => handler();
    this.#handlers.add(own);
    return { cancel: () => this.#handlers.delete(own) };
  }

  close(): void {
    this.#closed = true;
    this.#timer?.cancel();
    this.#handlers.clear();
  }

  #storeRecord(): CertificateAuthorities {
    if (this.#record === 'unread')
      throw new PhotonError('store_unreachable', 'the signing CA has not been read from the store yet');
    return this.#record ?? { authorities: [] };
  }

  /** Returns the error for a signing CA that is not recorded, or that this controller lacks. */
  #missingCaError(caId: string | undefined): PhotonError {
    const { caDir } = this.#options;
    if (caId === undefined)
      return new PhotonError('store_foreign', 'the store has no record of a signing CA for this cluster');
    return new PhotonError(
      'store_foreign',
      `the cluster's signing CA ${caId} is missing from this controller's CA directory`,
      {
        where: caDir,
        next: `Copy the directory ${caId} from another controller. If that CA is lost, delete the record mtls/ca`,
      },
    );
  }

  #scheduleRead(): void {
    this.#timer = this.#options.clock.after(rereadMs, () => void this.#reread());
  }

  async #reread(): Promise<void> {
    const before = this.caIds().join();
    await this.#read().catch((error: unknown) => this.#logUnusableOnce(this.#options.caDir, asPhotonError(error)));
    if (this.#closed) return;
    if (this.caIds().join() !== before) {
      this.#options.log.info({ ca_ids: this.caIds() }, 'the CA directory has changed');
      this.#notify();
    }
    this.#scheduleRead();
  }

  /** Reads only new generations, as their files never change. Returns the errors of unusable ones. */
  async #read(): Promise<PhotonError[]> {
    const { caDir, clusterId, passphrase } = this.#options;
    const refusals: PhotonError[] = [];
    const found: Authorities[] = [];
    const names = await listGenerations(caDir);
    this.#loggedErrors.delete(caDir);
    for (const caId of names) {
      const loaded = this.#generations.find(({ issuing }) => issuing.caId === caId);
      try {
        const generation = loaded ?? (await loadGeneration(join(caDir, caId), passphrase));
        if (generation.clusterId !== clusterId) throw otherCluster(join(caDir, caId), generation.clusterId, clusterId);
        found.push(generation);
        this.#loggedErrors.delete(caId);
      } catch (thrown) {
        const error = asPhotonError(thrown);
        refusals.push(error);
        this.#logUnusableOnce(caId, error);
      }
    }
    this.#generations = found.sort(byAge);
    return refusals;
  }

  #logUnusableOnce(what: string, error: PhotonError): void {
    if (this.#loggedErrors.get(what) === error.message) return;
    this.#loggedErrors.set(what, error.message);
    this.#options.log.error({ err: error }, 'ignoring an unusable generation of the CA');
  }

  #notify(): void {
    for (const handler of this.#handlers) handler();
  }
}

function otherCluster(where: string, found: string, expected: string): PhotonError {
  return new PhotonError('invalid_config', `this CA belongs to the cluster ${found}, not ${expected}`, {
    where,
    next: 'Configure the CA directory of this cluster',
  });
}
