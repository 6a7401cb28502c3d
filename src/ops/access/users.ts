// Invites, lists, changes and disables users.
// Guarantees: only an admin changes a user. No result has a credential, except the link of a new invitation.
import { PhotonError } from '#model/core/errors.ts';
import type { Credential, User } from '#model/core/generated.ts';
import { timestamp } from '#model/core/time.ts';
import { readRecords } from '#ops/store/read.ts';
import { storeUser } from '#plan/access/access-roles.ts';
import { describeRoles, holderOfUser, includesRoles, isExpired, manages, sourceIdOf } from '#plan/access/credentials.ts';
import type { RoleBinding } from '#plan/access/person.ts';
import { type LoginMethod, methodsOf, stateOf, type UserState } from '#plan/access/users.ts';
import {
  checkedRoles,
  checkName,
  type CredentialsContext,
  type CredentialSummary,
  dashboardUrls,
  firstCreator,
  summaryOf,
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
  const [users, credentials] = await Promise.all([context.logins.credentials.users.list(), unexpired(context)]);
  const byLogin = Map.groupBy(credentials, (one) => sourceIdOf(one, 'user'));
  return users.map((user) => {
    const { disabled, invited_by, login_id: login, name, roles } = user;
    const own = (!disabled && byLogin.get(login)) || [];
    return { name, roles, state: stateOf(user, own), methods: methodsOf(login, own), invited_by };
  });
}

export interface InviteOptions {
  name: string;
  /** Needed for a new user. Absent: an existing user keeps the roles. */
  roles?: RoleBinding[] | undefined;
  /** The user exists: ends its password, passkeys, sessions and personal tokens, and enables it. */
  reset?: boolean | undefined;
}

export interface Invitation {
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

/** What a user has created or got with roles that it no longer has, or with a login that has ended. */
export interface RemainingAccess {
  /** The tokens of pipelines that the user has created, also through other tokens or with the certificate. They stay valid. */
  tokens: CredentialSummary[];
  /** The users that have accepted an invitation from this one. They stay. */
  users: string[];
  /** The users that had not accepted it yet. Their links no longer work. */
  ended_invitations: string[];
  /** The name for `store credentials`, if a certificate for the store has the user's name. It stays valid. */
  certificate?: string;
}

/**
 * Invites a user. With the link, which only this result has, the user sets a passkey or a password. Throws `already_exists` for an
 * existing user without `reset`, `not_found` for a new one with it, `invalid_argument`, `conflict` and `api_unreachable`.
 * @role admin, changes, secret
 */
export async function inviteUser(context: CredentialsContext, { name, reset = false, roles }: InviteOptions): Promise<Invitation> {
  const { credentials, holder } = context.logins;
  // The caller's session would end before it has shown the link.
  if (name === holder.user && sourceIdOf(holder, 'user') !== undefined)
    throw new PhotonError('invalid_argument', "you can't invite yourself", {
      next: 'Change your login on the page Account, or ask another admin',
    });
  const [url, ...controllers] = await dashboardUrls(context);
  const inviter = await firstCreator(context);
  const user = await change(context, name, reset ? 'user_reset' : 'user_invited', (before): User => {
    if (before && !reset)
      throw new PhotonError('already_exists', `there is a user ${name} already`, {
        next: `To end its password, passkeys, sessions and personal tokens, and invite it again: photoncloud-ctl user invite ${name} --reset`,
      });
    const { created_at = timestamp(context.clock.now()), roles: kept = [] } = reset ? existing(name, before) : {};
    return { name, roles: checkedRoles(roles ?? kept), login_id: context.random.hex(8), created_at, invited_by: inviter };
  });
  const left = reset && { remaining: await withdraw(context, name, []) };
  const { record, secret } = await credentials.create({
    type: 'invitation',
    id: user.login_id,
    ...holderOfUser(user),
    created_by: holder.user,
  });
  return { name, roles: user.roles, url: `${url}/invitation#${secret}`, controllers, expires_at: record.expires_at ?? '', ...left };
}

/**
 * Replaces the roles of a user, also in its open sessions. Throws `not_found`, `invalid_argument`, and `conflict` for the last admin.
 * @role admin, changes
 */
export async function setUserRoles(
  context: CredentialsContext,
  { name, roles }: { name: string; roles: RoleBinding[] },
): Promise<{ name: string; roles: RoleBinding[]; remaining: RemainingAccess }> {
  const user = await change(context, name, 'user_roles_changed', (before) => ({ ...existing(name, before), roles: checkedRoles(roles) }));
  return { name, roles: user.roles, remaining: await withdraw(context, name, user.roles) };
}

/**
 * Disables a user: ends its password, passkeys, sessions and personal tokens. Only a new invitation enables it again. Throws `not_found`,
 * and `conflict` for the last admin.
 * @role admin, changes
 */
export async function disableUser(context: CredentialsContext, { name }: { name: string }): Promise<RemainingAccess> {
  await change(context, name, 'user_disabled', (before) => ({ ...existing(name, before), disabled: true }));
  return withdraw(context, name, []);
}

/** Deletes a disabled user, whose name is then free. Throws `not_found`, and `conflict` for an enabled one. @role admin, changes */
export async function deleteUser(context: CredentialsContext, { name }: { name: string }): Promise<{ name: string }> {
  await change(context, name, 'user_deleted', (before) => {
    if (existing(name, before).disabled) return undefined;
    throw new PhotonError('conflict', `${name} is not disabled`, { next: `First run: photoncloud-ctl user disable ${name}` });
  });
  return { name };
}

/** Changes a user as `Users.change` does. With direct access to the store, only this function checks the role. */
async function change<U extends User | undefined>(
  { logins: { credentials, holder } }: CredentialsContext,
  name: string,
  action: string,
  decide: (before: User | undefined) => U,
): Promise<U> {
  if (!manages(holder, [{ role: 'admin' }]))
    throw new PhotonError('api_denied', `this needs the role admin, and you are ${describeRoles(holder.roles)}`, {
      next: "Log in as an admin, or run the command as root on a controller's machine",
    });
  checkName(name, 'user');
  return credentials.users.change(name, holder.user, action, decide);
}

/** Ends the open invitations from a user, unless the roles `kept` allow them. Returns the user's other access beyond these roles. */
async function withdraw(context: CredentialsContext, name: string, kept: RoleBinding[]): Promise<RemainingAccess> {
  const { credentials, holder } = context.logins;
  // As `install` names the certificate of the installing user.
  const certificate = name.replaceAll(/[._]+/g, '-');
  const inStore = storeUser(context.clusterId, { kind: 'operator', name: certificate });
  const isBeyond = (creator: string | undefined, roles: RoleBinding[]): boolean =>
    (creator === name || creator === inStore) && !includesRoles(kept, [{ role: 'operator' }, ...roles]);
  const invited = async (): Promise<UserSummary[]> =>
    (await listUsers(context)).filter((one) => one.name !== name && isBeyond(one.invited_by, [{ role: 'admin' }]));
  const names = new Set((await invited()).map((one) => one.name));
  const all = await unexpired(context);
  const invitations = all.filter(({ type, user }) => type === 'invitation' && names.has(user));
  for (const invitation of invitations) await credentials.delete(invitation, holder.user);
  // Read again: a user may have accepted meanwhile.
  const users = (await invited()).filter(({ state }) => state === 'active').map((one) => one.name);
  const tokens = all.filter(
    (one) => one.type === 'token' && one.sources.length === 0 && isBeyond(one.first_creator ?? one.created_by, one.roles),
  );
  const certificates = (await readRecords(context, 'client-certificate')).filter((one) => !isExpired(one, context.clock.now()));
  return {
    tokens: tokens.map((one) => summaryOf(one, holder)),
    users,
    ended_invitations: invitations.map(({ user }) => user).filter((user) => !users.includes(user)),
    ...(certificates.some(({ role, user }) => user === inStore && isBeyond(user, [{ role }])) && { certificate }),
  };
}

function existing(name: string, user: User | undefined): User {
  if (user) return user;
  throw new PhotonError('not_found', `there is no user ${name}`, { next: 'See: photoncloud-ctl user list' });
}

async function unexpired({ clock, logins }: CredentialsContext): Promise<Credential[]> {
  return (await logins.credentials.list()).flatMap(({ record }) => (isExpired(record, clock.now()) ? [] : record));
}
