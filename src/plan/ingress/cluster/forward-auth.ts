// Decides whether ingress nodes ask the service in `forward_auth` of a route. Pure.
// Guarantees: a route reaches only a service that its own service may call. While a policy or the cluster's record is
// invalid, the published routes decide.
import { calledName, type CalledPort } from '#model/core/address.ts';
import { explain, type Explained } from '#model/explain/reasons.ts';
import type { ForwardAuth } from '#model/ingress/route-options.ts';
import { joinedNetworksOf } from '#model/network/defaults.ts';
import { networksInAddresses } from '#plan/network/policies/networks.ts';
import { decideAccess, describeAccess, meshAccessOf } from '#plan/network/policies/access-policy.ts';
import type { ClusterTables } from '#plan/core/cluster/snapshot.ts';
import { publishedAuth } from '#plan/network/sidecars/call-targets.ts';

/** Returns the service and port that `forward_auth` calls. */
export function authPortOf({ port, service }: ForwardAuth): CalledPort {
  return { service, ...(port !== undefined && { port }) };
}

/**
 * Returns why a route of the service `source` may not call the service in its `forward_auth`; undefined if the network
 * policies allow it. While a policy or the cluster's record is invalid, only a call that is already published is
 * allowed.
 */
export function authRefusal(tables: ClusterTables, source: string, auth: ForwardAuth): Explained | undefined {
  const { service: target } = auth;
  const refusal = (problem: string): Explained => explain('auth_refused', { service: source, target, problem });
  const meta = tables.meta?.record;
  const broken = [...tables.invalid.values()].find(({ kind }) => kind === 'policy');
  if (!meta || broken) {
    const isPublished = publishedAuth(tables).some(
      (published) => published.source === source && calledName(published.auth) === calledName(auth),
    );
    return isPublished ? undefined : refusal(`${broken?.key ?? 'the record of the cluster'} is invalid`);
  }
  if (source === target) return undefined;
  const policies = [...tables.policies.values()].map(({ record }) => record);
  const query = { environment: meta.environment, policies, meshAccess: meshAccessOf(meta), target };
  const { allowed, rule } = decideAccess({ ...query, networksOf: (name) => networksOf(tables, name) }, source);
  return allowed ? undefined : refusal(`${describeAccess(rule)} denies it`);
}

/**
 * Returns the networks of a service. A new one has no address yet, and an invalid one keeps the networks of its
 * address.
 */
function networksOf({ addresses, services }: ClusterTables, name: string): readonly string[] {
  const service = services.get(name)?.record;
  if (service) return joinedNetworksOf(service);
  return (
    networksInAddresses(
      [...addresses.values()].map(({ record }) => record).filter((address) => address.service === name),
    ).get(name) ?? []
  );
}
