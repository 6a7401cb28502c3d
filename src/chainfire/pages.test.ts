// One port for gRPC and for monitoring, with HTTP/1 and HTTP/2.
import assert from 'node:assert/strict';
import { once } from 'node:events';
import { readFileSync } from 'node:fs';
import { connect as connectHttp2 } from 'node:http2';
import { get } from 'node:https';
import { connect } from 'node:net';
import { text } from 'node:stream/consumers';
import { test } from 'node:test';
import { StoreCertificates } from '#testing/store-certificates.ts';
import { frameTypes } from '#http2/frames.ts';
import { Client } from './testing/client.ts';
import { startChainfire } from './testing/subjects.ts';
import * as wire from './wire/etcd.ts';

test('over TLS /health is served by HTTP/1 and HTTP/2, beside gRPC', async () => {
  const certificates = new StoreCertificates('demo');
  const { certFile, keyFile, caFile } = certificates.tls();
  const server = await startChainfire({ tls: { cert: certFile, key: keyFile } });
  const ca = readFileSync(caFile);
  const healthy = { health: 'true', reason: '' };
  try {
    const [first] = (await once(get(`${server.url}/health`, { ca }), 'response')) as [NodeJS.ReadableStream];
    assert.deepEqual(JSON.parse(await text(first)), healthy);
    const session = connectHttp2(server.url, { ca });
    assert.deepEqual(JSON.parse(await text(session.request({ ':path': '/health' }))), healthy);
    session.close();
    const client = new Client(server.url, { ca });
    await client.call('KV/Put', wire.PutRequest, wire.PutResponse, { key: Buffer.from('a') });
    client.close();
  } finally {
    await server.stop();
    certificates.close();
  }
});

test('a first letter that is common to both HTTP versions does not decide the protocol', async () => {
  const server = await startChainfire();
  try {
    const answers = {
      'OST /health HTTP/1.1\r\nhost: a\r\n\r\n': (bytes: Buffer) =>
        bytes.toString('latin1').startsWith('HTTP/1.1 405 '),
      'RI * HTTP/2.0\r\n\r\nSM\r\n\r\n': (bytes: Buffer) => bytes[3] === frameTypes.settings,
    };
    for (const [rest, isRight] of Object.entries(answers)) {
      const socket = connect(Number(new URL(server.url).port), '127.0.0.1').setNoDelay();
      await new Promise((resolve) => socket.write('P', resolve));
      // The server has read the letter when it answers a later connection.
      await (await fetch(`${server.url}/health`, { headers: { connection: 'close' } })).text();
      socket.write(rest);
      const [bytes] = (await once(socket, 'data')) as [Buffer];
      assert.ok(isRight(bytes), bytes.toString('latin1'));
      socket.destroy();
    }
  } finally {
    await server.stop();
  }
});
