// Finds what a user or a token has created, after it has lost its login or a role. Pure.
// It ends nothing: each credential is checked when it is used.
import type { ClientCertificate, Credential, User } from '#model/core/generated.ts';
import { storeUser } from './access-roles.ts';
import { includesRoles, isOfUser } from './credentials.ts';
import type { RoleBinding } from './principal.ts';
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
 * Returns the name of a user's certificate. `anna.b` has none if there is a user `anna-b` or `anna_b`, because the
 * certificate `anna-b` may be that user's.
 */
function certificateOf(name: string, users: readonly User[]): string | undefined {
  const certificate = certificateNameOf(name);
  if (certificate === name) return certificate;

  const isAmbiguous = users.some((user) => user.name !== name && certificateNameOf(user.name) === certificate);
  return isAmbiguous ? undefined : certificate;
}

/**
 * Returns the pipeline tokens, invited users and certificate that stem from a revoked token, or from a user who has
 * lost a login or a role. For a user, only those count that the remaining roles could not create.
 */
export function remainsOf(
  withdrawn: Withdrawn,
  { certificates, clusterId, ended, users, valid }: AccessRecords,
): Remains {
  const name = 'user' in withdrawn ? withdrawn.user : undefined;
  const certificate = name && certificateOf(name, users);
  const storeUserName = certificate && storeUser(clusterId, { kind: 'operator', name: certificate });
  const stemsFromWithdrawn = (
    creator: string | undefined,
    tokens: readonly string[] | undefined,
    roles: RoleBinding[],
  ): boolean =>
    'token' in withdrawn
      ? tokens?.includes(withdrawn.token) === true
      : creator !== undefined &&
        (creator === name || creator === storeUserName) &&
        !includesRoles(withdrawn.kept, [{ role: 'operator' }, ...roles]);
  const isAffectedToken = (credential: Credential): boolean =>
    credential.type === 'token' &&
    !isOfUser(credential) &&
    stemsFromWithdrawn(firstCreatorOf(credential), credential.created_with, credential.roles);
  const invited = users.filter(
    (user) => user.name !== name && stemsFromWithdrawn(user.invited_by, user.invited_with, [{ role: 'admin' }]),
  );
  const hasCertificate = certificates.some(
    ({ role, user }) => user === storeUserName && stemsFromWithdrawn(user, [], [{ role }]),
  );
  return {
    tokens: valid.filter(isAffectedToken),
    endedTokens: ended.filter((credential) => 'token' in withdrawn && isAffectedToken(credential)),
    users: invited.filter((user) => ['active', 'invited'].includes(stateOf(user, valid))).map((user) => user.name),
    // Not from `ended`: a controller deletes such an invitation at once.
    endedInvitations: invited.filter((user) => stateOf(user, valid) === 'expired').map((user) => user.name),
    certificate: hasCertificate ? certificate : undefined,
  };
}
