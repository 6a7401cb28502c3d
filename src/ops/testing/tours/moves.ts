import assert from 'node:assert/strict';
import { keyOf } from '#model/core/keys.ts';
import { putAlive } from '#ops/testing/agents.ts';
import { collect, putAs, settle } from '#ops/testing/context.ts';
import type { Tour } from '#ops/testing/tour.ts';

const since = '2026-12-01T00:00:00Z';

export const tour: Tour = async (ops, context) => {
  await putAs(context, keyOf('demo', 'cluster'), { cluster_id: 'demo', environment: 'dev', created_at: since });
  for (const [at, id] of ['n1', 'n2', 'n3'].entries()) {
    await putAs(context, keyOf('demo', 'node', id), { node_id: id, ip: `10.0.0.${at + 1}`, api_port: 9102 });
    await putAlive(context, id);
  }
  const record = {
    service: 'db',
    slot: '0',
    node_id: 'n1',
    previous_node_id: 'n2',
    sources: ['data'],
    created_at: since,
  };
  await putAs(context, keyOf('demo', 'volume', 'db', '0'), record);
  await putAs(context, keyOf('demo', 'volume', 'web', '0'), { ...record, service: 'web', sources: ['/srv/www'] });
  await assert.rejects(ops.moveVolume(context, { name: 'other', to: 'n2' }), { code: 'not_found' });
  await assert.rejects(ops.moveVolume(context, { name: 'data', to: 'n4' }), { code: 'not_found' });
  await assert.rejects(ops.moveVolume(context, { name: 'data', to: 'n1' }), /is on node n1 already/);
  await assert.rejects(ops.moveVolume(context, { name: 'web/0', to: 'n2' }), /\/srv\/www belongs to the machine/);
  await assert.rejects(ops.moveVolume(context, { name: 'data', to: 'n2', maxBytesPerS: 1 }), {
    code: 'invalid_argument',
  });
  await assert.rejects(ops.cancelActivity(context, { kind: 'move', name: 'data' }), { code: 'not_found' });
  assert.deepEqual(await ops.listActivities(context, { kind: 'move' }), []);

  const { id, move } = await ops.moveVolume(context, { name: 'data', to: 'n2', deleteAfterMs: 60_000 });
  assert.deepEqual([move.from, move.volumes, move.options], ['n1', ['data'], { delete_after_s: 60 }]);
  assert.equal((await ops.moveVolume(context, { name: 'db', to: 'n2' })).changed, false);
  await assert.rejects(ops.moveVolume(context, { name: 'db/0', to: 'n3' }), /it is moving to n2/);
  for (const changed of [true, false])
    assert.equal((await ops.cancelActivity(context, { kind: 'move', name: 'data' })).changed, changed);
  assert.equal((await ops.listActivities(context, {}))[0]?.state, 'cancelling');

  await putAs(context, keyOf('demo', 'move', 'db', move.move_id), {
    ...move,
    phase: 'done',
    switched_at: since,
    ended_at: since,
  });
  await assert.rejects(ops.cancelActivity(context, { kind: 'move', name: 'data' }), /the data is on node n2 already/);
  assert.equal(
    (await settle(context, collect(ops.followActivity(context, { kind: 'move', name: id })))).result.outcome,
    'done',
  );

  await assert.rejects(ops.startEmpty(context, { slots: 'db' }), /no instance of db reports missing data/);
  await assert.rejects(ops.startUnchecked(context, { slots: 'db' }), /no node has seen a database of db/);
  await assert.rejects(ops.startEmpty(context, { slots: '/srv/a' }), /no restore of the cluster waits for \/srv\/a/);
  const ids = { service: 'mail', instance_id: 'mail-0', node_id: 'n3', slot: 0 };
  const copies = { mails: 'a', keys: 'b' };
  const reason = {
    reason_code: 'copy_missing',
    reason_details: { problem: 'missing', volumes: ['mails', 'foreign', '/srv/lists'] },
  };
  await putAs(context, keyOf('demo', 'volume', 'mail', '0'), {
    ...record,
    service: 'mail',
    node_id: 'n3',
    sources: ['mails', 'keys'],
    created_at: '2020-01-01T00:00:00Z',
    copies,
  });
  await putAs(context, keyOf('demo', 'instance', 'mail', 'mail-0'), {
    ...ids,
    ip: '10.0.0.3',
    port: 25,
    state: 'unhealthy',
    ...reason,
  });
  const assignment = {
    ...ids,
    managed: false,
    desired: 'running',
    health: { type: 'none' },
    mesh: { mode: 'none' },
    copies,
  };
  await putAs(context, keyOf('demo', 'assignment', 'n3', 'mail', 'mail-0'), {
    ...assignment,
    run: { image: 'mail', volumes: [{ source: '/srv/lists', target: '/lists', read_only: true }] },
    copies: { ...copies, '/srv/lists': 'c' },
  });
  const saved = { repository: 'demo/_/mail/0', snapshots: [{ id: '4bba301e', target: 'far', at: record.created_at }] };
  await putAs(context, keyOf('demo', 'backup', 'mail', '0'), {
    ...record,
    ...saved,
    service: 'mail',
    sources: ['mails'],
  });
  await putAs(context, keyOf('demo', 'volume', 'index', '0'), {
    ...record,
    service: 'index',
    databases: [{ id: 'mongo.1' }],
  });
  assert.deepEqual(await ops.startUnchecked(context, { slots: 'index' }), { slots: ['index/0'] });
  assert.match(
    (await context.store.get(keyOf('demo', 'volume', 'index', '0'))).kv?.value ?? '',
    /"start_unchecked":true/,
  );
  assert.deepEqual(await ops.startEmpty(context, { slots: 'mail' }), {
    node_id: 'n3',
    volumes: ['mails', '/srv/lists'],
    last_backup: '4bba301e',
  });
  assert.match(
    (await context.store.get(keyOf('demo', 'assignment', 'n3', 'mail', 'mail-0'))).kv?.value ?? '',
    /lists":\s*"unchecked"/,
  );
  assert.doesNotMatch((await context.store.get(keyOf('demo', 'volume', 'mail', '0'))).kv?.value ?? '', /2020-01-01/);
  assert.match(
    (await context.store.get(keyOf('demo', 'volume', 'mail', '0'))).kv?.value ?? '',
    /"copies":\s*\{\s*"keys":\s*"b"\s*\}/,
  );

  const old = { name: 'mails', node: 'n2' };
  await assert.rejects(ops.chooseVolume(context, old), /n2 reports no diverged or outdated copy/);
  await putAs(context, keyOf('demo', 'node', 'n2'), {
    node_id: 'n2',
    ip: '10.0.0.2',
    api_port: 9102,
    marked_volumes: ['mails'],
  });
  await assert.rejects(ops.chooseVolume(context, old), { code: 'unconfirmed' });
  assert.equal((await ops.chooseVolume(context, { ...old, confirm: true })).move.from, 'n3');
  await assert.rejects(ops.copyVolume(context, { ...old, as: 'keys' }), /the volume keys exists/);
  assert.equal((await ops.copyVolume(context, { ...old, as: 'rescued' })).move.copy_as, 'rescued');

  const back = { name: 'data', to: 'n2', machineIsOff: true };
  await assert.rejects(ops.moveVolume(context, back), /n1, which has newer data, still reports/);
  await context.store.transact([], [{ type: 'delete', key: keyOf('demo', 'liveness', 'n1') }]);
  await assert.rejects(ops.moveVolume(context, { ...back, name: 'web/0' }), /whose outdated copy may be incomplete/);
  await assert.rejects(ops.moveVolume(context, { ...back, machineIsOff: false }), /does not run/);
  assert.equal((await ops.moveVolume(context, back)).move.trigger, 'revert');
};
