// The controller with a service on which its planner hangs.
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { poisonRecords } from '#loop/testing/poison.ts';
import { keyOf, prefixOf } from '#model/core/keys.ts';
import * as ops from '#ops/index.ts';
import { opContext, putAs } from '#ops/testing/context.ts';
import { silentLog } from '#platform/silent-log.ts';
import { diskFiles } from '#platform/system/files.ts';
import { runWithin } from '#platform/time/time-limit.ts';
import { putWithLease } from '#store/testing/helpers.ts';
import { createController } from './controller.ts';

test('a change that hangs the planner is frozen and named, its instance stays, and its stack still deploys', async (t) => {
  t.after(poisonRecords());
  const context = opContext();
  const { clock, clusterId, memory, random, store } = context;
  const put = (name: string, env = {}) =>
    putAs(context, keyOf(clusterId, 'service', name), {
      name,
      stack: 'shop',
      ports: { http: 80 },
      protocol: 'http',
      run: { image: 'app:1', env },
    });
  const assignments = async (name: string) =>
    (await store.list(prefixOf(clusterId, 'assignment', 'a', name))).kvs.map(({ value }) => value);
  const frozen = async () => (await ops.listProblems(context)).filter(({ message }) => /frozen|invalid/.test(message));

  const meta = { cluster_id: clusterId, environment: 'test', created_at: '2026-01-01T00:00:00Z' };
  await putAs(context, keyOf(clusterId, 'cluster'), meta);
  await putAs(context, keyOf(clusterId, 'node', 'a'), { node_id: 'a', ip: '10.0.0.1', machine_id: 'm' });
  const liveness = { session: '0123456789abcdef', agent_uid: '0123456789abcdef', boot_id: 'b', version: '1' };
  await putWithLease(store, keyOf(clusterId, 'liveness', 'a'), { ...liveness, machine_id: 'm' });
  const ports = { store: memory.client('controller'), clock, random, log: silentLog, files: diskFiles, runWithin };
  const controller = await createController(ports, { clusterId, name: 'one' });
  t.after(() => controller.close());
  await put('shop-web');
  await clock.until(async () => (await assignments('shop-web')).length > 0);
  const before = await assignments('shop-web');

  await put('shop-web', { HANG_IN: 'planCluster' });
  await put('shop-db');
  await clock.until(async () => (await assignments('shop-db')).length > 0 && (await frozen()).length > 0);
  const problems = await frozen();
  assert.equal(problems.length, 1, JSON.stringify(problems));
  assert.partialDeepStrictEqual(problems, [{ subject: 'service/shop-web', stack: 'shop', reason: 'record_frozen' }]);
  assert.deepEqual(await assignments('shop-web'), before);
  assert.match(JSON.stringify(await ops.explainSubject(context, { subject: 'shop-web' })), /too long to plan/);

  await put('shop-web');
  await clock.until(async () => (await frozen()).length === 0);
});
