// How a user reaches the APIs of a cluster: with which certificate, and at which controllers.
import { advise, commandFor } from '#model/core/advice.ts';
import { PhotonError } from '#model/core/errors.ts';
import type { ClientCertificate } from '#model/core/generated.ts';
import { trustedRoots } from '#plan/certificates/ca-record.ts';
import { fingerprintSha256 } from '#pki/x509/certificate.ts';
import { silentLog } from '#platform/silent-log.ts';
import { findRoot } from './find-root.ts';
import { type ClientIdentity, type ClientOptions, registerClient } from '#api/clients/register.ts';
import { getRecord, getRecords } from '#store/read.ts';
import type { ClusterStore } from '#platform/ports.ts';

/** The cluster to ask, and the user on whose behalf to ask. */
export interface UserIdentityOptions extends Pick<ClientOptions, 'clock' | 'clusterId' | 'random' | 'store' | 'user'> {
  /**
   * The user's certificate and key, in PEM. If it is absent or the store does not list it, a temporary one is
   * registered for `user`.
   */
  certificate: { certPem: string; keyPem: string } | undefined;
}

const controllerMs = 5000;

/** Returns the operator's own certificate if the store lists it, else a temporary one. The caller must call `close`. */
export async function openIdentity(options: UserIdentityOptions): Promise<ClientIdentity> {
  if (options.certificate && (await listedCertificate(options)))
    return { ...options.certificate, close: () => Promise.resolve() };
  return registerClient({ ...options, log: silentLog });
}

/** Returns the URLs of the live controllers. */
export async function controllerApis(cluster: ClusterStore): Promise<string[]> {
  return (await getRecords(cluster, 'controller')).flatMap(({ api }) => api);
}

/**
 * Calls `use` with each live controller and its root, or with those at `only`, until a call does not throw
 * `api_unreachable`.
 */
export async function withController<R>(
  cluster: ClusterStore,
  use: (api: string, rootPem: string) => Promise<R>,
  only?: readonly string[],
): Promise<R> {
  const [apis, authorities] = await Promise.all([controllerApis(cluster), getRecord(cluster, 'ca')]);
  const roots = authorities ? trustedRoots(authorities) : [];
  const fingerprints = roots.map(({ fingerprint_sha256 }) => fingerprint_sha256);
  let lastError: unknown = new PhotonError('api_unreachable', 'no controller with an API runs', {
    next: advise`See: ${commandFor('clusterStatus')}`,
  });
  for (const api of only ?? apis) {
    let rootPem: string | undefined;
    try {
      ({ rootPem } = await findRoot(api, fingerprints, controllerMs));
      return await use(api, rootPem);
    } catch (thrown) {
      // Without `rootPem`, `findRoot` has failed: that always leads to the next controller.
      if (rootPem !== undefined && !(thrown instanceof PhotonError && thrown.code === 'api_unreachable')) throw thrown;
      lastError = thrown;
    }
  }
  throw lastError;
}

/** Returns the record of the user's own certificate, if `store credentials` has listed it. */
export async function listedCertificate({
  certificate,
  ...cluster
}: UserIdentityOptions): Promise<ClientCertificate | undefined> {
  return certificate && getRecord(cluster, 'client-certificate', fingerprintSha256(certificate.certPem));
}
