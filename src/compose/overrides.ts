// Gives a service what users have set for it in the cluster: environment variables, host names and databases.
// Guarantees: a route of the files for the same host has precedence. Otherwise the cluster has.
import type { Service, ServiceOverrides, Stack } from '#model/core/generated.ts';
import { ownField } from '#model/core/json.ts';
import type { Piece, Scope } from './scope.ts';

type Routes = NonNullable<Service['routes']>;

/** Returns the routes of the files, followed by those of the cluster for other hosts. */
export function joinRoutes(ofFiles: Routes, ofCluster: Routes): Routes {
  const rootRoutes = ofFiles.filter(({ host, path = '/' }) => host !== undefined && path === '/');
  // A route without a port follows that of the files, which an update may change.
  const port = rootRoutes[0]?.port;
  const added = ofCluster
    .filter(({ host }) => !rootRoutes.some((route) => route.host === host))
    .map((route) => ({ ...(port && { port }), ...route }));
  return [...ofFiles, ...added];
}

/**
 * Returns the fields of a service with the routes, databases and environment variables that users have set for it in
 * the cluster. These replace variables of the compose files, but not their route for the same host.
 */
export function withOverrides<P extends Piece>(
  piece: P,
  { project, service }: Scope,
  overrides: Stack['overrides'] = {},
): P {
  const name = project.names.get(service)?.record ?? '';
  const { databases = [], routes = [] } = (ownField(overrides, name) ?? {}) as ServiceOverrides;
  const variables = project.cluster.ofService(name);
  const result = { ...piece };
  if (routes.length > 0) result.routes = joinRoutes(piece.routes ?? [], routes);
  // Apps come with a default for the URL of their database.
  const overriddenVariables = new Set([...databases.map(({ env }) => env), ...variables.map(([name]) => name)]);
  if (databases.length > 0)
    result.databases = [...(piece.databases ?? []).filter(({ env }) => !overriddenVariables.has(env)), ...databases];
  if (overriddenVariables.size === 0) return result;
  const { env = {}, unset_env: unset = [], ...run }: NonNullable<Service['run']> = piece.run ?? {};
  const envEntries = [...Object.entries(env).filter(([name]) => !overriddenVariables.has(name)), ...variables];
  const stillUnset = unset.filter((name) => !overriddenVariables.has(name));
  return {
    ...result,
    run: {
      ...run,
      ...(envEntries.length > 0 && { env: Object.fromEntries(envEntries) }),
      ...(stillUnset.length > 0 && { unset_env: stillUnset }),
    },
  };
}
