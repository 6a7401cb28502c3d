// Creates the etcd3 client of one endpoint.
// Guarantees: the certificate of an endpoint with an IP address is checked against that address.
import type { ConnectionOptions } from 'node:tls';
import { urlToHttpOptions } from 'node:url';
import { Etcd3, type IOptions } from 'etcd3';
import { isIp } from '#model/core/address.ts';

/** The credentials of gRPC that all connections of a client share. Neither library declares these fields. */
interface ClientInternals {
  pool: { authenticator: { credentials: { _createSecureConnector: (...args: unknown[]) => SecureConnector } } };
}

interface SecureConnector {
  connectionOptions: ConnectionOptions;
}

/** Creates a client, which connects with its first call. */
export function createClient(endpoint: string, options: Omit<IOptions, 'hosts'>): Etcd3 {
  const client = new Etcd3({ ...options, hosts: endpoint });
  const { hostname, protocol } = urlToHttpOptions(new URL(endpoint));
  if (protocol === 'https:' && isIp(hostname ?? '')) omitServerName(client);
  return client;
}

/**
 * Keeps gRPC from sending an IP address as the server name of TLS (SNI), which Node.js refuses. Its option
 * `ssl_target_name_override` would not help: it replaces the checked name too, and etcd3 logs in without it.
 */
function omitServerName(client: Etcd3): void {
  const { credentials } = (client as unknown as ClientInternals).pool.authenticator;
  const createConnector = credentials['_createSecureConnector'].bind(credentials);
  credentials['_createSecureConnector'] = (...args) => {
    const connector = createConnector(...args);
    delete connector.connectionOptions.servername;
    return connector;
  };
}
