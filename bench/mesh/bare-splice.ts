// One hop that only uses the streams of Node.js, to measure their cost. Started with a JSON file that describes the
// hop.
import { readFileSync } from 'node:fs';
import { connect, createServer, type Socket } from 'node:net';
import { connect as connectTls, createServer as createTlsServer } from 'node:tls';
import type { Hop } from './proxy.ts';

const { side, from, to, identity } = JSON.parse(readFileSync(process.argv[2] ?? '', 'utf8')) as Hop;
const shown = { cert: readFileSync(identity.cert), key: readFileSync(identity.key), ca: readFileSync(identity.bundle) };
const tls = { ...shown, minVersion: 'TLSv1.3' } as const;
const next = { host: '127.0.0.1', port: to, noDelay: true };

function join(near: Socket, far: Socket): void {
  for (const [one, other] of [
    [near, far],
    [far, near],
  ] as const) {
    one.pipe(other);
    one.on('error', () => other.destroy()).on('close', () => other.destroy());
  }
}

const server =
  side === 'near'
    ? createServer({ noDelay: true }, (near) =>
        join(near, connectTls({ ...next, ...tls, checkServerIdentity: () => undefined })),
      )
    : createTlsServer({ ...tls, noDelay: true, requestCert: true }, (near) => join(near, connect(next)));
server.listen(from, '127.0.0.1', 4096);
