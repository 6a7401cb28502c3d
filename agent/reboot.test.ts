// Tests the shutdown and the boot of a machine, with and without the store.
import assert from 'node:assert/strict';
import { test } from 'node:test';
import type { Assignment } from '#model/core/generated.ts';
import { keyOf } from '#model/core/keys.ts';
import { type Bed, cluster, type Run, withBed } from './testing/testbed.ts';

const running = (bed: Bed): string[] =>
  bed.units().flatMap((unit) => (unit.endsWith(' running') ? unit.split(' ', 1) : []));
const starts = (bed: Bed): number => bed.host.starts.filter(({ instance }) => instance === 'web-0').length;
const until = (bed: Bed, ids: string[], limitMs = 60_000): Promise<unknown> =>
  bed.clock.until(() => running(bed).join() === ids.join(), limitMs, `${ids.join()} to run`);

/** One ready instance of each service. */
async function begin(bed: Bed, services: Record<string, Partial<Assignment>>): Promise<Run> {
  const run = bed.run();
  await bed.cluster('node-1');
  for (const [service, change] of Object.entries(services)) await bed.assign(`${service}-0`, { service, ...change });
  for (const service of Object.keys(services))
    await bed.clock.until(
      async () => (await bed.instance(`${service}-0`, service))?.state === 'ready',
      60_000,
      service,
    );
  await bed.clock.advance(1000);
  return run;
}

function boot(bed: Bed, partition: 'none' | 'refused' = 'none'): Run {
  bed.runs.at(-1)?.life.end();
  bed.host.reboot();
  bed.host.starts.length = 0;
  const run = bed.run();
  run.client.setPartition(partition);
  return run;
}

async function shutDown(bed: Bed, { agent }: Run): Promise<void> {
  let isOver = false;
  void agent.shutDown().then(() => (isOver = true));
  await bed.clock.until(() => isOver, 120_000, 'the shutdown');
}

test('after a reboot, an instance that has moved does not start if the store answers within seconds', () =>
  withBed(async (bed) => {
    await begin(bed, { web: {} });
    const { client } = boot(bed, 'refused');
    await bed.delete(
      keyOf(cluster, 'assignment', 'node-1', 'web', 'web-0'),
      keyOf(cluster, 'instance', 'web', 'web-0'),
    );
    await bed.clock.advance(3000);
    client.setPartition('none');
    await bed.clock.until(() => bed.units().length === 0, 60_000, 'it to be removed');
    assert.equal(starts(bed), 0);
  }));

test('after a reboot without the store, saved instances start, except draining ones and those with stop_after_s', () =>
  withBed(async (bed) => {
    await begin(bed, { web: { after: ['single', 'elsewhere'] }, single: { stop_after_s: 600 }, old: {} });
    bed.host.connections.set('old/old-0', 1);
    await bed.desire('old-0', 'draining', 'old');
    await bed.clock.advance(1000);
    boot(bed, 'refused');
    await until(bed, ['web-0']);
    // A restart of the agent in the same boot changes nothing.
    bed.runs.at(-1)?.life.end();
    const { client } = bed.run();
    client.setPartition('refused');
    await bed.clock.advance(120_000);
    assert.deepEqual(running(bed), ['web-0']);
    client.setPartition('none');
    await until(bed, ['single-0', 'web-0']);
  }));

test('after a reboot, a node whose record is deleted starts nothing', () =>
  withBed(async (bed) => {
    await begin(bed, { web: {} });
    await bed.delete(keyOf(cluster, 'node', 'node-1'));
    boot(bed);
    await bed.clock.advance(120_000);
    assert.equal(starts(bed), 0);
  }));

for (const partition of ['none', 'refused'] as const) {
  const store = partition === 'none' ? 'with' : 'without';
  test(`${store} the store, apps stop before their dependencies and start after them, and none has crashed`, () =>
    withBed(async (bed) => {
      const first = await begin(bed, { a: {}, b: { after: ['a'] }, c: { after: ['b'], pre_stop: { path: '/stop' } } });
      first.client.setPartition(partition);
      await shutDown(bed, first);
      assert.deepEqual([bed.host.called, bed.host.stops], [['c-0 /stop'], ['c-0', 'b-0', 'a-0', 'mesh-agent']]);
      bed.host.unhealthy.add('a-0');
      boot(bed, partition);
      await bed.clock.advance(60_000);
      assert.deepEqual(running(bed), ['a-0']);
      assert.match(bed.host.files.read('/data/node-1/mtls-agent.d/a.toml') ?? '', /draining = false/);
      bed.host.unhealthy.clear();
      await until(bed, ['a-0', 'b-0', 'c-0']);
      await bed.clock.advance(10_000);
      assert.equal((await bed.instance('c-0', 'c'))?.restarts, undefined);
      assert.doesNotMatch((await bed.hand.list('')).kvs.map(({ value }) => value).join(), /"crashed"/);
    }));
}

test('after a reboot, an app waits for the sidecar, and a crash at its first start has a pause', () =>
  withBed(async (bed) => {
    await begin(bed, { web: {} });
    bed.host.deaf = { misses: Number.POSITIVE_INFINITY, serves: new Map() };
    boot(bed);
    await bed.clock.advance(60_000);
    assert.deepEqual([starts(bed), (await bed.instance('web-0'))?.reason_code], [0, 'rebooting']);
    bed.host.deaf = undefined;
    bed.host.behaviour = () => ({ exitAfterMs: 0, exitCode: 1 });
    await bed.clock.advance(30_000);
    assert.ok(starts(bed) > 1 && starts(bed) < 10, `${starts(bed)} starts`);
  }));

test('after a reboot, an app waits until a dependency on another node is ready and listens', () =>
  withBed(async (bed) => {
    await begin(bed, { web: { after: ['db'] } });
    const db = {
      instance_id: 'db-0',
      service: 'db',
      node_id: 'node-2',
      ip: '10.0.0.2',
      port: 1,
      mesh_port: 2,
      state: 'ready',
    };
    await bed.put(keyOf(cluster, 'instance', 'db', 'db-0'), db);
    boot(bed);
    await bed.clock.advance(60_000);
    assert.deepEqual([running(bed), (await bed.instance('web-0'))?.reason_code], [[], 'waiting_for_dependency']);
    bed.host.listen('10.0.0.2', 2);
    await until(bed, ['web-0'], 5000);
  }));

test('services that wait for each other block neither the shutdown nor the boot', () =>
  withBed(async (bed) => {
    await shutDown(bed, await begin(bed, { a: { after: ['b'] }, b: { after: ['a'] } }));
    boot(bed);
    await until(bed, ['a-0', 'b-0'], 400_000);
  }));

test('a shutdown ends even if Docker does not respond', () =>
  withBed(async (bed) => {
    const run = await begin(bed, { web: {} });
    bed.host.docker.up = false;
    await shutDown(bed, run);
  }));
