import assert from 'node:assert/strict';
import { test } from 'node:test';
import type { Service, VolumeOrder } from '#model/core/generated.ts';
import { entriesOf } from '#plan/core/cluster/snapshot.ts';
import { ModelCluster, serviceOf } from '#plan/loops/cluster/testing/model-cluster.ts';

const volumes = [{ source: 'data', target: '/data' }];
const withData = (image: string, more: Partial<Service> = {}): Service =>
  serviceOf('web', { ...more, run: { image, volumes, ...more.run } });

class PullingCluster extends ModelCluster {
  constructor(service: Service, ...nodes: string[]) {
    super();
    for (const node of nodes) this.addNode(node);
    this.deploy(service);
    this.pulls = () => ({ state: 'running' });
  }

  deploy(service: Service): void {
    this.put('service', service);
    this.settle();
  }

  orders(): VolumeOrder[] {
    return entriesOf(this.tables.orders).map(({ record }) => record);
  }

  /** Returns the image of each instance that serves. */
  serving(): (string | undefined)[] {
    const ready = this.instances('web').filter(({ desired, state }) => state === 'ready' && desired === 'running');
    return ready.map(
      ({ instance_id: id }) => this.assignments('web').find((assignment) => assignment.instance_id === id)?.run?.image,
    );
  }

  reasons(): string[] | undefined {
    return this.status('web')?.blocked.map(({ reason }) => reason);
  }
}

test('an instance with a volume serves until its node has the new image', () => {
  const cluster = new PullingCluster(withData('app:1'), 'a', 'b');
  const [old] = cluster.instances('web');

  cluster.deploy(withData('app:2'));
  assert.deepEqual(cluster.instances('web'), [old]);
  assert.deepEqual(cluster.reasons(), ['image_pulling']);
  assert.deepEqual(
    cluster.orders().map(({ app, node_id: node }) => [node, app?.run]),
    [[old?.node_id, { image: 'app:2' }]],
  );

  cluster.pulls = () => ({ state: 'done' });
  cluster.settle();
  assert.deepEqual(cluster.serving(), ['app:2']);
  assert.deepEqual(cluster.orders(), []);
});

test('an image that cannot be pulled stops nothing, even after the deadline, and a correct one replaces its order', () => {
  const cluster = new PullingCluster(withData('app:1'), 'a');
  const [old] = cluster.instances('web');
  cluster.pulls = (image) =>
    image === 'app:2' ? { state: 'done' } : { state: 'running', problem: 'manifest unknown', attempt: 2 };

  cluster.deploy(withData('app:typo'));
  assert.deepEqual(cluster.reasons(), ['pull_failed']);
  cluster.pass(3600);
  cluster.settle();
  assert.equal(cluster.status('web')?.rollout?.state, 'failed');
  assert.deepEqual(cluster.instances('web'), [old]);
  assert.deepEqual(cluster.orders(), []);

  cluster.deploy(withData('app:other-typo'));
  cluster.deploy(withData('app:2'));
  assert.deepEqual(cluster.serving(), ['app:2']);
  assert.deepEqual(cluster.orders(), []);
});

test('the order names the digest that the new instance runs, and its author', () => {
  const cluster = new PullingCluster(withData('app:1'), 'a');
  const digest = `app@sha256:${'2'.repeat(64)}`;
  cluster.registry = () => ({ digest });

  cluster.deploy(withData('app:2', { run: { by_deployer: true } }));
  const [{ app } = assert.fail('there is no order')] = cluster.orders();
  assert.deepEqual([app?.image_digest, app?.run.by_deployer], [digest, true]);
});

test('all nodes pull at once, each for all its replicas', () => {
  const replicas = { replicas: 4, update: { order: 'stop-first' as const } };
  const cluster = new PullingCluster(serviceOf('web', replicas), 'a', 'b');

  cluster.deploy(serviceOf('web', { ...replicas, run: { image: 'app:2' } }));
  const nodes = cluster.orders().map(({ node_id: node }) => node);
  assert.deepEqual(nodes.sort(), ['a', 'b']);
  assert.deepEqual(cluster.serving(), Array(4).fill('app:1'));
});

test('nothing waits for a pull if the image stays, or if the new instance starts first', () => {
  const sameImage = new PullingCluster(withData('app:1'), 'a');
  sameImage.deploy(withData('app:1', { run: { env: { MODE: 'new' } } }));
  assert.equal(sameImage.status('web')?.rollout?.state, 'complete');

  const stateless = new PullingCluster(serviceOf('web'), 'a');
  stateless.deploy(serviceOf('web', { run: { image: 'app:2' } }));
  assert.deepEqual(stateless.serving(), ['app:2']);
});

test('an instance that does not serve is replaced without waiting for the pull', () => {
  const cluster = new PullingCluster(withData('app:1'), 'a');
  const [old = assert.fail()] = cluster.instances('web');
  cluster.becomesReady = ({ instance_id: id }) => id !== old.instance_id;
  cluster.put('instance', { ...old, state: 'unhealthy' });

  cluster.deploy(withData('app:2'));
  assert.deepEqual(cluster.serving(), ['app:2']);
});

test('a node that the new revision excludes pulls nothing', () => {
  const update = { order: 'stop-first' as const };
  const cluster = new PullingCluster(serviceOf('web', { update }), 'a');
  cluster.addNode('b', { labels: { zone: 'new' } });

  cluster.deploy(serviceOf('web', { update, placement: { constraints: ['zone==new'] }, run: { image: 'app:2' } }));
  assert.deepEqual(cluster.serving(), ['app:2']);
});

test('until an upgrade is finished, no update waits for an agent that may not know the order', () => {
  const cluster = new PullingCluster(withData('app:1'), 'a');
  cluster.put('cluster', { ...(cluster.tables.meta?.record ?? assert.fail()), format: 3 });

  cluster.deploy(withData('app:2'));
  assert.deepEqual(cluster.serving(), ['app:2']);
});
