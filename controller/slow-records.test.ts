// The controller with slow records that are no services. They only claim their time, so that the tests need none.
import assert from 'node:assert/strict';
import { test, type TestContext } from 'node:test';
import type { Assignment } from '#model/core/generated.ts';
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
  const get = (record: object, field: string | symbol): unknown => {
    seen.reads++;
    return Reflect.get(record, field);
  };
  // The parts too: the planner gets some records as copies.
  const watched = (_key: string, part: unknown): unknown =>
    typeof part === 'object' && part !== null ? new Proxy(part, { get }) : part;
  t.mock.method(JSON, 'parse', (text: string) => parse(text, text.includes('"slow":true') ? watched : undefined));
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
  {
    kind: 'backup',
    ids: ['shop-web', '0'],
    stack: 'shop',
    record: {
      service: 'shop-web',
      slot: '0',
      node_id: 'a',
      sources: ['shop-data'],
      repository: 'prod-5f0c1a2e/shop/shop-web/0',
      created_at: createdAt,
      snapshots: [],
    },
  },
  {
    kind: 'volume-order',
    ids: ['a', 'shop-web-5f0c1a2e'],
    stack: 'shop',
    record: {
      node_id: 'a',
      order_id: 'shop-web-5f0c1a2e',
      owner: 'move/shop-web-5f0c1a2e',
      task: 'send',
      volumes: [{ source: 'shop-data', service: 'shop-web' }],
    },
  },
  {
    kind: 'node-report',
    ids: ['a'],
    stack: undefined,
    record: {
      last_heartbeat: createdAt,
      conditions: [{ type: 'disk_full', reason: 'disk_full', message: 'is full', since: createdAt }],
    },
  },
] as const;

/** Starts a controller of one node, with the service shop-web. */
async function startController(t: TestContext) {
  const context = opContext();
  const { clock, clusterId, memory, random, store } = context;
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
  const reported = { text: '[]' };
  const onFrozen: ControllerConfig['onFrozen'] = (records) => {
    if (reported.text === JSON.stringify(records)) return;
    reported.text = JSON.stringify(records);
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
  return { context, controller, deploy, frozen, reported };
}

for (const { ids, kind, record, stack } of cases) {
  test(`a slow record is frozen and named until it changes, and services are still planned: ${kind}`, async (t) => {
    const { context, controller, deploy, frozen, reported } = await startController(t);
    const { clock, clusterId } = context;
    const key = keyOf(clusterId, kind, ...ids);

    await putAs(context, key, { ...record, slow: true });
    await deploy('shop-db');
    // The second time is after another try.
    for (const waitMs of [1000, 700_000]) {
      await clock.advance(waitMs);
      const problems = (await frozen()).map((problem) => [problem.subject, problem.stack]);
      assert.deepEqual(problems, [[[kind, ...ids].join('/'), stack]], JSON.stringify([...controller.tables.invalid]));
      // An invalid report is in no table.
      assert.deepEqual([...controller.tables.invalid.keys()], kind === 'node-report' ? [] : [key]);
    }

    await putAs(context, key, record);
    await clock.advance(1000);
    assert.deepEqual([await frozen(), controller.invalidCount, reported.text], [[], 0, '[]']);
  });
}

for (const kind of ['assignment', 'instance-report'] as const) {
  test(`a slow record of an instance is frozen and named, and the instance stays: ${kind}`, async (t) => {
    const { context, deploy, frozen } = await startController(t);
    const { clock, clusterId, store } = context;
    const assignments = async () => (await store.list(prefixOf(clusterId, 'assignment', 'a', 'shop-web'))).kvs;
    await putAs(context, keyOf(clusterId, 'node-report', 'a'), { last_heartbeat: createdAt });
    await clock.advance(1000);
    const before = await assignments();
    const assignment = JSON.parse(before[0]?.value ?? '') as Assignment;
    const ids = ['a', 'shop-web', assignment.instance_id] as const;

    const record =
      kind === 'assignment' ? assignment : { state: 'ready', reported_at: createdAt, listening_ports: [80] };
    await putAs(context, keyOf(clusterId, kind, ...ids), { ...record, slow: true });
    await deploy('shop-db');
    await clock.advance(1000);
    const problems = (await frozen()).map((problem) => [problem.subject, problem.stack]);
    assert.deepEqual(problems, [[[kind, ...ids].join('/'), 'shop']]);
    assert.deepEqual(
      (await assignments()).map(({ key }) => key),
      before.map(({ key }) => key),
    );
  });
}
