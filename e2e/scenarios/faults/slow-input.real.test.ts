// The real programs with records that are slow, and with records on which a planner hangs or dies.
import assert from 'node:assert/strict';
import { join } from 'node:path';
import { after, before, test } from 'node:test';
import { type Cluster, logIn, startCluster } from '#testing/cluster.ts';
import { demoAppPath } from '#testing/images.ts';
import { key } from '#testing/records.ts';
import {
  apply,
  deleteByHand,
  eventually,
  instances,
  type Manifest,
  nodesActive,
  nodesOf,
  putByHand,
  readStore,
  readyInstances,
  serviceOf,
  statusOf,
} from '#e2e/scenarios/support.ts';

let cluster: Cluster;
let viewer: string[];

before(async () => {
  process.env['NODE_OPTIONS'] = `--import ${join(import.meta.dirname, 'poison-preload.ts')}`;
  // With the default leases, which slow input must not cost.
  cluster = await startCluster({ name: 'slow-input', nodes: 1, firstHost: 74, caddy: false, timings: { lease_s: 15 } });
  await apply(cluster, ...nodesOf(cluster));
  await nodesActive(cluster);
  viewer = await logIn(cluster, 'viewer');
});
after(async () => {
  delete process.env['NODE_OPTIONS'];
  await cluster?.stop();
});

const appOf = (name: string, env: Record<string, string> = {}): Manifest =>
  serviceOf(name, {}, { driver: 'process', image: undefined, command: [process.execPath, demoAppPath], env });

/** Needs no grant, and gets no instance. */
const recordOf = (name: string, run: Manifest): Manifest => ({
  name,
  stack: 'shop',
  replicas: 0,
  ports: { http: 80 },
  protocol: 'http',
  run: { image: 'mariadb:11', ...run },
});

/** Returns the output of `problems` if it matches. */
async function problemsWith(pattern: RegExp, ...flags: string[]): Promise<string | undefined> {
  const { stdout } = await cluster.ctl([...flags, 'problems', '-o', 'json']);
  return pattern.test(stdout) ? stdout : undefined;
}

/** Shows that the controller and the agent work. */
async function deployAnother(name: string): Promise<void> {
  await apply(cluster, appOf(name));
  await readyInstances(cluster, name, 1);
}

/** Lists the keys that the leases of the controller and the agent hold. A lost lease changes a revision. */
async function leasedKeys(): Promise<string[]> {
  const listed: string[] = [];
  for (const path of ['controller/leader', 'controllers/', 'liveness/']) {
    const { stdout } = await cluster.etcdctl(['get', '--prefix', '-w', 'json', key(cluster, path)]);
    const { kvs = [] } = JSON.parse(stdout) as { kvs?: { create_revision: number }[] };
    listed.push(...kvs.map((kv) => `${path} ${kv.create_revision}`));
  }
  assert.equal(listed.length, 3, listed.join());
  return listed;
}

const diffAs = (login: string[], record: Manifest) =>
  cluster.ctl([...login, 'diff', '-f', '-'], JSON.stringify({ kind: 'Service', ...record }));

test("a viewer's request that blocks the controller for longer than its leases costs none", async () => {
  const before = await leasedKeys();
  const { stderr, stdout } = await diffAs(viewer, recordOf('shop-stalls', { env: { STALL_IN: 'planCluster' } }));
  assert.match(stdout, /shop-stalls/, stderr);
  assert.deepEqual(await leasedKeys(), before);
});

test('a plan that blocks the agent for longer than its lease does not cost it', async () => {
  const before = await leasedKeys();
  await apply(cluster, appOf('stalls', { STALL_IN: 'planNode' }));
  await readyInstances(cluster, 'stalls', 1);
  assert.deepEqual(await leasedKeys(), before);
});

test("a viewer's endless requests, in parallel and repeated, stop no deployment and cost no lease", async () => {
  const before = await leasedKeys();
  const deployed = new AbortController();
  const flood = async (): Promise<void> => {
    while (!deployed.signal.aborted) {
      const { stderr } = await diffAs(viewer, recordOf('shop-flood', { env: { HANG_IN: 'planCluster' } }));
      assert.match(stderr, /could not process this input in time/);
    }
  };
  await Promise.all([flood(), flood(), flood(), deployAnother('beside-flood').finally(() => deployed.abort())]);
  assert.deepEqual(await leasedKeys(), before);
});

test('a database with a command of 393,000 line breaks is compared and planned', async () => {
  // The most that one argument may have is a third of that.
  const command = Array.from({ length: 3 }, () => '\n'.repeat(131_000));
  const record = recordOf('shop-db', { command, env: { MARIADB_PASSWORD: 'a' } });
  await apply(cluster, record);
  await eventually(cluster, 'its status', () => statusOf(cluster, 'shop-db'));
  const { stderr, stdout } = await diffAs(viewer, recordOf('shop-db', { command, env: { MARIADB_PASSWORD: 'b' } }));
  assert.match(stdout, /MARIADB_PASSWORD/, stderr);
  assert.equal(await problemsWith(/frozen/), undefined);
  await deleteByHand(cluster, 'services/shop-db');
});

test('a record that hangs the planner of the controller is frozen and named, until it changes', async () => {
  await putByHand(cluster, 'services/shop-hangs', recordOf('shop-hangs', { env: { HANG_IN: 'planCluster' } }));
  const deployer = await logIn(cluster, 'deployer', '--stack', 'shop');
  await eventually(cluster, 'the problem', () => problemsWith(/service\/shop-hangs[^]*too long to plan/, ...deployer));
  await deployAnother('beside-hang');
  // Both run the planner on all records.
  assert.equal((await cluster.ctl(['why', 'beside-hang'])).code, 0);
  const { stderr, stdout } = await diffAs([], recordOf('shop-other', {}));
  assert.match(stdout, /shop-other/, stderr);

  await apply(cluster, recordOf('shop-hangs', {}));
  await eventually(cluster, 'the thaw', async () => (await statusOf(cluster, 'shop-hangs'))?.conditions.length === 0);
  assert.equal(await problemsWith(/shop-hangs/), undefined);
});

test('an instance that hangs the planner of the agent is frozen and named, and can be deleted', async () => {
  await apply(cluster, appOf('stuck', { HANG_IN: 'planNode' }));
  await eventually(cluster, 'the problem', () => problemsWith(/node-1\/stuck\/[^]*too long to plan/));
  await deployAnother('beside-stuck');

  await deleteByHand(cluster, 'services/stuck');
  await eventually(cluster, 'its removal', async () => (await instances(cluster, 'stuck')).length === 0);
  await eventually(cluster, 'the end of the problem', async () => !(await problemsWith(/too long to plan/)));
});

test("a backup's record that hangs the planner is frozen, and the leader's record names it until it is deleted", async () => {
  const path = 'backups/slots/shop-hangs/0';
  await putByHand(cluster, path, {
    service: 'shop-hangs',
    slot: '0',
    node_id: 'node-1',
    sources: ['shop-data'],
    repository: 'prod-5f0c1a2e/shop/shop-hangs/0',
    created_at: '2026-01-01T00:00:00Z',
    snapshots: [],
    HANG_IN: 'planCluster',
  });
  const published = async (): Promise<unknown> => {
    const [own = '{}'] = (await readStore(cluster, 'controllers/')).records.values();
    return (JSON.parse(own) as { frozen?: unknown }).frozen;
  };
  const frozen = await eventually(cluster, 'the frozen record', published);
  assert.partialDeepStrictEqual(frozen, [{ key: key(cluster, path), stack: 'shop' }]);
  assert.ok(await problemsWith(/backup\/shop-hangs\/0[^]*too long to plan/, ...viewer));
  await deployAnother('beside-backup');

  await deleteByHand(cluster, path);
  await eventually(cluster, 'the end of the freeze', async () => (await published()) === undefined);
});

test('a record that has killed the controller twice is frozen and named', async () => {
  const [controller] = cluster.controllers;
  assert.ok(controller);
  const env = { DIE_IN: 'planCluster' };
  await putByHand(cluster, 'services/shop-kills', recordOf('shop-kills', { env }));
  // A record that arrives during a pass can cause one more kill, which is not counted.
  for (let kills = 0; ; kills++) {
    await eventually(
      cluster,
      'a kill or a status',
      async () => !controller.program.running() || (await statusOf(cluster, 'shop-kills')),
    );
    if (controller.program.running()) break;
    assert.ok(kills < 3, 'the controller is in a crash loop');
    await controller.kill();
    controller.start();
  }
  await eventually(cluster, 'the problem', () => problemsWith(/service\/shop-kills[^]*at 2 kills/));
  await deployAnother('beside-kill');
});
