// The controller with slow records that are no services. They only claim their time, so that the tests need none.
import assert from 'node:assert/strict';
import { test, type TestContext } from 'node:test';
import { keyOf, prefixOf } from '#model/core/keys.ts';
import * as ops from '#ops/index.ts';
import { opContext, putAs } from '#ops/testing/context.ts';
import { silentLog } from '#platform/silent-log.ts';
import { diskFiles } from '#platform/system/files.ts';
import type { runWithin } from '#platform/time/time-limit.ts';
import { putWithLease } from '#store/testing/helpers.ts';
import { type ControllerConfig, createController } from './controller.ts';

/** Returns a time limit that all work exceeds if it reads a record with the field `slow`. */
function limitOfMarked(t: TestContext): typeof runWithin {
  const seen = { reads: 0 };
  const { parse } = JSON;
  t.mock.method(JSON, 'parse', (text: string) => {
    const parsed = parse(text);
    if (!parsed?.slow) return parsed;
    const get = (record: object, field: string | symbol): unknown => {
      seen.reads++;
      return Reflect.get(record, field);
    };
    return new Proxy(parsed, { get });
  });
  return (_maxMs, work, onTimeout) => {
    const before = seen.reads;
    const result = work();
    return seen.reads > before ? onTimeout() : result;
  };
}

const createdAt = '2026-01-01T00:00:00Z';
const cases = [
  {
    kind: 'policy',
    ids: ['shop-open'],
    stack: 'shop',
    record: {
      policy_id: 'shop-open',
      environment: 'test',
      source_service: '*',
      target_service: 'shop-web',
      access: 'deny',
    },
  },
  {
    kind: 'backup-request',
    ids: ['shop-gone', '5f0c1a2e'],
    stack: undefined,
    record: { service: 'shop-gone', request_id: '5f0c1a2e', task: 'backup', created_at: createdAt },
  },
  { kind: 'node', ids: ['b'], stack: undefined, record: { node_id: 'b', ip: '10.0.0.2', machine_id: 'n' } },
] as const;

for (const { ids, kind, record, stack } of cases) {
  test(`a slow record is frozen and named until it changes, and services are still planned: ${kind}`, async (t) => {
    const context = opContext();
    const { clock, clusterId, memory, random, store } = context;
    const key = keyOf(clusterId, kind, ...ids);
    const deploy = async (name: string) => {
      const service = { name, stack: 'shop', ports: { http: 80 }, protocol: 'http', run: { image: 'app:1' } };
      await putAs(context, keyOf(clusterId, 'service', name), service);
      await clock.until(async () => (await store.list(prefixOf(clusterId, 'instance', name))).kvs.length > 0, 60_000);
    };
    const frozen = async () => (await ops.listProblems(context)).filter(({ reason }) => reason === 'record_frozen');

    await putAs(context, keyOf(clusterId, 'cluster'), {
      cluster_id: clusterId,
      environment: 'test',
      created_at: createdAt,
    });
    await putAs(context, keyOf(clusterId, 'node', 'a'), { node_id: 'a', ip: '10.0.0.1', machine_id: 'm' });
    const liveness = { session: '0123456789abcdef', agent_uid: '0123456789abcdef', boot_id: 'b', version: '1' };
    await putWithLease(store, keyOf(clusterId, 'liveness', 'a'), { ...liveness, machine_id: 'm' });

    // As the API of the controller does.
    let reported = '[]';
    const onFrozen: ControllerConfig['onFrozen'] = (records) => {
      if (reported === JSON.stringify(records)) return;
      reported = JSON.stringify(records);
      const lists = { api: [], ca_ids: [], master_key_ids: [], endpoints: [], node_addresses: [] };
      const own = { controller_id: 'one', version: '1', ...lists, frozen: records };
      void putAs(context, keyOf(clusterId, 'controller', 'one'), own);
    };
    const ports = { store: memory.client('controller'), clock, random, log: silentLog, files: diskFiles };
    const controller = await createController(
      { ...ports, runWithin: limitOfMarked(t) },
      { clusterId, name: 'one', onFrozen },
    );
    t.after(() => controller.close());
    await deploy('shop-web');

    await putAs(context, key, { ...record, slow: true });
    await deploy('shop-db');
    // The second time is after another try.
    for (const waitMs of [1000, 700_000]) {
      await clock.advance(waitMs);
      const problems = (await frozen()).map((problem) => [problem.subject, problem.stack]);
      assert.deepEqual(problems, [[[kind, ...ids].join('/'), stack]], JSON.stringify([...controller.tables.invalid]));
      assert.deepEqual([...controller.tables.invalid.keys()], [key]);
    }

    await putAs(context, key, record);
    await clock.advance(1000);
    assert.deepEqual([await frozen(), controller.invalidCount, reported], [[], 0, '[]']);
  });
}
