// The master keys of this controller: reads and saves them, fetches missing ones from other controllers, and continues
// a rotation.
// Guarantees: values are encrypted only with the key that the store names in the same transaction. No key enters the
// store or a log.
// Callers must: call `close`.
import { callApi, controllerError } from '#api/client.ts';
import { paths } from '#api/protocol.ts';
import { advise, commandFor } from '#model/core/advice.ts';
import type { Entry } from '#model/store/entry.ts';
import { encodeRecord } from '#model/validation/validate.ts';
import { asPhotonError, PhotonError } from '#model/core/errors.ts';
import type { MasterKeys } from '#model/core/generated.ts';
import { reasonOf, sentenceOf } from '#model/explain/reasons.ts';
import { nextStep } from '#model/explain/advice.ts';
import type { CaDirectory } from '#pki/ca/ca-directory.ts';
import { type MasterKey, masterKeyOf } from '#pki/ca/master-keys.ts';
import {
  isSealed,
  type KeyAction,
  keysToRecover,
  neededKeys,
  type OwnKeys,
  planKeys,
  reportedKeys,
  sealedDetails,
} from '#plan/secrets/master-keys.ts';
import type { ClusterPorts, Guard, Timer } from '#platform/ports.ts';
import { repeat } from '#platform/time/periodic.ts';
import type { AuditChain } from '#store/audit/chain.ts';
import { setAgain } from '#store/secrets/cipher.ts';
import { encryptAgain, readMasterKeys } from '#store/secrets/rotation.ts';
import type { VaultKeys } from '#store/secrets/vault.ts';
import type { ClusterCache } from '#controller/certificates/cluster-cache.ts';
import { ownCertificates } from '#controller/store/client-certificate.ts';

export interface KeyringOptions extends Omit<ClusterPorts, 'random'> {
  audit: AuditChain;
  authorities: CaDirectory;
  known: ClusterCache;
  isTrusted: () => boolean;
}

const rereadMs = 3000;

export class Keyring implements VaultKeys {
  readonly #options: KeyringOptions;
  readonly #certificateOf: ReturnType<typeof ownCertificates>;
  readonly #keys = new Map<string, MasterKey>();
  readonly #closed = new AbortController();
  /** The errors of the last pass, so that each is logged once. */
  #errors = new Set<string>();
  #onDisk: string[] = [];
  #timer: Timer | undefined;
  #running = Promise.resolve();
  #isDue = false;
  #onChange = (): void => undefined;

  constructor(options: KeyringOptions) {
    this.#options = options;
    this.#certificateOf = ownCertificates(options);
  }

  /** Reads the keys on disk, so that the first request finds them. */
  async open(): Promise<void> {
    await this.#read(this.#errors);
  }

  /** Acts from now on. Calls `onChange` when `reported` may have changed. */
  start(onChange: () => void): void {
    this.#onChange = onChange;
    this.#timer = repeat(this.#options.clock, rereadMs, 'master_keys', () => this.#wake());
    this.#options.known.onKeysChange(() => this.#wake());
    this.#wake();
  }

  async close(): Promise<void> {
    this.#closed.abort();
    this.#timer?.cancel();
    await this.#running;
  }

  /** Returns the key ids for this controller's record. */
  reported(): string[] {
    return reportedKeys(this.#options.known.masterKeys()?.record, this.#own());
  }

  /** Returns why a step of the last pass has failed, for this controller's record. */
  problem(): string | undefined {
    const [first] = this.#errors;
    return first?.slice(0, 1000);
  }

  /** Checks whether this controller is sealed, and an admin's login would unseal it. */
  unsealsByLogin(): boolean {
    const { known } = this.#options;
    const record = known.masterKeys()?.record;
    return record !== undefined && known.hasUnsealSetting() && keysToRecover(record, this.reported()).length > 0;
  }

  get(id: string): MasterKey | undefined {
    return this.#keys.get(id);
  }

  /** Keeps a key in memory. It reaches the disk if the record names it, and does not seal it. */
  add(key: MasterKey): void {
    this.#keys.set(key.id, key);
    this.#onChange();
    this.#wake();
  }

  async current(): Promise<{ key: MasterKey; guard: Guard }> {
    const entry = await readMasterKeys(this.#options);
    if (!entry) throw noKey();
    return { key: await this.find(entry.record.current), guard: { key: entry.key, modRevision: entry.modRevision } };
  }

  async find(id: string): Promise<MasterKey> {
    const found = this.#keys.get(id);
    if (found) return found;
    const record = (await readMasterKeys(this.#options))?.record;
    if (!record) throw noKey();
    if (neededKeys(record).includes(id)) throw this.lacksKey(record, id);
    throw new PhotonError('invalid_record', `the value needs the master key ${id}, which the cluster no longer has`, {
      next: setAgain,
    });
  }

  /** Returns the error for a key that the record names, and that this controller does not have. */
  lacksKey(record: MasterKeys, key: string): PhotonError {
    if (!isSealed(record, key))
      return new PhotonError('invalid_config', `this controller lacks the master key ${key}`, {
        next: advise`See: ${commandFor('clusterStatus')}`,
      });

    const details = sealedDetails(key, this.unsealsByLogin());
    return new PhotonError('invalid_config', sentenceOf(reasonOf('sealed', details)), {
      next: nextStep('sealed', {}, details),
    });
  }

  #own(): OwnKeys {
    return { inMemory: [...this.#keys.keys()], onDisk: this.#onDisk };
  }

  #wake(): void {
    if (this.#isDue || this.#closed.signal.aborted) return;
    this.#isDue = true;
    this.#running = this.#running.then(() => this.#pass());
  }

  /** Reads this controller's keys, and carries out what the plan for the master keys asks of it. */
  async #pass(): Promise<void> {
    const { isTrusted, known } = this.#options;
    const errors = new Set<string>();
    this.#isDue = false;
    await this.#read(errors);
    this.#onChange();
    const entry = known.masterKeys();
    if (entry)
      for (const action of planKeys(entry.record, this.#own(), known.liveControllers(), isTrusted()))
        if (!this.#closed.signal.aborted) await this.#try(action.type, errors, () => this.#apply(action, entry));
    this.#errors = errors;
    this.#onChange();
  }

  /** Reads each file again: while the key is in memory, a damaged file can be repaired. */
  async #read(errors: Set<string>): Promise<void> {
    const files = this.#options.authorities.masterKeys;
    await this.#try('read', errors, async () => {
      const found: string[] = [];
      for (const id of await files.ids())
        await this.#try('read', errors, async () => {
          this.#keys.set(id, await files.read(id));
          found.push(id);
        });
      this.#onDisk = found;
    });
  }

  /**
   * Runs a step, and adds its failure to `errors` instead of throwing. Logs it unless the last pass had the same one.
   */
  async #try(verb: string, errors: Set<string>, act: () => Promise<void>): Promise<void> {
    try {
      await act();
    } catch (thrown) {
      const err = asPhotonError(thrown);
      const problem = `could not ${verb} a key: ${err.describe()}`;
      if (!this.#errors.has(problem)) this.#options.log.error({ err }, `could not ${verb} a master key; retrying`);
      errors.add(problem);
    }
  }

  /** Carries out one planned step on the master keys: fetch, save, remove, switch or retire. */
  async #apply(action: KeyAction, entry: Entry<MasterKeys>): Promise<void> {
    const { authorities, log, store } = this.#options;
    switch (action.type) {
      case 'fetch':
        return this.add(await this.#fetch(action.id, action.apis));
      case 'save':
        await authorities.masterKeys.save(await this.find(action.id));
        return this.#wake();
      case 'remove':
        await authorities.masterKeys.remove(action.id);
        this.#keys.delete(action.id);
        this.#onDisk = this.#onDisk.filter((id) => id !== action.id);
        return this.#onChange();
      case 'switch':
        return this.#write(entry, action.record, 'master_key_current', action.record.current);
      case 'retire': {
        const from = await this.find(action.id);
        const to = await this.find(entry.record.current);
        if (!(await encryptAgain(this.#options, { entry, from, to }, this.#closed.signal))) return;
        // The history of the store still has the previous ciphertexts.
        await store.compact((await store.get(entry.key)).revision).catch((err: unknown) => {
          if (asPhotonError(err).code !== 'store_compacted') log.warn({ err }, 'could not compact the store');
        });
        return this.#write(entry, action.record, 'master_key_retired', action.id);
      }
    }
  }

  /** Writes the record with an audit entry. After a conflict, the changed record starts the next pass. */
  async #write({ key, modRevision }: Entry<MasterKeys>, record: MasterKeys, action: string, id: string): Promise<void> {
    const writes = [{ key, expect: modRevision, value: encodeRecord(record) }];
    const outcome = await this.#options.audit.commit({ writes }, [
      { actor: 'controller', action, subject: keyTitle(id), result: 'done' },
    ]);
    if (outcome.status === 'failed') throw outcome.error;
  }

  /** Fetches a master key from other controllers. The id proves that the answer is the key. */
  async #fetch(id: string, apis: readonly string[]): Promise<MasterKey> {
    const { authorities } = this.#options;
    const { cert: certPem = '', key: keyPem = '' } = this.#certificateOf(authorities.signing());
    const call = {
      method: 'POST',
      path: paths.keyOfPeer,
      roots: authorities.bundlePem(),
      own: { certPem, keyPem },
      body: { id },
    } as const;
    return Promise.any(
      apis.map(async (api) => {
        const answer = await callApi(api, call);
        const key = masterKeyOf(Buffer.from(String(answer.fields['key']), 'hex'));
        if (key.id !== id) throw controllerError(api, answer);
        return key;
      }),
    ).catch(({ errors }: AggregateError) => Promise.reject(asPhotonError(errors[0])));
  }
}

export const keyTitle = (id: string): string => `master-key/${id}`;

export const noKey = (): PhotonError =>
  new PhotonError('invalid_config', 'the cluster has no master key', {
    next: advise`Put its record master-keys back, or create a new key: ${commandFor('rotateKey', { is_lost: true })}`,
  });
