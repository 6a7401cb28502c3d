// Users, roles and permissions, as in etcd's API.
// Guarantees: permissions are checked for every key and range that a request touches; passwords are stored only as
// scrypt hashes; a token ends when it expires, when its user is deleted or changes the password, and when the process
// ends.
import { randomBytes, scrypt, scryptSync, timingSafeEqual } from 'node:crypto';
import { promisify } from 'node:util';
import PQueue from 'p-queue';
import { refused } from '#chainfire/data/errors.ts';
import { encoded } from '#chainfire/wire/protobuf.ts';
import { Permission, permissionTypes } from '#chainfire/wire/etcd.ts';
import type { Data } from '#chainfire/data/database.ts';
import { maxKeyBytes } from '#chainfire/data/records.ts';
import { below, covers, everything, holds, type KeyRange, keyRange } from '#chainfire/data/range.ts';
import { clusterIn, clusterPrefix } from '#model/core/keys.ts';

const root = 'root';
const tokenMs = 300_000;
const hashLength = 32;

interface User {
  /** Absent if the user can log in only with a certificate. */
  password?: { salt: string; hash: string };
  roles: string[];
}
interface Role {
  /** Each is a Permission, encoded and then in base64. */
  permissions: string[];
}

const userKey = (name: string): Buffer => Buffer.from(`user/${name}`);
const roleKey = (name: string): Buffer => Buffer.from(`role/${name}`);
const enabledKey = Buffer.from('enabled');
const revisionKey = Buffer.from('revision');

const scryptAsync = promisify<string, string, number, Buffer>(scrypt);

export type Access = 'read' | 'write';

/** The sender of a request: a user with permissions, or any client while authentication is disabled. */
export interface Actor {
  name: string;
  may(access: Access, range: KeyRange): boolean;
  /** All keys around this one that the sender may read or write; undefined if not even this one. */
  rangeAround(access: Access, key: Buffer): KeyRange | undefined;
  isRoot: boolean;
  /**
   * Whether the sender may write all keys of a cluster, as its controllers and operators: it may also use the last part
   * of the quota.
   */
  isManager: boolean;
}

export class Users {
  readonly #data: Pick<Data, 'auth'>;
  readonly #now: () => number;
  readonly #tokens = new Map<string, { user: string; until: number }>();
  /** A cache of users' permissions, cleared when a user, a role or a permission changes. */
  readonly #actors = new Map<string, Actor>();
  /**
   * Passwords are checked one at a time: each check takes about 50 ms of a core, which other requests of this process
   * need too.
   */
  readonly #tries = new PQueue({ concurrency: 1 });

  constructor(data: Pick<Data, 'auth'>, now: () => number) {
    this.#data = data;
    this.#now = now;
  }

  /** Forgets the cached permissions. Call it after a write was rolled back. */
  reload(): void {
    this.#actors.clear();
  }

  get enabled(): boolean {
    return this.#data.auth.get(enabledKey)?.[0] === 1;
  }

  /** Counts the changes of users, roles and permissions. */
  get revision(): number {
    return this.#data.auth.get(revisionKey)?.readUInt32BE() ?? 1;
  }

  // ---------------------------------------------------------------- the sender's permissions

  /**
   * Returns the caller's user, with its permissions. `names` are the names in the client's certificate. Throws if
   * neither the token nor a name identifies a user.
   */
  actor(token: string | undefined, names: readonly string[]): Actor {
    if (!this.enabled) return unrestricted;
    const name = token === undefined ? names.find((name) => this.#data.auth.get(userKey(name))) : this.#useToken(token);
    if (name === undefined) throw refused(token === undefined ? 'user_empty' : 'invalid_token');
    return this.actorNamed(name);
  }

  /** Returns a user with its permissions, which are cached. Throws if the user no longer exists. */
  actorNamed(name: string): Actor {
    if (!this.enabled) return unrestricted;
    const known = this.#actors.get(name) ?? this.#actorOf(name);
    this.#actors.set(name, known);
    return known;
  }

  /** Returns the user of a token, and extends the token's life. Returns undefined if it is unknown or has expired. */
  #useToken(token: string): string | undefined {
    const found = this.#tokens.get(token);
    const now = this.#now();
    if (!found || found.until < now) return undefined;
    found.until = now + tokenMs;
    return found.user;
  }

  /** Returns a user's permissions, merged from those of its roles. */
  #actorOf(name: string): Actor {
    const { roles } = this.#requireUser(name);
    const isRoot = roles.includes(root);
    const granted = roles.flatMap((role) => this.permissionsOf(role));
    const ranges = (access: Access): KeyRange[] => {
      const oppositeType = access === 'read' ? permissionTypes.write : permissionTypes.read;
      return mergeRanges(
        granted.flatMap((permission) =>
          permission.permType === oppositeType ? [] : (keyRange(permission.key, permission.range_end) ?? []),
        ),
      );
    };
    const allowed = { read: ranges('read'), write: ranges('write') };
    const isManager = isRoot || allowed.write.some(hasCluster);
    return {
      name,
      isRoot,
      isManager,
      may: (access, range) => isRoot || allowed[access].some((candidate) => covers(candidate, range)),
      rangeAround: (access, key) => (isRoot ? everything : allowed[access].find((range) => holds(range, key))),
    };
  }

  /** Checks a user's password, and returns a new token. Throws `auth_failed`. Also removes the expired tokens. */
  async authenticate(name: string, password: string): Promise<string> {
    if (!this.enabled) throw refused('auth_not_enabled');
    // Clients ask with this name whether authentication is on. No user has it, so a fast refusal reveals nothing.
    if (name === '') throw refused('auth_failed');

    const passwordOf = (): User['password'] => (this.#read(userKey(name)) as User | undefined)?.password;
    const stored = passwordOf();
    const hash = await this.#tries.add(() => scryptAsync(password, stored?.salt ?? '', hashLength));
    if (!stored || !timingSafeEqual(hash, Buffer.from(stored.hash, 'base64'))) throw refused('auth_failed');
    // The password may have changed in the meantime.
    if (passwordOf()?.hash !== stored.hash) throw refused('auth_failed');
    const token = randomBytes(24).toString('base64url');
    for (const [issued, { until }] of this.#tokens) if (until < this.#now()) this.#tokens.delete(issued);
    this.#tokens.set(token, { user: name, until: this.#now() + tokenMs });
    return token;
  }

  // ---------------------------------------------------------------- within a write transaction

  enable(): void {
    if (this.enabled) return;
    const found = this.#read(userKey(root)) as User | undefined;
    if (!found) throw refused('no_root_user');
    if (!found.roles.includes(root)) throw refused('no_root_role');
    this.#writeOrDelete(enabledKey, Buffer.from([1]));
  }

  disable(): void {
    if (this.enabled) this.#writeOrDelete(enabledKey, Buffer.from([0]));
    this.#tokens.clear();
  }

  addUser(name: string, password: string | undefined): void {
    if (name === '') throw refused('user_empty');
    if (this.#read(userKey(name))) throw refused('user_exists');
    this.#write(userKey(name), {
      ...(password !== undefined && { password: hashed(password) }),
      roles: [],
    } satisfies User);
  }

  deleteUser(name: string): void {
    if (this.enabled && name === root) throw refused('invalid_auth_management');
    this.#requireUser(name);
    this.#writeOrDelete(userKey(name), undefined);
    this.#revokeTokensOf(name);
  }

  changePassword(name: string, password: string): void {
    const user = this.#requireUser(name);
    // A user that was added without a password never gets one.
    this.#write(userKey(name), { ...user, ...(user.password && { password: hashed(password) }) });
    this.#revokeTokensOf(name);
  }

  grantRole(name: string, role: string): void {
    const user = this.#requireUser(name);
    if (role !== root) this.#requireRole(role);
    if (!user.roles.includes(role)) this.#write(userKey(name), { ...user, roles: [...user.roles, role].sort() });
  }

  revokeRole(name: string, role: string): void {
    if (this.enabled && name === root && role === root) throw refused('invalid_auth_management');
    const user = this.#requireUser(name);
    if (!user.roles.includes(role)) throw refused('role_not_granted');
    this.#write(userKey(name), { ...user, roles: user.roles.filter((candidate) => candidate !== role) });
  }

  addRole(name: string): void {
    if (name === '') throw refused('role_empty');
    if (this.#read(roleKey(name))) throw refused('role_exists');
    this.#write(roleKey(name), { permissions: [] } satisfies Role);
  }

  deleteRole(name: string): void {
    if (this.enabled && name === root) throw refused('invalid_auth_management');
    this.#requireRole(name);
    this.#writeOrDelete(roleKey(name), undefined);
    for (const user of this.users()) {
      const record = this.#requireUser(user);
      if (record.roles.includes(name))
        this.#write(userKey(user), { ...record, roles: record.roles.filter((role) => role !== name) });
    }
  }

  /** Adds a permission to a role, in place of any previous one for the same range. */
  grantPermission(role: string, permission: Permission | undefined): void {
    if (!permission) throw refused('permission_not_given');
    this.#requireRole(role);
    const others = this.permissionsOf(role).filter((candidate) => !isSameRange(candidate, permission));
    this.#writePermissions(role, [...others, permission]);
  }

  revokePermission(role: string, range: { key: Buffer; range_end: Buffer }): void {
    this.#requireRole(role);
    const before = this.permissionsOf(role);
    const after = before.filter((permission) => !isSameRange(permission, range));
    if (after.length === before.length) throw refused('permission_not_granted');
    this.#writePermissions(role, after);
  }

  // ---------------------------------------------------------------- reading

  users(): string[] {
    return this.#names('user/');
  }

  roles(): string[] {
    return this.#names('role/');
  }

  rolesOf(user: string): string[] {
    return this.#requireUser(user).roles;
  }

  permissionsOf(role: string): Permission[] {
    return this.#requireRole(role).permissions.map((text) => Permission.decode(Buffer.from(text, 'base64')));
  }

  #names(prefix: string): string[] {
    const { from: start, to: end } = below(prefix);
    return [...this.#data.auth.getKeys({ start, ...(end && { end }) })].map((key) =>
      key.toString().slice(prefix.length),
    );
  }

  #requireUser(name: string): User {
    const found = this.#read(userKey(name)) as User | undefined;
    if (!found) throw refused('user_not_found');
    return found;
  }

  #requireRole(name: string): Role {
    const found = this.#read(roleKey(name)) as Role | undefined;
    if (found) return found;
    if (name === root) return { permissions: [] };
    throw refused('role_not_found');
  }

  #read(key: Buffer): unknown {
    const found = key.length > maxKeyBytes ? undefined : this.#data.auth.get(key);
    return found && JSON.parse(found.toString());
  }

  #write(key: Buffer, record: User | Role): void {
    this.#writeOrDelete(key, Buffer.from(JSON.stringify(record)));
  }

  #writePermissions(role: string, permissions: readonly Permission[]): void {
    const sorted = [...permissions].sort(
      (left, right) => left.key.compare(right.key) || left.range_end.compare(right.range_end),
    );
    this.#write(roleKey(role), {
      permissions: sorted.map((permission) => encoded(Permission, permission).toString('base64')),
    });
  }

  /** Writes a key, or deletes it if there is no value. Raises the auth revision, and clears the cached permissions. */
  #writeOrDelete(key: Buffer, value: Buffer | undefined): void {
    if (key.length > maxKeyBytes) throw refused('key_too_long');
    void (value ? this.#data.auth.put(key, value) : this.#data.auth.remove(key));
    const revision = Buffer.alloc(4);
    revision.writeUInt32BE(this.revision + 1);
    void this.#data.auth.put(revisionKey, revision);
    this.#actors.clear();
  }

  #revokeTokensOf(name: string): void {
    for (const [token, { user }] of this.#tokens) if (user === name) this.#tokens.delete(token);
  }
}

const unrestricted: Actor = { name: '', isRoot: true, isManager: true, may: () => true, rangeAround: () => everything };

/**
 * Checks whether the range contains all keys of the cluster in which it begins. If it begins before all clusters, it
 * contains all of them or none, so the made-up name `any` serves as the test.
 */
const hasCluster = (range: KeyRange): boolean =>
  covers(range, below(clusterPrefix(clusterIn(range.from.toString()) ?? 'any')));

function hashed(password: string): { salt: string; hash: string } {
  const salt = randomBytes(16).toString('base64');
  return { salt, hash: scryptSync(password, salt, hashLength).toString('base64') };
}

const isSameRange = (left: { key: Buffer; range_end: Buffer }, right: { key: Buffer; range_end: Buffer }): boolean =>
  left.key.equals(right.key) && left.range_end.equals(right.range_end);

/** Merges adjacent ranges: a request may span several granted ranges. */
function mergeRanges(ranges: KeyRange[]): KeyRange[] {
  const all: KeyRange[] = [];
  for (const range of ranges.sort((left, right) => left.from.compare(right.from))) {
    const last = all.at(-1);
    if (!last || (last.to && last.to.compare(range.from) < 0)) all.push({ ...range });
    else if (last.to && (!range.to || last.to.compare(range.to) < 0)) last.to = range.to;
  }
  return all;
}
