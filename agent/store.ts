// Connects the agent to the store, with the node's own certificate and the store's current endpoints.
import { diskFiles } from '#platform/system/files.ts';
import { systemClock } from '#platform/time/clock.ts';
import { asPhotonError } from '#model/core/errors.ts';
import { systemRandom } from '#platform/random.ts';
import { askStoreEndpoints, createSigner, type Credentials, type SignerOptions } from '#api/signer-client.ts';
import { openEtcd } from '#store/etcd/client.ts';
import { followIdentity, storeOptions } from '#store/options.ts';
import { EndpointDiscovery } from '#store/endpoint-discovery.ts';
import { LeaseThread } from '#store/lease-thread/lease-thread.ts';
import { TlsPin } from '#store/tls-pin.ts';
import { type AgentConfig, pathsOf } from '#agent/config/config.ts';
import { NodeIdentity, noteRefused } from '#agent/certificates/node-certificate.ts';
import { TrustBundle } from '#agent/certificates/trust-bundle.ts';
import { readStorePlace, writeStorePlace } from '#agent/store/persisted-state.ts';
import type { AgentInterfaces } from '#agent/core/interfaces.ts';
import { withWriteBudget } from '#agent/core/write-budget.ts';

/** Opens the connection. `controllers`: those to ask for the store's endpoints, if any. */
export async function openOwnStore(
  config: AgentConfig,
  credentials: () => Promise<Credentials>,
  controllers: SignerOptions | undefined,
  { log, files }: Pick<AgentInterfaces, 'log' | 'files'>,
): Promise<
  Required<Pick<AgentInterfaces, 'store' | 'storeEndpoints'>> & {
    learnEndpoints: EndpointDiscovery['learn'];
    leaseThread: LeaseThread;
  }
> {
  const { cluster } = config;
  const paths = pathsOf(config.data_dir);
  const identity = await followIdentity(async () => {
    const { certPem, keyPem, bundlePem } = await credentials();
    return { ca: bundlePem, cert: certPem, key: keyPem };
  });

  const tls = new TlsPin(config.data_dir, cluster.cluster_id, cluster.endpoints);
  const discovery = new EndpointDiscovery({
    endpoints: await readStorePlace(files, paths, cluster.endpoints),
    find: async () =>
      controllers &&
      (await askStoreEndpoints(controllers).catch((thrown: unknown) =>
        onRefusal(thrown, config, controllers, { log, files }),
      )),
    save: (endpoints) => writeStorePlace(files, paths, cluster.endpoints, endpoints),
    tls,
    clock: systemClock,
    random: systemRandom,
    log,
  });

  const options = {
    ...storeOptions(cluster.endpoints, cluster, tls),
    ...discovery.connection(),
    identity,
  };
  return {
    store: withWriteBudget(openEtcd(options), systemClock),
    leaseThread: new LeaseThread(options, log),
    storeEndpoints: () => discovery.endpoints,
    learnEndpoints: (running) => discovery.learn(running),
  };
}

/**
 * Handles a controller that refuses this node. A node that the store refuses cannot read there that it was deleted, or
 * that its certificate is revoked. So this function saves a deletion that the controller reports, and renews a revoked
 * certificate.
 */
async function onRefusal(
  thrown: unknown,
  config: AgentConfig,
  controllers: SignerOptions,
  { log, files }: Pick<AgentInterfaces, 'log' | 'files'>,
): Promise<undefined> {
  const { code } = asPhotonError(thrown);
  if (code === 'identity_revoked') await noteRefused(config, diskFiles, systemClock);
  if (code !== 'api_denied') throw thrown;

  const bundle = new TrustBundle(files, pathsOf(config.data_dir).bundle);
  await new NodeIdentity({ config, files, clock: systemClock, log, bundle }).renew(createSigner(controllers));
  log.info({}, 'replaced the certificate of this node, which the controllers refused');
  return undefined;
}
