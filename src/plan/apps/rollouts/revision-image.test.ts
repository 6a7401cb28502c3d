import assert from 'node:assert/strict';
import { test } from 'node:test';
import type { ServiceRevision } from '#model/core/generated.ts';
import { eventsOfAction } from '#plan/loops/cluster/events.ts';
import { ModelCluster, serviceOf } from '#plan/loops/cluster/testing/model-cluster.ts';

function clusterWith(registry: ModelCluster['registry']): ModelCluster {
  const cluster = new ModelCluster();
  for (const id of ['a', 'b', 'c']) cluster.addNode(id);
  cluster.registry = registry;
  return cluster;
}

const digests = (cluster: ModelCluster, service = 'web'): (string | undefined)[] => [
  ...new Set(cluster.assignments(service).map((assignment) => assignment.image_digest)),
];

function revisionOf(cluster: ModelCluster): ServiceRevision {
  const all = [...(cluster.tables.revisions.get('web')?.values() ?? [])].map(({ record }) => record);
  return all.sort((a, b) => (b.order ?? b.number ?? 0) - (a.order ?? a.number ?? 0))[0] ?? assert.fail('no revision');
}

test('all instances of a revision run the digest that its tag had at first; another revision asks again', () => {
  let tag = 'app@sha256:one';
  const cluster = clusterWith(() => ({ digest: tag }));
  cluster.put('service', serviceOf('web', { replicas: 1 }));
  cluster.settle();
  tag = 'app@sha256:two';
  cluster.put('service', serviceOf('web', { replicas: 3 }));
  cluster.settle();
  assert.equal(cluster.assignments('web').length, 3);
  assert.deepEqual(digests(cluster), ['app@sha256:one']);
  assert.equal(cluster.status('web')?.image_digest, 'app@sha256:one');

  const first = revisionOf(cluster);
  cluster.put('service', serviceOf('web', { replicas: 3, restart: 1 }));
  cluster.settle();
  assert.deepEqual(digests(cluster), ['app@sha256:two']);
  tag = 'app@sha256:three';
  cluster.put('service', serviceOf('web', { replicas: 3 }));
  cluster.settle();
  assert.equal(revisionOf(cluster).revision, first.revision);
  assert.deepEqual(digests(cluster), ['app@sha256:one'], 'a rollback runs the same image as before');
});

test('until the registry answers, nothing starts or stops, and the running revision keeps serving', () => {
  const open = new Set(['app:2']);
  const cluster = clusterWith((image) => (open.has(image) ? undefined : { digest: `${image}@digest` }));
  const service = serviceOf('web', { replicas: 2, update: { order: 'stop-first' } });
  cluster.put('service', service);
  cluster.settle();
  const before = cluster.instances('web');
  cluster.put('service', { ...service, run: { image: 'app:2' } });
  cluster.settle();
  assert.deepEqual(cluster.instances('web'), before);
  const { blocked, images } = cluster.plan();
  assert.deepEqual([...images.values()], [{ image: 'app:2' }]);
  assert.ok(blocked.some(({ reason }) => reason === 'image_pending'));
  open.clear();
  cluster.settle();
  assert.deepEqual(digests(cluster), ['app:2@digest']);
});

test('without an answer the revision runs the tag; its record and an event say why', () => {
  const cluster = clusterWith(() => ({ problem: 'the registry docker.io is unreachable' }));
  cluster.put('service', serviceOf('web', { replicas: 2 }));
  const events: string[] = [];
  cluster.settle(200, (action) => {
    events.push(
      ...eventsOfAction(action, cluster.tables).flatMap(({ reason, message }) =>
        reason === 'digest_unknown' ? [message] : [],
      ),
    );
  });
  assert.deepEqual(events, [
    'each node chooses the image for app:1 itself, because the controller got no digest: the registry docker.io is unreachable',
  ]);
  assert.equal(cluster.instances('web').length, 2);
  assert.deepEqual(digests(cluster), [undefined]);
  assert.equal(revisionOf(cluster).image_problem, 'the registry docker.io is unreachable');
  cluster.registry = () => ({ digest: 'app@sha256:late' });
  cluster.put('service', serviceOf('web', { replicas: 3 }));
  cluster.settle();
  assert.deepEqual(digests(cluster), [undefined], 'a later answer does not mix two images in one revision');
});

test('an image that is named by its digest starts whatever the registry answers', () => {
  for (const answer of [{ problem: 'no response' }, { refusal: 'no login', advice: undefined }, { digest: 'other' }])
    for (const name of ['app', 'app:1']) {
      const cluster = clusterWith(() => answer);
      cluster.put('service', serviceOf('web', { run: { image: `${name}@sha256:${'0'.repeat(64)}` } }));
      cluster.settle();
      assert.deepEqual([digests(cluster), revisionOf(cluster).image_problem], [[undefined], undefined]);
    }
});

test('image ids and processes need no response', () => {
  const cluster = clusterWith((image) => assert.fail(`asked for ${image}`));
  cluster.addNode('d', { images: [`sha256:${'0'.repeat(64)}`] });
  for (const [at, run] of [
    { image: `sha256:${'0'.repeat(64)}` },
    { driver: 'process' as const, command: ['/app'] },
  ].entries()) {
    cluster.put('service', serviceOf(`web-${at}`, { run }));
    cluster.settle();
    assert.equal(cluster.instances(`web-${at}`).length, 1);
  }
});

test('a revision whose record was deleted by hand keeps the image of its instances', () => {
  let tag = 'app@sha256:one';
  const cluster = clusterWith(() => ({ digest: tag }));
  cluster.put('service', serviceOf('web'));
  cluster.settle();
  tag = 'app@sha256:two';
  cluster.delete(cluster.key('revision', 'web', revisionOf(cluster).revision));
  cluster.settle();
  assert.equal(revisionOf(cluster).image_digest, 'app@sha256:one');
});

test('the tasks of a job run the recorded digest', () => {
  const cluster = clusterWith((image) => ({ digest: `${image}@digest` }));
  cluster.put('service', serviceOf('report', { kind: 'job' }));
  cluster.endsWith = () => undefined;
  const run = { service: 'report', run_id: 'r', trigger: 'operator' as const, created_at: '2026-01-01T00:00:00Z' };
  cluster.put('job-run', run, 'report', 'r');
  cluster.settle();
  assert.deepEqual(digests(cluster, 'report'), ['app:1@digest']);
});

test('a registry on loopback is not asked without a grant, also not for a run that a deployer wrote as started', () => {
  const cluster = clusterWith((image) => assert.fail(`asked for ${image}`));
  const run = { image: 'localhost:5000/app:1' };
  cluster.put('service', serviceOf('web', { run }));
  cluster.put('service', serviceOf('report', { kind: 'job', run }));
  const created = { service: 'report', trigger: 'operator' as const, created_at: '2026-01-01T00:00:00Z' };
  const tasks = [{ index: 0, state: 'pending' as const, attempts: 0 }];
  cluster.put('job-run', { ...created, run_id: 'new' }, 'report', 'new');
  cluster.put(
    'job-run',
    { ...created, run_id: 'r', state: 'running', started_at: created.created_at, revision: 'abcdef', tasks },
    'report',
    'r',
  );
  assert.equal(cluster.plan().images.size, 0);
  cluster.settle();
  cluster.registry = () => undefined;
  cluster.put('grant', { service: 'web', access: ['loopback:5000'], later_revisions: true }, 'web');
  assert.deepEqual([...cluster.plan().images.values()], [run]);
});

const refusal = { refusal: 'the registry answered 401', advice: 'Log in' };

function logIn(cluster: ModelCluster, scope: string, digit: string): void {
  const name = 'registry:registry.example';
  const versions = [{ version: digit.repeat(16), created_at: '2026-01-01T00:00:00Z', created_by: 'anna' }];
  cluster.put('secret', { scope, name, versions }, scope, name);
}

test('while a revision needs a login, the previous one gets missing instances and no deadline passes; a login continues it', () => {
  const cluster = clusterWith((image, login) => (login || image === 'app:1' ? { digest: `${image}@digest` } : refusal));
  cluster.put('service', serviceOf('web', { replicas: 1 }));
  cluster.settle();
  const run = { image: 'registry.example/app:2' };
  cluster.put('service', serviceOf('web', { replicas: 2, run }));
  cluster.put('service', serviceOf('new', { run }));
  cluster.settle();
  cluster.nowMs += 86_400_000;
  cluster.settle();
  assert.deepEqual(
    [cluster.instances('web').length, digests(cluster), cluster.instances('new')],
    [2, ['app:1@digest'], []],
  );
  for (const name of ['web', 'new']) {
    const { blocked, rollout } = cluster.status(name) ?? assert.fail();
    assert.deepEqual([blocked.map(({ reason }) => reason), rollout?.state], [['login_needed'], 'paused']);
  }
  logIn(cluster, '_', '1');
  cluster.settle();
  for (const name of ['web', 'new'])
    assert.deepEqual(
      [digests(cluster, name), cluster.status(name)?.rollout?.state],
      [[`${run.image}@digest`], 'complete'],
    );
});

test("a stack's own login wins, and holds for no other stack, even if that names the digest", () => {
  const cluster = clusterWith((image, login) => (login?.scope === 'shop' ? { digest: `${image}@digest` } : refusal));
  logIn(cluster, '_', '1');
  logIn(cluster, 'shop', '2');
  const images = ['registry.example/app:1', `registry.example/app@sha256:${'0'.repeat(64)}`];
  for (const stack of ['shop', 'blog', undefined])
    for (const [at, image] of images.entries()) {
      const name = `${stack ?? 'plain'}-${at}`;
      cluster.put('service', serviceOf(name, { ...(stack && { stack }), run: { image } }));
      cluster.settle();
      assert.equal(cluster.instances(name).length, stack === 'shop' ? 1 : 0, name);
    }
});

test('the database of a stack keeps its image without a pin, until a restart is requested', () => {
  let digest = 'postgres@sha256:one';
  const cluster = clusterWith(() => ({ digest }));
  const run = { image: 'postgres:17' };
  const change = (more: object): (string | undefined)[] => {
    cluster.put('service', serviceOf('shop-db', { stack: 'shop', run, ...more }));
    cluster.settle();
    return digests(cluster, 'shop-db');
  };
  change({});
  digest = 'postgres@sha256:two';
  assert.deepEqual(change({ run: { ...run, env: { TZ: 'UTC' } } }), ['postgres@sha256:one']);
  assert.deepEqual(change({ restart: 1 }), ['postgres@sha256:two']);
});
