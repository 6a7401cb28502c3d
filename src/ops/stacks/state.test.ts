import assert from 'node:assert/strict';
import { test } from 'node:test';
import { keyOf } from '#model/core/keys.ts';
import { listKind } from '#ops/store/read.ts';
import { opContext, putAs } from '#ops/testing/context.ts';
import { readStates } from './state.ts';

test('in a WireGuard mesh, a published port is shown at the address that its node has outside', async () => {
  const context = opContext();
  const ip = '10.212.0.3';
  const run = { image: 'x:1', publish: [{ port: 80, host_port: 8080 }] };
  await putAs(context, keyOf('demo', 'service', 'a'), {
    name: 'a',
    protocol: 'http',
    ports: { http: 80 },
    run,
    replicas: 1,
  });
  const status = { observed_mod_revision: 100, desired: 1, ready: 1, updated: 1, blocked: [], conditions: [] };
  await putAs(context, keyOf('demo', 'service-status', 'a'), status);
  await putAs(context, keyOf('demo', 'instance', 'a', 'a-0'), {
    instance_id: 'a-0',
    service: 'a',
    node_id: 'n1',
    ip,
    port: 80,
    state: 'ready',
  });
  const published = async () => (await readStates(context, await listKind(context, 'service')))[0]?.published;
  assert.deepEqual(await published(), ['10.212.0.3:8080 → 80']);
  const peer = { address: ip, type: 'node', name: 'n1', public_key: `${'A'.repeat(43)}=`, endpoint: '192.0.2.3' };
  await putAs(context, keyOf('demo', 'peer', ip), peer);
  assert.deepEqual(await published(), ['192.0.2.3:8080 → 80']);
});
