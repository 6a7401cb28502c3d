import assert from 'node:assert/strict';
import { test } from 'node:test';
import type { Assignment, Service, ServiceInstance } from '#model/core/generated.ts';
import { sameJson } from '#model/core/json.ts';
import { reasonFields } from '#model/explain/reasons.ts';
import { afterVerify, isAwaitingVerify, verifyResultOf, whyUnverified } from '#plan/apps/health/verify.ts';
import { isStarting, type ServiceRecords } from '#plan/apps/rollouts/crash-loops.ts';
import { findFailedVerify } from '#plan/apps/rollouts/failed-verify.ts';
import type { VerifyState } from '#plan/core/node/snapshot.ts';
import { ModelCluster, serviceOf } from '#plan/loops/cluster/testing/model-cluster.ts';

const web = (image: string, more: Partial<Service> = {}): Service =>
  serviceOf('shop-web', {
    stack: 'shop',
    health: { type: 'image' },
    routes: [{ host: 'shop.example' }],
    run: { image },
    ...more,
  });
const db = (image: string): Service => serviceOf('shop-db', { stack: 'shop', run: { image } });
const stopFirst = { update: { order: 'stop-first' } } as const;

/** Its agents run the verify probe once in each round. */
class ProbingCluster extends ModelCluster {
  /** The images that respond with 500. */
  readonly broken = new Set(['app:bad', 'app:worse']);
  readonly #states = new Map<string, VerifyState>();

  constructor(...services: Service[]) {
    super();
    this.addNode('a');
    this.deploy(...services);
  }

  override runAgents(): void {
    const probed = this.assignments('shop-web').filter(
      ({ desired, node_id: node }) => desired === 'running' && this.tables.liveness.has(node) && !this.asleep.has(node),
    );
    const { becomesReady } = this;
    this.becomesReady = (instance) => instance.service !== 'shop-web' && becomesReady(instance);
    super.runAgents();
    this.becomesReady = becomesReady;
    for (const assignment of probed) this.#probe(assignment);
  }

  #probe(assignment: Assignment): void {
    const { instance_id: id, run, verify: probe } = assignment;
    const record = this.tables.instances.get('shop-web')?.get(id)?.record ?? assert.fail();
    const answer = this.broken.has(run?.image ?? '')
      ? { ok: false, reason: '500', status: 500 }
      : { ok: true as const };
    const state = probe ? afterVerify(this.#states.get(id) ?? {}, answer, probe, this.monotonicMs) : {};
    this.#states.set(id, state);

    const work = { assignment, unit: { known: true, value: undefined } } as const;
    const { reason: _reason, reason_code: _code, reason_details: _details, verify: _verify, ...rest } = record;
    const verify = verifyResultOf(work, state, record);
    const reason = isAwaitingVerify(work, state, record) && whyUnverified(work, state);
    const next: ServiceInstance = {
      ...rest,
      ...(verify && { verify }),
      ...(reason ? reasonFields(reason) : { state: 'ready' }),
    };
    if (!sameJson(next, record)) this.put('instance', next);
  }

  deploy(...services: Service[]): void {
    for (const service of services) this.put('service', service);
    this.settle();
  }

  wait(seconds: number): void {
    this.pass(seconds);
    this.settle();
  }

  serving(): (string | undefined)[] {
    const ready = this.instances('shop-web').filter(({ desired, state }) => state === 'ready' && desired === 'running');
    return ready.map(
      ({ instance_id: id }) =>
        this.assignments('shop-web').find((assignment) => assignment.instance_id === id)?.run?.image,
    );
  }

  outcome(): string {
    const { state, unverified } = this.status('shop-web')?.rollout ?? {};
    return `${state}${unverified ? ', unverified' : ''}`;
  }

  records(name: string): ServiceRecords {
    const service = this.tables.services.get(name)?.record ?? assert.fail();
    return { service, status: this.status(name), instances: this.instances(name) };
  }

  hasFailed(): boolean {
    return findFailedVerify(this.records('shop-web'), []) !== undefined;
  }
}

test('a first revision is ready only after it passes; then no instance has a probe', () => {
  const cluster = new ProbingCluster(web('app:bad'));
  assert.deepEqual([cluster.serving(), cluster.hasFailed()], [[], false]);
  cluster.wait(30);
  assert.equal(cluster.hasFailed(), true);

  cluster.broken.clear();
  cluster.settle();
  assert.equal(cluster.outcome(), 'complete');

  cluster.broken.add('app:bad');
  cluster.deploy(web('app:bad', { replicas: 2 }));
  assert.deepEqual(cluster.serving(), ['app:bad', 'app:bad']);
  assert.ok(cluster.assignments('shop-web').every(({ verify }) => !verify));
});

test('a revision that fails replaces nothing, even at its second attempt, until the probe is turned off', () => {
  const cluster = new ProbingCluster(web('app:1'));
  for (const image of ['app:bad', 'app:1', 'app:bad']) {
    cluster.deploy(web(image));
    cluster.wait(30);
    assert.deepEqual([cluster.serving(), cluster.hasFailed()], [['app:1'], image === 'app:bad']);
  }

  const { revision } = cluster.status('shop-web') ?? {};
  cluster.put('service', web('app:bad', { update: { verify: false } }));
  assert.equal(cluster.hasFailed(), false);
  cluster.settle();
  assert.deepEqual([cluster.serving(), cluster.status('shop-web')?.revision], [['app:bad'], revision]);
});

test('a failed instance stays unready while its successor waits', () => {
  const cluster = new ProbingCluster(web('app:bad'));
  cluster.deploy(web('app:2', { after: ['shop-db'] }));
  assert.deepEqual([cluster.instances('shop-web').length, cluster.serving()], [1, []]);
});

test('the probe is waived if the previous revision fails it too; a revision that passes counts as verified', () => {
  for (const order of [{}, stopFirst]) {
    const cluster = new ProbingCluster(web('app:1', order));
    cluster.broken.add('app:1');
    cluster.deploy(web('app:bad', order));
    assert.deepEqual(cluster.serving(), ['app:1']);
    cluster.wait(5);
    assert.deepEqual([cluster.serving(), cluster.outcome()], [['app:bad'], 'complete, unverified']);

    cluster.deploy(web('app:2', order));
    cluster.wait(5);
    assert.deepEqual([cluster.serving(), cluster.outcome()], [['app:2'], 'complete']);
  }
});

test('a revision that never passed does not waive the probe of the next one', () => {
  const cluster = new ProbingCluster(web('app:1', stopFirst));
  for (const image of ['app:bad', 'app:worse']) {
    cluster.deploy(web(image, stopFirst));
    cluster.wait(30);
    assert.deepEqual([cluster.serving(), cluster.hasFailed()], [[], true]);
  }
});

test('while the database restarts, failures neither waive the probe nor fail it', () => {
  const cluster = new ProbingCluster(db('db:1'), web('app:1'));
  cluster.becomesReady = () => false;
  cluster.broken.add('app:1');
  cluster.deploy(db('db:2'), web('app:bad'));
  cluster.wait(100);
  assert.deepEqual([cluster.outcome(), cluster.hasFailed()], ['progressing', false]);
  const starting = cluster.records('shop-db');

  cluster.becomesReady = () => true;
  cluster.settle();
  cluster.broken.delete('app:1');
  cluster.wait(10);
  assert.equal(cluster.hasFailed(), false);
  cluster.wait(30);
  assert.deepEqual([cluster.serving(), cluster.hasFailed()], [['app:1'], true]);
  assert.equal(findFailedVerify(cluster.records('shop-web'), [starting]), undefined);
});

test('a service that fails its probe does not count as starting, so a crash loop beside it ends the wait', () => {
  const cluster = new ProbingCluster(web('app:bad'));
  assert.equal(isStarting(cluster.records('shop-web'), db('db:1')), false);
});

test('a rollback to a revision that was complete continues even if it fails the probe', () => {
  const cluster = new ProbingCluster(web('app:1', stopFirst));
  cluster.deploy(web('app:bad', stopFirst));
  cluster.broken.add('app:1');

  cluster.deploy(web('app:1', stopFirst));
  assert.deepEqual(cluster.serving(), []);
  cluster.wait(30);
  assert.deepEqual([cluster.serving(), cluster.outcome()], [['app:1'], 'complete, unverified']);
});

test('an old instance stops after a minute if its agent reports no result', () => {
  const cluster = new ProbingCluster(web('app:1', stopFirst));
  cluster.asleep.add('a');
  cluster.deploy(web('app:1', { ...stopFirst, restart: 1 }));
  assert.deepEqual([cluster.serving(), cluster.status('shop-web')?.blocked[0]?.reason], [['app:1'], 'verify_previous']);
  cluster.wait(60);
  assert.deepEqual(cluster.serving(), []);
});

test('there is no probe with a health check, without an HTTP route, or until an upgrade is finished', () => {
  const redirect = { host: 'shop.example', redirect: { to: 'https://other.example' } };
  for (const more of [{ health: { type: 'tcp' } }, { routes: [] }, { routes: [redirect] }] satisfies Partial<Service>[])
    assert.deepEqual(new ProbingCluster(web('app:bad', more)).serving(), ['app:bad']);

  const cluster = new ProbingCluster();
  const meta = cluster.tables.meta?.record ?? assert.fail();
  cluster.put('cluster', { ...meta, format: 3 });
  cluster.deploy(web('app:bad'));
  const assignments = cluster.assignments('shop-web');
  cluster.put('cluster', meta);
  cluster.settle();
  assert.deepEqual([cluster.serving(), cluster.assignments('shop-web')], [['app:bad'], assignments]);
});

test('the request is the one that the app gets from the reverse proxy', () => {
  const options = { path: '/api', strip_prefix: true, request_headers: { 'X-Tenant': 'a', Accept: '' } };
  const routes = [{ host: '*.shop.example' }, { host: 'shop.example', tls: 'internal' as const, ...options }];
  const [{ verify } = assert.fail()] = new ProbingCluster(web('app:bad', { routes })).assignments('shop-web');
  assert.equal(verify?.path, '/');
  assert.deepEqual(verify.headers, {
    host: 'shop.example',
    'x-forwarded-for': '127.0.0.1',
    'x-forwarded-host': 'shop.example',
    'x-forwarded-prefix': '/api',
    'x-forwarded-proto': 'https',
    'x-tenant': 'a',
  });
});
