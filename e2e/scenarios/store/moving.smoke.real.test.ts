// A cluster moves from the embedded store to an etcd, then loses the etcd and restores it from a backup. The apps keep
// running.
import assert from 'node:assert/strict';
import { cpSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { after, before, test } from 'node:test';
import type { JobRun, Node } from '#model/core/generated.ts';
import { type Cluster, startCluster } from '#testing/cluster.ts';
import { type RunningEtcd, startStore } from '#testing/etcd.ts';
import { openEtcd } from '#store/etcd/client.ts';
import { waitFor } from '#testing/scratch.ts';
import {
  apply,
  instances,
  type Manifest,
  nodesOf,
  probing,
  readRecord,
  readStore,
  readyInstances,
} from '#e2e/scenarios/support.ts';
import { worded } from '#e2e/scenarios/wording.ts';

let embedded: RunningEtcd;
let etcd: RunningEtcd;
let cluster: Cluster;

before(async () => {
  [embedded, etcd] = await Promise.all([startStore({}, 'chainfire'), startStore()]);
  cluster = await startCluster({
    name: 'moving',
    nodes: 1,
    endpoints: embedded.endpoints,
    firstHost: 231,
    caddy: false,
    isDirect: true,
  });
  await apply(cluster, ...nodesOf(cluster));
});

after(async () => {
  await cluster?.stop();
  await Promise.all([embedded?.stop(), etcd?.stop()]);
});

const app =
  "require('node:http').createServer((_, out) => out.end(String(process.pid))).listen(process.env.PORT, process.env.HOST)";

function serviceOf(name: string): Manifest {
  const run = { driver: 'process', command: [process.execPath, '-e', app], stop_timeout_s: 1 };
  return {
    name,
    protocol: 'http',
    ports: { http: 8080 },
    run,
    health: { type: 'http', path: '/', ...probing },
    drain_s: 1,
  };
}

async function ctl(endpoints: readonly string[], ...args: string[]): Promise<string> {
  const { code, stdout, stderr } = await cluster.ctl(['--endpoints', endpoints.join(), ...args]);
  assert.equal(code, 0, `${args.join(' ')}: ${stdout}${stderr}`);
  return stdout;
}

/** The instance of a service, and the process that answers its requests. */
async function lifeOf(endpoints: readonly string[], service: string): Promise<string> {
  const [instance] = await readyInstances({ clusterId: cluster.clusterId, endpoints }, service, 1);
  const pid = await (await fetch(`http://${cluster.agents[0]?.ip}:${instance?.port}/`)).text();
  return `${instance?.instance_id}: ${pid}`;
}

/** Checks that the controller uses this store and that the node follows it. */
async function acts(endpoints: readonly string[], service: string): Promise<void> {
  const manifest = join(cluster.dir, `${service}.json`);
  writeFileSync(manifest, JSON.stringify({ kind: 'Service', ...serviceOf(service) }));
  await ctl(endpoints, 'apply', '-f', manifest);
  await lifeOf(endpoints, service);
}

async function stopController(): Promise<void> {
  await cluster.controllers[0]?.program.stop();
}

test('when the store is copied to etcd, controllers and agents continue there and restart nothing', async () => {
  const flag = join(cluster.dir, 'go');
  const line = `until [ -e ${flag} ]; do sleep 0.2; done`;
  const job = {
    kind: 'Job',
    name: 'long',
    mesh_mode: 'none',
    run: { driver: 'process', command: ['/bin/sh', '-c', line] },
  };
  await apply(cluster, serviceOf('web'), job);
  const { id } = await cluster.ctlJson<{ id: string }>(['job', 'run', 'long', '--detach']);
  const before = await lifeOf(embedded.endpoints, 'web');
  await waitFor('the task to run', async () =>
    (await instances(cluster, 'long')).some(({ state }) => state === 'ready'),
  );

  await stopController();
  const printed = await ctl(embedded.endpoints, 'cluster', 'store', 'copy', '--to', etcd.endpoints.join());
  assert.match(printed, new RegExp(`cluster ${cluster.clusterId}: its epoch is raised`));
  await embedded.kill();
  cluster.controllers[0]?.start(['--endpoints', etcd.endpoints.join()]);

  await acts(etcd.endpoints, 'second');
  const moved = { clusterId: cluster.clusterId, endpoints: etcd.endpoints };
  assert.equal(await lifeOf(etcd.endpoints, 'web'), before);
  assert.equal((await readRecord<Node>(moved, 'nodes/node-1'))?.state, 'active');
  writeFileSync(flag, '');
  const run = await waitFor('the run to end', async () => {
    const found = await readRecord<JobRun>(moved, `jobs/${id}`);
    return found?.ended_at === undefined ? undefined : found;
  });
  assert.deepEqual([run.state, run.tasks?.length], ['succeeded', 1], JSON.stringify(run));
  assert.match(await ctl(etcd.endpoints, 'user', 'audit', 'verify'), /: complete and unchanged\n$/);
});

test('after a lost store is restored, twice from the same backup, the cluster continues and restarts nothing', async () => {
  const backup = join(cluster.dir, 'backup/');
  const before = await lifeOf(etcd.endpoints, 'web');
  await ctl(etcd.endpoints, 'cluster', 'store', 'export', backup);
  for (const service of ['third', 'fourth']) {
    await stopController();
    await etcd.kill();
    rmSync(join(etcd.dataDir, 'data'), { recursive: true });
    await etcd.restart();
    await ctl(etcd.endpoints, 'cluster', 'store', 'import', backup);
    cluster.controllers[0]?.start(['--endpoints', etcd.endpoints.join()]);
    await acts(etcd.endpoints, service);
    assert.equal(await lifeOf(etcd.endpoints, 'web'), before);
  }
  assert.match(await ctl(etcd.endpoints, 'user', 'audit', 'verify'), /: complete and unchanged\n$/);
});

/** Restores a backup, and raises its revision past the given one before any program reads it. */
async function restoreUnseen(backup: string, revision: number): Promise<void> {
  const elsewhere = await startStore();
  const data = join(elsewhere.dataDir, 'data');
  try {
    await elsewhere.kill();
    rmSync(data, { recursive: true });
    cpSync(backup, data, { recursive: true });
    await elsewhere.restart();
    const store = openEtcd({ endpoints: elsewhere.endpoints });
    while ((await store.transact([], [{ type: 'put', key: 'other', value: '' }])).revision <= revision + 300);
    await store.close();
    await elsewhere.kill();
    rmSync(join(etcd.dataDir, 'data'), { recursive: true });
    cpSync(data, join(etcd.dataDir, 'data'), { recursive: true });
  } finally {
    await elsewhere.stop();
  }
}

test('if a backup is restored without a new epoch, no program trusts the store and no app stops', async () => {
  const { endpoints } = etcd;
  const place = { clusterId: cluster.clusterId, endpoints };
  const marked = async (): Promise<string | undefined> => (await readStore(place, 'history')).records.get('history');
  const backup = join(cluster.dir, 'data');
  await etcd.kill();
  cpSync(join(etcd.dataDir, 'data'), backup, { recursive: true });
  await etcd.restart();
  const before = await marked();
  await acts(endpoints, 'later');
  await waitFor('the change to be marked', async () => (await marked()) !== before);
  const web = await lifeOf(endpoints, 'web');
  const [later] = await readyInstances(place, 'later', 1);
  const answer = async (): Promise<string> => (await fetch(`http://${cluster.agents[0]?.ip}:${later?.port}/`)).text();
  const pid = await answer();
  const { revision } = await readStore(place, '');
  await etcd.kill();
  await restoreUnseen(backup, revision);
  await etcd.restart();

  const [agent] = cluster.agents;
  const [controller] = cluster.controllers;
  const reports: Record<string, () => Promise<string> | string> = {
    'the controller': async () => (await fetch(`${controller?.healthUrl}/readyz`)).text(),
    'the agent': async () => (await fetch(`${agent?.healthUrl}/readyz`)).text(),
    'the sidecar': () => readFileSync(join(agent?.dataDir ?? '', 'processes/mesh-agent.log'), 'utf8'),
    status: () => ctl(endpoints, 'status'),
    why: () => ctl(endpoints, 'why', 'web'),
  };
  const refusal = new RegExp(`${worded(/restored from an older state: /).source}.*raise epoch above (\\d+)`, 's');
  for (const [program, read] of Object.entries(reports))
    await waitFor(`${program} to refuse it`, async () => refusal.exec(await read()));
  assert.equal(await readRecord(place, 'services/later'), undefined);
  assert.equal(await answer(), pid);

  const epoch = Number(refusal.exec(await ctl(endpoints, 'status'))?.[1]) + 1;
  const out = await cluster.ctl(
    ['--endpoints', endpoints.join(), 'put', 'cluster', '-f', '-'],
    JSON.stringify({ ...(await readRecord(place, 'meta')), epoch }),
  );
  assert.equal(out.code, 0, out.stderr);
  await acts(endpoints, 'fifth');
  assert.equal(await lifeOf(endpoints, 'web'), web);
  // Another service may use the port by then.
  await waitFor(
    'the app that the restored state lacks to be stopped',
    async () => (await answer().catch(() => '')) !== pid,
  );
});
