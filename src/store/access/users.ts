// Reads and writes the records of users.
// Guarantees: a change and its audit record are one transaction. Two admins can't disable or demote each other at the
// same time.
// Callers must: check who asks.
import { PhotonError } from '#model/core/errors.ts';
import type { User } from '#model/core/generated.ts';
import { keyOf, prefixOf } from '#model/core/keys.ts';
import { parseRecord, parseRecords } from '#model/validation/parse-entry.ts';
import { encodeRecord } from '#model/validation/validate.ts';
import { describeRoles } from '#plan/access/credentials.ts';
import { isEnabledAdmin, isValidName, maxUsers, stateOf } from '#plan/access/users.ts';
import type { ClusterStore, KeyValue } from '#platform/ports.ts';
import type { AuditChain } from '#store/audit/chain.ts';
import { commit } from '#store/commit.ts';
import { getRecord, getRecords } from '#store/read.ts';

type UsersOptions = ClusterStore & { audit: AuditChain };

const attempts = 8;

/** Every call throws the `store_*` errors. */
export class Users {
  readonly #options: UsersOptions;

  constructor(options: UsersOptions) {
    this.#options = options;
  }

  /** Finds a user by any text. */
  async find(name: string): Promise<User | undefined> {
    return isValidName(name) ? getRecord(this.#options, 'user', name) : undefined;
  }

  list(): Promise<User[]> {
    return getRecords(this.#options, 'user');
  }

  /**
   * Replaces a user with the result of `decide`, and returns it; undefined deletes the user. `decide` gets undefined
   * for a missing or invalid record. Throws its errors, and `conflict` if there is no room, or no admin would be left
   * that can log in.
   */
  async change<U extends User | undefined>(
    name: string,
    actor: string,
    action: string,
    decide: (user: User | undefined) => U,
  ): Promise<U> {
    const { audit, clusterId, store } = this.#options;
    const key = keyOf(clusterId, 'user', name);
    for (let attempt = 0; attempt < attempts; attempt++) {
      const { kvs } = await store.list(prefixOf(clusterId, 'user'));
      const stored = kvs.find((kv) => kv.key === key);
      const before = parseRecord(clusterId, 'user', stored);
      const after = decide(before);
      if (!stored && kvs.length >= maxUsers)
        throw new PhotonError('conflict', `the cluster has ${maxUsers} users already`, {
          next: 'Delete a disabled user',
        });
      const others = kvs.filter((kv) => kv !== stored);
      const guards =
        isEnabledAdmin(before) && !isEnabledAdmin(after) ? [await this.#guardOfOtherAdmin(name, others)] : [];
      // A write without a value is a deletion.
      const write = { key, expect: stored?.modRevision ?? 0, ...(after && { value: encodeRecord(after) }) };
      const act = {
        actor,
        action,
        subject: `user/${name}`,
        ...(after && { reason: describeRoles(after.roles).slice(0, 512) }),
      };
      const outcome = await audit.commit({ writes: [write], guards }, [{ ...act, result: 'done' }]);
      if (outcome.status === 'failed') throw outcome.error;
      if (outcome.status !== 'done') continue;
      if (before && (after?.disabled || after?.login_id !== before.login_id)) await this.#deleteCredentials(before);
      return after;
    }
    throw new PhotonError('conflict', `could not change the user ${name}: other admins kept changing the users`, {
      next: 'Try again',
    });
  }

  /** Returns a guard on the record of another active admin. Throws if this user is the last one. */
  async #guardOfOtherAdmin(name: string, others: readonly KeyValue[]): Promise<{ key: string; modRevision: number }> {
    const credentials = await getRecords(this.#options, 'credential');
    const admin = others.find((kv) =>
      parseRecords(this.#options.clusterId, 'user', [kv]).some(
        (user) => isEnabledAdmin(user) && stateOf(user, credentials) === 'active',
      ),
    );
    if (admin) return { key: admin.key, modRevision: admin.modRevision };
    throw new PhotonError('conflict', `${name} is the last admin; nothing was changed`, {
      next: 'First give another user the role admin. That user must have accepted the invitation',
    });
  }

  /**
   * Deletes the credentials of a user's login. That only makes room: the user's record has ended them already, so a
   * failure does no harm.
   */
  async #deleteCredentials({ login_id: login }: User): Promise<void> {
    const { clusterId, store } = this.#options;
    const { kvs } = await store.list(prefixOf(clusterId, 'credential'));
    const ended = kvs.filter((kv) => parseRecord(clusterId, 'credential', kv)?.sources.includes(`user/${login}`));
    await commit(
      store,
      ended.map(({ key, modRevision }) => ({ writes: [{ key, expect: modRevision }] })),
    );
  }
}
