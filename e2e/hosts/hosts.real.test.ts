// Faults between hosts in network namespaces: a host that is cut off, slow or lossy, a killed store leader, a killed host.
// After each fault every instance must run exactly once. An old instance must run until its replacement is ready, and a slow host must keep
// its instances.
import assert from 'node:assert/strict';
import { join } from 'node:path';
import { after, before, test, type TestContext } from 'node:test';
import type { EndpointsView } from '#model/sidecar-view.ts';
import type { Cluster } from '#e2e/harness/cluster.ts';
import { type DockerEngineHandle, ensureDocker } from '#e2e/harness/servers/dockerd.ts';
import { benchImage } from '#e2e/harness/images.ts';
import { type Host, type HostsScene, startHosts } from './hosts.ts';
import { checkNumbers, numbersIn, startCtl } from '#e2e/scenarios/followers.ts';
import { waitFor } from '#e2e/harness/scratch.ts';
import { type Collector, type Load, type Outcome, startCollector, startLoad, tableOf } from '#e2e/load/load.ts';
import {
  apply,
  call,
  containers,
  eventually,
  ingressOf,
  type Instance,
  instances,
  lifeOf,
  type Manifest,
  nodesActive,
  nodesOf,
  readyInstances,
  serviceOf,
  rollOut,
} from '#e2e/scenarios/support.ts';

let engine: DockerEngineHandle;
let scene: HostsScene;
let cluster: Cluster;
/** Has the ingress. Apps that must stay off this host are placed by zone. */
let first: Host;
let second: Host;
let third: Host;
let collector: Collector;

before(async () => {
  engine = await ensureDocker();
  collector = await startCollector();
  scene = await startHosts(engine, { name: 'hosts', hosts: 3 });
  ({ cluster } = scene);
  const [a, b, c] = scene.hosts;
  assert.ok(a && b && c);
  [first, second, third] = [a, b, c];
  await apply(cluster, ...nodesOf(cluster, (node) => ({ ...node, app_addr: '127.0.0.1' })));
  await nodesActive(cluster);
  await apply(
    cluster,
    small('web', { replicas: 3, placement: { max_per_node: 3 }, routes: [{ host: 'web.example' }] }),
    small('tied', { replicas: 2, placement: { constraints: ['zone in (b,c)'], max_per_node: 2 } }),
    ...loaded(1),
  );
  await Promise.all([readyInstances(cluster, 'web', 3), readyInstances(cluster, 'tied', 2), readyInstances(cluster, 'back', 2)]);
  await eventually(cluster, 'web to be served', async () => (await call(ingressOf(cluster), 'web.example', '/healthz')).status === 200);
});

after(async () => {
  await scene?.stop();
  collector?.close();
  await engine?.stop();
});

/** A service with an image of a few megabytes. */
function small(name: string, fields: Manifest): Manifest {
  return serviceOf(name, fields, { image: benchImage });
}

const onOthers: Manifest = { replicas: 2, placement: { constraints: ['zone in (b,c)'], max_per_node: 2 } };

/** The services of the load tests, as processes: `front` on the first host, `back` on the others by default. */
function loaded(version: number, back: Manifest = onOthers): Manifest[] {
  const run = (env: Record<string, string>): Manifest => ({
    driver: 'process',
    image: undefined,
    command: [process.execPath, join(import.meta.dirname, '../load/app.mjs')],
    env: { VERSION: String(version), COLLECTOR_HOST: scene.gateway, COLLECTOR_PORT: String(collector.port), ...env },
  });
  return [
    serviceOf('back', { update: { max_unavailable: 0 }, ...back }, run({})),
    serviceOf('front', { routes: [{ host: 'front.example' }], placement: { constraints: ['zone==a'] } }, run({ UPSTREAM: 'back' })),
  ];
}

/** Sends requests through the first host's Caddy during `run`, and prints the outcome. */
async function underLoad(t: TestContext, run: (load: Load) => Promise<void>): Promise<Outcome> {
  await eventually(cluster, 'a call to get through', async () => (await call(ingressOf(cluster), 'front.example', '/work')).status === 200);
  const { host, port } = ingressOf(cluster);
  const load = await startLoad(
    { host, port, hostHeader: 'front.example', perSecond: 30, streamsPerSecond: 0, persistent: 4, answerWithinMs: 60_000 },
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

const nodeOf = (host: Host): string => `node-${scene.hosts.indexOf(host) + 1}`;

/** Instances of a service that run on a host, as its Docker engine reports them. */
async function runningOn(host: Host, service: string): Promise<string[]> {
  const found = await containers(host.docker, cluster, service);
  return found.filter(({ running }) => running).map(({ labels }) => labels['photoncloud.instance'] ?? '');
}

/** Containers of all these hosts, with their start times. */
async function livesOn(...hosts: Host[]): Promise<string[]> {
  return (await Promise.all(hosts.map((host) => lifeOf(host.docker, cluster)))).flat();
}

/** Checks that a service has `count` ready instances, each in one container, and no other container. */
async function exactly(service: string, count: number, hosts = scene.hosts): Promise<void> {
  const ready = await readyInstances(cluster, service, count);
  await eventually(cluster, `${count} containers of ${service}, one for each instance`, async () => {
    const all = await Promise.all(hosts.map(async (host) => containers(host.docker, cluster, service)));
    assert.deepEqual(
      all
        .flat()
        .map(({ labels }) => labels['photoncloud.instance'] ?? '')
        .sort(),
      ready.map(({ instance_id }) => instance_id).sort(),
    );
    return true;
  });
}

test('hosts cut off from the store keep their apps; replacements start only where constraints allow', async () => {
  const before = await livesOn(second, third);
  const [webThere, tiedThere] = await Promise.all([
    Promise.all([runningOn(second, 'web'), runningOn(third, 'web')]),
    Promise.all([runningOn(second, 'tied'), runningOn(third, 'tied')]),
  ]);
  assert.deepEqual([webThere.flat().length, tiedThere.flat().length], [2, 2], 'one of each on both');
  await Promise.all([second.net.cutFrom(...scene.store.addresses), third.net.cut()]);
  await cluster.failNodes(nodeOf(second), nodeOf(third));
  await eventually(cluster, 'three ready instances of web on the first host', async () => {
    const ready = (await instances(cluster, 'web')).filter(({ state, node_id }) => state === 'ready' && node_id === nodeOf(first));
    return ready.length === 3;
  });
  assert.deepEqual(await livesOn(second, third), before, 'the apps on the unreachable hosts still run');
  const tied = await instances(cluster, 'tied');
  assert.deepEqual(
    tied.map(({ instance_id }) => instance_id).sort(),
    tiedThere.flat().sort(),
    'no instance is created while all eligible hosts are unreachable',
  );
  assert.equal((await call(ingressOf(cluster), 'web.example', '/healthz')).status, 200);

  await second.net.heal();
  // Both slots of `tied` run again while one of its hosts is still cut off.
  await eventually(cluster, 'two ready instances of tied on the second host', async () => {
    const ready = (await instances(cluster, 'tied')).filter(({ state, node_id }) => state === 'ready' && node_id === nodeOf(second));
    return ready.length === 2;
  });
  assert.deepEqual(await runningOn(third, 'tied'), tiedThere[1], 'the old container runs until its host is reachable again');
  await third.net.heal();
  await Promise.all([exactly('web', 3), exactly('tied', 2)]);
  await nodesActive(cluster);
});

test('a slow and lossy network moves and restarts no app, and a rolling update fails no request', async (t) => {
  const placed = async (): Promise<string[]> =>
    (await instances(cluster))
      .map(({ instance_id, node_id, state, restarts }) => `${instance_id} on ${node_id} ${state} ${restarts ?? 0}`)
      .sort();
  const [lives, places] = [await livesOn(...scene.hosts), await placed()];
  const { rows } = await underLoad(t, async (load) => {
    await Promise.all(scene.hosts.map(({ net }) => net.worsen({ delayMs: 60, jitterMs: 60, lossPercent: 1 })));
    await load.during('slow cables', () => load.more(100));
    assert.deepEqual(await placed(), places);
    await load.during('rolling update on slow cables', async () => {
      await rollOut(cluster, ...loaded(2));
      await readyInstances(cluster, 'back', 2);
    });
    await Promise.all(scene.hosts.map(({ net }) => net.heal()));
  });
  assert.deepEqual(await livesOn(...scene.hosts), lives);
  assert.deepEqual(
    rows.flatMap(({ operation, failures }) => failures.slice(0, 5).map((failure) => `${operation}: ${failure}`)),
    [],
  );
  assert.ok(
    rows.every(({ requests, slowestMs }) => requests > 50 && slowestMs > 240),
    'the calls were slow',
  );
});

/** Prints a thousand numbers a second for some seconds, then fewer, which leaves time to other tests, and a last line when it ends. */
const counting = `
/busybox httpd -p 8080 -h /www
n=0
trap 'is_ending=1' TERM
while [ -z "$is_ending" ]; do
  for _ in 1 2 3 4 5 6 7 8 9 10 11 12 13 14 15 16 17 18 19 20 21 22 23 24 25; do echo "$$ $n"; n=$((n + 1)); done
  /busybox usleep $((n < 5000 ? 20000 : 500000))
done
echo "$$ $n end"`;

const counter = (version: number): Manifest =>
  serviceOf(
    'counter',
    { replicas: 3, drain_s: 1, update: { max_surge: 3 } },
    { image: benchImage, command: ['/busybox', 'sh', '-c', counting], env: { VERSION: String(version) }, stop_timeout_s: 300 },
  );

test('a follower of a service gets each line of all hosts once and in order, during a rolling update', async () => {
  await rollOut(cluster, counter(1));
  const program = startCtl(cluster, 'logs', 'counter', '-f');
  await waitFor('output', () => program.log().length > 100_000);
  await rollOut(cluster, counter(2));
  await exactly('counter', 3);
  const ends = (): number => program.log().split(' end\n').length - 1;
  await waitFor('the last lines of the old instances', () => ends() === 3);
  await waitFor('output of all instances', () => numbersIn(program.log().replace(/[^\n]*$/, '')).size === 6);
  assert.equal(await program.stop('SIGINT'), 0, program.log().slice(-500));
  const found = [...numbersIn(program.log()).values()];
  assert.equal(found.filter(({ hasEnded }) => hasEnded).length, 3);
  for (const one of found) checkNumbers(one);
});

test('the output of an instance whose host was drained is still there', async () => {
  const gone = (await readyInstances(cluster, 'counter', 3)).find(({ node_id }) => node_id === nodeOf(third));
  assert.ok(gone);
  const drained = await cluster.ctl(['node', 'drain', gone.node_id, '--wait=300s']);
  assert.equal(drained.code, 0, drained.stdout + drained.stderr);
  const { code, stdout, stderr } = await cluster.ctl(['logs', gone.instance_id, '--tail', '2']);
  assert.equal(code, 0, stderr);
  assert.match(stdout, /^1 \d+\n1 \d+ end\n$/);
  assert.equal((await cluster.ctl(['node', 'uncordon', gone.node_id])).code, 0);
  assert.equal((await cluster.ctl(['delete', 'service', 'counter', '--wait=300s'])).code, 0);
});

test('after the etcd leader is killed, the cluster still starts new services and restarts nothing', async () => {
  const lives = await livesOn(...scene.hosts);
  const killed = await scene.store.killLeader();
  await apply(cluster, small('proof', { mesh_mode: 'none' }));
  await readyInstances(cluster, 'proof', 1);
  await scene.store.restart(killed);
  const now = await livesOn(...scene.hosts);
  assert.deepEqual(
    now.filter((life) => !life.includes('-proof-')),
    lives,
  );
});

/** Kills a host and waits until all services run without it. Errors must end when the caller's sidecar learns of the loss. */
async function dies(t: TestContext, victim: Host, { silent, left }: { silent: boolean; left: Host[] }): Promise<void> {
  const endpoints = ['mesh', 'endpoints', 'back', '--agent-config', join(cluster.dir, `${nodeOf(first)}.toml`)];
  const isCalled = async (): Promise<boolean> =>
    (await cluster.ctlJson<EndpointsView>(endpoints)).endpoints.some(({ ip }) => ip === victim.ip);
  await eventually(cluster, 'the sidecar to know the host', isCalled);
  const { rows } = await underLoad(t, async (load) => {
    await load.during('before', () => load.more(10));
    await load.during(silent ? 'power of a host cut' : 'host killed', async () => {
      await victim.crash(silent);
      await load.more(10);
      await cluster.failNodes(nodeOf(victim));
      await eventually(cluster, 'the sidecar to drop the host', async () => !(await isCalled()));
    });
    await load.during('lease lost', async () => {
      const ready = async (): Promise<Instance[]> => (await instances(cluster, 'back')).filter(({ state }) => state === 'ready');
      await eventually(cluster, 'as many as fit on the hosts that are left', async () => (await ready()).length === 2 * left.length);
      await load.more(30);
    });
    // The host resets the requests that still wait for it.
    await victim.net.heal();
  });
  assert.deepEqual(rows.at(-1)?.failures, [], 'no error after the lease was lost');
}

test('when a host dies under load, errors end with its lease and other hosts run its instances', async (t) => {
  // At most two instances per host, so that every host has some.
  await apply(cluster, ...loaded(2, { replicas: 5, placement: { max_per_node: 2 } }));
  await readyInstances(cluster, 'back', 5);
  await dies(t, third, { silent: false, left: [first, second] });
  await exactly('web', 3, [first, second]);
  await dies(t, second, { silent: true, left: [first] });
  await exactly('web', 3, [first]);
});
