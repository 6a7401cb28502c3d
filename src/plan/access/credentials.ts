// Decides about API tokens, sessions, login links, invitations, passkeys and passwords. Pure.
// Guarantees: a credential neither outlives nor exceeds those that it came from. Their number is bounded.
import { sha256Hex } from '#model/core/digest.ts';
import type { ClientCertificate, Credential, OidcSettings, RevokedCertificate, User } from '#model/core/generated.ts';
import { parseTimestamp, pastMs } from '#model/core/time.ts';
import type { Entry } from '#model/store/entry.ts';
import { isRefused } from '#plan/certificates/revocation.ts';
import { hasRole, userRoles, type RoleBinding } from './principal.ts';

export type CredentialType = Credential['type'];

/**
 * A user that has logged in: what a credential that the user creates inherits. `sources` ends with the credential
 * in use.
 */
export type Holder = Pick<Credential, 'user' | 'roles' | 'sources' | 'groups' | 'oidc_subject' | 'root_expires_at'>;

/** The cluster's OIDC provider, as the store has it. */
export type StoredProvider = Pick<Entry<OidcSettings>, 'record' | 'createRevision'>;

const hourMs = 3_600_000;

/** `lifetimeMs`: the longest. `most`: in the cluster. */
export const credentialRules = {
  token: { lifetimeMs: 365 * 24 * hourMs, most: 1000, maxOfUser: 32 },
  session: { lifetimeMs: 12 * hourMs, most: 2000, maxOfUser: 32 },
  link: { lifetimeMs: hourMs / 4, most: 1000, maxOfUser: 32 },
  passkey: { lifetimeMs: Infinity, most: 4000, maxOfUser: 16 },
  // A user has at most one of these, so the limit of users bounds them.
  invitation: { lifetimeMs: 7 * 24 * hourMs, most: Infinity, maxOfUser: Infinity },
  password: { lifetimeMs: Infinity, most: Infinity, maxOfUser: Infinity },
} as const satisfies Record<CredentialType, object>;

/** The part of each limit that users below `admin` can fill, so that an admin can always log in. */
const shareBelowAdmin = 0.9;

/** The types that a user gets again by a login or a request, so that deleting one loses nothing. */
export const transientTypes = ['session', 'link', 'invitation'] as const satisfies CredentialType[];

/** Returns what identifies a user in limits and as an owner. Users of an OIDC provider may choose their names. */
export function accountOf({ oidc_subject: subject, user }: Pick<Holder, 'user' | 'oidc_subject'>): string {
  return subject === undefined ? user : `oidc-subject/${subject}`;
}

/** Formats the secret of a credential. Its prefix lets scanners find a leaked secret. */
export function formatSecret({ id, type }: Pick<Credential, 'type' | 'id'>, random: string): string {
  return `photoncloud_${type}_${id}_${random}`;
}

/** Parses the type and id in a text from `formatSecret`; undefined for any other text. */
export function parseSecret(text: string): Pick<Credential, 'type' | 'id'> | undefined {
  const [, type, id] = /^photoncloud_(token|session|link|invitation)_([0-9a-f]{16})_[0-9a-f]{64}$/.exec(text) ?? [];
  return id === undefined ? undefined : { type: type as CredentialType, id };
}

/** Checks whether `own` allows everything that `asked` does. */
export function includesRoles(own: readonly RoleBinding[], asked: readonly RoleBinding[]): boolean {
  return asked.every(({ role, stack }) => hasRole({ name: '', roles: own }, role, stack));
}

/** Returns the roles that both `asked` and `own` allow: for each overlap, the lower role in the narrower scope. */
function commonRoles(asked: readonly RoleBinding[], own: readonly RoleBinding[]): RoleBinding[] {
  return asked.flatMap((binding) => {
    if (includesRoles(own, [binding])) return [binding];
    return own.flatMap(({ role, stack = binding.stack }) => {
      const lower = userRoles.find((each) => each === role || each === binding.role) ?? role;
      return (binding.stack ?? stack) === stack ? { role: lower, ...(stack !== undefined && { stack }) } : [];
    });
  });
}

/** Formats roles for users: `deployer of shop, viewer`. */
export function describeRoles(roles: readonly RoleBinding[]): string {
  return roles.map(({ role, stack }) => (stack === undefined ? role : `${role} of ${stack}`)).join(', ');
}

export function rolesOfGroups({ roles }: OidcSettings, groups: readonly string[]): RoleBinding[] {
  return roles
    .filter(({ group }) => groups.includes(group))
    .map(({ role, stack }) => ({ role, ...(stack !== undefined && { stack }) }));
}

/**
 * Returns the source id of sessions from an OIDC provider. It differs by provider, because the same group has other
 * members there. Settings that were deleted and created again are another provider.
 */
export function oidcSource({ createRevision, record }: StoredProvider): string {
  const { client_id: client, groups_claim: claim = 'groups', issuer } = record;
  return `oidc/${sha256Hex(JSON.stringify([issuer, client, claim, createRevision])).slice(0, 16)}`;
}

export function holderOfCertificate(
  client: ClientCertificate,
  type: 'certificate' | 'unlisted' = 'certificate',
): Holder {
  const { expires_at: end, fingerprint_sha256: fingerprint, role, user } = client;
  return { user, roles: [{ role }], sources: [`${type}/${fingerprint}`], root_expires_at: end };
}

/** What the store accepts a caller by. */
export interface DirectAccess {
  user: string;
  certificate?: Pick<ClientCertificate, 'fingerprint_sha256' | 'expires_at'> | undefined;
  /** The record of that certificate. */
  listed?: ClientCertificate | undefined;
  hasPassword: boolean;
  /** The caller is root on a controller's machine, and so could issue an admin's certificate. */
  hasCaKeys: boolean;
}

/**
 * Returns the user and role of direct access. An unlisted certificate or a password gets the least role that can write
 * credentials.
 */
export function holderOfDirectAccess({ certificate, hasCaKeys, hasPassword, listed, user }: DirectAccess): Holder {
  if (!certificate) return { user, roles: [{ role: hasPassword && !hasCaKeys ? 'operator' : 'admin' }], sources: [] };
  if (listed && !hasCaKeys) return holderOfCertificate(listed);
  return holderOfCertificate(
    { ...certificate, user: listed?.user ?? user, role: hasCaKeys ? 'admin' : 'operator' },
    'unlisted',
  );
}

/**
 * Checks whether a credential ends when a user with direct access to the store is reduced to the role `kept`, or to
 * none. `listed`: the user's certificates before the change. An invitation by the user ends only if the user loses all
 * access or the role admin. A renewal ends none, because root invites with an operator's certificate.
 */
export function endsWithDirectAccess(
  { inviter, roles, user: credentialUser }: Credential,
  { kept, listed, user }: { user: string; kept: RoleBinding['role'] | undefined; listed: readonly ClientCertificate[] },
): boolean {
  if (inviter?.user === user)
    return kept === undefined || (kept !== 'admin' && listed.some(({ role }) => role === 'admin'));
  return credentialUser === user && !includesRoles(kept ? [{ role: kept }] : [], roles);
}

/**
 * Returns the logged-in user that a credential represents. Its `sources` are the credentials that must stay valid for
 * it. They include this one, unless it is a link or an invitation, which work only once, or a password.
 */
export function holderOfCredential({
  expires_at,
  groups,
  id,
  oidc_subject,
  roles,
  root_expires_at,
  sources,
  type,
  user,
}: Credential): Holder {
  const rootExpiry = type === 'token' ? expires_at : root_expires_at;
  const ownSource = ['link', 'invitation', 'password'].includes(type) ? [] : [`${type}/${id}`];
  return {
    user,
    roles,
    sources: [...sources, ...ownSource],
    ...(groups && { groups }),
    ...(oidc_subject !== undefined && { oidc_subject }),
    ...(rootExpiry !== undefined && { root_expires_at: rootExpiry }),
  };
}

export function holderOfUser({ login_id: login, name, roles }: User): Holder {
  return { user: name, roles, sources: [`user/${login}`] };
}

/** Returns the id of the last source of this type; undefined if there is none. */
export function sourceIdOf(
  { sources }: Pick<Holder, 'sources'>,
  type: 'user' | 'token' | 'session',
): string | undefined {
  return sources.findLast((source) => source.startsWith(`${type}/`))?.slice(type.length + 1);
}

/**
 * Returns the fields that make an invitation end with its creator's access. The end of a session or a passkey of the
 * creator does not end it.
 */
export function boundToInviter({
  groups,
  root_expires_at: end,
  sources,
  user,
}: Holder): Pick<Credential, 'inviter' | 'root_expires_at'> {
  const lasting = sources.filter((source) => !/^(session|passkey)\//.test(source));
  return {
    inviter: { user, sources: lasting, ...(groups && { groups }) },
    ...(end !== undefined && { root_expires_at: end }),
  };
}

/** Returns the login that must hold while an invitation is accepted; undefined for any other credential. */
export function inviterOf({ inviter }: Pick<Credential, 'inviter'>): Holder | undefined {
  return inviter && { ...inviter, roles: [{ role: 'admin' }] };
}

/**
 * Returns the fields that bind a new pipeline token to its creator. If another pipeline token has created it, it ends
 * with that token. It outlives every other kind of login.
 */
export function boundToPipeline(holder: Holder): Pick<Holder, 'sources' | 'root_expires_at'> {
  const { root_expires_at: end, sources } = holder;
  const tokens = isOfUser(holder) ? [] : sources.filter((source) => source.startsWith('token/'));
  return { sources: tokens, ...(tokens.length > 0 && end !== undefined && { root_expires_at: end }) };
}

/** Checks whether a credential or a caller is that of an invited user. */
export function isOfUser(holder: Pick<Holder, 'sources'>): boolean {
  return sourceIdOf(holder, 'user') !== undefined;
}

/** Returns the tokens that have not expired, and whose creating tokens are among `tokens`. */
export function liveTokens(tokens: readonly Credential[], nowMs: number): Credential[] {
  const unexpired = tokens.filter((token) => !isExpired(token, nowMs));
  const known = new Set(unexpired.map(({ id }) => `token/${id}`));
  return unexpired.filter(({ sources }) =>
    sources.every((source) => !source.startsWith('token/') || known.has(source)),
  );
}

/**
 * Returns the present roles of a user's credential. A personal token, and what came from it, gets no more than it was
 * created with.
 */
export function rolesOfUser(record: Holder & Partial<Credential>, { roles }: User): RoleBinding[] {
  return record.type === 'token' || sourceIdOf(record, 'token') !== undefined
    ? commonRoles(record.roles, roles)
    : roles;
}

/** Checks whether a credential is a session that came from no other session or token, as it does by a link. */
export function isDirectLogin(record: Pick<Credential, 'type' | 'sources'>): boolean {
  return record.type === 'session' && (sourceIdOf(record, 'session') ?? sourceIdOf(record, 'token')) === undefined;
}

/** Checks whether a session may change its user's login: it is direct, and began in the last ten minutes. */
export function isFreshLogin(session: Credential, nowMs: number): boolean {
  return isDirectLogin(session) && nowMs - pastMs(session.created_at, nowMs) <= hourMs / 6;
}

/**
 * Checks whether a credential is the caller's own. A token owns only itself and what came from it, not the other logins
 * of its user.
 */
export function owns(holder: Holder, record: Credential): boolean {
  if (accountOf(record) !== accountOf(holder)) return false;
  const token = sourceIdOf(holder, 'token');
  return token === undefined || [...record.sources, `${record.type}/${record.id}`].includes(`token/${token}`);
}

/** Checks whether a user may create and revoke credentials with these roles. */
export function manages(holder: Holder, roles: readonly RoleBinding[]): boolean {
  return includesRoles(holder.roles, [{ role: 'operator' }, ...roles]);
}

/** Returns why a user may not create a token with these roles; undefined if it is allowed. */
export function tokenRefusal(holder: Holder, roles: readonly RoleBinding[]): string | undefined {
  const needed = roles.some(({ role }) => role === 'admin') ? 'admin' : 'operator';
  if (!manages(holder, roles))
    return `this token needs the role ${needed} for the cluster, and you are ${describeRoles(holder.roles)}`;
  // A stolen token of a lower role must not multiply.
  return sourceIdOf(holder, 'token') !== undefined && !manages(holder, [{ role: 'admin' }])
    ? 'only a token with the role admin may create tokens; log in as a user, or with a certificate or OIDC'
    : undefined;
}

export function isExpired({ expires_at }: Pick<Credential, 'expires_at'>, nowMs: number): boolean {
  return expires_at !== undefined && (parseTimestamp(expires_at) ?? 0) <= nowMs;
}

/**
 * Checks whether a session, link or invitation was created by a clock that is more than an hour ahead of this one. It
 * would outlast its lifetime by as much, and its user can get another.
 */
export function isLoginFromFuture({ created_at: createdAt, type }: Credential, nowMs: number): boolean {
  const isTransient = transientTypes.some((transient) => transient === type);
  return isTransient && (parseTimestamp(createdAt) ?? 0) > nowMs + hourMs;
}

/** Returns whether a listed certificate has neither expired nor been revoked. */
export function isAccepted(
  client: ClientCertificate,
  revocation: RevokedCertificate | undefined,
  nowMs: number,
): boolean {
  return !isExpired(client, nowMs) && !(revocation && isRefused(revocation, nowMs));
}

/** The records about one source; absent if the store has no valid one. */
export interface SourceRecords {
  credential?: Credential | undefined;
  certificate?: ClientCertificate | undefined;
  revocation?: RevokedCertificate | 'invalid' | undefined;
  oidc?: StoredProvider | undefined;
  user?: User | undefined;
}

/**
 * Checks whether one source of a credential is still valid: the user, certificate, OIDC provider or other credential
 * that it came from. A listed certificate or a provider must also still give all its roles.
 */
export function isBackedBy(
  { groups = [], roles }: Holder,
  source: string,
  records: SourceRecords,
  nowMs: number,
): boolean {
  const { certificate, credential, oidc, revocation, user } = records;
  if (user) return user.disabled !== true && source === `user/${user.login_id}`;
  if (revocation === 'invalid') return false;
  if (source.startsWith('unlisted/')) return !revocation || !isRefused(revocation, nowMs);
  if (certificate)
    return isAccepted(certificate, revocation, nowMs) && includesRoles([{ role: certificate.role }], roles);
  if (oidc) return oidcSource(oidc) === source && includesRoles(rolesOfGroups(oidc.record, groups), roles);
  return credential !== undefined && !isExpired(credential, nowMs);
}

/**
 * Returns the credentials to delete before a new one of their type is added: ended ones, and sessions that it
 * displaces. A session displaces its user's oldest like it, or in a full cluster the oldest of the user who has the
 * most. If a limit is reached and nothing can be displaced, returns the refusal as text. Ended ones stay until
 * they have ended by `trustedMs` too. Logins that are dated in the future take no room, and stay until they end.
 */
export function makeRoom(
  existing: readonly Credential[],
  added: Credential,
  nowMs: number,
  trustedMs = nowMs,
): Credential[] | string {
  const { type } = added;
  const { most: maxInCluster, maxOfUser } = credentialRules[type];
  const validAt = (atMs: number): Credential[] =>
    type === 'token' ? liveTokens(existing, atMs) : existing.filter((credential) => !isExpired(credential, atMs));
  const valid = validAt(nowMs).filter((credential) => !isLoginFromFuture(credential, nowMs));
  const expired = new Set(existing).difference(new Set(validAt(trustedMs)));
  const newestFirst = valid.toSorted((a, b) => b.created_at.localeCompare(a.created_at));

  const ofSameUser = newestFirst.filter((record) => accountOf(record) === accountOf(added));
  const displaced = ofSameUser.filter((record) => isDirectLogin(record) === isDirectLogin(added)).slice(maxOfUser - 1);
  if (displaced.length > 0 && type !== 'session') return `you have ${maxOfUser} ${type}s already`;

  const limit = isOfAdmin(added) ? maxInCluster : maxInCluster * shareBelowAdmin;
  if (displaced.length === 0 && valid.length >= limit) {
    const surplus = type === 'session' ? findSurplusSession(newestFirst, ofSameUser.length) : undefined;
    if (!surplus) return `the cluster has ${limit} ${type}s already`;
    displaced.push(surplus);
  }
  return [...displaced, ...expired].slice(0, 64);
}

function isOfAdmin({ roles }: Credential): boolean {
  return includesRoles(roles, [{ role: 'admin' }]);
}

/** Returns the oldest session of the user below `admin` who has the most, if that user keeps more than `ownCount`. */
function findSurplusSession(newestFirst: readonly Credential[], ownCount: number): Credential | undefined {
  const belowAdmin = newestFirst.filter((record) => !isOfAdmin(record));
  const [largest = []] = [...Map.groupBy(belowAdmin, accountOf).values()].sort((a, b) => b.length - a.length);
  return largest.length > ownCount + 1 ? largest.at(-1) : undefined;
}
