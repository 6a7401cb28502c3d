// How long a controller waits for an agent that does not respond.
import assert from 'node:assert/strict';
import { once } from 'node:events';
import { IncomingMessage, ServerResponse } from 'node:http';
import { type AddressInfo, Socket } from 'node:net';
import { test } from 'node:test';
import { createServer } from 'node:tls';
import { silentLog } from '#platform/silent-log.ts';
import { systemRandom } from '#platform/random.ts';
import { systemClock } from '#platform/time/clock.ts';
import { keyOf } from '#model/core/keys.ts';
import { timestamp } from '#model/core/time.ts';
import { deletionMs, relayPath, usagePath, volumePath } from '#api/agent-protocol.ts';
import { selfSigned } from '#pki/ca/issue.ts';
import { generateKey } from '#pki/x509/keys.ts';
import { MemoryStore } from '#store/testing/memory-store.ts';
import { AgentRelay } from './relay.ts';

test('the deletion of a volume may take an hour, and another request 10 s', async (t) => {
  const { privateKey, privateKeyPem: keyPem } = generateKey();
  const { certPem, fingerprintSha256: fingerprint } = selfSigned('test', {
    privateKey,
    now: Date.now(),
    lifetimeMs: 3_600_000,
  });
  const agent = createServer({ cert: certPem, key: keyPem }, (socket) => {
    socket.on('error', () => undefined).once('data', () => t.mock.timers.tick(deletionMs));
  }).listen(0, '127.0.0.1');
  t.after(() => agent.close());
  await once(agent, 'listening');
  const store = new MemoryStore(systemClock).client('test');
  const put = (kind: 'node' | 'node-certificate', record: object) =>
    store.transact([], [{ type: 'put', key: keyOf('demo', kind, 'n'), value: JSON.stringify(record) }]);
  await put('node', { node_id: 'n', ip: '127.0.0.1', api_port: (agent.address() as AddressInfo).port });
  const binding = {
    subject: 'spiffe://photoncloud/demo/node/n',
    ca_id: '0123456789abcdef',
    last_rotated_at: timestamp(0),
  };
  await put('node-certificate', {
    ...binding,
    expires_at: timestamp(Date.now() + 3_600_000),
    fingerprint_sha256: fingerprint,
  });
  const relay = new AgentRelay({ store, clock: systemClock, random: systemRandom, log: silentLog, clusterId: 'demo' });
  const pass = (method: string, path: string) => {
    const request = Object.assign(new IncomingMessage(new Socket()), { method, url: relayPath('n', path) });
    return relay.pass(request, new ServerResponse(request), async () => ({
      certPem,
      keyPem,
      close: async () => undefined,
    }));
  };
  t.mock.timers.enable({ apis: ['setTimeout'] });
  await assert.rejects(pass('DELETE', volumePath('data')), /timed out after 3600 s/);
  await assert.rejects(pass('GET', usagePath), /timed out after 10 s/);
});
