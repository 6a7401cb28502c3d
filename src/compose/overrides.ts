// Gives a service what users have set for it in the cluster: environment variables, host names and databases.
// Guarantees: a route of the files for the same host has precedence. Otherwise the cluster has.
import type { Service, ServiceOverrides, Stack } from '#model/core/generated.ts';
import { ownField } from '#model/core/json.ts';
import type { Piece, Scope } from './scope.ts';

/** Returns the fields of a service with its overrides. */
export function withOverrides<P extends Piece>(
  piece: P,
  { project, service }: Scope,
  overrides: Stack['overrides'] = {},
): P {
  const name = project.names.get(service)?.record ?? '';
  const { databases = [], routes = [] } = (ownField(overrides, name) ?? {}) as ServiceOverrides;
  const variables = project.cluster.ofService(name);
  const result = { ...piece };
  const own = piece.routes?.filter(({ host, path = '/' }) => host !== undefined && path === '/') ?? [];
  // A route without a port follows that of the files, which an update may change.
  const port = own[0]?.port;
  const added = routes
    .filter(({ host }) => !own.some((route) => route.host === host))
    .map((route) => ({ ...(port && { port }), ...route }));
  if (added.length > 0) result.routes = [...(piece.routes ?? []), ...added];
  // Apps come with a default for the URL of their database.
  const replaced = new Set([...databases.map(({ env }) => env), ...variables.map(([name]) => name)]);
  if (databases.length > 0)
    result.databases = [...(piece.databases ?? []).filter(({ env }) => !replaced.has(env)), ...databases];
  if (replaced.size === 0) return result;
  const { env = {}, unset_env: unset = [], ...run }: NonNullable<Service['run']> = piece.run ?? {};
  const all = [...Object.entries(env).filter(([name]) => !replaced.has(name)), ...variables];
  const stillUnset = unset.filter((name) => !replaced.has(name));
  return {
    ...result,
    run: {
      ...run,
      ...(all.length > 0 && { env: Object.fromEntries(all) }),
      ...(stillUnset.length > 0 && { unset_env: stillUnset }),
    },
  };
}
