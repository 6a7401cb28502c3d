// Decides about the names of users and tokens, and about changes of users. Pure.
// Guarantees: a user's name is that of no other actor in the audit log. The cluster keeps an admin.
import type { Credential, User } from '#model/core/generated.ts';
import { sourceIdOf } from './credentials.ts';
import { hasRole, type RoleBinding } from './principal.ts';

/** `expired`: the invitation has expired or ended before it was accepted, or the last passkey was deleted. */
export type UserState = 'active' | 'invited' | 'expired' | 'disabled';

export type LoginMethod = 'password' | 'totp' | 'passkey';

export const maxUsers = 1000;

/**
 * Checks a name for a user or a token. All other actors have a `/` or an `@` in theirs, or one of the reserved names.
 */
export function isValidName(name: string): boolean {
  return /^[a-z0-9][a-z0-9._-]{0,31}$/.test(name) && !['anonymous', 'controller'].includes(name);
}

/** Returns the name of the first admin, from the name of the installing user on the machine. */
export function firstAdminName(systemName = ''): string {
  const name = systemName.toLowerCase().replace(/@.*/, '');
  return isValidName(name) ? name : 'admin';
}

/** Returns the name of the certificate for the store that `install` gives a user. */
export function certificateNameOf(name: string): string {
  return name
    .toLowerCase()
    .replaceAll(/[^a-z0-9]+/g, '-')
    .replaceAll(/^-|-$/g, '');
}

/** Returns a name for a token that none of `taken` has, such as `deployer-shop-2`. */
export function freeTokenName([first]: readonly RoleBinding[], taken: ReadonlySet<string | undefined>): string {
  const base = [first?.role, first?.stack].filter(Boolean).join('-').slice(0, 27);
  let name = base;
  for (let number = 2; taken.has(name); number++) name = `${base}-${number}`;
  return name;
}

/** Returns how a user logs in. `login`: its `login_id`. `credentials`: of any users. */
export function methodsOf(login: string | undefined, credentials: readonly Credential[]): LoginMethod[] {
  const own = credentials.filter((credential) => sourceIdOf(credential, 'user') === login);
  return (['password', 'totp', 'passkey'] as const).filter((method) =>
    own.some(({ password, type }) => (method === 'totp' ? password?.totp !== undefined : type === method)),
  );
}

/** Returns the state of a user. `credentials`: the valid ones, of any users. */
export function stateOf({ disabled, login_id: login }: User, credentials: readonly Credential[]): UserState {
  if (disabled) return 'disabled';
  if (methodsOf(login, credentials).length > 0) return 'active';
  return credentials.some(({ id, type }) => type === 'invitation' && id === login) ? 'invited' : 'expired';
}

/** Checks whether a user exists, is not disabled, and is an admin of the cluster. */
export function isEnabledAdmin(user: User | undefined): boolean {
  return user !== undefined && user.disabled !== true && hasRole(user, 'admin');
}
