// e2e/machines/images/node-builds.real.test.ts has the real engine.
import assert from 'node:assert/strict';
import { test, type TestContext } from 'node:test';
import type { Run, VolumeOrder } from '#model/core/generated.ts';
import { SimulatedClock } from '#platform/testing/simulated-clock.ts';
import { whenAborted } from '#platform/promises.ts';
import { configOf } from '#agent/testing/testbed.ts';
import type { Progress } from '#agent/volumes/orders/handler.ts';
import { BuildQueue } from './build-queue.ts';
import { Builds } from './builds.ts';

const id = `sha256:${'1'.repeat(64)}`;

/** `codes`: how the scripts end, in order. Without a code, a script hangs. */
function setUp(t: TestContext, codes: (number | undefined)[]) {
  const clock = new SimulatedClock();
  const node = { started: [] as string[], hasNetwork: true, owners: [] as (string | undefined)[] };
  const bridges: string[] = [];
  const builds = new Builds({
    clock,
    queue: new BuildQueue(clock),
    config: configOf('node-1'),
    buildNetwork: (service) => (node.hasNetwork ? { name: service } : undefined),
    pullImage: async () => undefined,
    pushed: { adopt: async (_id, _name, stack) => void node.owners.push(stack), ids: () => [] },
    saved: { open: async (_name, _signal, use) => use({ id, sizes: [], read: async function* () {} }) },
    oneShots: {
      build: async ({ labels, network }, { output }, signal, use) => {
        bridges.push(String(network));
        const code = codes[node.started.push(labels.service) - 1];
        await output?.(Buffer.from('Reading\r\u001b[1mE: no such package\n'));
        if (code === undefined) await whenAborted(signal).then(() => signal.throwIfAborted());
        if (code === 0) await use('name');
        return { code: code ?? 1, errors: '' };
      },
    },
  });
  const begin = (service: string, fields: Run = {}) => {
    const app = {
      service,
      stack: service.replace(/-.*/, ''),
      slot: 0,
      run: { image: 'app:1', build: { script: 'true' }, ...fields },
    };
    const order: VolumeOrder = { node_id: 'node-1', order_id: service, owner: 'test', task: 'build', volumes: [], app };
    const seen = { reports: [] as Progress[], image: undefined as string | undefined };
    const running = builds.run({ order, signal: t.signal, report: (progress) => seen.reports.push(progress) });
    running.then(({ image }) => (seen.image = image)).catch(() => undefined);
    return seen;
  };
  return { begin, bridges, clock, node };
}

test('a build that has failed twice reports its last lines until a later attempt succeeds', async (t) => {
  const { begin, clock } = setUp(t, [100, 100, 0]);
  const build = begin('web');
  await clock.until(() => build.image === id);
  assert.equal(build.reports.filter(({ problem }) => problem).length, 1);
  assert.deepEqual(build.reports.slice(-2), [
    { output: 'E: no such package' },
    { problem: 'the script exited with 100: Reading  E: no such package', attempt: 2 },
  ]);
});

test('a build waits for its bridge and for the previous build, which ends at its time limit', async (t) => {
  const { begin, clock, node } = setUp(t, [undefined, 0, undefined]);
  node.hasNetwork = false;
  const slow = begin('slow');
  const next = begin('next');
  await clock.advance(10_000);
  assert.deepEqual(node.started, []);
  node.hasNetwork = true;
  await clock.advance(10_000);
  assert.deepEqual([node.started, next.reports], [['slow'], [{ output: 'waits for other builds (1 so far)' }]]);
  await clock.until(() => next.image === id, 3_600_000);
  await clock.advance(1_900_000);
  assert.deepEqual(slow.reports.at(-1), { problem: 'timed out after 30 minutes', attempt: 2 });
});

test('many builds of one stack delay that of another one only once', async (t) => {
  const { begin, clock, node } = setUp(t, [0, 0, 0, 0]);
  node.hasNetwork = false;
  for (const service of ['shop-1', 'shop-2', 'shop-3', 'blog-1']) begin(service);
  await clock.advance(1000);
  node.hasNetwork = true;
  await clock.until(() => node.started.length === 4);
  assert.deepEqual(node.started, ['shop-1', 'blog-1', 'shop-2', 'shop-3']);
  assert.deepEqual(node.owners.slice(0, 2), ['shop', 'blog']);
});

test('the report of a waiting build changes with each build before it', async (t) => {
  const { begin, clock, node } = setUp(t, []);
  const [, , last] = ['a', 'b', 'c'].map((service) => begin(service));
  await clock.until(() => node.started.includes('c'), 4_000_000);
  assert.deepEqual(last?.reports.slice(0, 2), [
    { output: 'waits for other builds (1 so far)' },
    { output: 'waits for other builds (2 so far)' },
  ]);
});

test("the script of a clone's service runs on the bridge for the builds of clones", async (t) => {
  const { begin, bridges, clock } = setUp(t, [0, 0]);
  const builds = [begin('shop-web'), begin('staging-web', { internal: true, isolated: true })];
  await clock.until(() => builds.every(({ image }) => image === id));
  assert.deepEqual(bridges, ['_builds', '_clone_builds']);
});
