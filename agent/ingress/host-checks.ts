// Observes a host name as a client does: its certificate in a handshake with this node's Caddy, and its addresses.
import { lookup } from 'node:dns/promises';
import { connect } from 'node:tls';
import type { HostChecks } from '#agent/core/interfaces.ts';
import { isIp } from '#model/core/address.ts';
import { installPorts } from '#model/install/installation.ts';
import { issuerName } from '#plan/ingress/node/tls-report.ts';

const timeoutMs = 5000;

export const hostChecks: HostChecks = {
  certificate: (listen, host) =>
    new Promise((resolve) => {
      const address = listen.replace(/:\d+$|[[\]]/g, '') || '127.0.0.1';
      const servername = isIp(host) ? '' : host.replace('*', 'photoncloud-check');
      const socket = connect({
        host: address,
        port: installPorts.secureRoutes,
        servername,
        rejectUnauthorized: false,
        timeout: timeoutMs,
      });
      socket.once('secureConnect', () => {
        const presented = socket.getPeerX509Certificate();
        const expiresAtMs = presented?.validToDate.getTime();
        resolve(expiresAtMs ? { expiresAtMs, issuer: issuerName(presented?.issuer) } : 'none');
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
