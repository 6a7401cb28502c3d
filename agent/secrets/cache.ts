// The versions of secrets that this node needs. For a boot without controllers, they are also on its disk.
// Guarantees: the disk has only ciphertext, under a key of the node, and nothing with `policy.keep_secrets = false`. A
// failed write fails no pass and delays no start.
import type { Part, PassResult } from '#agent/core/part.ts';
import type { AgentPaths } from '#agent/config/config.ts';
import type { LocalPolicy } from '#agent/core/policy.ts';
import { sha256Hex } from '#model/core/digest.ts';
import { PhotonError } from '#model/core/errors.ts';
import type { SecretValue } from '#model/core/generated.ts';
import { secretTitle, type SecretVersionId } from '#model/secrets/secrets.ts';
import { type MasterKey, masterKeyOf } from '#pki/ca/master-keys.ts';
import { keptSecrets } from '#plan/apps/instances/secrets.ts';
import type { Log } from '#platform/ports.ts';
import type { StateFiles } from '#platform/system/state-files.ts';
import { decrypt, encrypt } from '#store/secrets/cipher.ts';

export interface SecretCacheOptions {
  clusterId: string;
  files: StateFiles;
  log: Log;
  paths: AgentPaths;
  policy: Pick<LocalPolicy, 'rules'>;
}

/** Returns a hash as the file name of a version: scope, name and version together can be too long. */
const fileOf = ({ name, scope, version }: SecretVersionId): string =>
  sha256Hex(`${scope}/${name}/${version}`).slice(0, 32);

export class SecretCache implements Part {
  readonly #options: SecretCacheOptions;
  /** By the name of its file. */
  readonly #values = new Map<string, { id: SecretVersionId; value: Buffer }>();
  /** The files on the disk; true for those that can be read. */
  readonly #saved = new Map<string, boolean>();
  #key: MasterKey | undefined;

  constructor(options: SecretCacheOptions) {
    this.#options = options;
  }

  /** Loads and decrypts the secrets that were saved on disk, if the node may keep them. */
  async start(): Promise<void> {
    const { clusterId, files, paths } = this.#options;
    const names = await files.list(paths.secrets);
    const keyOf = (text: string) => (/^[0-9a-f]{64}$/.test(text) ? masterKeyOf(Buffer.from(text, 'hex')) : undefined);
    const key = (this.#key = await files.readAs(paths.secretsKey, keyOf));
    for (const file of names) {
      this.#saved.set(file, false);
      if (!key || !this.#mayKeep()) continue;
      await files.readAs(`${paths.secrets}/${file}`, (text) => {
        const { ciphertext, name, scope, version } = JSON.parse(text) as SecretValue;
        const id = { scope, name, version };
        this.add(id, decrypt(key, clusterId, id, ciphertext));
        return this.#saved.set(file, file === fileOf(id));
      });
    }
  }

  list(): SecretVersionId[] {
    return [...this.#values.values()].map(({ id }) => id);
  }

  /** Returns the value of a version that `list` has named. */
  get(id: SecretVersionId): Buffer {
    const found = this.#values.get(fileOf(id));
    if (!found)
      throw new PhotonError('internal', `the agent no longer has version ${id.version}`, { where: secretTitle(id) });
    return found.value;
  }

  add(id: SecretVersionId, value: Buffer): void {
    this.#values.set(fileOf(id), { id, value });
  }

  /**
   * After a pass, drops the cached versions that the node no longer needs, and saves the rest. A failure is only
   * logged.
   */
  async follow({ snapshot, work }: PassResult): Promise<void> {
    const kept = new Set(keptSecrets(snapshot, work));
    for (const id of snapshot.secrets.cached) if (!kept.has(id)) this.#values.delete(fileOf(id));
    await this.#save().catch((error: unknown) =>
      this.#options.log.warn({ err: error }, 'could not save the secrets for the next boot'),
    );
  }

  #mayKeep(): boolean {
    return this.#options.policy.rules().keep_secrets !== false;
  }

  /**
   * Makes the encrypted files match the cache, or removes them all if the node's policy forbids keeping secrets. The
   * key is removed with the last file. Writes before it removes, so that a power cut leaves a version of each secret.
   */
  async #save(): Promise<void> {
    const { clusterId, files, paths } = this.#options;
    const desired = new Map(this.#mayKeep() ? this.#values : []);
    for (const [file, { id, value }] of desired) {
      if (this.#saved.get(file)) continue;
      this.#key ??= await this.#createKey();
      await files.write(`${paths.secrets}/${file}`, JSON.stringify(encrypt(this.#key, clusterId, id, value)), 0o600);
      this.#saved.set(file, true);
    }
    for (const file of this.#saved.keys()) {
      if (desired.has(file)) continue;
      await files.remove(`${paths.secrets}/${file}`);
      this.#saved.delete(file);
    }
    if (desired.size > 0 || !this.#key) return;
    await files.remove(paths.secretsKey);
    this.#key = undefined;
  }

  async #createKey(): Promise<MasterKey> {
    const created = masterKeyOf();
    await this.#options.files.write(this.#options.paths.secretsKey, created.key.toString('hex'), 0o600);
    return created;
  }
}
