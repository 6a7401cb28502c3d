// Reads and writes API tokens, sessions, login links and passkeys.
// Guarantees: the store gets only the hash of a secret. A change and its audit record are one transaction. Nothing is cached, so a revoked
// credential is refused by every controller at once.
// Callers must: check who asks.
import { timingSafeEqual } from 'node:crypto';
import { sha256Hex } from '#model/core/digest.ts';
import type { Entry } from '#model/store/entry.ts';
import { encodeRecord, validateRecord } from '#model/validation/validate.ts';
import { parseEntry } from '#model/validation/parse-entry.ts';
import { PhotonError } from '#model/core/errors.ts';
import type { Credential } from '#model/core/generated.ts';
import { keyOf, prefixOf } from '#model/core/keys.ts';
import type { Kind, RecordByKind } from '#model/core/kinds.ts';
import { parseTimestamp, timestamp } from '#model/core/time.ts';
import { describeProblem } from '#model/core/problem.ts';
import {
  credentialRules,
  type CredentialType,
  describeRoles,
  formatSecret,
  type Holder,
  isBackedBy,
  isExpired,
  makeRoom,
  parseSecret,
  type SourceRecords,
} from '#plan/access/credentials.ts';
import { FailureLimit } from '#platform/net/rate-limit.ts';
import type { ClusterPorts } from '#platform/ports.ts';
import type { AuditChain } from '#store/audit/chain.ts';
import type { Write } from '#store/commit.ts';
import { getRecord } from '#store/read.ts';

export interface CredentialsOptions extends Omit<ClusterPorts, 'log'> {
  audit: AuditChain;
}

export interface NewCredential extends Holder, Pick<Credential, 'type' | 'name' | 'passkey' | 'created_by'> {
  /** By default random. */
  id?: string;
  /** By default the longest of its type. */
  lifetimeMs?: number;
}

const actions = {
  token: { created: 'api_token_created', deleted: 'api_token_revoked' },
  session: { created: 'logged_in', deleted: 'session_ended' },
  link: { created: 'login_link_created', deleted: 'login_link_deleted' },
  passkey: { created: 'passkey_added', deleted: 'passkey_deleted' },
} as const;

const attempts = 8;

/** Every call throws the `store_*` errors. */
export class Credentials {
  readonly #options: CredentialsOptions;
  /** By person: logins in a loop would push other acts out of the audit. */
  readonly #created: FailureLimit;

  constructor(options: CredentialsOptions) {
    this.#options = options;
    this.#created = new FailureLimit({ clock: options.clock, burst: 200, refillMs: 10_000, maxAddresses: 4096 });
  }

  /**
   * Creates a credential; only the result has its secret. `spent` changes the link or passkey of a login in the same transaction: it throws
   * `api_denied` if another login was first. Throws `invalid_argument`, `too_many_requests`, and `conflict` if there is no room.
   */
  async create({ lifetimeMs, ...fields }: NewCredential, spent?: Write): Promise<{ record: Credential; secret: string }> {
    const { clock, clusterId, random } = this.#options;
    const { id = random.hex(8), root_expires_at: rootEnd, type } = fields;
    if (this.#created.fail(fields.user) === 'limited')
      throw new PhotonError('too_many_requests', `could not create the ${type}: too many logins and new tokens in a short time`, {
        next: 'Wait a minute',
      });
    const secret = formatSecret({ type, id }, random.hex(32));
    const end = Math.min(clock.now() + (lifetimeMs ?? credentialRules[type].lifetimeMs), parseTimestamp(rootEnd ?? '') ?? Infinity);
    const times = { created_at: timestamp(clock.now()), expires_at: timestamp(end) };
    const record = { ...fields, id, ...times, ...(type !== 'passkey' && { hash_sha256: sha256Hex(secret) }) };
    const checked = validateRecord('credential', record, { unknownFields: 'refuse' });
    if (!checked.ok)
      throw new PhotonError('invalid_argument', `could not create the ${type}: ${checked.problems.map(describeProblem).join('; ')}`);
    const write = { key: keyOf(clusterId, 'credential', type, id), value: encodeRecord(record), expect: 0 };
    const reason = [record.name, describeRoles(record.roles)].filter(Boolean).join(': ').slice(0, 512);
    for (let attempt = 0; attempt < attempts; attempt++) {
      const room = await this.#room(record);
      const outcome = await this.#commit(
        [write, ...room, ...(spent ? [spent] : [])],
        record,
        'created',
        fields.created_by ?? fields.user,
        reason,
      );
      if (outcome.status === 'done') return { record, secret };
      if (spent && outcome.status === 'conflict' && outcome.current.get(spent.key)?.modRevision !== spent.expect)
        throw new PhotonError('api_denied', 'this login was used already');
    }
    throw new PhotonError('conflict', `could not create the ${type}: other logins kept changing the records`, { next: 'Try again' });
  }

  /** Returns the credential with this secret, if it has one of the types and is valid now. */
  async verify(secret: string, types: readonly CredentialType[]): Promise<Entry<Credential> | undefined> {
    const named = parseSecret(secret);
    const entry = named && types.includes(named.type) ? await this.find(named.type, named.id) : undefined;
    const hash = entry?.record.hash_sha256;
    if (!entry || hash === undefined || !timingSafeEqual(Buffer.from(hash), Buffer.from(sha256Hex(secret)))) return undefined;
    return (await this.isValid(entry.record)) ? entry : undefined;
  }

  async isValid(record: Credential): Promise<boolean> {
    const { clock } = this.#options;
    if (isExpired(record, clock.now())) return false;
    const isBacked = async (source: string): Promise<boolean> => isBackedBy(record, source, await this.#recordsOf(source), clock.now());
    return (await Promise.all(record.sources.map(isBacked))).every(Boolean);
  }

  /** Finds a credential, even an expired one. */
  async find(type: CredentialType, id: string): Promise<Entry<Credential> | undefined> {
    const found = await this.#read('credential', type, id);
    return found === 'invalid' ? undefined : found;
  }

  /** Lists the credentials, including expired ones. */
  async list(type?: CredentialType): Promise<Entry<Credential>[]> {
    const { clusterId, store } = this.#options;
    const { kvs } = await store.list(prefixOf(clusterId, 'credential', ...(type ? [type] : [])));
    return kvs.map((kv) => parseEntry(clusterId, kv)).flatMap((one) => (one?.ok && one.kind === 'credential' ? [one.entry] : []));
  }

  async delete({ id, type }: Credential, actor: string): Promise<void> {
    for (let attempt = 0; attempt < attempts; attempt++) {
      const entry = await this.find(type, id);
      if (!entry || (await this.#commit([deletionOf(entry)], entry.record, 'deleted', actor, entry.record.user)).status === 'done') return;
    }
    throw new PhotonError('conflict', `could not delete the ${type}: logins kept changing it`, { next: 'Try again' });
  }

  /** Deletes sessions and links after a restore, which undoes revocations. Returns the tokens and passkeys: only users can replace them. */
  async endRestored(actor: string): Promise<Credential[]> {
    const kept: Credential[] = [];
    for (const { record } of await this.list())
      if (record.type === 'session' || record.type === 'link') await this.delete(record, actor);
      else if (await this.isValid(record)) kept.push(record);
    return kept;
  }

  /** Returns the cluster's provider; undefined if it has no valid record. */
  oidc(): Promise<RecordByKind['oidc'] | undefined> {
    return getRecord(this.#options, 'oidc');
  }

  async #room(record: Credential): Promise<Write[]> {
    const { type } = record;
    let existing = await this.list(type);
    const ended: Write[] = [];
    // Those whose source has ended are in no list, so the person could not delete them.
    for (const entry of type === 'passkey' ? existing : [])
      if (entry.record.user === record.user && !(await this.isValid(entry.record))) ended.push(deletionOf(entry));
    existing = existing.filter(({ key }) => !ended.some((one) => one.key === key));
    const room = makeRoom(
      existing.map((entry) => entry.record),
      record,
      this.#options.clock.now(),
    );
    if (typeof room !== 'string') return [...ended, ...existing.filter((entry) => room.includes(entry.record)).map(deletionOf)];
    const next = type === 'link' ? 'Use one of them, or wait until they expire' : `Delete a ${type} that is not in use`;
    throw new PhotonError('conflict', `could not create the ${type}: ${room}`, { next });
  }

  async #recordsOf(source: string): Promise<SourceRecords> {
    const [type = '', id = ''] = source.split('/');
    if (type === 'oidc') return { oidc: await this.oidc() };
    if (type !== 'certificate' && type !== 'unlisted') return { credential: (await this.find(type as CredentialType, id))?.record };
    const [listed, revoked] = await Promise.all([this.#read('client-certificate', id), this.#read('revoked-certificate', id)]);
    return {
      certificate: listed === 'invalid' ? undefined : listed?.record,
      revocation: revoked === 'invalid' ? revoked : revoked?.record,
    };
  }

  async #read<K extends Kind>(kind: K, ...ids: string[]): Promise<Entry<RecordByKind[K]> | 'invalid' | undefined> {
    const { clusterId, store } = this.#options;
    const { kv } = await store.get(keyOf(clusterId, kind, ...ids));
    const parsed = kv && parseEntry(clusterId, kv);
    return parsed && (parsed.ok ? (parsed.entry as Entry<RecordByKind[K]>) : 'invalid');
  }

  async #commit(writes: Write[], { id, type }: Credential, what: 'created' | 'deleted', actor: string, reason: string) {
    const subject = `${type === 'token' ? 'api-token' : type}/${id}`;
    const outcome = await this.#options.audit.commit({ writes }, [{ actor, action: actions[type][what], subject, reason, result: 'done' }]);
    if (outcome.status === 'failed') throw outcome.error;
    return outcome;
  }
}

export function deletionOf({ key, modRevision }: Entry<Credential>): Write {
  return { key, expect: modRevision };
}
