// Creates, lists and ends API tokens, sessions, login links and passkeys.
// Guarantees: a user sees and ends only the own ones, and an operator of the cluster those without more roles. No
// result has a hash.
import { advise, commandFor } from '#model/core/advice.ts';
import { PhotonError } from '#model/core/errors.ts';
import type { Credential } from '#model/core/generated.ts';
import type { UserRole, RoleBinding } from '#plan/access/principal.ts';
import {
  boundToPipeline,
  credentialRules,
  type CredentialType,
  describeRoles,
  type Holder,
  includesRoles,
  isOfUser,
  liveTokens,
  manages,
  owns,
  sourceIdOf,
  tokenRefusal,
} from '#plan/access/credentials.ts';
import { freeTokenName, methodsOf } from '#plan/access/users.ts';
import type { NewCredential } from '#store/access/credentials.ts';
import {
  checkedRoles,
  checkName,
  type CredentialsContext,
  type CredentialSummary,
  dashboardUrls,
  hasFreshLogin,
  lineageOf,
  loginCommand,
  type RemainingAccess,
  remainingAccess,
  staleLogin,
  summaryOf,
  type WithLoginCommand,
} from './logins.ts';

export interface ApiTokenOptions {
  role: UserRole;
  /** Absent or empty: the role holds for the whole cluster. */
  stacks?: string[] | undefined;
  /** How long the token is valid; at most a year. */
  ttlMs: number;
  /** Its name in the audit log and in lists; by default made from its role. */
  name?: string | undefined;
}

export interface PersonalTokenOptions extends Omit<ApiTokenOptions, 'role'> {
  /** Absent: the roles that the user has now. */
  role?: UserRole | undefined;
}

type NewToken = CredentialSummary & WithLoginCommand & { token: string };

export interface NewPipelineToken extends NewToken {
  /** The id of the pipeline's token that has created it, and whose revocation ends it. */
  ends_with?: string;
}

/**
 * Creates the token of a pipeline, which acts as `pipeline/NAME`. Only this result has the secret. The token outlives
 * its creator's login, so it needs an operator. If the token of a pipeline creates it, it ends with that one. Throws
 * `invalid_argument`, `api_denied`, `already_exists`.
 * @role operator, changes, secret
 */
export async function createApiToken(context: CredentialsContext, options: ApiTokenOptions): Promise<NewPipelineToken> {
  const roles = rolesIn(options.role, options.stacks);
  const { holder } = context.logins;
  const refusal = tokenRefusal(holder, roles);
  if (refusal !== undefined) throw new PhotonError('api_denied', refusal);
  const { creator: firstCreator, tokens: ancestorTokens } = await lineageOf(context);
  const fields = {
    roles,
    ...boundToPipeline(holder),
    first_creator: firstCreator,
    ...(ancestorTokens && { created_with: ancestorTokens }),
  };
  const parentTokenId = sourceIdOf(fields, 'token');
  return {
    ...(await createToken(context, options, (name) => `pipeline/${name}`, fields)),
    ...(parentTokenId && { ends_with: parentTokenId }),
  };
}

/**
 * Creates a token that acts as the calling user. It never exceeds that user's present roles, and ends with the user's
 * login. Only this result has the secret. Throws as `createApiToken`, and `unsupported` if the caller is no user.
 * @role viewer for stacks, changes, secret
 */
export async function createPersonalToken(
  context: CredentialsContext,
  options: PersonalTokenOptions,
): Promise<NewToken> {
  const { holder } = context.logins;
  const loginId = sourceIdOf(holder, 'user');
  if (loginId === undefined)
    throw new PhotonError('unsupported', `only an invited user has personal tokens, and you are ${holder.user}`, {
      next: advise`To log a laptop in as a user: ${commandFor('login', { url: 'URL', user: 'NAME' })}. For a token that belongs to no user, use --role instead of --personal`,
    });
  // A stolen token could otherwise create one that outlives its own revocation.
  if (sourceIdOf(holder, 'token') !== undefined)
    throw new PhotonError('api_denied', 'a token may not create a personal token', {
      next: 'Log in with your password or passkey',
    });
  if (options.role === undefined && options.stacks?.length)
    throw new PhotonError('invalid_argument', 'a token for a stack needs a role', { where: '--role' });
  const roles = options.role === undefined ? holder.roles : rolesIn(options.role, options.stacks);
  if (!includesRoles(holder.roles, roles))
    throw new PhotonError(
      'api_denied',
      `this token would be ${describeRoles(roles)}, and you are ${describeRoles(holder.roles)}`,
    );
  return createToken(context, options, () => holder.user, { roles, sources: [`user/${loginId}`] });
}

function rolesIn(role: UserRole, stacks: readonly string[] = []): RoleBinding[] {
  return checkedRoles(stacks.length === 0 ? [{ role }] : stacks.map((stack) => ({ role, stack })));
}

/**
 * Creates a token, and returns it with its secret. `actorOf` returns the name in the audit log for the name of a token.
 * No two tokens of one actor have the same name.
 */
async function createToken(
  context: CredentialsContext,
  options: PersonalTokenOptions,
  actorOf: (name: string) => string,
  fields: Omit<NewCredential, 'type' | 'user'>,
): Promise<NewToken> {
  const { credentials, holder } = context.logins;
  const { name: requestedName, ttlMs } = options;
  if (!(ttlMs >= 1000 && ttlMs <= credentialRules.token.lifetimeMs))
    throw new PhotonError('invalid_argument', `a token can't be valid for ${ttlMs} ms`, {
      where: '--ttl',
      expected: 'from 1s to 365d',
    });
  const readTokensOldestFirst = async (): Promise<Credential[]> => {
    const all = (await credentials.list('token'))
      .sort((a, b) => a.modRevision - b.modRevision)
      .map(({ record }) => record);
    return liveTokens(all, context.clock.now()).filter((token) => token.user === actorOf(token.name ?? ''));
  };
  const takenNames = new Set((await readTokensOldestFirst()).map((credential) => credential.name));
  const name = requestedName ?? freeTokenName(fields.roles, takenNames);
  checkName(name, 'token');
  if (takenNames.has(name))
    throw new PhotonError('already_exists', `there is a token ${name} already`, {
      next: 'Choose another name, or revoke that token',
    });
  const loginCommandField = await loginCommand(context);
  const names = { user: actorOf(name), name, created_by: holder.user };
  const { record, secret } = await credentials.create({ type: 'token', ...fields, ...names, lifetimeMs: ttlMs });
  // Of concurrent requests for one name, the oldest token wins.
  if ((await readTokensOldestFirst()).find((credential) => credential.name === name)?.id === record.id)
    return { ...summaryOf(record, holder), ...loginCommandField, token: secret };
  // Another request has taken the name meanwhile: a transaction can't guard a list.
  await credentials.delete(record, holder.user);
  return createToken(context, options, actorOf, fields);
}

/** Lists the API tokens that the caller may see. @role viewer for stacks */
export function listApiTokens(context: CredentialsContext): Promise<CredentialSummary[]> {
  return listCredentials(context, 'token');
}

/**
 * Revokes an API token, by its id or its name. That also ends its open requests, its sessions and its open invitations;
 * for a pipeline's token, also the tokens that it has created. Throws `not_found`, `api_denied`, and `invalid_argument`
 * if several tokens have the name.
 * @role viewer for stacks, changes
 */
export async function revokeApiToken(
  context: CredentialsContext,
  { id }: { id: string },
): Promise<CredentialSummary & { remaining: RemainingAccess }> {
  // A name that looks like an id must not divert the revocation of another token.
  const named = isId(id)
    ? []
    : (await listCredentials(context, 'token')).filter(
        ({ name, user }) => id === name || (id === user && user === `pipeline/${name}`),
      );
  if (named.length > 1)
    throw new PhotonError('invalid_argument', `${named.length} tokens have the name ${id}; none was revoked`, {
      expected: `one of ${named.map((credential) => `${credential.id} (${credential.user})`).join(', ')}`,
    });
  const revoked = await deleteCredential(context, 'token', named[0]?.id ?? id);
  return { ...revoked, remaining: await remainingAccess(context, { token: revoked.id }) };
}

/** Lists the sessions that the caller may see. @role viewer for stacks */
export function listSessions(context: CredentialsContext): Promise<CredentialSummary[]> {
  return listCredentials(context, 'session');
}

/**
 * Ends a session, its open requests, and the sessions from its links. Throws `not_found` and `api_denied`.
 * @role viewer for stacks, changes
 */
export function endSession(context: CredentialsContext, { id }: { id: string }): Promise<CredentialSummary> {
  return deleteCredential(context, 'session', id);
}

/** Lists the passkeys that the caller may see. @role viewer for stacks */
export function listPasskeys(context: CredentialsContext): Promise<CredentialSummary[]> {
  return listCredentials(context, 'passkey');
}

/**
 * Deletes a passkey. Also ends the sessions that came from it. A user's own needs a login in the last 10 minutes.
 * Throws `not_found` and `api_denied`, and `conflict` for the caller's last way to log in.
 * @role viewer for stacks, changes
 */
export function deletePasskey(context: CredentialsContext, { id }: { id: string }): Promise<CredentialSummary> {
  return deleteCredential(context, 'passkey', id);
}

/**
 * Creates a link that logs a browser in once, with the caller's roles. `controllers`: the other addresses at which it
 * works.
 * Throws `api_unreachable` if no controller runs.
 * @role viewer for stacks, changes, secret
 */
export async function createLoginLink(
  context: CredentialsContext,
): Promise<{ url: string; controllers: string[]; expires_at: string }> {
  const { credentials, holder } = context.logins;
  const [url, ...controllers] = await dashboardUrls(context);
  const { record, secret } = await credentials.create({ type: 'link', ...holder });
  // A browser sends the fragment to no server, and in no Referer.
  return { url: `${url}/login#${secret}`, controllers, expires_at: record.expires_at ?? '' };
}

const isId = (text: string): boolean => /^[0-9a-f]{16}$/.test(text);

/** Checks whether the caller may see a credential: it owns it, or may manage the credentials of others. */
function isVisible(record: Credential, holder: Holder): boolean {
  return owns(holder, record) || manages(holder, []);
}

/** Lists the valid credentials that the caller may see, newest first. */
async function listCredentials(context: CredentialsContext, type: CredentialType): Promise<CredentialSummary[]> {
  const { credentials, holder } = context.logins;
  const valid: CredentialSummary[] = [];
  for (const { record } of await credentials.list(type)) {
    const current = isVisible(record, holder) && (await credentials.current(record));
    if (current) valid.push(summaryOf(current, holder));
  }
  return valid.sort((a, b) => b.created_at.localeCompare(a.created_at));
}

const listCommands = { passkey: 'listPasskeys', session: 'listSessions', token: 'listApiTokens' } as const;

/** Deletes a token, a session or a passkey that the caller owns or may manage. Throws `not_found` or `api_denied`. */
async function deleteCredential(
  context: CredentialsContext,
  type: keyof typeof listCommands,
  id: string,
): Promise<CredentialSummary> {
  const { credentials, holder } = context.logins;
  const stored = isId(id) ? (await credentials.find(type, id))?.record : undefined;
  const record = stored && ((await credentials.current(stored)) ?? stored);
  // The message has no id: it may be the whole secret.
  if (!record || !isVisible(record, holder))
    throw new PhotonError('not_found', `there is no ${type} with this id${type === 'token' ? ' or name' : ''}`, {
      next: advise`See: ${commandFor(listCommands[type])}`,
    });
  if (!owns(holder, record) && !manages(holder, record.roles))
    throw new PhotonError(
      'api_denied',
      `this ${type} is ${describeRoles(record.roles)}, and you are ${describeRoles(holder.roles)}`,
    );
  // A passkey of version 1.0.0 belongs to a token or a certificate, which stays a way to log in.
  if (type === 'passkey' && record.user === holder.user && isOfUser(record)) await checkOwnPasskey(context, record);
  await credentials.delete(record, holder.user);
  return summaryOf(record, holder);
}

/**
 * Throws unless the caller may delete its own passkey: it must have logged in recently, and keep another way to log in.
 */
async function checkOwnPasskey(
  { clock, logins: { credentials, holder } }: CredentialsContext,
  { id }: Credential,
): Promise<void> {
  if (!(await hasFreshLogin(credentials, holder, clock.now()))) throw staleLogin();
  const others = (await credentials.list()).map(({ record }) => record).filter((credential) => credential.id !== id);
  if (methodsOf(sourceIdOf(holder, 'user'), others).length === 0)
    throw new PhotonError('conflict', 'this passkey is your only way to log in', {
      next: 'First set a password, or add another passkey',
    });
}
