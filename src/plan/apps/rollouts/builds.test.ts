import assert from 'node:assert/strict';
import { test } from 'node:test';
import type { JobRun, Service, Stack, VolumeOrder } from '#model/core/generated.ts';
import { timestamp } from '#model/core/time.ts';
import { reasonFields, reasonOf } from '#model/explain/reasons.ts';
import { neededImages } from '#plan/images/needed-images.ts';
import { imageSourcesFor } from '#plan/images/sources.ts';
import { serviceOf } from '#plan/loops/cluster/testing/model-cluster.ts';
import { buildsServiceOf } from '#plan/network/firewall/build-network.ts';
import { RestoringCluster } from '#plan/moves/testing/restoring-cluster.ts';

const [first, second] = ['1', '2'].map((digit) => `sha256:${digit.repeat(64)}`) as [string, string];
const volumes = [{ source: 'data', target: '/data' }];
const built = (more: Partial<Service> = {}, run: Service['run'] = {}): Service =>
  serviceOf('db', { ...more, run: { image: 'app:1', build: { script: 'true' }, ...run } });

class BuildingCluster extends RestoringCluster {
  builds(): VolumeOrder[] {
    return this.orders().filter(({ task }) => task === 'build');
  }

  fail(problem: string): void {
    for (let open; (open = this.builds().find(({ status }) => !status?.problem));)
      this.report({ state: 'running', problem, attempt: 2 }, open);
  }

  report(
    status: NonNullable<VolumeOrder['status']>,
    order = this.builds()[0] ?? assert.fail('there is no build'),
  ): void {
    this.put('volume-order', { ...order, status }, order.node_id, order.order_id);
    this.settle();
  }

  list(id: string, ...images: string[]): void {
    this.put('node', { ...(this.node(id) ?? assert.fail()), images });
    this.settle();
  }

  /** Ends the build with this image, and returns its node. */
  finish(image: string): string {
    const [{ node_id: node } = assert.fail('there is no build')] = this.builds();
    this.report({ state: 'done', image });
    this.list(node, ...(this.node(node)?.images ?? []), image);
    return node;
  }

  deploy(service: Service): this {
    this.put('service', service);
    this.settle();
    return this;
  }

  images(): (string | undefined)[] {
    return this.assignments('db').map(({ image_digest: image }) => image);
  }

  reasons(): string[] | undefined {
    return this.status('db')?.blocked.map(({ reason }) => reason);
  }
}

test('one node builds on the digest of the tag, without the variables of the service, and all instances run the result', () => {
  const cluster = new BuildingCluster([]);
  cluster.registry = () => ({ digest: 'app@sha256:one' });
  cluster.deploy(built({ replicas: 3 }, { env: { PASSWORD: 'secret' } }));
  assert.deepEqual(
    cluster.builds().map(({ app }) => [app?.image_digest, app?.run]),
    [['app@sha256:one', { image: 'app:1', build: { script: 'true' } }]],
  );
  cluster.report({ state: 'running', output: 'Unpacking' });
  assert.match(cluster.status('db')?.blocked[0]?.message ?? '', /^n\d builds its image: Unpacking$/);
  const [{ node_id: node } = assert.fail()] = cluster.builds();
  cluster.report({ state: 'done', image: first });
  assert.deepEqual([cluster.images(), cluster.reasons(), cluster.builds().length], [[], ['image_building'], 1]);
  cluster.list(node, first);
  assert.deepEqual(
    [cluster.images(), cluster.builds(), cluster.status('db')?.rollout?.state],
    [[first, first, first], [], 'complete'],
  );
  assert.ok(neededImages(cluster.tables)?.has(first));
});

test('until the image is built, the previous revision runs and gets missing instances, and no deadline passes', () => {
  const cluster = new BuildingCluster([serviceOf('db')]).deploy(built({ replicas: 2 }));
  cluster.fail('E: no such package');
  cluster.wait(86_400);
  assert.deepEqual([cluster.images(), cluster.reasons()], [[undefined, undefined], ['build_failed']]);
  assert.match(cluster.status('db')?.blocked[0]?.message ?? '', /n0 could not build its image: E: no such package/);
  assert.equal(cluster.status('db')?.blocked[0]?.details?.['attempt'], 2);
  cluster.finish(first);
  assert.deepEqual([cluster.images(), cluster.status('db')?.rollout?.state], [[first, first], 'complete']);
});

test('an instance that was written by hand waits for the build too', () => {
  const cluster = new BuildingCluster([]).deploy(built());
  cluster.put('instance', {
    instance_id: 'mine',
    service: 'db',
    node_id: 'n1',
    ip: '10.0.0.2',
    port: 8080,
    state: 'starting',
  });
  cluster.settle();
  assert.deepEqual(cluster.images(), []);
  cluster.finish(first);
  assert.deepEqual([cluster.images(), cluster.placesOf()], [[first], ['n1']]);
});

test('a corrected script, a stop or a deletion ends the build', () => {
  const cluster = new BuildingCluster([]).deploy(built());
  cluster.deploy(built({}, { build: { script: 'fixed' } }));
  assert.deepEqual(
    cluster.builds().map(({ app }) => app?.run.build?.script),
    ['fixed'],
  );
  assert.deepEqual(cluster.deploy(built({ stopped: true })).builds(), []);
  assert.equal(cluster.deploy(built()).builds().length, 1);
  cluster.delete(cluster.key('service', 'db'));
  cluster.settle();
  assert.deepEqual(cluster.builds(), []);
});

test('a revision with the same script and image needs no build, unless a restart is requested', () => {
  const cluster = new BuildingCluster([]).deploy(built());
  cluster.finish(first);
  cluster.deploy(built({}, { env: { A: '1' } }));
  assert.deepEqual(
    [cluster.builds(), cluster.assignments('db')[0]?.run?.env, cluster.images()],
    [[], { A: '1' }, [first]],
  );
  for (const changed of [
    built({}, { image: 'app:2' }),
    built({}, { build: { script: 'other' } }),
    built({ restart: 1 }),
  ])
    assert.equal(cluster.deploy(changed).builds().length, 1);
  cluster.finish(second);
  assert.deepEqual(cluster.images(), [second]);
});

test('only a node on which the service may run builds, and while it has data, only a node with that', () => {
  const placed = new BuildingCluster([]).deploy(built({ placement: { constraints: ['node.id==n2'] } }));
  assert.equal(placed.finish(first), 'n2');

  const cluster = new BuildingCluster([serviceOf('db', { run: { image: 'app:1', volumes } })]);
  cluster.die('n0');
  cluster.deploy(built({}, { volumes })).wait(600);
  assert.deepEqual(cluster.builds(), []);
  cluster.live('n0');
  cluster.settle();
  assert.equal(cluster.finish(first), 'n0');
});

test('a draining node builds only if no other node may', () => {
  const builderOf = (nodes: number, replicas: number): string => {
    const cluster = new BuildingCluster([serviceOf('db', { replicas })], nodes);
    cluster.put('node', { ...(cluster.node('n0') ?? assert.fail()), intent: 'draining' });
    return cluster.deploy(built({ replicas })).finish(first);
  };
  assert.deepEqual([builderOf(2, 2), builderOf(2, 1), builderOf(1, 1)], ['n1', 'n1', 'n0']);
});

test('a node whose policy limits images builds none, and the status says so', () => {
  const cluster = new BuildingCluster([], 1);
  cluster.put('node', { ...(cluster.node('n0') ?? assert.fail()), policy: { registries: ['docker.io'] } });
  assert.deepEqual(cluster.deploy(built()).builds(), []);
  assert.match(cluster.status('db')?.blocked[0]?.message ?? '', /a built image \(policy\.registries\)/);
});

test('a service with host access gets no build, even with a grant for all revisions', () => {
  const cluster = new BuildingCluster([]);
  cluster.grant('db', 'privileged');
  cluster.deploy(built({}, { privileged: true }));
  assert.deepEqual([cluster.builds(), cluster.images(), cluster.reasons()], [[], [], ['build_refused']]);
});

test('another node continues the build of a lost one', () => {
  const cluster = new BuildingCluster([]).deploy(built());
  const [{ node_id: lost } = assert.fail()] = cluster.builds();
  cluster.die(lost);
  cluster.settle();
  assert.equal(cluster.builds().length, 1);
  assert.notEqual(cluster.finish(first), lost);
  assert.deepEqual(cluster.images(), [first]);
});

test('after a failure a second node builds, and no third; a service with data has only its own nodes', () => {
  const cluster = new BuildingCluster([serviceOf('db')]).deploy(built());
  cluster.report({ state: 'running', problem: 'no DNS' });
  assert.deepEqual([cluster.builds().length, cluster.reasons()], [2, ['image_building']]);
  cluster.fail('no DNS');
  assert.deepEqual([cluster.builds().length, cluster.reasons()], [2, ['build_failed']]);
  const other = cluster.builds().find(({ node_id: id }) => id !== 'n0') ?? assert.fail();
  cluster.report({ state: 'done', image: first }, other);
  cluster.list(other.node_id, first);
  assert.deepEqual([cluster.builds(), cluster.images()], [[], [first]]);

  const bound = new BuildingCluster([serviceOf('db', { run: { image: 'app:1', volumes } })]).deploy(
    built({}, { volumes }),
  );
  bound.fail('no DNS');
  assert.deepEqual([bound.builds().length, bound.reasons()], [1, ['build_failed']]);
});

test('a node without the API builds nothing, and a builder gets no existing image by naming it as its result', () => {
  const cluster = new BuildingCluster([], 0);
  const { api_port: _port, ...closed } = cluster.node('n0') ?? assert.fail();
  cluster.put('node', { ...closed, images: [first] });
  assert.match(cluster.deploy(built()).status('db')?.blocked[0]?.message ?? '', /agent_api is off/);
  cluster.addNode('open', { api_port: 9102 });
  cluster.settle();
  assert.deepEqual([cluster.finish(first), cluster.images()], ['open', []]);
  assert.match(
    cluster.status('db')?.blocked[0]?.message ?? '',
    /open could not build its image: another node has the image/,
  );
});

test('instances run only on the architecture of the builder', () => {
  const cluster = new BuildingCluster([serviceOf('db')], 1);
  cluster.put('node', { ...(cluster.node('n0') ?? assert.fail()), arch: 'amd64' });
  cluster.addNode('arm', { arch: 'arm64' });
  cluster.deploy(built()).finish(first);
  assert.deepEqual(cluster.deploy(built({ replicas: 2 })).placesOf(), ['n0', 'n0']);
});

test('the image is built again only if no running node has it, also for an instance that waits for it', () => {
  const cluster = new BuildingCluster([]).deploy(built());
  const builder = cluster.finish(first);
  const [holder = '', last = ''] = ['n0', 'n1', 'n2'].filter((id) => id !== builder);
  cluster.list(holder, first);
  cluster.die(builder);
  cluster.becomesReady = () => false;
  cluster.deploy(built({ placement: { constraints: [`node.id==${last}`] } })).wait(600);
  assert.deepEqual([cluster.builds(), cluster.placesOf().at(-1)], [[], last]);

  const waiting = cluster.instances('db').find(({ node_id: id }) => id === last) ?? assert.fail();
  cluster.put('instance', { ...waiting, ...reasonFields(reasonOf('image_missing', { problem: 'no sender' })) });
  cluster.list(holder);
  cluster.becomesReady = ({ instance_id: id }) => id !== waiting.instance_id;
  assert.equal(cluster.finish(second), last);
  assert.deepEqual(cluster.images(), [second]);
});

test('a restore to a new node waits for a build there, and loads with the built image', () => {
  const cluster = new BuildingCluster([serviceOf('db', { run: { image: 'app:1', volumes } })]);
  cluster.deploy(built({}, { volumes })).finish(first);
  cluster.die('n0');
  cluster.wait(600);
  cluster.ends = () => undefined;
  assert.equal(cluster.restore({ to: 'n2', is_source_off: true }), undefined);
  cluster.settle();
  assert.equal(cluster.finish(second), 'n2');
  assert.deepEqual(
    cluster.orders().map(({ app, task }) => [task, app?.image_digest]),
    [['restore', second]],
  );
});

test('the task of a job waits for its build, and its status shows a failure', () => {
  const cluster = new BuildingCluster([]).deploy(built({ kind: 'job', ports: {}, protocol: 'tcp' }));
  assert.deepEqual(cluster.builds(), []);
  const run: JobRun = { service: 'db', run_id: 'run-1', trigger: 'operator', created_at: timestamp(cluster.nowMs) };
  cluster.put('job-run', run, 'db', 'run-1');
  cluster.endsWith = () => undefined;
  cluster.settle();
  cluster.fail('exit 1');
  assert.deepEqual([cluster.images(), cluster.reasons()], [[], ['build_failed']]);
  cluster.finish(first);
  assert.deepEqual(cluster.images(), [first]);
});

test('a builder that is silent, or lacks the image that it reports, fails, and the result of a second one counts', () => {
  for (const status of [undefined, { state: 'done' as const, image: second }]) {
    const cluster = new BuildingCluster([]).deploy(built());
    const [silent = assert.fail()] = cluster.builds();
    if (status) cluster.report(status);
    cluster.wait(39 * 60);
    assert.equal(cluster.builds().length, 1);
    cluster.wait(120);
    assert.deepEqual([cluster.builds().length, cluster.reasons()], [2, ['image_building']]);
    cluster.wait(41 * 60);
    assert.deepEqual([cluster.builds().length, cluster.reasons()], [2, ['build_failed']]);
    const other = cluster.builds().find(({ node_id: id }) => id !== silent.node_id) ?? assert.fail();
    cluster.report({ state: 'done', image: first }, other);
    cluster.list(other.node_id, first);
    assert.deepEqual([cluster.builds(), cluster.images()], [[], [first]]);
  }
});

test('a build does not fail while the queue of its node advances', () => {
  const cluster = new BuildingCluster([]).deploy(built());
  for (let turn = 1; turn < 10; turn++) {
    cluster.report({ state: 'running', output: `waits for other builds (${turn} so far)` });
    cluster.wait(35 * 60);
    assert.deepEqual([cluster.builds().length, cluster.reasons()], [1, ['image_building']]);
  }
});

test('no node gets a built image for another stack, and a service that changes its stack gets a new build', () => {
  const on = (node: string) => ({ placement: { constraints: [`node.id==${node}`] } });
  const cluster = new BuildingCluster([]).deploy(built({ name: 'shop-eu-db', stack: 'shop', ...on('n0') }));
  cluster.finish(first);
  cluster.deploy(serviceOf('shop-job', { stack: 'shop', run: { image: first }, ...on('n1') }));
  cluster.deploy(serviceOf('blog-thief', { stack: 'blog', run: { image: first }, ...on('n2') }));
  assert.deepEqual(
    [
      cluster.assignments('blog-thief').length,
      ...['n1', 'n2'].map((node) => imageSourcesFor(cluster.tables, first, node).length),
    ],
    [1, 1, 0],
  );
  cluster.deploy(built({ name: 'shop-eu-db', stack: 'shop-eu', replicas: 2, ...on('n0') })).finish(second);
  const moved = cluster.assignments('shop-eu-db').filter(({ stack }) => stack === 'shop-eu');
  assert.deepEqual(new Set(moved.map(({ image_digest: image }) => image)), new Set([second]));
});

test("a deployer's build runs only on a node that allows its stack, and its order says whose it is", () => {
  const cluster = new BuildingCluster([]);
  const allow = (id: string, deployers: string[]): void =>
    cluster.put('node', { ...(cluster.node(id) ?? assert.fail()), policy: { deployers } });
  for (const id of cluster.tables.nodes.keys()) allow(id, []);
  assert.deepEqual(cluster.deploy(built({}, { by_deployer: true })).builds(), []);

  allow('n2', ['*']);
  cluster.settle();
  assert.deepEqual(
    cluster.builds().map(({ app, node_id: node }) => [node, app?.run.by_deployer]),
    [['n2', true]],
  );
});

test("the order of a clone's build leads to the bridge for such builds, whatever its service says", () => {
  const serviceFor = (clone: Stack['clone']) => {
    const cluster = new BuildingCluster([]);
    cluster.put('stack', { stack: 'staging', ...(clone && { clone }) }, 'staging');
    return buildsServiceOf(cluster.deploy(built({ name: 'staging-db', stack: 'staging' })).builds()[0]?.app?.run);
  };
  assert.equal(serviceFor({ of: 'shop' }), '_clone_builds');
  assert.equal(serviceFor({ of: 'shop', allows_internet: true }), '_builds');
  assert.equal(serviceFor(undefined), '_builds');
});
