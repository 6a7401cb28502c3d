// Connects the controller to its store, with a certificate that it signs itself.
import type { ClusterSection } from '#platform/config.ts';
import { systemClock } from '#platform/time/clock.ts';
import type { Log, Store } from '#platform/ports.ts';
import type { CaDirectory } from '#pki/ca/ca-directory.ts';
import type { StoreUsers } from '#ops/access/logins.ts';
import type { StoreInspector } from '#ops/core/context.ts';
import { StoreAccess } from '#store/etcd/access.ts';
import { openEtcd } from '#store/etcd/client.ts';
import { logContact, storeOptions } from '#store/options.ts';
import { withFormatGuard } from '#store/format-guard.ts';
import { prefixOf } from '#model/core/keys.ts';
import { LeaseThread } from '#store/lease-thread/lease-thread.ts';
import { TlsPin } from '#store/tls-pin.ts';
import { storeIdentity } from './client-certificate.ts';
import { EtcdUserSync } from './sync-etcd-users.ts';

export interface OwnStore {
  inspector: StoreInspector;
  store: Store;
  leaseThread: LeaseThread;
  /** Current endpoints. */
  endpoints: () => readonly string[];
  users: EtcdUserSync;
  storeUsers: StoreUsers;
}

export interface OwnStoreOptions {
  /** Undefined if this controller has no CA; then it uses only the configured credentials. */
  authorities: CaDirectory | undefined;
  /** For files that must survive restarts. */
  directory: string | undefined;
  log: Log;
}

/** Opens the store at the configured endpoints. Throws `invalid_config` if the configured credentials are unusable. */
export function openOwnStore(cluster: ClusterSection, { authorities, directory, log }: OwnStoreOptions): OwnStore {
  const clusterId = cluster.cluster_id;
  const identity = authorities && storeIdentity({ authorities, clusterId, clock: systemClock });
  const tls = new TlsPin(directory, clusterId, cluster.endpoints);
  const endpoints = (): readonly string[] => tls.secured(cluster.endpoints);
  const options = { ...storeOptions(endpoints(), cluster, tls), ...(identity && { identity }) };
  const access = new StoreAccess(clusterId, options);
  return {
    // The controller's own record reports that it is frozen.
    store: withFormatGuard(openEtcd({ ...options, ...logContact(log, endpoints) }), clusterId, {
      exceptPrefix: prefixOf(clusterId, 'controller'),
    }),
    leaseThread: new LeaseThread(options, log),
    endpoints,
    users: new EtcdUserSync({ access, clock: systemClock, log }),
    storeUsers: { revoke: (client) => access.revoke(client) },
    inspector: {
      state: () => access.state(),
      operators: (user) => access.operators(user),
      voters: () => access.voters(),
    },
  };
}
