import assert from 'node:assert/strict';
import { keyOf } from '#model/core/keys.ts';
import { readRecords } from '#ops/store/read.ts';
import { putAlive } from '#ops/testing/agents.ts';
import { collect, putAs, settle } from '#ops/testing/context.ts';
import { putUpdatedService, restoreReaches } from '#ops/testing/restores.ts';
import type { Tour } from '#ops/testing/tour.ts';

const at = '2026-12-01T00:00:00Z';

export const tour: Tour = async (ops, context) => {
  await putAs(context, keyOf('demo', 'cluster'), { cluster_id: 'demo', environment: 'dev', created_at: at });
  for (const [index, id] of ['n1', 'n2', 'lost'].entries()) {
    await putAs(context, keyOf('demo', 'node', id), { node_id: id, ip: `10.0.0.${index + 1}`, api_port: 9102 });
    if (id !== 'lost') await putAlive(context, id);
  }
  const run = { image: 'db:1', volumes: [{ source: 'data', target: '/data' }] };
  await putAs(context, keyOf('demo', 'service', 'db'), { name: 'db', ports: {}, protocol: 'tcp', run });
  for (const [slot, node] of ['n1', 'lost'].entries())
    await putAs(context, keyOf('demo', 'volume', 'db', `${slot}`), {
      service: 'db',
      slot: `${slot}`,
      node_id: node,
      sources: ['data'],
      created_at: at,
    });
  await assert.rejects(ops.restoreBackup(context, { slots: 'db/0' }), /has no target/);
  await putAs(context, keyOf('demo', 'backup-target', 'far'), {
    name: 'far',
    storage: { type: 'directory', location: '/far' },
    created_at: at,
  });

  const before = await context.store.list('');
  for (const [wrong, why] of [
    [{ slots: 'deleted' }, /no such service/],
    [{ slots: 'db' }, /has data in the slots 0, 1/],
    [{ at: 'noon' }, /neither a time nor a duration/],
    [{ at, snapshot: '4bba301e' }, /excludes/],
    [{ snapshot: 'latest' }, /snapshot/],
    [{ as: 'data' }, /the volume data exists/],
    [{ as: '/etc' }, /\bas\b/],
    [{ to: 'n3' }, /n3/],
    [{ slots: 'db/1' }, /its instance may still run/],
    [{ slots: 'db/1', to: 'n1', isMachineOff: true }, /n1 uses a volume data of its own/],
  ] as const)
    await assert.rejects(ops.restoreBackup(context, { slots: 'db/0', ...wrong }), why);
  await assert.rejects(collect(ops.restoreRevision(context, { slots: 'db', toRevision: '7' })), /has no revision/);
  await assert.rejects(ops.restoreBackup(context, { slots: 'db/0', at }), { code: 'unconfirmed' });
  assert.deepEqual(await context.store.list(''), before);

  const [first] = (await ops.restoreBackup(context, { slots: 'db/0', at, confirm: true })).moves;
  assert.deepEqual([first?.move.from, first?.move.to, first?.move.volumes], ['n1', 'n1', ['data']]);
  const [again] = (await ops.restoreBackup(context, { slots: 'db/0', at })).moves;
  assert.deepEqual([again?.id, again?.changed], [first?.id, false]);
  await assert.rejects(ops.restoreBackup(context, { slots: 'db/0' }), /is under way/);
  const [lost] = (await ops.restoreBackup(context, { slots: 'db/1', isMachineOff: true })).moves;
  assert.deepEqual([lost?.move.to, lost?.move.restore?.is_source_off], ['n2', true]);
  await ops.cancelActivity(context, { kind: 'move', name: 'db/1' });
  const [cancelled] = await ops.listActivities(context, { kind: 'move', name: lost?.id ?? '' });
  assert.equal(cancelled?.state, 'cancelling');

  await assert.rejects(collect(ops.restoreStack(context, { stack: 'shop' })), /has no backup/);

  await putUpdatedService(context);
  const current = async () =>
    (await ops.rolloutHistory(context, { service: 'notes' })).find((revision) => revision.current)?.number;
  const restoring = collect(ops.restoreRevision(context, { slots: 'notes', toRevision: '1', confirm: true }));
  await restoreReaches(context, 'copying');
  await context.clock.advance(1000);
  assert.equal(await current(), 2);
  await restoreReaches(context, 'starting');
  await context.clock.until(async () => (await current()) === 1, 60_000, 'the previous revision');
  await restoreReaches(context, 'done');
  assert.equal((await settle(context, restoring)).result.outcome, 'done');

  await backUpAndRestoreStack(ops, context);
};

const backUpAndRestoreStack: Tour = async (ops, context) => {
  const put = (kind: Parameters<typeof keyOf>[1], ids: string[], record: object) =>
    putAs(context, keyOf('demo', kind, ...ids), record);
  const run = { image: 'wiki:1', volumes: [{ source: 'wiki_data', target: '/data' }] };
  const slot = { service: 'wiki-app', slot: '0', node_id: 'n1', sources: ['wiki_data'], created_at: at };
  const snapshots = [{ id: '5f0c1a2e', target: 'far', at }];
  await put('service', ['wiki-app'], { name: 'wiki-app', stack: 'wiki', ports: {}, protocol: 'tcp', run });
  await put('volume', ['wiki-app', '0'], slot);
  await put('backup', ['wiki-app', '0'], { ...slot, stack: 'wiki', repository: 'demo/wiki/wiki-app/0', snapshots });
  assert.match((await ops.runStackBackup(context, { stack: 'wiki' })).backup, /^wiki\//);

  const restoring = collect(ops.restoreStack(context, { stack: 'wiki', confirm: true }));
  const findMove = async () => (await readRecords(context, 'move')).find(({ service }) => service === 'wiki-app');
  await context.clock.until(async () => (await findMove()) !== undefined, 60_000, 'the move');
  const move = (await findMove()) ?? assert.fail();
  await put('move', ['wiki-app', move.move_id], { ...move, phase: 'failed', ended_at: at });
  assert.equal((await settle(context, restoring)).result.outcome, 'failed');

  const whole = { stack: 'wiki', backup_id: 'whole', trigger: 'user', created_at: at, ended_at: at };
  const parts = [{ service: 'wiki-app', slot: 0, sources: slot.sources }];
  await put('stack-backup', ['wiki', 'whole'], { ...whole, parts });
  await put('backup', ['wiki-app', '0'], {
    ...slot,
    stack: 'wiki',
    repository: 'demo/wiki/wiki-app/0',
    snapshots: snapshots.map((snapshot) => ({ ...snapshot, run: 'wiki/whole' })),
  });
  assert.equal((await ops.verifyStackBackup(context, { stack: 'wiki' })).length, 1);

  const file = { subject: 'stack/wiki', backup: 'whole', path: '/data//pages/../home.md' };
  await assert.rejects(ops.restorePath(context, file), { code: 'unconfirmed' });
  await assert.rejects(ops.restorePath(context, { ...file, path: 'home.md' }), /is relative/);
  await assert.rejects(ops.restorePath(context, { ...file, path: '/data/../etc' }), /in none of its volumes/);
  const { move: ofPath } = await ops.restorePath(context, { ...file, confirm: true });
  const { restore } = ofPath;
  assert.deepEqual([restore?.parts[0]?.snapshot, restore?.path?.in_volume], ['5f0c1a2e', '/home.md']);
  await assert.rejects(ops.restorePath(context, { subject: 'wiki-app', path: '/data' }), /is under way/);

  await put('move', ['wiki-app', ofPath.move_id], { ...ofPath, phase: 'failed', ended_at: at });
  await ops.cancelActivity(context, { kind: 'move', name: 'wiki-app/0' });
  const dismissed = (await readRecords(context, 'move')).find(({ move_id: id }) => id === move.move_id);
  assert.equal(dismissed?.desired, 'cancelled');
};
