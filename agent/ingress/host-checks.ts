// Observes a host name as a client does: its certificate in a handshake with this node's Caddy, and its addresses.
import { lookup } from 'node:dns/promises';
import { connect } from 'node:tls';
import { installPorts } from '#model/install/installation.ts';

/** No call rejects. */
export interface HostChecks {
  /** When the presented certificate expires. `none`: Caddy refused the handshake. Undefined: it did not answer. */
  expiry(listen: string, host: string): Promise<number | 'none' | undefined>;
  /** Empty if the name does not exist; undefined if the resolver does not answer. */
  addresses(host: string): Promise<string[] | undefined>;
}

const timeoutMs = 5000;

export const hostChecks: HostChecks = {
  expiry: (listen, host) =>
    new Promise((resolve) => {
      const address = listen.replace(/:\d+$|[[\]]/g, '') || '127.0.0.1';
      const servername = host.replace('*', 'photoncloud-check');
      const socket = connect({ host: address, port: installPorts.secureRoutes, servername, rejectUnauthorized: false, timeout: timeoutMs });
      socket.once('secureConnect', () => {
        resolve(socket.getPeerX509Certificate()?.validToDate.getTime() || 'none');
        socket.destroy();
      });
      socket.once('timeout', () => socket.destroy());
      socket.on('error', ({ code }: NodeJS.ErrnoException) => resolve(code?.includes('_ALERT_') ? 'none' : undefined));
      socket.once('close', () => resolve(undefined));
    }),
  addresses: (host) =>
    lookup(host, { all: true }).then(
      (all) => all.map(({ address }) => address),
      ({ code }: NodeJS.ErrnoException) => (code === 'ENOTFOUND' ? [] : undefined),
    ),
};
