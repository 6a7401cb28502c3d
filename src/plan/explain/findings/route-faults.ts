// Says why an ingress node that runs the routes of a service still fails their requests. Pure.
// Guarantees: a fault of another service's route is never that of this service.
import type { IngressTable, Node } from '#model/core/generated.ts';
import { explain, type Explained, readReason } from '#model/explain/reasons.ts';
import { maxUnusableRoutes } from '#model/ingress/route-options.ts';
import { secretScopeOf, secretTitle } from '#model/secrets/secrets.ts';

/**
 * Returns why a route of the service cannot check its basic auth passwords on a node. The node's condition has details
 * of the first such route only, and the ids of the `others`.
 */
export function accountsFault(service: string, { conditions }: Node, { routes }: IngressTable): Explained | undefined {
  const condition = conditions?.find(({ type }) => type === 'accounts_unusable');
  const reason = condition && readReason(condition.type, condition.details);
  if (reason?.code !== 'accounts_unusable') return undefined;
  const { others = [], ...first } = reason.details;
  for (const { basic_auth: name, host, id, path, service: owner, stack } of routes) {
    if (owner !== service || name === undefined) continue;
    const secret = secretTitle({ scope: secretScopeOf(stack), name });
    const isFirst = host === first.host && path === first.path;
    const problem = secret === first.secret ? first.problem : 'its lines are not USER:HASH, or the node lacks it';
    if (isFirst || others.includes(id)) return explain('accounts_unusable', { host, path, secret, problem });
  }
  return undefined;
}

/** Returns why a host of the service lacks its own or its internal certificate on a node. */
export function certificateFault(service: string, { caddy }: Node, { routes }: IngressTable): Explained | undefined {
  const found = caddy?.unusable_certificates?.find(({ host }) =>
    routes.some((route) => route.service === service && route.host === host),
  );
  return found && explain('https_unusable', found);
}

/**
 * Returns a fault without a cause if the node lists a route of the service as unusable. If that list is full, a route
 * may be missing in it: then any route with basic auth or a non-ACME certificate counts as unusable.
 */
export function unexplainedFault(service: string, { caddy }: Node, table: IngressTable): Explained | undefined {
  const unusableIds = caddy?.unusable_routes;
  if (!unusableIds) return undefined;
  const routes = table.routes.filter((route) => route.service === service);
  const listed = routes.find(({ id }) => unusableIds.includes(id));
  if (listed)
    return explain('route_unusable', {
      host: listed.host,
      path: listed.path,
      problem: 'the node reports it as unusable',
    });
  if (unusableIds.length < maxUnusableRoutes) return undefined;

  const nonAcmeHosts = new Set(table.https?.hosts.flatMap(({ host, tls }) => (tls === 'acme' ? [] : host)));
  const suspect = routes.find((route) => route.basic_auth !== undefined || nonAcmeHosts.has(route.host));
  const problem = 'the node has more such routes than it can report';
  return suspect && explain('route_unusable', { host: suspect.host, path: suspect.path, problem });
}
