// Replaces every program during calls through Caddy and the mesh: no call may fail, and no app may be restarted.
import assert from 'node:assert/strict';
import { copyFileSync, readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { after, before, test } from 'node:test';
import { type Cluster, startCluster } from '#testing/cluster.ts';
import { commandOf } from '#testing/programs.ts';
import { type RunningEtcd, startStore } from '#testing/etcd.ts';
import { demoAppPath } from '#testing/images.ts';
import { kernelProcess } from '#platform/system/procfs.ts';
import { first } from '#e2e/scenarios/killing.ts';
import {
  apply,
  call,
  eventually,
  failures,
  ingressOf,
  instances,
  nodesActive,
  nodesOf,
  policyOf,
  putByHand,
  readRecord,
  readStore,
  readyInstances,
  serviceOf,
  steadyCalls,
} from '#e2e/scenarios/support.ts';

const host = 'front.example';
const demo = (env: Record<string, string> = {}) => ({
  driver: 'process',
  command: [process.execPath, demoAppPath],
  env,
  image: undefined,
});

let store: RunningEtcd;
let cluster: Cluster;

before(async () => {
  store = await startStore({}, 'chainfire');
  const { endpoints } = store;
  cluster = await startCluster({
    name: 'upgrade',
    nodes: 1,
    controllers: 2,
    firstHost: 211,
    endpoints,
    isDirect: true,
  });
  await apply(cluster, ...nodesOf(cluster));
  await nodesActive(cluster);
  const front = serviceOf('front', { routes: [{ host }] }, demo({ UPSTREAM: 'back' }));
  await apply(cluster, policyOf('*', 'back', 'strict', true), serviceOf('back', {}, demo()), front);
  for (const name of ['front', 'back']) await readyInstances(cluster, name, 1);
  await eventually(
    cluster,
    'a call to get through',
    async () => (await call(ingressOf(cluster), host, '/call')).status === 200,
  );
});

after(async () => {
  await cluster?.stop();
  await store?.stop();
});

/** Instances, each with the container or process that runs it. */
const apps = async (): Promise<string[]> =>
  (await instances(cluster)).map(({ instance_id, container_id }) => `${instance_id} ${container_id}`);

async function failsNothing(replace: () => Promise<void>): Promise<void> {
  const before = await apps();
  const all = Array.from({ length: 4 }, () => steadyCalls(ingressOf(cluster), host, '/call'));
  try {
    await replace();
  } finally {
    for (const calls of all) await calls.stop();
  }
  assert.deepEqual(
    failures(
      all.flatMap(({ samples }) => samples),
      200,
    ),
    [],
  );
  const left = new Set(await apps());
  assert.deepEqual(
    before.filter((app) => !left.has(app)),
    [],
    'every app still runs',
  );
}

/** Pid of the active sidecar. */
function sidecar(): number | undefined {
  const { dataDir } = first(cluster.agents);
  return (JSON.parse(readFileSync(join(dataDir, 'processes/mesh-agent.json'), 'utf8')) as { pid?: number }).pid;
}

let current: number | undefined;

test('no call fails when an agent replaces its sidecar with a new program', async () => {
  const agent = first(cluster.agents);
  const previous = sidecar();
  const [, program] = commandOf('mesh-agent');
  const next = join(cluster.dir, 'photoncloud-mesh-agent');
  const config = join(cluster.dir, `${agent.nodeId}.toml`);
  copyFileSync(program ?? '', next);
  writeFileSync(config, readFileSync(config, 'utf8').replace(program ?? '', next));
  await failsNothing(async () => {
    assert.equal(await agent.program.stop('SIGTERM'), 0);
    agent.start();
    await eventually(cluster, 'another sidecar', () => ![undefined, previous].includes(sidecar()));
  });
  current = sidecar();
});

test('no call fails when an operator ends a sidecar and the agent replaces it', async () => {
  await failsNothing(async () => {
    process.kill(current ?? 0, 'SIGTERM');
    await eventually(cluster, 'another sidecar', () => ![undefined, current].includes(sidecar()));
    await eventually(cluster, 'the previous one to end', () => kernelProcess(current ?? 0) === undefined);
  });
  current = sidecar();
});

test('no call fails when an agent restarts', async () => {
  const agent = first(cluster.agents);
  await failsNothing(async () => {
    assert.equal(await agent.program.stop('SIGTERM'), 0);
    agent.start();
    await eventually(cluster, 'the agent to be ready', async () => (await fetch(`${agent.healthUrl}/readyz`)).ok);
  });
});

test('no call fails when controllers restart one after another', () =>
  failsNothing(async () => {
    for (const controller of cluster.controllers) {
      assert.equal(await controller.program.stop('SIGTERM'), 0);
      controller.start();
      await eventually(
        cluster,
        'the controller to be back',
        async () => (await fetch(`${controller.healthUrl}/readyz`)).ok,
      );
    }
  }));

test('no call fails when the embedded store restarts', () =>
  failsNothing(async () => {
    const { pid } = store;
    process.kill(pid, 'SIGTERM');
    await eventually(cluster, 'the store to end', () => kernelProcess(pid) === undefined);
    await store.restart();
    await apply(cluster, serviceOf('later', {}, demo()));
    await readyInstances(cluster, 'later', 1);
    assert.equal(sidecar(), current, 'an agent that finds the same program keeps its sidecar');
  }));

test('no call fails while the cluster has a newer format: all programs say so, and continue when the format returns', () =>
  failsNothing(async () => {
    const meta = await readRecord(cluster, 'meta');
    await putByHand(cluster, 'meta', { ...meta, format: 99 });
    for (const { healthUrl } of [...cluster.controllers, ...cluster.agents])
      await eventually(cluster, `${healthUrl} to freeze`, async () =>
        /has format 99/.test(await (await fetch(`${healthUrl}/readyz`)).text()),
      );
    const sidecarLog = join(first(cluster.agents).dataDir, 'processes/mesh-agent.log');
    await eventually(cluster, 'the sidecar to freeze', () =>
      readFileSync(sidecarLog, 'utf8').includes('has format 99'),
    );
    await eventually(
      cluster,
      'no controller to lead',
      async () => (await readStore(cluster, 'controller/leader')).records.size === 0,
    );
    await eventually(cluster, 'a controller to report it', async () =>
      [...(await readStore(cluster, 'controllers/')).records.values()].some((text) =>
        /the controller on \S+ supports only/.test(text),
      ),
    );
    await putByHand(cluster, 'meta', { ...meta });
    await apply(cluster, serviceOf('thawed', {}, demo()));
    await readyInstances(cluster, 'thawed', 1);
  }));

test('programs that start on a cluster of an older format say so, and write nothing', () =>
  failsNothing(async () => {
    const meta = await readRecord(cluster, 'meta');
    const programs = [...cluster.controllers, ...cluster.agents];
    for (const { program } of programs) assert.equal(await program.stop('SIGTERM'), 0);
    await putByHand(cluster, 'meta', { ...meta, format: 2 });
    const { records } = await readStore(cluster, '');
    for (const program of programs) program.start();
    for (const { healthUrl } of programs)
      await eventually(cluster, `${healthUrl} to refuse`, async () =>
        /has format 2, .*no migration/.test(await (await fetch(`${healthUrl}/readyz`)).text()),
      );
    // Records with a lease may have expired meanwhile.
    const written = [...(await readStore(cluster, '')).records].filter(([key, text]) => records.get(key) !== text);
    assert.deepEqual(written, []);
    await putByHand(cluster, 'meta', { ...meta });
    await apply(cluster, serviceOf('returned', {}, demo()));
    await readyInstances(cluster, 'returned', 1);
  }));
