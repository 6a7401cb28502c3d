// The context of a deployment's author in a controller that has no CA, and so neither an API nor the master key.
import { OwnerCache } from '#controller/api/users/owner-cache.ts';
import { limitOfActs, storeAccessOf } from '#controller/api/users/user-store.ts';
import { PhotonError } from '#model/core/errors.ts';
import type { ClusterPorts } from '#platform/ports.ts';
import type { AuditChain } from '#store/audit/chain.ts';
import type { DeploymentsOptions } from './deployments.ts';

/** Returns contexts that have the store with a user's permissions, and no secrets. The caller must call `close`. */
export function keylessContexts(
  ports: ClusterPorts & { audit: AuditChain },
): Pick<DeploymentsOptions, 'contextOf'> & { close(): void } {
  const { audit, clock, clusterId, random, store } = ports;
  const root = { audit, clusterId, store, owners: new OwnerCache(ports), acts: limitOfActs(clock) };
  const noKey = new PhotonError('invalid_config', 'the leading controller has no master key');
  return {
    contextOf: (principal, signal) => ({
      ...storeAccessOf(root, principal),
      principal,
      operator: principal.name,
      clusterId,
      clock,
      random,
      signal,
      openSecrets: () => Promise.reject(noKey),
    }),
    close: () => root.owners.close(),
  };
}
