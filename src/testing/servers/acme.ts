// An ACME server: pebble, with a DNS server that resolves every name to the address of the tested machine.
// Guarantees: no traffic leaves loopback and the test's network; both servers end with the scratch directory.
import { writeFileSync } from 'node:fs';
import { request } from 'node:https';
import { join } from 'node:path';
import { OpensslWorkshop } from '#testing/openssl.ts';
import { freePort, type Program, type Scratch, startProgram, waitFor } from '#testing/scratch.ts';

export interface AcmeServer {
  /** URL of its directory. */
  directory: string;
  /** CA of the server's own certificate. */
  ownRoot: string;
  /** Root of the certificates that it issues. */
  root: string;
  /** `ADDRESS:PORT` of its DNS server, and the URL of that server's API. */
  dns: { address: string; api: string };
  program: Program;
  /** The host name of each challenge that it has validated, or tried to. */
  ordered(): string[];
}

/**
 * The server validates names on port 80 of `address`, again for each order. Its directory is at `listen`. `nameServer`:
 * `ADDRESS:PORT` of a DNS server that it asks instead of its own.
 */
export async function startAcme(
  scratch: Scratch,
  address: string,
  lifetimeS = 90 * 86_400,
  listen = '127.0.0.1',
  nameServer?: string,
): Promise<AcmeServer> {
  const openssl = new OpensslWorkshop();
  scratch.onClose(() => openssl.close());
  const own = openssl.certificate(undefined, { extensions: [`subjectAltName = IP:${listen}`] });
  const api = await freePort();
  const management = await freePort();
  const dns = await freePort();
  const dnsManagement = await freePort();
  const config = join(scratch.dir, 'pebble.json');
  const pebble = {
    listenAddress: `${listen}:${api}`,
    managementListenAddress: `${listen}:${management}`,
    certificate: own.certFile,
    privateKey: own.keyFile,
    httpPort: 80,
    tlsPort: 443,
    certificateValidityPeriod: lifetimeS,
  };
  writeFileSync(config, JSON.stringify({ pebble }));
  const start = (command: string, args: string[]) =>
    startProgram(scratch, {
      name: command,
      command,
      args,
      env: { PEBBLE_VA_NOSLEEP: '1', PEBBLE_AUTHZREUSE: '0', PEBBLE_WFE_NONCEREJECT: '0' },
      logFile: join(scratch.dir, `${command}.log`),
    });
  const names = {
    dns01: `127.0.0.1:${dns}`,
    defaultIPv4: address,
    defaultIPv6: '',
    management: `127.0.0.1:${dnsManagement}`,
    // Disables the challenge responders, because Caddy answers the challenges.
    http01: '',
    https01: '',
    tlsalpn01: '',
  };
  start(
    'pebble-challtestsrv',
    Object.entries(names).flatMap(([name, value]) => [`-${name}`, value]),
  );
  const server = start('pebble', ['-config', config, '-dnsserver', nameServer ?? names.dns01]);
  const root = await waitFor('pebble to answer', () => {
    if (!server.running()) throw new Error(`pebble ended: ${server.log().slice(-2_000)}`);
    return fetchText(`https://${listen}:${management}/roots/0`, own.certPem).catch(() => undefined);
  });
  return {
    directory: `https://${listen}:${api}/dir`,
    ownRoot: own.certPem,
    root,
    dns: { address: names.dns01, api: `http://${names.management}` },
    program: server,
    ordered: () =>
      [...server.log().matchAll(/Identifier\{Type:"dns", Value:"([^"]+)"\}/g)].map(([, name = '']) => name),
  };
}

function fetchText(url: string, ca: string): Promise<string> {
  return new Promise((resolve, reject) => {
    const sent = request(url, { ca, agent: false, timeout: 2_000 }, (answer) => {
      let text = '';
      answer.setEncoding('utf8').on('data', (part: string) => (text += part));
      answer.once('end', () => resolve(text));
    });
    sent.once('timeout', () => sent.destroy());
    sent.once('error', reject);
    sent.end();
  });
}
