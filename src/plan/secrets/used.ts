// Lists the secrets that a record uses. Pure.
import type { Assignment, Service } from '#model/core/generated.ts';
import { secretScopeOf, type SecretId } from '#model/secrets/secrets.ts';

/** A secret that a record needs. Without a version, no instance can start. */
export interface UsedSecret extends SecretId {
  version: string | undefined;
}

/** Returns the secrets of a service or an assignment. */
export function secretsOf({ run, stack }: Pick<Assignment | Service, 'run' | 'stack'>): UsedSecret[] {
  return (run?.secrets ?? []).map(({ name, version }) => ({ scope: secretScopeOf(stack), name, version }));
}

/** Returns the secrets that the routes of a service name. Ingress nodes use their current versions. */
export function routeSecretsOf({ routes = [], stack }: Pick<Service, 'routes' | 'stack'>): SecretId[] {
  const names = routes.flatMap((route) => [route.tls_secret ?? [], route.basic_auth ?? []].flat());
  return [...new Set(names)].map((name) => ({ scope: secretScopeOf(stack), name }));
}
