// Invites, lists, changes and disables users.
// Guarantees: only an admin changes a user. No result has a credential, except the link of a new invitation.
import { advise, commandFor } from '#model/core/advice.ts';
import { PhotonError } from '#model/core/errors.ts';
import type { User } from '#model/core/generated.ts';
import { timestamp } from '#model/core/time.ts';
import { type EndedDevices, readDevicesOf } from '#ops/network/devices.ts';
import { revokeStoreCertificates } from '#ops/certificates/store-users.ts';
import { storeUser } from '#plan/access/access-roles.ts';
import {
  boundToInviter,
  describeRoles,
  holderOfUser,
  includesRoles,
  isOfUser,
  manages,
  sourceIdOf,
} from '#plan/access/credentials.ts';
import type { RoleBinding } from '#plan/access/principal.ts';
import { type LoginMethod, methodsOf, stateOf, type UserState } from '#plan/access/users.ts';
import { authorityLifetimeMs } from '#plan/certificates/lifetime.ts';
import { deleteEndedDevices } from '#store/access/devices.ts';
import {
  checkedRoles,
  checkName,
  type CredentialsContext,
  dashboardUrls,
  lineageOf,
  loginCommand,
  type WithLoginCommand,
  readCredentials,
  type RemainingAccess,
  remainingAccess,
} from './logins.ts';

export interface UserSummary {
  name: string;
  roles: RoleBinding[];
  state: UserState;
  methods: LoginMethod[];
  invited_by: string;
}

/** Lists the users by name. @role operator */
export async function listUsers(context: CredentialsContext): Promise<UserSummary[]> {
  const [users, { valid }] = await Promise.all([context.logins.credentials.users.list(), readCredentials(context)]);
  const byLogin = Map.groupBy(valid, (credential) => sourceIdOf(credential, 'user'));
  return users.map((user) => {
    const { disabled, invited_by, login_id: loginId, name, roles } = user;
    const userCredentials = (!disabled && byLogin.get(loginId)) || [];
    return {
      name,
      roles,
      state: stateOf(user, userCredentials),
      methods: methodsOf(loginId, userCredentials),
      invited_by,
    };
  });
}

export interface InviteOptions {
  name: string;
  /** Needed for a new user. Absent: an existing user keeps the roles. */
  roles?: RoleBinding[] | undefined;
  /** The user exists: ends its password, passkeys, sessions, personal tokens and devices, and enables it. */
  reset?: boolean | undefined;
}

export interface Invitation extends WithLoginCommand, EndedDevices {
  name: string;
  roles: RoleBinding[];
  /** Works once. */
  url: string;
  /** The other addresses at which it works. */
  controllers: string[];
  expires_at: string;
  /** After a reset: what the previous login has left. */
  remaining?: RemainingAccess;
}

/**
 * Invites a user. With the link, which only this result has, the user sets a passkey or a password. The link ends if
 * the caller loses the role, or the token or certificate that it acts with. Throws `already_exists` for an existing
 * user without `reset`, `not_found` for a new one with it, `invalid_argument`, `conflict` and `api_unreachable`.
 * @role admin, changes, secret
 */
export async function inviteUser(
  context: CredentialsContext,
  { name, reset = false, roles }: InviteOptions,
): Promise<Invitation> {
  const { credentials, holder } = context.logins;
  // The caller's session would end before it has shown the link.
  if (name === holder.user && isOfUser(holder))
    throw new PhotonError('invalid_argument', "you can't invite yourself", {
      next: 'Change your login on the page Account, or ask another admin',
    });
  const [url, ...controllers] = await dashboardUrls(context);
  const { creator, tokens } = await lineageOf(context);
  const loginCommandField = await loginCommand(context);
  const inviter = { invited_by: creator, ...(tokens && { invited_with: tokens }) };
  const devices = reset && (await readDevicesOf(context, name));
  const user = await changeUser(context, name, reset ? 'user_reset' : 'user_invited', (before): User => {
    if (before && !reset)
      throw new PhotonError('already_exists', `there is a user ${name} already`, {
        next: advise`To end its password, passkeys, sessions and personal tokens, and invite it again: ${commandFor('inviteUser', { name, reset: true })}`,
      });
    const { created_at = timestamp(context.clock.now()), roles: previousRoles = [] } = reset
      ? requireUser(name, before)
      : {};
    return {
      name,
      roles: checkedRoles(roles ?? previousRoles),
      login_id: context.random.hex(8),
      created_at,
      ...inviter,
    };
  });
  if (reset) await deleteEndedDevices(context, holder.user);
  const remainingField = reset && { remaining: await remainingAccess(context, { user: name, kept: [] }) };
  const { record, secret } = await credentials.create({
    type: 'invitation',
    id: user.login_id,
    ...holderOfUser(user),
    ...boundToInviter(holder),
    created_by: holder.user,
  });
  return {
    name,
    roles: user.roles,
    url: `${url}/invitation#${secret}`,
    controllers,
    expires_at: record.expires_at ?? '',
    ...loginCommandField,
    ...remainingField,
    ...devices,
  };
}

/**
 * Replaces the roles of a user, also in its open sessions. Throws `not_found`, `invalid_argument`, and `conflict` for
 * the last admin.
 * @role admin, changes
 */
export async function setUserRoles(
  context: CredentialsContext,
  { name, roles }: { name: string; roles: RoleBinding[] },
): Promise<{ name: string; roles: RoleBinding[]; remaining: RemainingAccess }> {
  const { credentials } = context.logins;
  // The role would revive the invitations that an interrupted demotion has left.
  if (includesRoles(roles, [{ role: 'admin' }])) await credentials.deleteEnded();
  const user = await changeUser(context, name, 'user_roles_changed', (before) => ({
    ...requireUser(name, before),
    roles: checkedRoles(roles),
  }));
  const remaining = await remainingAccess(context, { user: name, kept: user.roles });
  await credentials.deleteEnded();
  return { name, roles: user.roles, remaining };
}

export interface RemoveOptions {
  name: string;
  /** Also revokes the pipeline tokens that the user has created, and its certificate for the store. */
  revokeCreated?: boolean | undefined;
}

/** What a user has left. */
export interface RemovedUser extends RemainingAccess {
  /** The name of the certificate for the store that `revokeCreated` has revoked. */
  revoked_certificate?: string;
}

/**
 * Disables a user: ends its password, passkeys, sessions, personal tokens and devices. Only a new invitation enables it
 * again. Throws `not_found`, and `conflict` for the last admin.
 * @role admin, changes
 */
export async function disableUser(
  context: CredentialsContext,
  options: RemoveOptions,
): Promise<RemovedUser & EndedDevices> {
  const { name } = options;
  const devices = await readDevicesOf(context, name);
  await changeUser(context, name, 'user_disabled', (before) => ({ ...requireUser(name, before), disabled: true }));
  await deleteEndedDevices(context, context.logins.holder.user);
  return { ...(await settleCreated(context, options)), ...devices };
}

/**
 * Deletes a disabled user, whose name is then free. `revokeCreated` also works for a user that is deleted already.
 * Throws `not_found`, and `conflict` for an enabled one.
 * @role admin, changes
 */
export async function deleteUser(
  context: CredentialsContext,
  options: RemoveOptions,
): Promise<RemovedUser & { name: string }> {
  const { name } = options;
  checkAdmin(context);
  checkName(name, 'user');
  const isDeleted = !(await context.logins.credentials.users.find(name));
  const { certificate, tokens } = await remainingAccess(context, { user: name, kept: [] });
  const revokesOnly = isDeleted && options.revokeCreated && (certificate !== undefined || tokens.length > 0);

  if (!revokesOnly)
    await changeUser(context, name, 'user_deleted', (before) => {
      if (requireUser(name, before).disabled) return undefined;
      throw new PhotonError('conflict', `${name} is not disabled`, {
        next: advise`First run: ${commandFor('disableUser', { name })}`,
      });
    });
  return { name, ...(await settleCreated(context, options)) };
}

/** Returns the access that a user without a login has left. With `revokeCreated`, first revokes what it can. */
async function settleCreated(
  context: CredentialsContext,
  { name, revokeCreated }: RemoveOptions,
): Promise<RemovedUser> {
  const readRemaining = () => remainingAccess(context, { user: name, kept: [] });
  const { certificate, ...remaining } = await readRemaining();
  if (!revokeCreated) return { ...remaining, ...(certificate !== undefined && { certificate }) };

  // The certificate comes first, because it can create further tokens.
  if (certificate !== undefined) await revokeCertificate(context, certificate);
  const { tokens, ...others } = await readRemaining();
  const ids = tokens.map(({ id }) => id);
  await revokeTokens(context, ids);
  return {
    ...others,
    tokens: [],
    ended_tokens: tokens.map(({ user }) => user),
    ...(certificate !== undefined && { revoked_certificate: certificate }),
  };
}

async function revokeCertificate(context: CredentialsContext, name: string): Promise<void> {
  const client = { kind: 'operator', name } as const;
  // etcd checks no revocation, so its user must be deleted.
  await context.logins.storeUsers?.revoke(client);
  const lastExpiryMs = context.clock.now() + authorityLifetimeMs;
  await revokeStoreCertificates(context, storeUser(context.clusterId, client), lastExpiryMs);
}

/** Revokes tokens. One that the caller's own access depends on comes last, and takes its descendants with it. */
async function revokeTokens(context: CredentialsContext, ids: readonly string[]): Promise<void> {
  const { credentials, holder } = context.logins;
  const { tokens: lineage = [] } = await lineageOf(context);
  const unrelated = ids.filter((id) => !lineage.includes(id));
  const oldestOwn = lineage.filter((id) => ids.includes(id)).slice(0, 1);
  for (const id of [...unrelated, ...oldestOwn]) await credentials.delete({ type: 'token', id }, holder.user);
}

/**
 * Writes the record that `decide` returns for a user, or deletes it for undefined, with `action` in the audit log.
 * Throws unless the caller is an admin: with direct access to the store, nothing else checks that.
 */
async function changeUser<U extends User | undefined>(
  context: CredentialsContext,
  name: string,
  action: string,
  decide: (before: User | undefined) => U,
): Promise<U> {
  const { credentials, holder } = context.logins;
  checkAdmin(context);
  checkName(name, 'user');
  return credentials.users.change(name, holder.user, action, decide);
}

function checkAdmin({ logins: { holder } }: CredentialsContext): void {
  if (manages(holder, [{ role: 'admin' }])) return;
  throw new PhotonError('api_denied', `this needs the role admin, and you are ${describeRoles(holder.roles)}`, {
    next: "Log in as an admin, or run the command as root on a controller's machine",
  });
}

function requireUser(name: string, user: User | undefined): User {
  if (user) return user;
  throw new PhotonError('not_found', `there is no user ${name}`, { next: advise`See: ${commandFor('listUsers')}` });
}
