// Which activities the roles for a stack see, follow and cancel through the API.
import assert from 'node:assert/strict';
import { test } from 'node:test';
import type { Activity } from '#model/activities/activity.ts';
import { keyOf } from '#model/core/keys.ts';
import { timestamp } from '#model/core/time.ts';
import { startTestApi } from './testing/api.ts';

test('a deployer of a stack sees only its activities, and cancels only the changes of its database servers', async (t) => {
  const api = await startTestApi();
  t.after(() => api.close());
  const since = timestamp(Date.now());
  for (const stack of ['shop', 'blog']) {
    const service = `${stack}-db`;
    const move = { service, move_id: 'm1', slot: 0, from: 'n1', to: 'n2', trigger: 'operator', created_at: since };
    const change = { service, stack, request_id: 'abcdef', upgrade: { image: 'postgres:18' }, since };
    const takeover = { stack, node_id: 'n1', project: stack, containers: [], services: {}, timeout_s: 300, since };
    await api.put(keyOf('demo', 'service', service), {
      name: service,
      stack,
      protocol: 'tcp',
      ports: { tcp: 5432 },
      run: { image: 'postgres:17' },
    });
    await api.put(keyOf('demo', 'move', service, 'm1'), move);
    await api.put(keyOf('demo', 'database-change', service), change);
    const request = { service, request_id: 'r1', task: 'backup', created_at: since };
    await api.put(keyOf('demo', 'backup-request', service, 'r1'), request);
    await api.put(keyOf('demo', 'takeover', stack), { ...takeover, phase: 'starting' });
  }
  const steps = [{ service: 'shop-db', slot: 0, from: 'n1', to: 'n2' }];
  await api.put(keyOf('demo', 'rebalance'), { requested_at: since, steps });
  await api.put(keyOf('demo', 'reboot'), {
    steps: [{ node_id: 'n1', boot_id: 'b', down: [], stops_store: false }],
    timeout_s: 60,
    done: 0,
    since,
  });
  const callerOf = (headers: object) => (name: string, input: object) =>
    api.call(name, input, { headers: { ...headers } });
  const deployer = callerOf(await api.token([{ role: 'deployer', stack: 'shop' }]));
  const viewer = callerOf(await api.token([{ role: 'viewer' }]));
  const operator = callerOf(await api.token([{ role: 'operator' }]));
  const listOf = async (caller: typeof viewer) => (await caller('listActivities', {})).body as Activity[];

  const own = (await listOf(deployer)).map((activity) => [activity.kind, activity.name, activity.is_cancellable]);
  assert.deepEqual(
    own.sort((a, b) => String(a).localeCompare(String(b))),
    [
      ['backup-request', 'shop-db/r1', false],
      ['database-change', 'shop-db/abcdef', true],
      ['move', 'shop-db/m1', false],
      ['takeover', 'shop', false],
    ],
  );

  for (const kind of ['rebalance', 'reboot', 'os-update', 'drain', 'backup-deletion'])
    assert.equal((await deployer('followActivity', { kind, name: 'n1', timeoutMs: 1 })).status, 403, kind);
  const foreign = {
    move: 'blog-db/m1',
    'database-change': 'blog-db/abcdef',
    'backup-request': 'blog-db/r1',
    takeover: 'blog',
    'hand-back': 'blog',
  };
  for (const [kind, name] of Object.entries(foreign))
    assert.deepEqual((await deployer('followActivity', { kind, name })).body, { outcome: 'failed', pending: {} }, kind);

  const mixed = callerOf(
    await api.token([
      { role: 'deployer', stack: 'shop' },
      { role: 'viewer', stack: 'blog' },
    ]),
  );
  assert.equal((await mixed('cancelActivity', { kind: 'database-change', name: 'blog-db' })).status, 403);

  const all = (await listOf(viewer)).filter(({ kind }) => kind !== 'backup-request');
  assert.equal(all.length, 8);
  for (const { kind, name } of all) {
    const isOwnChange = name === 'shop-db/abcdef';
    const refusal = kind === 'database-change' ? 404 : 403;
    assert.equal((await viewer('cancelActivity', { kind, name })).status, 403);
    assert.equal((await deployer('cancelActivity', { kind, name })).status, isOwnChange ? 200 : refusal, name);
    assert.deepEqual((await operator('cancelActivity', { kind, name })).body, { changed: !isOwnChange }, name);
  }
});
