// Creates, lists and ends API tokens, sessions, login links and passkeys.
// Guarantees: a person sees and ends only the own ones, and an operator of the cluster those without more roles. No result has a hash.
import { PhotonError } from '#model/core/errors.ts';
import type { Credential } from '#model/core/generated.ts';
import type { PersonRole, RoleBinding } from '#plan/access/person.ts';
import { credentialRules, type CredentialType, describeRoles, type Holder, manages, tokenRefusal } from '#plan/access/credentials.ts';
import type { Credentials } from '#store/access/credentials.ts';
import type { OpContext } from '#ops/core/context.ts';
import { readRecord } from '#ops/store/read.ts';
import { checkStackName } from '#model/stacks/rules.ts';
import { listHostCertificates } from '#ops/ingress/tls.ts';

/** The context of operations on credentials. */
export interface CredentialsContext extends OpContext {
  /** A person's store has no access to these records, so they come with the person. `urls`: of the API, first the one in use. */
  logins: { credentials: Credentials; holder: Holder; urls: () => Promise<string[]> };
}

/** A token, a session or a passkey, without its secret. */
export interface CredentialSummary {
  id: string;
  /** The actor in the audit. */
  user: string;
  roles: RoleBinding[];
  /** The purpose of a token, the device of a passkey, or how a session logged in. */
  name?: string;
  created_at: string;
  created_by?: string;
  expires_at: string;
  /** The caller has logged in with it. */
  is_current: boolean;
}

export interface ApiTokenOptions {
  role: PersonRole;
  /** Absent or empty: the role holds for the whole cluster. */
  stacks?: string[] | undefined;
  /** How long the token is valid; at most a year. */
  ttlMs: number;
  /** Its purpose, for people. */
  name?: string | undefined;
}

/**
 * Creates an API token. Only this result has the secret. The token outlives its creator's login, so it needs an operator. Throws
 * `invalid_argument`, `api_denied`.
 * @role operator, changes, secret
 */
export async function createApiToken(
  context: CredentialsContext,
  options: ApiTokenOptions,
): Promise<CredentialSummary & { token: string }> {
  const { name, role, stacks = [], ttlMs } = options;
  if (!(ttlMs >= 1000 && ttlMs <= credentialRules.token.lifetimeMs))
    throw new PhotonError('invalid_argument', `a token can't be valid for ${ttlMs} ms`, { where: '--ttl', expected: 'from 1s to 365d' });
  for (const stack of stacks) checkStackName(stack);
  const roles = stacks.length === 0 ? [{ role }] : [...new Set(stacks)].map((stack) => ({ role, stack }));
  const { credentials, holder } = context.logins;
  const refusal = tokenRefusal(holder, roles);
  if (refusal !== undefined) throw new PhotonError('api_denied', refusal);
  const id = context.random.hex(8);
  const fields = { id, user: `api-token/${id}`, roles, sources: [], created_by: holder.user, ...(name !== undefined && { name }) };
  const { record, secret } = await credentials.create({ type: 'token', ...fields, lifetimeMs: ttlMs });
  return { ...summaryOf(record, holder), token: secret };
}

/** Lists the API tokens that the caller may see. @role viewer for stacks */
export function listApiTokens(context: CredentialsContext): Promise<CredentialSummary[]> {
  return list(context, 'token');
}

/**
 * Revokes an API token. Also ends its open requests, and the sessions and passkeys that came from it. Throws `not_found` and `api_denied`.
 * @role viewer for stacks, changes
 */
export function revokeApiToken(context: CredentialsContext, { id }: { id: string }): Promise<CredentialSummary> {
  return end(context, 'token', id);
}

/** Lists the sessions that the caller may see. @role viewer for stacks */
export function listSessions(context: CredentialsContext): Promise<CredentialSummary[]> {
  return list(context, 'session');
}

/**
 * Ends a session as `revokeApiToken` revokes a token, but the passkeys that the session has added stay.
 * @role viewer for stacks, changes
 */
export function endSession(context: CredentialsContext, { id }: { id: string }): Promise<CredentialSummary> {
  return end(context, 'session', id);
}

/** Lists the passkeys that the caller may see. @role viewer for stacks */
export function listPasskeys(context: CredentialsContext): Promise<CredentialSummary[]> {
  return list(context, 'passkey');
}

/** Deletes a passkey. Also ends the sessions that came from it. Throws `not_found` and `api_denied`. @role viewer for stacks, changes */
export function deletePasskey(context: CredentialsContext, { id }: { id: string }): Promise<CredentialSummary> {
  return end(context, 'passkey', id);
}

/**
 * Creates a link that logs a browser in once, with the caller's roles. `controllers`: the other addresses at which it works.
 * Throws `api_unreachable` if no controller runs.
 * @role viewer for stacks, changes, secret
 */
export async function createLoginLink(context: CredentialsContext): Promise<{ url: string; controllers: string[]; expires_at: string }> {
  const { credentials, holder, urls } = context.logins;
  const [url, ...controllers] = new Set([(await publicUrlOf(context)) ?? [], await urls()].flat());
  if (url === undefined)
    throw new PhotonError('api_unreachable', 'no controller with an API runs', { next: 'See: photoncloud-ctl status' });
  const { record, secret } = await credentials.create({ type: 'link', ...holder });
  // A browser sends the fragment to no server, and in no Referer.
  return { url: `${url}/login#${secret}`, controllers, expires_at: record.expires_at };
}

/** Returns the dashboard's host name, once a node has its certificate. */
async function publicUrlOf(context: OpContext): Promise<string | undefined> {
  const host = (await readRecord(context, 'cluster', []))?.dashboard_host;
  if (host === undefined) return undefined;
  return (await listHostCertificates(context)).some((one) => one.host === host && one.state === 'valid') ? `https://${host}` : undefined;
}

function isVisible({ user }: Credential, holder: Holder): boolean {
  return user === holder.user || manages(holder, []);
}

/** Lists the valid credentials that the caller may see, newest first. */
async function list(context: CredentialsContext, type: CredentialType): Promise<CredentialSummary[]> {
  const { credentials, holder } = context.logins;
  const valid: CredentialSummary[] = [];
  for (const { record } of await credentials.list(type))
    if (isVisible(record, holder) && (await credentials.isValid(record))) valid.push(summaryOf(record, holder));
  return valid.sort((a, b) => b.created_at.localeCompare(a.created_at));
}

async function end(context: CredentialsContext, type: CredentialType, id: string): Promise<CredentialSummary> {
  const { credentials, holder } = context.logins;
  const record = /^[0-9a-f]{16}$/.test(id) ? (await credentials.find(type, id))?.record : undefined;
  // The message has no id: it may be the whole secret.
  if (!record || !isVisible(record, holder))
    throw new PhotonError('not_found', `there is no ${type} with this id`, { next: `See: photoncloud-ctl ${type} list` });
  if (record.user !== holder.user && !manages(holder, record.roles))
    throw new PhotonError('api_denied', `this ${type} is ${describeRoles(record.roles)}, and you are ${describeRoles(holder.roles)}`);
  await credentials.delete(record, holder.user);
  return summaryOf(record, holder);
}

function summaryOf({ created_at, created_by, expires_at, id, name, roles, type, user }: Credential, holder: Holder): CredentialSummary {
  const optional = { ...(name !== undefined && { name }), ...(created_by !== undefined && { created_by }) };
  return { id, user, roles, ...optional, created_at, expires_at, is_current: holder.sources.includes(`${type}/${id}`) };
}
