// Reads and writes secrets in the store, for a controller (ADR 18).
// Guarantees: no plaintext enters the store, the audit log or an error. A change and its audit record are one
// transaction. A secret that a service or an instance uses is not deleted. A new version displaces none that a kept
// revision names.
// Callers must: check who asks.
import { createHmac, randomBytes } from 'node:crypto';
import PQueue from 'p-queue';
import { isTargetSecret, repositoryPathIn } from '#model/backups/backups.ts';
import { encodeRecord } from '#model/validation/validate.ts';
import { parseEntry, parseRecord } from '#model/validation/parse-entry.ts';
import { PhotonError } from '#model/core/errors.ts';
import type { Quota, Secret } from '#model/core/generated.ts';
import { keyOf, parseKey, prefixOf } from '#model/core/keys.ts';
import {
  clusterScope,
  decodeVariables,
  type SecretContent,
  type SecretId,
  secretTitle,
  type SecretVersionId,
  stackOfScope,
} from '#model/secrets/secrets.ts';
import { defaultSecret, type InheritedDefault, inheritedSecret } from '#model/stacks/defaults.ts';
import { timestamp } from '#model/core/time.ts';
import type { MasterKey } from '#pki/ca/master-keys.ts';
import { blocksOf, type SecretSpace, spaceRefusal } from '#plan/secrets/size-limits.ts';
import { describeUsers } from '#plan/secrets/consumers.ts';
import { keptVersions, nextVersions } from '#plan/secrets/versions.ts';
import type { Clock, ClusterStore, Guard, KeyValue } from '#platform/ports.ts';
import type { AuditChain } from '#store/audit/chain.ts';
import type { Act } from '#plan/core/cluster/actions.ts';
import type { Write } from '#store/commit.ts';
import { succeeds } from '#platform/promises.ts';
import { decrypt, encrypt, setAgain } from './cipher.ts';
import { findUsers } from './uses.ts';

/** The master keys of one controller. Both calls throw `invalid_config` if it lacks the key. */
export interface VaultKeys {
  /** Returns the key for new values, as long as `guard` holds. */
  current(): Promise<{ key: MasterKey; guard: Guard }>;
  find(id: string): Promise<MasterKey>;
}

export interface VaultOptions extends ClusterStore {
  clock: Clock;
  audit: AuditChain;
  keys: VaultKeys;
}

export interface Stored {
  version: string;
  /** False if it was the current version already. */
  changed: boolean;
}

const attempts = 16;

/** Every call throws the `store_*` errors, and `invalid_config` if this controller lacks the master key. */
export class Vault {
  readonly #options: VaultOptions;
  /** One at a time, or all would count on the same free room. */
  readonly #puts = new PQueue({ concurrency: 1 });

  constructor(options: VaultOptions) {
    this.#options = options;
  }

  /** Returns the version that each value has, or would get. */
  async versionsOf(contents: readonly SecretContent[]): Promise<string[]> {
    const key = await this.own('version-key', () => randomBytes(32));
    return contents.map(({ name, scope, value }) =>
      createHmac('sha256', key).update(`${scope}/${name}/`).update(value).digest('hex').slice(0, 16),
    );
  }

  /**
   * Returns the version of a value of `encodeVariables`, and a fingerprint of each variable. Throws `invalid_argument`
   * for others.
   */
  async fingerprintsOf(content: SecretContent): Promise<{ version: string; variables: Record<string, string> }> {
    const entries = decodeVariables(content.value);
    if (!entries)
      throw new PhotonError('invalid_argument', 'the value is no list of variables', { where: secretTitle(content) });
    const parts = [...entries].map(([name, text]) => ({ ...content, value: Buffer.from(`${name}=${text}`) }));
    const [version = '', ...fingerprints] = await this.versionsOf([content, ...parts]);
    return {
      version,
      variables: Object.fromEntries([...entries.keys()].map((name, at) => [name, fingerprints[at] ?? ''])),
    };
  }

  /** Makes a value the current version. Throws as `spaceRefusal`, and with `isNew` `already_exists`. */
  async put(content: SecretContent, actor: string, isNew = false): Promise<Stored> {
    // From the first target on, each backup of the cluster has the key of all passwords.
    if (isTargetSecret(content)) await this.repositoryPassword('');
    const [version = ''] = await this.versionsOf([content]);
    return {
      version,
      changed: await this.#puts.add(() => this.#put({ ...content, version }, actor, isNew ? 'create' : 'set')),
    };
  }

  /**
   * Stores a value beside the current version, which stays current, and returns its version. Throws as `spaceRefusal`.
   */
  async stage(content: SecretContent, actor: string): Promise<string> {
    const [version = ''] = await this.versionsOf([content]);
    await this.#puts.add(() => this.#put({ ...content, version }, actor, 'stage'));
    return version;
  }

  /** Decrypts a version. Throws `not_found`, and `invalid_record` if that fails. Leaves no audit record. */
  async value(id: SecretVersionId): Promise<Buffer> {
    const { clusterId, keys, store } = this.#options;
    const { kv } = await store.get(this.#valueKey(id));
    if (!kv) throw new PhotonError('not_found', `has no version ${id.version}`, { where: secretTitle(id) });
    const parsed = parseEntry(clusterId, kv);
    if (!parsed?.ok || parsed.kind !== 'secret-value')
      throw new PhotonError('invalid_record', `the record of version ${id.version} is invalid`, {
        where: secretTitle(id),
        next: setAgain,
      });
    const { ciphertext, key_id: keyId } = parsed.entry.record;
    try {
      return decrypt(await keys.find(keyId), clusterId, id, ciphertext);
    } catch (thrown) {
      // A rotation may have ended since the value was read.
      if ((await store.get(kv.key)).kv?.modRevision !== kv.modRevision) return this.value(id);
      throw thrown;
    }
  }

  /**
   * Reads a version for a user, by default the current one. The read is in the audit log before it is returned.
   * `isShown`: the user may get the value. Throws as `value`. For the id of a backup repository, it returns the derived
   * password, and for `inheritedSecret` the defaults that the stack inherits now.
   */
  async read(
    id: SecretId,
    asked: string | undefined,
    actor: string,
    isShown = true,
  ): Promise<{ version: string; value: Buffer }> {
    const derived = await this.#derive(id);
    const version = derived ? 'derived' : (asked ?? (await this.current(id)));
    if (version === undefined) throw missing(id);
    const value = derived ?? (await this.value({ ...id, version }));
    const act = isShown
      ? { action: 'secret_read', reason: `version ${version}` }
      : { action: 'secret_used', reason: 'not shown to the user' };
    await this.#retry(id, () => this.#commit([], { ...act, actor, subject: secretTitle(id) }));
    return { version, value };
  }

  /** Returns the value of a secret that is not stored; undefined for any other. */
  async #derive(id: SecretId): Promise<Buffer | undefined> {
    const path = repositoryPathIn(id);
    if (path !== undefined) return Buffer.from(await this.repositoryPassword(path));
    if (id.name !== inheritedSecret(id.scope).name) return undefined;

    const { clusterId, store } = this.#options;
    const stack = parseRecord(clusterId, 'stack', (await store.get(keyOf(clusterId, 'stack', id.scope))).kv);
    const defaults: InheritedDefault[] = [];
    for (const name of stack?.inherits ?? []) {
      const secret = defaultSecret(name);
      const version = await this.current(secret);
      if (version !== undefined)
        defaults.push({ name, version, value: String(await this.value({ ...secret, version })) });
    }
    return Buffer.from(JSON.stringify(defaults));
  }

  /** Deletes all versions. Throws `not_found`, and `conflict` if the secret is in use. */
  async delete(id: SecretId, actor: string): Promise<void> {
    const { clusterId, store } = this.#options;
    await this.#retry(id, async () => {
      const { key, expect } = await this.#record(id);
      if (expect === 0) throw missing(id);
      const users = (await findUsers(this.#options, id.scope, [id.name])).filter(({ kind }) => kind !== 'revision');
      if (users.length > 0)
        throw new PhotonError('conflict', `is in use by ${describeUsers(users)}`, {
          where: secretTitle(id),
          next: users.every(({ invalid }) => invalid)
            ? 'Fix or delete what is invalid'
            : 'Remove it there, and wait until the rollout has ended',
        });
      const { kvs } = await store.list(prefixOf(clusterId, 'secret-value', id.scope, id.name), { keysOnly: true });
      const writes = [{ key, expect }, ...kvs.map((kv) => ({ key: kv.key, expect: kv.modRevision }))];
      return this.#commit(writes, { actor, action: 'secret_deleted', subject: secretTitle(id) });
    });
  }

  /**
   * Derives a repository's password from one key, so that a backup of the cluster also opens later repositories (ADR
   * 22).
   */
  async repositoryPassword(path: string): Promise<string> {
    return createHmac('sha256', await this.own('backup-key', () => randomBytes(32)))
      .update(path)
      .digest('hex');
  }

  /** Returns a key of the cluster itself. The first controller that needs it creates it. */
  async own(name: string, create: () => Buffer | Promise<Buffer>): Promise<Buffer> {
    const id = { scope: clusterScope, name };
    if ((await this.current(id)) === undefined)
      await this.#put(
        { ...id, version: randomBytes(8).toString('hex'), value: await create() },
        'controller',
        'create',
      ).catch((thrown: unknown) => {
        if (!(thrown instanceof PhotonError && thrown.code === 'already_exists')) throw thrown;
      });
    return this.value({ ...id, version: (await this.current(id)) ?? 'none' });
  }

  /**
   * Stores a version of a secret, and drops old ones. Returns whether the value has changed. `create` throws if the
   * secret exists; `stage` keeps the current version first, so that it stays current.
   */
  async #put(
    content: SecretContent & SecretVersionId,
    actor: string,
    mode: 'create' | 'set' | 'stage',
  ): Promise<boolean> {
    const { clock, clusterId, keys, store } = this.#options;
    const { isByDeployer = false, name, scope, version } = content;
    let isChanged = true;
    await this.#retry(content, async () => {
      const { expect, key, versions } = await this.#record(content);
      if (mode === 'create' && expect !== 0)
        throw new PhotonError('already_exists', 'exists already', { where: secretTitle(content) });
      // Setting the same value again repairs a damaged record.
      isChanged = versions[0]?.version !== version || !(await succeeds(this.value(content)));
      const removesDeployerMark = versions[0]?.by_deployer === true && !isByDeployer;
      if (!isChanged && !removesDeployerMark) return true;
      const users = versions.length < keptVersions ? [] : await findUsers(this.#options, scope, [name]);
      const blocks = blocksOf(content.value.length);
      const next = {
        version,
        created_at: timestamp(clock.now()),
        created_by: actor,
        ...(isByDeployer && { by_deployer: true }),
        ...(blocks > 1 && { blocks }),
      };
      const { dropped, kept } = nextVersions(versions, next, users);
      const stillCurrent = mode === 'stage' ? kept.filter((entry) => entry === versions[0]) : [];
      const record: Secret = { scope, name, versions: [...new Set([...stillCurrent, ...kept])] };
      const { kvs } = await store.list(prefixOf(clusterId, 'secret-value'), { keysOnly: true });
      const refusal = spaceRefusal(await this.#space(kvs), record, await this.#quotaOf(scope));
      if (refusal) throw refusal;
      const writeOf = (version: string): Write => {
        const valueKey = this.#valueKey({ scope, name, version });
        return { key: valueKey, expect: kvs.find((kv) => kv.key === valueKey)?.modRevision ?? 0 };
      };
      const master = await keys.current();
      const writes = [
        { key, expect, value: encodeRecord(record) },
        { ...writeOf(version), value: encodeRecord(encrypt(master.key, clusterId, content, content.value)) },
        // A write without a value is a deletion.
        ...dropped.map(writeOf),
      ];
      const action = expect === 0 ? 'secret_created' : 'secret_updated';
      return this.#commit(writes, { actor, action, subject: secretTitle(content), reason: `version ${version}` }, [
        master.guard,
      ]);
    });
    return isChanged;
  }

  /** Returns what secrets occupy in the store: the versions of these values, and the records of large secrets. */
  async #space(values: readonly KeyValue[]): Promise<SecretSpace> {
    const { clusterId, store } = this.#options;
    const { kvs } = await store.list(prefixOf(clusterId, 'secret'));
    return {
      values: values.flatMap(({ key }) => (parseKey(clusterId, key)?.ids as SecretVersionId | undefined) ?? []),
      large: kvs.flatMap((kv) => {
        // Parsing thousands of records would block the event loop.
        const parsed = kv.value.includes('"blocks"') ? parseEntry(clusterId, kv) : undefined;
        return parsed?.ok && parsed.kind === 'secret' ? [parsed.entry.record] : [];
      }),
    };
  }

  async #quotaOf(scope: string): Promise<Quota | undefined> {
    const { clusterId, store } = this.#options;
    const stack = stackOfScope(scope);
    if (stack === undefined) return undefined;
    return parseRecord(clusterId, 'quota', (await store.get(keyOf(clusterId, 'quota', stack))).kv);
  }

  /** Returns the current version of a secret; undefined if it does not exist. */
  async current(id: SecretId): Promise<string | undefined> {
    return (await this.#record(id)).versions[0]?.version;
  }

  /** Reads the record of a secret. An invalid one has no versions, and can be replaced or deleted. */
  async #record({ name, scope }: SecretId): Promise<Write & Pick<Secret, 'versions'>> {
    const { clusterId, store } = this.#options;
    const key = keyOf(clusterId, 'secret', scope, name);
    const { kv } = await store.get(key);
    return { key, expect: kv?.modRevision ?? 0, versions: parseRecord(clusterId, 'secret', kv)?.versions ?? [] };
  }

  #valueKey({ name, scope, version }: SecretVersionId): string {
    return keyOf(this.#options.clusterId, 'secret-value', scope, name, version);
  }

  /** Commits the writes with their audit record, and returns false after a conflict. */
  async #commit(writes: readonly Write[], act: Omit<Act, 'result'>, guards: readonly Guard[] = []): Promise<boolean> {
    const outcome = await this.#options.audit.commit({ writes, guards }, [{ ...act, result: 'done' }]);
    if (outcome.status === 'failed') throw outcome.error;
    return outcome.status === 'done';
  }

  async #retry(id: SecretId, write: () => Promise<boolean>): Promise<void> {
    for (let attempt = 0; attempt < attempts; attempt++) if (await write()) return;
    throw new PhotonError('conflict', `changed during all ${attempts} attempts to write it`, {
      where: secretTitle(id),
      next: 'Try again',
    });
  }
}

function missing(id: SecretId): PhotonError {
  return new PhotonError('not_found', 'does not exist', { where: secretTitle(id) });
}
