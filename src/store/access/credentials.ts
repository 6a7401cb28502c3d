// Reads and writes API tokens, sessions, login links, invitations, passkeys and passwords.
// Guarantees: the store gets only the hash of a secret. A change and its audit record are one transaction. Nothing is
// cached, so a revoked credential is refused by every controller at once.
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
  accountOf,
  credentialRules,
  type CredentialType,
  describeRoles,
  formatSecret,
  type Holder,
  includesRoles,
  inviterOf,
  isBackedBy,
  isDirectLogin,
  isExpired,
  isLoginFromFuture,
  isOfUser,
  makeRoom,
  parseSecret,
  rolesOfUser,
  sourceIdOf,
  type SourceRecords,
  type StoredProvider,
  transientTypes,
} from '#plan/access/credentials.ts';
import { FailureLimit } from '#platform/net/rate-limit.ts';
import type { ClusterPorts, Guard, Store } from '#platform/ports.ts';
import type { AuditChain } from '#store/audit/chain.ts';
import { commit as commitAll, type Write } from '#store/commit.ts';
import { overriding } from '#store/overriding.ts';
import { Users } from './users.ts';

export interface CredentialsOptions extends Omit<ClusterPorts, 'log'> {
  audit: AuditChain;
}

export interface NewCredential extends Omit<Credential, 'id' | 'hash_sha256' | 'created_at' | 'expires_at'> {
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
  invitation: { created: 'invitation_created', deleted: 'invitation_deleted' },
  password: { created: 'password_set', deleted: 'password_deleted' },
} as const;

const attempts = 8;

/** Every call throws the `store_*` errors. */
export class Credentials {
  readonly users: Users;
  readonly #options: CredentialsOptions;
  /**
   * By user: logins in a loop would push other acts out of the audit log. Direct logins count apart, so that no thief
   * can use them up.
   */
  readonly #created: FailureLimit;

  constructor(
    options: CredentialsOptions,
    created = new FailureLimit({ clock: options.clock, burst: 200, refillMs: 10_000, maxAddresses: 4096 }),
  ) {
    this.#options = options;
    this.users = new Users(options);
    this.#created = created;
  }

  /**
   * Returns these credentials and users for a caller. A change then throws `api_denied` if the caller has lost its
   * login or a role.
   */
  actingFor(holder: Holder): Credentials {
    const { audit } = this.#options;
    const commit: AuditChain['commit'] = async ({ guards = [], writes }, acts) =>
      audit.commit({ writes, guards: [...guards, ...(await this.#guardsOf(holder))] }, acts);
    return new Credentials({ ...this.#options, audit: { commit, close: () => audit.close() } }, this.#created);
  }

  /** Returns when the caller's user, or else its token, was created; undefined for other logins. */
  async namedSince(holder: Holder): Promise<string | undefined> {
    if (isOfUser(holder)) return (await this.users.find(holder.user))?.created_at;
    const id = sourceIdOf(holder, 'token');
    return id === undefined ? undefined : (await this.find('token', id))?.record.created_at;
  }

  /**
   * Creates a credential; only the result has its secret. `spendingWrite` changes the credential of a login in the same
   * transaction: it throws `api_denied` if another login was first. Throws `invalid_argument`, `too_many_requests`, and
   * `conflict` if there is no room.
   */
  async create(
    { lifetimeMs, ...fields }: NewCredential,
    spendingWrite?: Write,
  ): Promise<{ record: Credential; secret: string }> {
    const { clock, clusterId, random } = this.#options;
    const { id = random.hex(8), root_expires_at: rootExpiresAt, type } = fields;
    const actor = fields.created_by ?? fields.user;
    // `fail` counts this creation against the rate limit.
    if (this.#created.fail(`${isDirectLogin(fields)}/${fields.created_by ?? accountOf(fields)}`) === 'limited')
      throw new PhotonError(
        'too_many_requests',
        `could not create the ${type}: too many logins and new tokens in a short time`,
        {
          next: 'Wait a minute',
        },
      );
    const secret = formatSecret({ type, id }, random.hex(32));
    const expiresMs = Math.min(
      clock.now() + (lifetimeMs ?? credentialRules[type].lifetimeMs),
      parseTimestamp(rootExpiresAt ?? '') ?? Infinity,
    );
    const times = {
      created_at: timestamp(clock.now()),
      ...(expiresMs < Infinity && { expires_at: timestamp(expiresMs) }),
    };
    const record = {
      ...fields,
      id,
      ...times,
      ...(type !== 'passkey' && type !== 'password' && { hash_sha256: sha256Hex(secret) }),
    };
    const checked = validateRecord('credential', record, { unknownFields: 'refuse' });
    if (!checked.ok)
      throw new PhotonError(
        'invalid_argument',
        `could not create the ${type}: ${checked.problems.map(describeProblem).join('; ')}`,
      );
    const write = { key: keyOf(clusterId, 'credential', type, id), value: encodeRecord(record), expect: 0 };
    const reason = [record.name, describeRoles(record.roles)].filter(Boolean).join(': ').slice(0, 512);
    for (let attempt = 0; attempt < attempts; attempt++) {
      const room = await this.#deletionsForRoom(record);
      const outcome = await this.#commit(
        [write, ...room, ...(spendingWrite ? [spendingWrite] : [])],
        record,
        'created',
        actor,
        reason,
      );
      if (outcome.status === 'done') return { record, secret };
      if (
        spendingWrite &&
        outcome.status === 'conflict' &&
        outcome.current.get(spendingWrite.key)?.modRevision !== spendingWrite.expect
      )
        throw new PhotonError('api_denied', 'this login was used already');
    }
    throw new PhotonError('conflict', `could not create the ${type}: other logins kept changing the records`, {
      next: 'Try again',
    });
  }

  /** Returns the credential with this secret, if it has one of the types and is valid now. It has its present roles. */
  async verify(secret: string, types: readonly CredentialType[]): Promise<Entry<Credential> | undefined> {
    const named = parseSecret(secret);
    const entry = named && types.includes(named.type) ? await this.find(named.type, named.id) : undefined;
    const hash = entry?.record.hash_sha256;
    if (!entry || hash === undefined || !timingSafeEqual(Buffer.from(hash), Buffer.from(sha256Hex(secret))))
      return undefined;
    if (isLoginFromFuture(entry.record, this.#options.clock.now())) return undefined;
    const record = await this.current(entry.record);
    return record && { ...entry, record };
  }

  /**
   * Returns the credential with its present roles; undefined if it has expired, or one of its sources or its inviter
   * has ended.
   */
  async current<C extends Holder & Partial<Credential>>(
    record: C,
    nowMs = this.#options.clock.now(),
  ): Promise<C | undefined> {
    const inviter = inviterOf(record);
    if (isExpired(record, nowMs) || (inviter && !(await this.#isStillValid(inviter, nowMs)))) return undefined;
    const found = await Promise.all(
      record.sources.map(async (source) => ({ source, ...(await this.#recordsOf(record, source)) })),
    );
    if (!found.every(({ source, ...records }) => isBackedBy(record, source, records, nowMs))) return undefined;
    const user = found.find((entry) => entry.user)?.user;
    return user ? { ...record, roles: rolesOfUser(record, user) } : record;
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
    return kvs
      .map((kv) => parseEntry(clusterId, kv))
      .flatMap((entry) => (entry?.ok && entry.kind === 'credential' ? [entry.entry] : []));
  }

  async delete({ id, type }: Pick<Credential, 'id' | 'type'>, actor: string): Promise<void> {
    for (let attempt = 0; attempt < attempts; attempt++) {
      const entry = await this.find(type, id);
      if (
        !entry ||
        (await this.#commit([deletionOf(entry)], entry.record, 'deleted', actor, entry.record.user)).status === 'done'
      )
        return;
    }
    throw new PhotonError('conflict', `could not delete the ${type}: logins kept changing it`, { next: 'Try again' });
  }

  /**
   * Deletes the sessions, links and invitations that do not work now, so that they take no room, and no later change
   * revives them. The change that has ended them is in the audit log.
   */
  async deleteEnded(): Promise<void> {
    const { clock, store } = this.#options;
    // Before the sources are read, so that no credential is newer than they are.
    const entries = (await Promise.all(transientTypes.map((type) => this.list(type)))).flat();

    const snapshot = new Credentials({ ...this.#options, store: readingOnce(store) });
    const ended: Entry<Credential>[] = [];
    for (const entry of entries) if (!(await snapshot.current(entry.record, clock.trustedNow()))) ended.push(entry);

    const deletions = ended.map((entry) => ({ writes: [deletionOf(entry)] }));
    for (const outcome of await commitAll(store, deletions)) if (outcome.status === 'failed') throw outcome.error;
  }

  /**
   * Saves a password, and ends the other sessions of its user. Throws `conflict` unless the stored one has the revision
   * `expect`.
   */
  async savePassword(record: Credential, expect: number, keptSession: string): Promise<void> {
    const key = keyOf(this.#options.clusterId, 'credential', 'password', record.id);
    const reason = record.password?.totp ? 'with TOTP' : 'without TOTP';
    for (let attempt = 0; attempt < attempts; attempt++) {
      const others = (await this.list('session')).filter(
        (session) => session.record.user === record.user && session.record.id !== keptSession,
      );
      const writes = [{ key, expect, value: encodeRecord(record) }, ...others.map(deletionOf)];
      const outcome = await this.#commit(writes, record, 'created', record.user, reason);
      if (outcome.status === 'done') return;
      // Otherwise only a session has changed, or the controller has deleted one that had ended.
      if (((await this.find('password', record.id))?.modRevision ?? 0) !== expect) break;
    }
    throw new PhotonError('conflict', 'could not save the password: a login has changed the records', {
      next: 'Try again',
    });
  }

  /**
   * Deletes sessions, links and invitations after a restore, which undoes revocations. Returns the others: only users
   * can replace them.
   */
  async endRestored(actor: string): Promise<Credential[]> {
    const kept: Credential[] = [];
    for (const { record } of await this.list())
      if (transientTypes.some((type) => type === record.type)) await this.delete(record, actor);
      else if (await this.current(record)) kept.push(record);
    return kept;
  }

  /** Returns the cluster's provider; undefined if it has no valid record. */
  async oidc(): Promise<StoredProvider | undefined> {
    const found = await this.#read('oidc');
    return found === 'invalid' ? undefined : found;
  }

  /** Returns the deletions that make room for a credential. Throws `conflict` if there is none. */
  async #deletionsForRoom(record: Credential): Promise<Write[]> {
    const { type } = record;
    const plan = async (): Promise<Write[] | string> => {
      const existing = await this.list(type);
      const records = existing.map((entry) => entry.record);
      // The credentials to delete, or as text why there is no room.
      const room = makeRoom(records, record, this.#options.clock.now(), this.#options.clock.trustedNow());
      return typeof room === 'string' ? room : existing.filter((entry) => room.includes(entry.record)).map(deletionOf);
    };
    const firstPlan = await plan();
    if (Array.isArray(firstPlan) && firstPlan.length === 0) return firstPlan;

    // An ended credential must neither keep this one out, nor displace one that works.
    await this.deleteEnded();
    const room = await plan();
    if (typeof room !== 'string') return room;
    const next = type === 'link' ? 'Use one of them, or wait until they expire' : `Delete a ${type} that is not in use`;
    throw new PhotonError('conflict', `could not create the ${type}: ${room}`, { next });
  }

  /**
   * Returns guards that hold until the caller's user changes, or its token or session ends. Throws `api_denied` if that
   * has happened.
   */
  async #guardsOf(holder: Holder): Promise<Guard[]> {
    const { clusterId, store } = this.#options;
    const keys = holder.sources.flatMap((source) => {
      const [type = '', id = ''] = source.split('/');
      if (type === 'user') return keyOf(clusterId, 'user', holder.user);
      return type === 'token' || type === 'session' ? keyOf(clusterId, 'credential', type, id) : [];
    });
    const guards = await Promise.all(
      keys.map(async (key) => ({ key, modRevision: (await store.get(key)).kv?.modRevision ?? 0 })),
    );
    // Only now, so that a change between the two reads fails a guard.
    if (!(await this.#isStillValid(holder))) throw changedLogin();
    return guards;
  }

  /** Checks whether a login is still valid, with all its roles. */
  async #isStillValid(holder: Holder, nowMs?: number): Promise<boolean> {
    const current = await this.current(holder, nowMs);
    return current !== undefined && includesRoles(current.roles, holder.roles);
  }

  /** Reads the records on which one source of a credential depends. */
  async #recordsOf({ user }: Holder, source: string): Promise<SourceRecords> {
    const [type = '', id = ''] = source.split('/');
    if (type === 'user') return { user: await this.users.find(user) };
    if (type === 'oidc') return { oidc: await this.oidc() };
    if (type !== 'certificate' && type !== 'unlisted')
      return { credential: (await this.find(type as CredentialType, id))?.record };
    const [listed, revoked] = await Promise.all([
      this.#read('client-certificate', id),
      this.#read('revoked-certificate', id),
    ]);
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

  async #commit(writes: Write[], record: Credential, what: 'created' | 'deleted', actor: string, reason: string) {
    const { type } = record;
    const subject = subjectOf(record);
    const outcome = await this.#options.audit.commit({ writes }, [
      { actor, action: actions[type][what], subject, reason, result: 'done' },
    ]);
    if (outcome.status === 'failed') throw outcome.error;
    return outcome;
  }
}

/** Returns a store that reads each key once: many sessions have the same source. */
function readingOnce(store: Store): Store {
  const reads = new Map<string, ReturnType<Store['get']>>();
  const get: Store['get'] = (key) => {
    const reading = reads.get(key) ?? store.get(key);
    reads.set(key, reading);
    return reading;
  };
  return overriding(store, { get });
}

export function changedLogin(): PhotonError {
  return new PhotonError('api_denied', 'your login or your roles have changed during this request', {
    next: 'Try again',
  });
}

function subjectOf({ id, name = id, sources, type, user }: Credential): string {
  if (type === 'invitation' || type === 'password') return `user/${user}`;
  if (type !== 'token') return `${type}/${id}`;
  return isOfUser({ sources }) ? `api-token/${user}/${name}` : `api-token/${name}`;
}

export function deletionOf({ key, modRevision }: Entry<Credential>): Write {
  return { key, expect: modRevision };
}
