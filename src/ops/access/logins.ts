// What the operations on users and on credentials share.
import { PhotonError } from '#model/core/errors.ts';
import type { Credential } from '#model/core/generated.ts';
import { checkStackName } from '#model/stacks/rules.ts';
import type { OpContext } from '#ops/core/context.ts';
import { listHostCertificates } from '#ops/ingress/tls.ts';
import { readRecord } from '#ops/store/read.ts';
import { type Holder, isFreshLogin, sourceIdOf } from '#plan/access/credentials.ts';
import type { RoleBinding } from '#plan/access/person.ts';
import { isValidName } from '#plan/access/users.ts';
import type { Credentials } from '#store/access/credentials.ts';

/** The context of operations on users and credentials. */
export interface CredentialsContext extends OpContext {
  /** A person's store has no access to these records, so they come with the person. `urls`: of the API, first the one in use. */
  logins: { credentials: Credentials; holder: Holder; urls: () => Promise<string[]> };
}

/** A token, a session or a passkey, without its secret. */
export interface CredentialSummary {
  id: string;
  /** The actor in the audit: the name of a user, or `pipeline/NAME`. */
  user: string;
  roles: RoleBinding[];
  /** The name of a token, the device of a passkey, or how a session logged in. */
  name?: string;
  created_at: string;
  created_by?: string;
  /** Absent for a passkey. */
  expires_at?: string;
  /** The caller has logged in with it. */
  is_current: boolean;
}

export function summaryOf(
  { created_at, created_by, expires_at, id, name, roles, type, user }: Credential,
  holder: Holder,
): CredentialSummary {
  const optional = { ...(name && { name }), ...(created_by && { created_by }), ...(expires_at && { expires_at }) };
  return { id, user, roles, ...optional, created_at, is_current: holder.sources.includes(`${type}/${id}`) };
}

/** Returns the addresses for a link, first the dashboard's host name once it has a certificate. Throws `api_unreachable` if there is none. */
export async function dashboardUrls(context: CredentialsContext): Promise<[string, ...string[]]> {
  const host = (await readRecord(context, 'cluster', []))?.dashboard_host;
  const isServed = host !== undefined && (await listHostCertificates(context)).some((one) => one.host === host && one.state === 'valid');
  const [url, ...others] = new Set([...(isServed ? [`https://${host}`] : []), ...(await context.logins.urls())]);
  if (url !== undefined) return [url, ...others];
  throw new PhotonError('api_unreachable', 'no controller with an API runs', { next: 'See: photoncloud-ctl status' });
}

/** Throws `invalid_argument` unless a user or a token may have this name. */
export function checkName(name: string, of: 'user' | 'token'): void {
  if (isValidName(name)) return;
  throw new PhotonError('invalid_argument', `${JSON.stringify(name)} can't be the name of a ${of}`, {
    expected: 'up to 32 lower-case letters, digits, dots, hyphens and underscores, but not anonymous or controller',
  });
}

/** Returns the roles without repetitions. Throws `invalid_argument` for none, too many, or an invalid name of a stack. */
export function checkedRoles(roles: readonly RoleBinding[]): RoleBinding[] {
  if (roles.length === 0 || roles.length > 256)
    throw new PhotonError('invalid_argument', `${roles.length} roles are given`, {
      expected: 'from 1 to 256, such as viewer or deployer:shop',
    });
  for (const { stack } of roles) if (stack !== undefined) checkStackName(stack);
  return roles.filter((one, at) => roles.findIndex(({ role, stack }) => role === one.role && stack === one.stack) === at);
}

/** Returns the caller's name; for a token, the name of the user at the start of the chain of tokens that has created it. */
export async function firstCreator({ logins: { credentials, holder } }: CredentialsContext): Promise<string> {
  const id = sourceIdOf(holder, 'token');
  const token = id === undefined ? undefined : (await credentials.find('token', id))?.record;
  return token?.first_creator ?? token?.created_by ?? holder.user;
}

/** Checks whether the caller has proved its login just now, as `isFreshLogin` defines it. */
export async function hasFreshLogin(credentials: Credentials, holder: Holder, nowMs: number): Promise<boolean> {
  const id = sourceIdOf(holder, 'session');
  const session = id === undefined ? undefined : await credentials.find('session', id);
  return session !== undefined && isFreshLogin(session.record, nowMs);
}

/** Returns the error for a change of a login that `hasFreshLogin` does not allow. */
export function staleLogin(): PhotonError {
  return new PhotonError('api_denied', 'this change needs a login with your password or passkey in the last 10 minutes', {
    next: 'Log in again, and repeat it',
  });
}
