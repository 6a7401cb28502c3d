// What the operations on users and on credentials share.
import { advise, commandFor, commandLine } from '#model/core/advice.ts';
import { PhotonError } from '#model/core/errors.ts';
import type { Credential } from '#model/core/generated.ts';
import { checkStackName } from '#model/stacks/rules.ts';
import { findJoinTarget } from '#ops/certificates/join-target.ts';
import type { OpContext } from '#ops/core/context.ts';
import { listHostCertificates } from '#ops/ingress/tls.ts';
import { readRecord, readRecords } from '#ops/store/read.ts';
import type { StoreClient } from '#plan/access/access-roles.ts';
import { type Holder, isExpired, isFreshLogin, isOfUser, sourceIdOf } from '#plan/access/credentials.ts';
import type { RoleBinding } from '#plan/access/principal.ts';
import { type AccessRecords, firstCreatorOf, remainsOf, type Withdrawn } from '#plan/access/remaining-access.ts';
import { isValidName } from '#plan/access/users.ts';
import type { Credentials } from '#store/access/credentials.ts';

/** Changes the store's own users with full rights. Callers must check that an admin asks. */
export interface StoreUsers {
  revoke(client: StoreClient): Promise<void>;
}

/** The context of operations on users and credentials. */
export interface CredentialsContext extends OpContext {
  /**
   * A user's store has no access to these records, so they come with the user. `urls`: of the API, first the one in
   * use. `storeUsers`: absent for a store without users.
   */
  logins: {
    credentials: Credentials;
    holder: Holder;
    urls: () => Promise<string[]>;
    storeUsers?: StoreUsers | undefined;
  };
}

/** A token, a session or a passkey, without its secret. */
export interface CredentialSummary {
  id: string;
  /** The actor in the audit log: the name of a user, or `pipeline/NAME`. */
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

/** What a user or a token has created or got with roles that it no longer has, or with a login that has ended. */
export interface RemainingAccess {
  /**
   * The tokens of pipelines that it has created, also through other tokens or with the certificate, and that stay
   * valid.
   */
  tokens: CredentialSummary[];
  /** The pipelines whose tokens have ended with the revoked one. */
  ended_tokens: string[];
  /** The users that it has invited, and that have a login or a valid invitation. */
  users: string[];
  /** The users that had not accepted its invitation yet, and whose links no longer work. */
  ended_invitations: string[];
  /** The name for `cluster store credentials`, if a certificate for the store has the user's name. It stays valid. */
  certificate?: string;
}

export function summaryOf(
  { created_at, created_by, expires_at, id, name, roles, type, user }: Credential,
  holder: Holder,
): CredentialSummary {
  const optional = { ...(name && { name }), ...(created_by && { created_by }), ...(expires_at && { expires_at }) };
  return { id, user, roles, ...optional, created_at, is_current: holder.sources.includes(`${type}/${id}`) };
}

/**
 * Returns the addresses for a link, first the dashboard's host name once it has a certificate. Throws `api_unreachable`
 * if there is none.
 */
export async function dashboardUrls(context: CredentialsContext): Promise<[string, ...string[]]> {
  const host = (await readRecord(context, 'cluster', []))?.dashboard_host;
  const isServed =
    host !== undefined &&
    (await listHostCertificates(context)).some(
      (certificate) => certificate.host === host && certificate.state === 'valid',
    );
  const [url, ...others] = new Set([...(isServed ? [`https://${host}`] : []), ...(await context.logins.urls())]);
  if (url !== undefined) return [url, ...others];
  throw new PhotonError('api_unreachable', 'no controller with an API runs', {
    next: advise`See: ${commandFor('clusterStatus')}`,
  });
}

/** A result with a secret that logs the CLI in. */
export interface WithLoginCommand {
  /** The command for another machine. It has no secret. Absent if no controller runs. */
  login_command?: string;
}

export async function loginCommand(context: OpContext): Promise<WithLoginCommand> {
  try {
    const { caFingerprint, controllers } = await findJoinTarget(context);
    return { login_command: commandLine('login', { url: controllers.join(), fingerprint: `sha256:${caFingerprint}` }) };
  } catch (thrown) {
    if (thrown instanceof PhotonError && thrown.code === 'not_found') return {};
    throw thrown;
  }
}

/** Throws `invalid_argument` unless a user or a token may have this name. */
export function checkName(name: string, kind: 'user' | 'token'): void {
  if (isValidName(name)) return;
  throw new PhotonError('invalid_argument', `${JSON.stringify(name)} can't be the name of a ${kind}`, {
    expected: 'up to 32 lower-case letters, digits, dots, hyphens and underscores, but not anonymous or controller',
  });
}

/**
 * Returns the roles without repetitions. Throws `invalid_argument` for none, too many, or an invalid name of a stack.
 */
export function checkedRoles(roles: readonly RoleBinding[]): RoleBinding[] {
  if (roles.length === 0 || roles.length > 256)
    throw new PhotonError('invalid_argument', `${roles.length} roles are given`, {
      expected: 'from 1 to 256, such as viewer or deployer:shop',
    });
  for (const { stack } of roles) if (stack !== undefined) checkStackName(stack);
  return roles.filter(
    (candidate, at) =>
      roles.findIndex(({ role, stack }) => role === candidate.role && stack === candidate.stack) === at,
  );
}

/**
 * Returns the user from which the caller's access descends. If the caller acts with a token, `tokens` has the ids of
 * the tokens that created it, oldest first, and its own.
 */
export async function lineageOf({
  logins: { credentials, holder },
}: CredentialsContext): Promise<{ creator: string; tokens?: string[] }> {
  const id = sourceIdOf(holder, 'token');
  if (id === undefined) return { creator: holder.user };
  const token = (await credentials.find('token', id))?.record;
  return { creator: (token && firstCreatorOf(token)) ?? holder.user, tokens: [...(token?.created_with ?? []), id] };
}

/**
 * Reads the credentials that have not expired. `ended` has the invitations and pipeline tokens that became invalid
 * because their creator lost its access; `valid` has all others.
 */
export async function readCredentials({
  clock,
  logins: { credentials },
}: CredentialsContext): Promise<Pick<AccessRecords, 'valid' | 'ended'>> {
  const valid: Credential[] = [];
  const ended: Credential[] = [];
  for (const { record } of await credentials.list()) {
    if (isExpired(record, clock.now())) continue;
    const dependsOnCreator = record.type === 'invitation' || (record.type === 'token' && !isOfUser(record));
    if (!dependsOnCreator || (await credentials.current(record))) valid.push(record);
    else ended.push(record);
  }
  return { valid, ended };
}

/**
 * Reports what a user or a token that has just lost access leaves behind: the pipeline tokens, invited users and store
 * certificate that stay valid, and the tokens and invitations that have ended with it.
 */
export async function remainingAccess(context: CredentialsContext, withdrawn: Withdrawn): Promise<RemainingAccess> {
  const { clock, clusterId, logins } = context;
  const [users, credentials] = await Promise.all([logins.credentials.users.list(), readCredentials(context)]);
  // Certificates are read only for a user: the owner of a revoked token may lack the right to read them.
  const listed = 'user' in withdrawn ? await readRecords(context, 'client-certificate') : [];
  const certificates = listed.filter((client) => !isExpired(client, clock.now()));
  const { certificate, ...remains } = remainsOf(withdrawn, { clusterId, users, certificates, ...credentials });
  return {
    tokens: remains.tokens.map((token) => summaryOf(token, logins.holder)),
    ended_tokens: remains.endedTokens.map(({ user }) => user),
    users: remains.users,
    ended_invitations: remains.endedInvitations,
    ...(certificate !== undefined && { certificate }),
  };
}

/** Checks whether the caller has proved its login just now, as `isFreshLogin` defines it. */
export async function hasFreshLogin(credentials: Credentials, holder: Holder, nowMs: number): Promise<boolean> {
  const id = sourceIdOf(holder, 'session');
  const session = id === undefined ? undefined : await credentials.find('session', id);
  return session !== undefined && isFreshLogin(session.record, nowMs);
}

/** Returns the error for a change of a login that `hasFreshLogin` does not allow. */
export function staleLogin(): PhotonError {
  return new PhotonError(
    'api_denied',
    'this change needs a login with your password or passkey in the last 10 minutes',
    {
      next: 'Log in again, and repeat it',
    },
  );
}
