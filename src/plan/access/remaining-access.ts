// Finds what a user or a token has created, after it has lost its login or a role. Pure.
// It ends nothing: each credential is checked when it is used.
import type { ClientCertificate, Credential, User } from '#model/core/generated.ts';
import { storeUser } from './access-roles.ts';
import { includesRoles, isOfUser } from './credentials.ts';
import type { RoleBinding } from './person.ts';
import { certificateNameOf, stateOf } from './users.ts';

/** A user with the roles that it keeps, or the id of a revoked token. */
export type Withdrawn = { user: string; kept: readonly RoleBinding[] } | { token: string };

/** The records after the change, without expired ones. */
export interface AccessRecords {
  clusterId: string;
  users: readonly User[];
  valid: readonly Credential[];
  /** The invitations and tokens whose creator no longer backs them, if they still exist. */
  ended: readonly Credential[];
  certificates: readonly ClientCertificate[];
}

export interface Remains {
  tokens: Credential[];
  endedTokens: Credential[];
  users: string[];
  endedInvitations: string[];
  certificate: string | undefined;
}

/**
 * Returns the user at the start of the chain that has created a token. A personal token, and one of version 1.0.0, has
 * no chain.
 */
export function firstCreatorOf(token: Credential): string | undefined {
  return token.first_creator ?? token.created_by;
}

/**
 * Returns the tokens of pipelines, the users and the certificate that came from the withdrawn access, and go beyond
 * what is kept.
 */
export function remainsOf(
  withdrawn: Withdrawn,
  { certificates, clusterId, ended, users, valid }: AccessRecords,
): Remains {
  const name = 'user' in withdrawn ? withdrawn.user : undefined;
  const certificate = name && certificateNameOf(name);
  const inStore = certificate && storeUser(clusterId, { kind: 'operator', name: certificate });
  const isFromIt = (
    creator: string | undefined,
    tokens: readonly string[] | undefined,
    roles: RoleBinding[],
  ): boolean =>
    'token' in withdrawn
      ? tokens?.includes(withdrawn.token) === true
      : (creator === name || creator === inStore) && !includesRoles(withdrawn.kept, [{ role: 'operator' }, ...roles]);
  const isItsToken = (one: Credential): boolean =>
    one.type === 'token' && !isOfUser(one) && isFromIt(firstCreatorOf(one), one.created_with, one.roles);
  const invited = users.filter(
    (one) => one.name !== name && isFromIt(one.invited_by, one.invited_with, [{ role: 'admin' }]),
  );
  const hasCertificate = certificates.some(({ role, user }) => user === inStore && isFromIt(user, [], [{ role }]));
  return {
    tokens: valid.filter(isItsToken),
    endedTokens: ended.filter((one) => 'token' in withdrawn && isItsToken(one)),
    users: invited.filter((one) => ['active', 'invited'].includes(stateOf(one, valid))).map((one) => one.name),
    // Not from `ended`: a controller deletes such an invitation at once.
    endedInvitations: invited.filter((one) => stateOf(one, valid) === 'expired').map((one) => one.name),
    certificate: hasCertificate ? certificate : undefined,
  };
}
