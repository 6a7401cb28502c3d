// Decides what a person may do with a secret, and which secrets a record uses. Pure.
import { isTargetSecret, repositoryPathIn } from '#model/backups/backups.ts';
import type { Assignment, Service } from '#model/core/generated.ts';
import { clusterScope, isAlertSecret, isOidcSecret, scopeOf, type SecretId } from '#model/secrets/secrets.ts';
import type { PersonRole } from '#plan/access/access-roles.ts';
import { loginIn } from './logins.ts';

/** Why the person may not read, compare or change a secret; undefined if that is allowed. */
export function secretRefusal(role: PersonRole, { name, scope }: SecretId, isChange: boolean): string | undefined {
  if (isOidcSecret({ name, scope }))
    return role === 'admin' ? undefined : `the client secret for OIDC needs the role admin, and you have ${role}`;
  if (isAlertSecret({ name, scope })) {
    if (!isChange) return 'the URL of an alert channel is only for controllers';
    return role === 'viewer' || role === 'deployer' ? `an alert channel needs the role operator, and you have ${role}` : undefined;
  }
  const isTarget = isTargetSecret({ name, scope });
  if (isTarget && !isChange) return 'the keys of a backup target are only for controllers and nodes';
  if (isTarget || (!isChange && repositoryPathIn({ name, scope }) !== undefined))
    return role === 'viewer' || role === 'deployer' ? `the keys of backups need the role operator, and you have ${role}` : undefined;
  if (scope === clusterScope) return "the cluster's own keys are only for controllers";
  const login = loginIn({ name, scope });
  if (login && !isChange) return 'a registry login is only for controllers and nodes';
  if (login && login.stack === undefined && (role === 'viewer' || role === 'deployer'))
    return `a login for all stacks needs the role operator, and you have ${role}; a deployer can use --stack`;
  return role === 'viewer' ? 'this needs the role deployer, and you have viewer' : undefined;
}

/** A secret that a record needs. Without a version, no instance can start. */
export interface UsedSecret extends SecretId {
  version: string | undefined;
}

/** The secrets of a service or an assignment. */
export function secretsOf({ run, stack }: Pick<Assignment | Service, 'run' | 'stack'>): UsedSecret[] {
  return (run?.secrets ?? []).map(({ name, version }) => ({ scope: scopeOf(stack), name, version }));
}

/** The secrets that the routes of a service name. Ingress nodes use their current versions. */
export function routeSecretsOf({ routes = [], stack }: Pick<Service, 'routes' | 'stack'>): SecretId[] {
  const names = routes.flatMap((route) => [route.tls_secret ?? [], route.basic_auth ?? []].flat());
  return [...new Set(names)].map((name) => ({ scope: scopeOf(stack), name }));
}
