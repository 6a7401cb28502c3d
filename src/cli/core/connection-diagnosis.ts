// Finds the cause of a failed connection to the store: a wrong option, or a lost address of this machine.
import { X509Certificate } from 'node:crypto';
import { readFile } from 'node:fs/promises';
import { commandLine } from '#model/core/advice.ts';
import { PhotonError } from '#model/core/errors.ts';
import { clusterOf } from '#pki/ca/authority.ts';
import { describeLostAddress } from '#plan/install/store-address.ts';
import { isTransient } from '#store/etcd/errors.ts';
import { testHandshake } from '#store/etcd/tls-handshake.ts';
import type { StoreIdentity, StoreOptions } from '#store/options.ts';

const makeFiles = `to create them, run ${commandLine('storeCredentials')} on a machine with the CA directory`;

/**
 * Returns an error that names the wrong options, if they caused the refusal, and else `thrown`. `clusterId`: the
 * requested cluster.
 */
export async function explainRefusal(thrown: unknown, connection: StoreOptions, clusterId?: string): Promise<unknown> {
  if (!(thrown instanceof PhotonError)) return thrown;
  const lostAddress = isTransient(thrown) && (await explainLostAddress(thrown, connection));
  if (lostAddress) return lostAddress;
  if (thrown.code === 'store_unreachable') return (await wrongHandshake(connection)) ?? thrown;
  if (thrown.code !== 'store_denied' || clusterId === undefined) return thrown;
  return (await foreignCertificate(connection, clusterId)) ?? withCluster(thrown, clusterId);
}

/** Returns an error if the store is that of this machine, which no longer has its address. */
async function explainLostAddress(cause: PhotonError, { endpoints }: StoreOptions): Promise<PhotonError | undefined> {
  const { findLostAddress } = await import('#install/machine/store-address.ts');
  const lost = await findLostAddress().catch(() => undefined);
  if (!lost || !endpoints.some((endpoint) => URL.parse(endpoint)?.hostname === lost.address)) return undefined;
  const { advice, message } = describeLostAddress(lost);
  return new PhotonError('store_unreachable', message, { next: advice, cause });
}

/**
 * Adds to a refusal the advice to check the cluster's id: permissions cover one cluster, so a mistyped id looks like
 * missing permissions.
 */
function withCluster({ code, message, where, next, cause }: PhotonError, clusterId: string): PhotonError {
  const check = `Check that the cluster is ${clusterId} (--cluster)`;
  return new PhotonError(code, message, { where, next: next ? `${check}. ${next}` : check, cause });
}

/** Returns an error if the client certificate belongs to another cluster. */
async function foreignCertificate({ certFile }: StoreOptions, clusterId: string): Promise<PhotonError | undefined> {
  if (certFile === undefined) return undefined;
  const certificateCluster = clusterOf(new X509Certificate(await readFile(certFile)));
  if (certificateCluster === undefined || certificateCluster === clusterId) return undefined;
  return new PhotonError(
    'invalid_argument',
    `the client certificate is for cluster ${certificateCluster}, and gives no access to cluster ${clusterId}`,
    {
      where: certFile,
      next: `Check the cluster id: --cluster ${certificateCluster}`,
    },
  );
}

/**
 * Tests the TLS handshake of the store's endpoints, and returns an error if the scheme is wrong or a client certificate
 * is missing.
 */
async function wrongHandshake(connection: StoreOptions): Promise<PhotonError | undefined> {
  const identity = await identityOf(connection);
  for (const endpoint of connection.endpoints) {
    const httpsEndpoint = endpoint.replace(/^http:/, 'https:');
    const { answer } = await testHandshake(httpsEndpoint, identity);
    const mistake = (message: string, next: string) =>
      new PhotonError('invalid_argument', message, { where: endpoint, next });
    if (answer === 'none') continue;
    if (endpoint !== httpsEndpoint)
      return answer === 'plain'
        ? undefined
        : mistake(
            'the store uses TLS, but the endpoint is http',
            `Use ${httpsEndpoint} with --ca-file, --cert-file and --key-file; ${makeFiles}`,
          );
    if (answer === 'plain')
      return mistake(
        'the store does not use TLS, but the endpoint is https',
        connection.tls?.advice() ?? `Secure the store with ${commandLine('secureStore')}, or use http`,
      );
    if (answer === 'refused' && identity.cert === undefined)
      return mistake(
        'the store requires a client certificate, but none is configured',
        `Add --cert-file and --key-file; ${makeFiles}`,
      );
  }
  return undefined;
}

async function identityOf({ caFile, certFile, keyFile }: StoreOptions): Promise<StoreIdentity> {
  const read = async (file: string | undefined): Promise<string | undefined> =>
    file === undefined ? undefined : readFile(file, 'utf8');
  const [ca, cert, key] = await Promise.all([caFile, certFile, keyFile].map(read));
  return { ...(ca && { ca }), ...(cert && { cert }), ...(key && { key }) };
}
