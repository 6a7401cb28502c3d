// Where a store may listen without TLS, and the names of its certificate files. Pure.
import { isLocalHost } from '#model/core/address.ts';

/** The files of a store or a member of etcd: its certificate, the key, and the CA of its clients. */
export const storeFiles = { cert: 'server.crt', key: 'server.key', ca: 'client-ca.crt' } as const;

/** The embedded store finds these files here, below its data directory. */
export const storeFilesDir = 'tls';

/** Returns the first endpoint that other machines may reach without TLS; undefined if there is none. */
export function exposedEndpoint(endpoints: readonly string[]): string | undefined {
  // `http://:2379` is no valid URL, but a server accepts it and listens at all addresses.
  return endpoints.find(
    (endpoint) => endpoint.startsWith('http:') && !isLocalHost(URL.parse(endpoint)?.hostname ?? ''),
  );
}

/** What plaintext beyond this machine means. */
export const exposure = 'without TLS, any program that can reach the store has full access to the cluster';
