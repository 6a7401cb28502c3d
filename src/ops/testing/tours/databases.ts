import assert from 'node:assert/strict';
import { keyOf } from '#model/core/keys.ts';
import { putAs } from '#ops/testing/context.ts';
import { putArchive, withController } from '#ops/testing/databases.ts';
import type { Tour } from '#ops/testing/tour.ts';
import { readValid } from '#ops/store/change.ts';

export const tour: Tour = async (ops, context) => {
  const time = '2026-12-01T00:00:00Z';
  await putAs(context, keyOf('demo', 'cluster'), { cluster_id: 'demo', environment: 'dev', created_at: time });
  const server = 'main';
  const changeOf = (id: string) => ({ kind: 'database-change', name: `${server}/${id}` }) as const;
  await ops.createDatabaseServer(context, { image: 'postgres:17', name: server, resources: { memory_bytes: 2 ** 30 } });
  assert.ok((await ops.allowDatabases(context, { server, stack: 'shop', allow: true })).changed);
  const text = 'kind: Service\nname: web\nrun: {image: web:1}\ndatabases: [{server: main, env: URL}]';
  await ops.applyDocuments(context, { sources: [{ file: 'web.yaml', text }] });
  assert.deepEqual((await ops.listDatabases(context))[0]?.databases[0]?.services, ['web']);
  assert.ok((await ops.listSinglePoints(context)).some(({ message }) => message.includes('main')));
  const { databases, request_id } = await ops.startDatabaseRotation(context, { server });
  const { outcome } = await withController(context, ops.followActivity(context, changeOf(request_id)));
  assert.deepEqual([databases, outcome], [['app_web'], 'done']);
  await putAs(context, keyOf('demo', 'volume', server, '0'), {
    service: server,
    slot: '0',
    node_id: 'n1',
    sources: ['main-data'],
    created_at: time,
  });
  await putArchive(context, server);
  const [window] = (await ops.listDatabases(context))[0]?.windows ?? [];
  const point = { server, at: window?.until ?? '', database: 'app_web' };
  await assert.rejects(ops.startDatabaseRestore(context, point), { code: 'unconfirmed' });
  const restore = await ops.startDatabaseRestore(context, { ...point, confirm: true });
  assert.deepEqual(await ops.cancelActivity(context, { kind: 'database-change', name: server }), { changed: true });
  const cancelled = await withController(context, ops.followActivity(context, changeOf(restore.request_id)));
  assert.deepEqual([cancelled.outcome, cancelled.activity?.state], ['failed', 'cancelled']);
  const { request_id: id = '' } = await ops.startDatabaseUpgrade(context, { server, image: 'postgres:18' });
  await withController(context, ops.followActivity(context, changeOf(id)));
  const { record: change } = await readValid(context, 'database-change', [server]);
  assert.equal(change.upgrade?.previous_volume, 'main-data');
  assert.deepEqual(await ops.cancelActivity(context, { kind: 'database-change', name: server }), { changed: false });
};
