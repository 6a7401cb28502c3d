// Connects the controller to its store: with a certificate that it signs itself, and over TLS as soon as the store supports it.
import type { ClusterSection } from '#platform/config.ts';
import { systemClock } from '#platform/time/clock.ts';
import type { Log, Store } from '#platform/ports.ts';
import { systemRandom } from '#platform/random.ts';
import type { CaDirectory } from '#pki/ca/ca-directory.ts';
import { openStoreAccess } from '#store/etcd/access.ts';
import { testHandshake } from '#store/etcd/tls-handshake.ts';
import { openEtcd } from '#store/etcd/client.ts';
import { type StoreIdentity, storeOptions } from '#store/options.ts';
import { EndpointDiscovery } from '#store/endpoint-discovery.ts';
import { TlsPin } from '#store/tls-pin.ts';
import { storeIdentity } from './client-certificate.ts';
import { EtcdUserSync } from './sync-etcd-users.ts';

export interface OwnStore {
  store: Store;
  /** Current endpoints. */
  endpoints: () => readonly string[];
  users: EtcdUserSync;
}

export interface OwnStoreOptions {
  /** Undefined if this controller has no CA; then it uses only the configured credentials. */
  authorities: CaDirectory | undefined;
  /** For files that must survive restarts. */
  directory: string | undefined;
  log: Log;
}

export async function openOwnStore(cluster: ClusterSection, { authorities, directory, log }: OwnStoreOptions): Promise<OwnStore> {
  const clusterId = cluster.cluster_id;
  const identity = authorities && storeIdentity({ authorities, clusterId, clock: systemClock });
  const find = async (): Promise<readonly string[] | undefined> => identity && findTls(cluster.endpoints, identity);
  const tls = new TlsPin(directory, clusterId, cluster.endpoints);
  // Uses TLS from the start with a store that has it, even if the configuration still says http.
  const endpoints = (await find()) ?? cluster.endpoints;
  const discovery = new EndpointDiscovery({ endpoints, find, tls, clock: systemClock, random: systemRandom, log });
  const options = { ...storeOptions(endpoints, cluster, tls), ...(identity && { identity }) };
  const { contact, ...where } = discovery.connection();
  const access = openStoreAccess(clusterId, { ...options, ...where });
  return {
    store: openEtcd({ ...options, ...where, ...(contact && { contact }) }),
    endpoints: () => discovery.endpoints,
    users: new EtcdUserSync({ access, clock: systemClock, log }),
  };
}

/** The same addresses with https, if every member that answers accepts this controller over TLS. */
async function findTls(endpoints: readonly string[], identity: () => StoreIdentity): Promise<string[] | undefined> {
  if (!endpoints.some((endpoint) => endpoint.startsWith('http:'))) return undefined;
  const secure = endpoints.map((endpoint) => endpoint.replace(/^http:/, 'https:'));
  const own = identity();
  const answers = await Promise.all(secure.map((endpoint) => testHandshake(endpoint, own)));
  const answered = answers.filter(({ answer }) => answer !== 'none');
  const accepted = answered.filter((one) => one.answer === 'accepted' && one.distrust === undefined);
  return answered.length > 0 && accepted.length === answered.length ? secure : undefined;
}
