// Turns the claims of an OpenID Connect provider into a user with roles. Pure.
// Guarantees: a user without a listed group gets nothing. The name equals that of no user, certificate or token, and
// only a verified address gives a name with `@`. The issuer and `sub` identify the user, whatever the name is.
import { sha256Hex } from '#model/core/digest.ts';
import type { OidcSettings } from '#model/core/generated.ts';
import { type Holder, oidcSource, rolesOfGroups, type StoredProvider } from './credentials.ts';

type Claims = Readonly<Record<string, unknown>>;

export interface RefusedClaims {
  user: string;
  /** For the audit log. */
  reason: 'missing_claim' | 'no_role';
  refusal: string;
  next: string;
}

export function groupsClaimOf({ groups_claim: claim = 'groups' }: OidcSettings): string {
  return claim;
}

/** Maps OIDC claims to a user with roles, or to a refusal. `signed`: the ID token. `info`: the user info. */
export function admitClaims(
  provider: StoredProvider,
  signed: Claims & { sub: string },
  info: Claims,
): Holder | RefusedClaims {
  const settings = provider.record;
  // At some providers users choose their own address.
  const email = [signed, info].find(
    (claims) => claims['email_verified'] === true && typeof claims['email'] === 'string',
  )?.['email'];
  const user = `oidc/${typeof email === 'string' && email.includes('@') ? email : signed.sub.replaceAll(/[%@]/g, encodeURIComponent)}`;
  const claim = groupsClaimOf(settings);
  const claimedGroups = signed[claim] ?? info[claim];
  if (claimedGroups === undefined) {
    const presentClaims = Object.keys({ ...signed, ...info })
      .sort()
      .join(', ')
      .slice(0, 400);
    const refusal = `the claim "${claim}" is missing in the ID token and in the user info, which have: ${presentClaims}`;
    return {
      user,
      reason: 'missing_claim',
      refusal,
      next: 'Ask an admin to add it at the provider, or to change scopes or groups_claim in OidcSettings',
    };
  }
  const groupNames = [claimedGroups].flat().filter((group) => typeof group === 'string');
  const groups = [...new Set(groupNames)].filter((name) => settings.roles.some(({ group }) => group === name));
  if (groups.length > 0) {
    const subject = sha256Hex(JSON.stringify([settings.issuer, signed.sub]));
    const roles = rolesOfGroups(settings, groups);
    return { user, roles, groups, oidc_subject: subject, sources: [oidcSource(provider)] };
  }
  const refusal = `no group in the claim "${claim}" has a role in this cluster: ${groupNames.join(', ').slice(0, 400) || 'it is empty'}`;
  return { user, reason: 'no_role', refusal, next: 'Ask an admin to add one of your groups to roles in OidcSettings' };
}
