// Manages users, roles and permissions in etcd, so that each client has exactly the permissions of
// src/plan/access/access-roles.ts.
// Guarantees: existing entries stay as they are, so every step can be repeated after an interruption, also by several
// callers at once.
// Callers must: have etcd's role `root` if authentication is on, and call `close`.
import {
  EtcdAuthenticationFailedError,
  EtcdRoleExistsError,
  EtcdRoleNotGrantedError,
  EtcdRoleNotFoundError,
  EtcdUserExistsError,
  EtcdUserNotFoundError,
  GRPCFailedPreconditionError,
  GRPCInvalidArgumentError,
} from 'etcd3';
import { asPhotonError } from '#model/core/errors.ts';
import { keyOf } from '#model/core/keys.ts';
import type { StoreFacts } from '#plan/access/etcd-caveats.ts';
import type { StoreSpace } from '#plan/explain/findings/facts.ts';
import { parseShareAlarm } from '#plan/store/share-limits.ts';
import type { Voter } from '#plan/reboots/impact.ts';
import { rolesFor, rootRole, type StoreClient, storeUser } from '#plan/access/access-roles.ts';
import {
  nodesWithRoles,
  usersIn,
  type SavedUsers,
  type StoreOperator,
  type StoreRight,
  type StoreUsers,
  type StoreUserStep,
  stepsToGrant,
  stepsToRestore,
  stepsToRevoke,
} from '#plan/access/user-changes.ts';
import { type Call, EtcdConnection, servesReads, shortCallMs } from './connection.ts';
import { rangeRequest } from './convert.ts';
import { readStatus } from './status.ts';
import type { StoreOptions } from '#store/options.ts';

/** Parallel reads. */
const readsAtOnce = 16;

/**
 * Manages the users and permissions of one cluster in its store, on a connection of its own. Throws `invalid_config`
 * for unreadable credentials; calls reject with the `store_*` errors.
 */
export class StoreAccess {
  readonly #clusterId: string;
  readonly #connection: EtcdConnection;
  readonly #options: StoreOptions;

  constructor(clusterId: string, options: StoreOptions) {
    this.#clusterId = clusterId;
    this.#options = options;
    this.#connection = new EtcdConnection(options);
  }

  /** Checks whether etcd's authentication is on. Needs no permission. */
  isOn(): Promise<boolean> {
    // Log in as an impossible user: etcd 3.4 has no other request that needs no permission.
    return this.#call('check whether authentication is on', '', async ({ auth }, limit) => {
      try {
        await auth.authenticate({ name: '', password: '' }, limit);
      } catch (thrown) {
        if (thrown instanceof GRPCFailedPreconditionError && /not enabled/.test(thrown.message)) return false;
        if (!(thrown instanceof EtcdAuthenticationFailedError || thrown instanceof GRPCInvalidArgumentError))
          throw thrown;
      }
      return true;
    });
  }

  /** Returns the steps that give these clients their permissions, and take them from all other nodes. */
  async plan(clients: readonly StoreClient[]): Promise<StoreUserStep[]> {
    const found = await this.#read(clients);
    const desired = new Set(clients.map((client) => storeUser(this.#clusterId, client)));
    const gone = nodesWithRoles(this.#clusterId, found.roles.keys()).filter(
      (client) => !desired.has(storeUser(this.#clusterId, client)),
    );
    return [...stepsToGrant(this.#clusterId, clients, found), ...stepsToRevoke(this.#clusterId, gone, found)];
  }

  async apply(steps: readonly StoreUserStep[]): Promise<void> {
    for (const step of steps) await this.#apply(step);
  }

  /** Turns authentication on. Creates the user `root` without a password if it does not exist. */
  async turnOn(): Promise<void> {
    for (const step of [
      { step: 'add_role', role: rootRole },
      { step: 'add_user', user: rootRole },
      { step: 'grant_role', user: rootRole, role: rootRole },
    ] as const)
      await this.#apply(step);
    await this.#call('turn authentication on', '', ({ auth }, limit) => auth.authEnable(limit));
  }

  /** Reads all users and roles, without passwords; undefined while authentication is off. */
  async save(): Promise<SavedUsers | undefined> {
    if (!(await this.isOn())) return undefined;
    const { users, roles } = await this.#read('all');
    return {
      users: Object.fromEntries([...users].map(([user, own]) => [user, [...own]])),
      roles: Object.fromEntries([...roles].map(([role, rights]) => [role, Object.fromEntries(rights)])),
    };
  }

  /** Creates the missing users, roles and permissions. */
  async restore(saved: SavedUsers): Promise<void> {
    await this.apply(stepsToRestore(saved, await this.#read('all')));
  }

  /** Gives one client its permissions. */
  async grant(client: StoreClient): Promise<void> {
    const steps = stepsToGrant(this.#clusterId, [client], await this.#read([client]));
    // Other clients share these roles: only the leader and `store secure` revoke their rights.
    await this.apply(steps.filter(({ step }) => step !== 'revoke_right'));
  }

  /** Checks whether etcd has this user, with any roles or none. */
  async hasUser(user: string): Promise<boolean> {
    return (await this.#read([])).users.has(user);
  }

  /** Takes all permissions from one client. Its open watches continue until its connection closes. */
  async revoke(client: StoreClient): Promise<void> {
    await this.apply(stepsToRevoke(this.#clusterId, [client], await this.#read([])));
  }

  /** Lists the users with access. If this client may not list them, only `self`, its own user. */
  async operators(self: string): Promise<StoreOperator[]> {
    const names = await this.#call('list users', '', ({ auth }, limit) => auth.userList(limit)).then(
      ({ users }) => users.filter((name) => name.startsWith('operator')),
      (thrown: unknown) => {
        if (asPhotonError(thrown).code === 'store_denied') return [self];
        throw thrown;
      },
    );
    const users = await Promise.all(names.map(async (name) => [name, await this.#rolesOf(name)] as const));
    return usersIn(this.#clusterId, new Map(users));
  }

  /** Returns the number of etcd members, and the version and the space of the answering member. */
  members(): Promise<StoreFacts & StoreSpace & { count: number }> {
    return this.#call('list the members', '', async (client, limit, member) => {
      const [{ members }, { version, errors }] = await Promise.all([
        client.cluster.memberList({}, limit),
        readStatus(client, limit, member),
      ]);
      return {
        version,
        peerUrls: members.flatMap(({ peerURLs }) => peerURLs),
        count: members.length,
        isFull: errors.some((text) => text.includes('alarm:NOSPACE')),
        isAlmostFull: errors.some((text) => text.includes('alarm:RESERVE')),
        crowded: errors
          .flatMap((text) => parseShareAlarm(text) ?? [])
          .filter(({ clusterId }) => clusterId === this.#clusterId),
      };
    });
  }

  /** Returns the results of `isOn` and `members` together. */
  async state(): Promise<StoreFacts & StoreSpace & { count: number; isOn: boolean }> {
    const [isOn, members] = await Promise.all([this.isOn(), this.members()]);
    return { isOn, ...members };
  }

  /** Asks each member with a vote whether it serves reads, and for its version. */
  async voters(): Promise<Voter[]> {
    const { members } = await this.#call('list the members', '', ({ cluster }, limit) => cluster.memberList({}, limit));
    const voters = members.filter(({ isLearner }) => !isLearner);
    return Promise.all(
      voters.map(async ({ clientURLs, peerURLs }) => ({
        hosts: [...clientURLs, ...peerURLs].flatMap((url) => URL.parse(url)?.hostname.replace(/^\[|\]$/g, '') ?? []),
        ...(voters.length === 1
          ? { isHealthy: true }
          : await this.#askMember(clientURLs).catch(() => ({ isHealthy: false }))),
      })),
    );
  }

  async #askMember(endpoints: string[]): Promise<Omit<Voter, 'hosts'>> {
    const { contact: _contact, currentEndpoints: _current, ...options } = this.#options;
    const member = new EtcdConnection({ ...options, endpoints });
    const call = { what: 'check a member', where: '', attemptMs: shortCallMs.attemptMs };
    const key = Buffer.from(keyOf(this.#clusterId, 'cluster'));
    const check: Call<Omit<Voter, 'hosts'>> = async (client, limit, endpoint) => {
      const { leader, version } = await readStatus(client, limit, endpoint);
      return { isHealthy: leader !== '0' && (await servesReads(client, key, limit)), version };
    };
    return member.call(call, check).finally(() => member.close());
  }

  close(): void {
    this.#connection.close();
  }

  #call<T>(what: string, where: string, call: Call<T>): Promise<T> {
    return this.#connection.call({ what, where, ...shortCallMs }, call);
  }

  /** Reads all names, and the permissions of these clients' users and roles. */
  async #read(clients: readonly StoreClient[] | 'all'): Promise<StoreUsers> {
    const users = new Map<string, readonly string[]>();
    const roles = new Map<string, ReadonlyMap<string, StoreRight>>();
    const [userList, roleList] = await Promise.all([
      this.#call('list users', '', ({ auth }, limit) => auth.userList(limit)),
      this.#call('list roles', '', ({ auth }, limit) => auth.roleList(limit)),
    ]);
    for (const user of userList.users) users.set(user, []);
    for (const role of roleList.roles) roles.set(role, new Map());
    const names = clients === 'all' ? [...users.keys(), ...roles.keys()] : this.#namesOf(clients, users);
    // The parallel readers share this iterator. A name may be that of a user and of a role.
    const queue = new Set(names).values();
    await Promise.all(
      Array.from({ length: readsAtOnce }, async () => {
        for (const name of queue) {
          if (users.has(name)) users.set(name, await this.#rolesOf(name));
          if (roles.has(name) && name !== rootRole) roles.set(name, await this.#rightsOf(name));
        }
      }),
    );
    return { users, roles };
  }

  #namesOf(clients: readonly StoreClient[], users: ReadonlyMap<string, unknown>): string[] {
    return [
      ...clients.map((client) => storeUser(this.#clusterId, client)).filter((user) => users.has(user)),
      ...clients.flatMap((client) => rolesFor(this.#clusterId, client)).map(({ name }) => name),
    ];
  }

  async #rolesOf(name: string): Promise<string[]> {
    return (await this.#call('read a user', name, ({ auth }, limit) => auth.userGet({ name }, limit))).roles;
  }

  async #rightsOf(role: string): Promise<ReadonlyMap<string, StoreRight>> {
    const { perm } = await this.#call('read a role', role, ({ auth }, limit) => auth.roleGet({ role }, limit));
    return new Map(
      perm.map(({ key, range_end, permType }) => [prefixOfRange(key, range_end), permType.toLowerCase() as StoreRight]),
    );
  }

  /** Carries out one change of etcd's users or roles. A change that has been made already is no error. */
  #apply(step: StoreUserStep): Promise<unknown> {
    const name = 'role' in step ? step.role : step.user;
    return this.#call(step.step.replace('_', ' a '), name, async ({ auth }, limit): Promise<unknown> => {
      switch (step.step) {
        case 'add_role':
          return ignoreError(EtcdRoleExistsError, auth.roleAdd({ name: step.role }, limit));
        case 'delete_role':
          return ignoreError(EtcdRoleNotFoundError, auth.roleDelete({ role: step.role }, limit));
        case 'add_user':
          // Without a password, the user can only log in with a certificate.
          return ignoreError(
            EtcdUserExistsError,
            auth.userAdd({ name: step.user, options: { no_password: true } }, limit),
          );
        case 'delete_user':
          return ignoreError(EtcdUserNotFoundError, auth.userDelete({ name: step.user }, limit));
        case 'grant_role':
          return auth.userGrantRole({ user: step.user, role: step.role }, limit);
        case 'revoke_role':
          return ignoreError(EtcdRoleNotGrantedError, auth.userRevokeRole({ name: step.user, role: step.role }, limit));
        case 'grant_right': {
          const permType = step.read === false ? 'Write' : step.write ? 'Readwrite' : 'Read';
          return auth.roleGrantPermission(
            { name: step.role, perm: { range_end: noEnd, ...requestOfRange(step.prefix), permType } },
            limit,
          );
        }
        case 'revoke_right':
          // etcd refuses if the permission does not exist.
          return ignoreError(
            GRPCFailedPreconditionError,
            auth.roleRevokePermission({ role: step.role, ...requestOfRange(step.prefix) }, limit),
          );
      }
    });
  }
}

async function ignoreError(expected: new (message: string) => Error, call: Promise<unknown>): Promise<void> {
  try {
    await call;
  } catch (thrown) {
    if (!(thrown instanceof expected)) throw thrown;
  }
}

/**
 * Converts an etcd range to a prefix of the Store port. A range that is no prefix, created by others, is written with
 * both ends.
 */
function prefixOfRange(key: Buffer, end: Buffer): string {
  const prefix = key.toString('utf8');
  const { key: start, range_end } = rangeRequest(prefix);
  return start.equals(key) && (range_end ?? noEnd).equals(end)
    ? prefix
    : `${prefix}${rangeSeparator}${end.toString('utf8')}`;
}

function requestOfRange(prefix: string): { key: Buffer; range_end?: Buffer } {
  const [key = '', end] = prefix.split(rangeSeparator);
  return end === undefined ? rangeRequest(prefix) : { key: Buffer.from(key), range_end: Buffer.from(end) };
}

const noEnd = Buffer.alloc(0);
const rangeSeparator = ' to ';
