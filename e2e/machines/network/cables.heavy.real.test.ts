// Faults between machines: cut cables, slow and lossy cables, and a power cut under load.
// After each fault every instance must run exactly once. An old instance must run until its replacement is ready, and a
// slow machine must keep its instances.
import assert from 'node:assert/strict';
import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { after, afterEach, before, test, type TestContext } from 'node:test';
import { failNodes } from '#testing/cluster.ts';
import { patienceMs, waitFor } from '#testing/scratch.ts';
import { type Collector, type Load, type Outcome, startCollector, startLoad, tableOf } from '#e2e/load/load.ts';
import { call, instances, type Manifest, readyInstances, serviceOf } from '#e2e/scenarios/support.ts';
import type { EndpointsView } from '#model/network/sidecar-view.ts';
import { type InstalledCluster, installCluster } from '#e2e/machines/cluster.ts';
import { busyboxImage } from '#e2e/machines/images.ts';
import type { Machine } from '#e2e/machines/machine.ts';

let cluster: InstalledCluster;
let second: Machine;
let third: Machine;
let collector: Collector;

const app = readFileSync(join(import.meta.dirname, '../../load/app.mjs'), 'utf8');
const onOthers = { replicas: 2, placement: { constraints: ['zone in (b,c)'], max_per_node: 2 } };

const ingress = (): { host: string; port: number } => ({ host: cluster.first.ip, port: 80 });
const rollOut = (...records: Manifest[]): Promise<void> =>
  cluster.admin.apply(records, '--allow-host-access', `--wait=${patienceMs / 1000}s`);

/** The services of the load test, as processes: `front` on the first machine, `back` on the others. */
function loaded(version: number, replicas = 2): Manifest[] {
  const run = (env: Record<string, string>): Manifest => ({
    driver: 'process',
    image: undefined,
    command: ['node', '--input-type=module', '-e', app],
    env: {
      VERSION: String(version),
      COLLECTOR_HOST: cluster.net.gateway,
      COLLECTOR_PORT: String(collector.port),
      ...env,
    },
  });
  return [
    serviceOf('back', { update: { max_unavailable: 0 }, ...onOthers, replicas }, run({})),
    serviceOf(
      'front',
      { routes: [{ host: 'front.example' }], placement: { constraints: ['zone==a'] } },
      run({ UPSTREAM: 'back' }),
    ),
  ];
}

before(async () => {
  collector = await startCollector();
  cluster = await installCluster({
    name: 'cables',
    machines: [{ roles: 'ingress', labels: 'zone=a' }, { labels: 'zone=b' }, { labels: 'zone=c' }],
  });
  second = cluster.machine(2);
  third = cluster.machine(3);
  await rollOut(
    {
      kind: 'MTLSPolicy',
      policy_id: 'front-back',
      environment: 'prod',
      source_service: 'front',
      target_service: 'back',
      access: 'allow',
    },
    serviceOf(
      'web',
      { replicas: 3, placement: { max_per_node: 3 }, routes: [{ host: 'web.example' }] },
      { image: busyboxImage },
    ),
    serviceOf('tied', onOthers, { image: busyboxImage }),
    ...loaded(1),
  );
});
afterEach((t) => cluster?.explainFailure(t));
after(async () => {
  collector?.close();
  await cluster?.stop();
});

/** Sends requests through the first machine's Caddy during `run`, and prints the outcome. */
async function underLoad(t: TestContext, run: (load: Load) => Promise<void>): Promise<Outcome> {
  await waitFor('a call to get through', async () => (await call(ingress(), 'front.example', '/work')).status === 200);
  const load = await startLoad(
    {
      ...ingress(),
      hostHeader: 'front.example',
      perSecond: 30,
      streamsPerSecond: 0,
      persistent: 4,
      answerWithinMs: 60_000,
    },
    collector,
  );
  let outcome: Outcome | undefined;
  try {
    await run(load);
  } finally {
    outcome = await load.stop();
    t.diagnostic(`\n${tableOf(outcome.rows)}`);
  }
  for (const row of outcome.rows) assert.equal(row.duplicatePosts, 0, `${row.operation}: POSTs executed twice`);
  assert.deepEqual(outcome.notExecuted, [], 'POSTs that were answered but not executed');
  return outcome;
}

async function linesOn(machines: readonly Machine[], command: string): Promise<string[]> {
  const outputs = await Promise.all(machines.map((machine) => machine.must(command)));
  return outputs.join('').split('\n').filter(Boolean).sort();
}

/** Returns the instances of a service that have a container on these machines. */
const containersOf = (service: string, ...machines: Machine[]): Promise<string[]> =>
  linesOn(
    machines,
    `docker ps --all --filter label=photoncloud.service=${service} --format '{{.Label "photoncloud.instance"}}'`,
  );

/** Returns the running containers of these machines, with their start times. */
const livesOn = (...machines: Machine[]): Promise<string[]> =>
  linesOn(machines, "docker ps --quiet | xargs -r docker inspect --format '{{.Name}} {{.State.StartedAt}}'");

/** Waits until a service has `count` ready instances, each in one container, and no other container. */
async function exactly(service: string, count: number): Promise<void> {
  await waitFor(`${count} containers of ${service}, one for each instance`, async () => {
    const ready = await readyInstances(cluster, service, count);
    assert.deepEqual(await containersOf(service, ...cluster.machines), ready.map(({ instance_id: id }) => id).sort());
    return true;
  });
}

const untilReadyOn = ({ name }: Machine, service: string, count: number): Promise<boolean> =>
  waitFor(`${count} ready instances of ${service} on ${name}`, async () => {
    const ready = (await instances(cluster, service)).filter(
      ({ state, node_id: node }) => state === 'ready' && node === name,
    );
    return ready.length === count;
  });

test('a slow and lossy network moves and restarts no app, and a rolling update fails no request', async (t) => {
  const placed = async (): Promise<string[]> =>
    (await instances(cluster))
      .map(({ instance_id, node_id, state, restarts }) => `${instance_id} on ${node_id} ${state} ${restarts ?? 0}`)
      .sort();
  const lives = await livesOn(...cluster.machines);
  const places = await placed();
  const { rows } = await underLoad(t, async (load) => {
    const repairs = await Promise.all(
      cluster.machines.map((machine) => machine.degradeCable({ delayMs: 60, jitterMs: 60, lossPercent: 1 })),
    );
    try {
      await load.during('slow cables', () => load.more(100));
      assert.deepEqual(await placed(), places);
      await load.during('rolling update on slow cables', async () => {
        await rollOut(...loaded(2));
        await Promise.all([readyInstances(cluster, 'back', 2), readyInstances(cluster, 'front', 1)]);
      });
    } finally {
      await Promise.all(repairs.map((repair) => repair()));
    }
  });
  assert.deepEqual(await livesOn(...cluster.machines), lives);
  assert.deepEqual(
    rows.flatMap(({ operation, failures }) => failures.slice(0, 5).map((failure) => `${operation}: ${failure}`)),
    [],
  );
  assert.ok(
    rows.every(({ requests, slowestMs }) => requests > 50 && slowestMs > 240),
    'the calls were slow',
  );
});

test('machines cut off from the store keep their apps; replacements start only where constraints allow', async () => {
  const lives = await livesOn(second, third);
  const livesOnThird = await livesOn(third);
  const tied = await containersOf('tied', second, third);
  const tiedOnThird = await containersOf('tied', third);
  assert.deepEqual(
    [lives.length, tied.length, tiedOnThird.length],
    [4, 2, 1],
    'each service has an instance on both machines',
  );
  // The second machine loses only the store, silently.
  await second.must(
    "nft 'add table ip cut; add chain ip cut out { type filter hook output priority 0; }; add rule ip cut out tcp dport 2379 drop'",
  );
  await third.disconnect();
  await failNodes(cluster, cluster.admin.ctl, [second.name, third.name]);
  await untilReadyOn(cluster.first, 'web', 3);
  assert.deepEqual(await livesOn(second, third), lives, 'the apps on the unreachable machines still run');
  assert.deepEqual(
    (await instances(cluster, 'tied')).map(({ instance_id: id }) => id).sort(),
    tied,
    'no instance is created while all eligible machines are unreachable',
  );
  assert.equal((await call(ingress(), 'web.example', '/healthz')).status, 200);

  await second.must('nft delete table ip cut');
  await untilReadyOn(second, 'tied', 2);
  assert.deepEqual(await livesOn(third), livesOnThird, 'the old containers run until their machine is reachable');
  await third.reconnect();
  await Promise.all([exactly('web', 3), exactly('tied', 2), readyInstances(cluster, 'back', 2)]);
});

test('when a machine loses power under load, errors end with its lease and another machine runs its instances', async (t) => {
  const isCalled = async (): Promise<boolean> => {
    const { endpoints } = JSON.parse(
      (await cluster.admin.ctl(['network', 'mesh', 'endpoints', 'back', '--output=json'])).stdout,
    ) as EndpointsView;
    return endpoints.some(({ ip }) => ip === second.ip);
  };
  // With at most two on a machine, both machines have an instance.
  await rollOut(...loaded(2, 3));
  await waitFor('the sidecar to know the machine', isCalled);
  const { rows } = await underLoad(t, async (load) => {
    await load.during('before', () => load.more(10));
    await load.during('power cut', async () => {
      await second.cutPower();
      await failNodes(cluster, cluster.admin.ctl, [second.name]);
      await waitFor('the sidecar to drop the machine', async () => !(await isCalled()));
    });
    await load.during('lease lost', async () => {
      await Promise.all([untilReadyOn(third, 'back', 2), untilReadyOn(third, 'tied', 2)]);
      await load.more(30);
    });
    // The machine resets the requests that still wait for it.
    await second.boot();
  });
  assert.deepEqual(rows.at(-1)?.failures, [], 'no error after the lease was lost');
  await Promise.all([exactly('web', 3), exactly('tied', 2)]);
});
