// The steps of a takeover in a model cluster. Each write is checked: the stack has no instance while the old containers
// may run.
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { revisionOf } from '#model/apps/revision.ts';
import type { Service, Takeover, VolumeOrder } from '#model/core/generated.ts';
import { timestamp } from '#model/core/time.ts';
import type { OrderStatus } from '#model/volumes/orders.ts';
import { ModelCluster, serviceOf } from '#plan/loops/cluster/testing/model-cluster.ts';
import { takeoverFailure } from './takeover-steps.ts';

const db = serviceOf('shop-db', { stack: 'shop' });
const web = serviceOf('shop-web', { stack: 'shop' });

class TakenCluster extends ModelCluster {
  /** What the agent reports about an order; undefined: nothing yet. */
  answer: (order: VolumeOrder) => OrderStatus | undefined = () => ({ state: 'done' });
  readonly tasks: string[] = [];
  #isOldRunning = true;

  constructor(services: readonly Service[] = [db, web]) {
    super();
    this.addNode('a');
    const takeover: Takeover = {
      stack: 'shop',
      node_id: 'a',
      project: 'shop',
      containers: [
        { id: 'f'.repeat(64), name: 'db', service: 'shop-db', stage: 0, is_running: true, restart: 'always' },
      ],
      services: Object.fromEntries(services.map((service) => [service.name, revisionOf(service) ?? ''])),
      timeout_s: 300,
      phase: 'preparing',
      since: timestamp(this.nowMs),
    };
    this.put('takeover', takeover, 'shop');
  }

  get takeover(): Takeover {
    return this.tables.takeovers.get('shop')?.record ?? assert.fail('it was deleted');
  }

  /** Writes the services, lets this many seconds pass, and returns the phase. */
  after(seconds: number, ...services: Service[]): Takeover['phase'] {
    for (const service of services) this.put('service', service);
    this.settle();
    this.pass(seconds);
    this.settle();
    return this.takeover.phase;
  }

  handBack(): Takeover['phase'] {
    this.put('takeover', { ...this.takeover, phase: 'returning' }, 'shop');
    return this.after(0);
  }

  crash(service: string): void {
    for (const instance of this.instances(service))
      this.put('instance', { ...instance, state: 'unhealthy', reason: 'exited', reason_code: 'exited', restarts: 9 });
  }

  /** The app is ready again before the next report. */
  restart(service: string): void {
    for (const instance of this.instances(service))
      this.put('instance', { ...instance, restarts: (instance.restarts ?? 0) + 1 });
  }

  override runAgents(): void {
    for (const { record: order } of this.tables.orders.get('a')?.values() ?? []) {
      if (order.task === 'hand_back') this.#isOldRunning = true;
      const status = order.status ? undefined : this.answer(order);
      if (!status) continue;
      this.tasks.push(order.task);
      if (order.task === 'take_over' && status.state === 'done') this.#isOldRunning = false;
      this.put('volume-order', { ...order, status }, 'a', order.order_id);
    }
    const running = [db, web].flatMap(({ name }) => this.instances(name)).filter(({ state }) => state !== 'gone');
    assert.deepEqual(this.#isOldRunning ? running : [], [], 'the stack runs beside the old containers');
    super.runAgents();
  }
}

test('the old containers stop after all records are written, and the stack starts after that, however long it takes', () => {
  const cluster = new TakenCluster();
  cluster.answer = () => undefined;
  assert.equal(cluster.after(10, db), 'preparing');
  assert.equal(cluster.after(400, web), 'stopping');
  assert.equal(cluster.status('shop-db')?.blocked[0]?.reason, 'held_for_takeover');
  cluster.answer = () => ({ state: 'done' });
  assert.deepEqual([cluster.after(10), cluster.tasks, cluster.tables.orders.size], ['running', ['take_over'], 0]);
});

test('without a record, a grant or a usable node, the takeover ends and has stopped nothing', () => {
  const privileged = { ...web, run: { image: 'app:1', privileged: true } };
  const interrupted = new TakenCluster();
  const ungranted = new TakenCluster([privileged]);
  const cordoned = new TakenCluster();
  cordoned.put('node', { ...(cordoned.node('a') ?? assert.fail()), intent: 'cordoned' });
  const phases = [interrupted.after(300, db), ungranted.after(0, privileged), cordoned.after(300, db, web)];
  assert.deepEqual(phases, ['returned', 'returned', 'returned']);
  assert.match(
    [interrupted, ungranted, cordoned].map((cluster) => cluster.takeover.problem).join(),
    /waiting for its record.*grant_missing.*cordoned/,
  );
  for (const { tables, tasks } of [interrupted, ungranted, cordoned])
    assert.deepEqual([tasks, tables.services.size], [['hand_back'], 0]);
});

test('a stack that is not ready in time is deleted with its grants and policies, and other stacks stay', () => {
  const cluster = new TakenCluster();
  cluster.becomesReady = ({ service }) => service !== 'shop-web';
  cluster.grant('shop-db', 'privileged');
  cluster.put(
    'policy',
    { policy_id: 'own', environment: 'prod', source_service: 'shop-web', target_service: 'shop-db', stack: 'shop' },
    'own',
  );
  assert.equal(cluster.after(200, db, web, serviceOf('blog-web', { stack: 'blog' })), 'starting');
  assert.equal(cluster.after(100), 'returned');
  assert.match(
    takeoverFailure(cluster.takeover, cluster.nowMs)?.message ?? '',
    /as before: shop-web was not ready after 5m/,
  );
  const { grants, policies, services } = cluster.tables;
  assert.deepEqual([[...services.keys()], grants.size, policies.size], [['blog-web'], 0, 0]);
});

test('a crash loop ends the takeover early, but only a minute after the other services are ready', () => {
  const cluster = new TakenCluster();
  cluster.becomesReady = () => false;
  cluster.after(0, db, web);
  cluster.crash('shop-web');
  assert.equal(cluster.after(100), 'starting');
  cluster.becomesReady = ({ service }) => service === 'shop-db';
  assert.deepEqual(
    [cluster.after(30), cluster.after(30), cluster.takeover.failed_service],
    ['starting', 'returned', 'shop-web'],
  );
});

test('an app that crashes soon after it was ready ends the takeover', () => {
  const cluster = new TakenCluster();
  assert.equal(cluster.after(2, db, web), 'starting');
  cluster.becomesReady = () => false;
  cluster.crash('shop-web');
  assert.deepEqual([cluster.after(60), cluster.takeover.failed_service], ['returned', 'shop-web']);
});

test('a restart between two reports begins the ten seconds again', () => {
  const steady = new TakenCluster();
  const restarted = new TakenCluster();
  for (const cluster of [steady, restarted]) assert.equal(cluster.after(4, db, web), 'starting');
  restarted.restart('shop-web');
  assert.deepEqual([steady.after(6), restarted.after(6), restarted.after(4)], ['running', 'starting', 'running']);
});

test('an app that is always reported as ready, but keeps restarting, ends the takeover at its limit', () => {
  const cluster = new TakenCluster();
  cluster.after(0, db, web);
  const phaseAt = (ms: number): Takeover['phase'] => {
    while (cluster.nowMs < ms && cluster.after(5) === 'starting') cluster.restart('shop-web');
    return cluster.takeover.phase;
  };
  const sinceMs = Date.parse(cluster.takeover.since);
  assert.deepEqual([phaseAt(sinceMs + 290_000), phaseAt(sinceMs + 320_000)], ['starting', 'returned']);
  assert.equal(cluster.takeover.problem, 'shop-web was not ready after 5m: it keeps restarting');
});

test('a leader that begins after the limit does not take an earlier restart for a late one', () => {
  const cluster = new TakenCluster();
  cluster.after(0, db, web);
  cluster.restart('shop-db');
  cluster.restart('shop-web');
  cluster.nowMs += 400_000;
  cluster.leaderSinceMs = cluster.monotonicMs += 400_000;
  for (const key of cluster.readySinceMs.keys()) cluster.readySinceMs.set(key, cluster.monotonicMs);
  assert.deepEqual([cluster.after(0), cluster.after(10)], ['starting', 'running']);
});

test('the old containers start only after the last instance has ended, and a failure to start them is recorded', () => {
  const cluster = new TakenCluster();
  cluster.after(0, db, web);
  cluster.asleep.add('a');
  assert.deepEqual([cluster.handBack(), cluster.tasks], ['returning', ['take_over']]);
  cluster.asleep.clear();
  cluster.answer = () => ({ state: 'failed', problem: 'port in use' });
  assert.deepEqual([cluster.after(0), cluster.takeover.return_problem], ['returned', 'port in use']);
  assert.equal(takeoverFailure(cluster.takeover, cluster.nowMs)?.reason, 'hand_back_failed');
});

test('after a stop that has failed or was cancelled, the stack never starts', () => {
  const failed = new TakenCluster();
  const cancelled = new TakenCluster();
  failed.answer = ({ task }) =>
    task === 'take_over' ? { state: 'failed', problem: 'it was removed' } : { state: 'done' };
  assert.deepEqual(
    [failed.after(0, db, web), failed.takeover.problem],
    ['returned', 'could not stop the old containers: it was removed'],
  );
  cancelled.answer = () => undefined;
  assert.deepEqual([cancelled.after(0, db, web), cancelled.handBack()], ['stopping', 'returning']);
  cancelled.answer = () => ({ state: 'done' });
  assert.deepEqual([cancelled.after(0), cancelled.tasks], ['returned', ['take_over', 'hand_back']]);
});

test('a takeover is deleted with its node, and so is its order', () => {
  const cluster = new TakenCluster();
  cluster.answer = () => undefined;
  cluster.after(0, db, web);
  cluster.die('a');
  cluster.delete(cluster.key('node', 'a'));
  cluster.settle();
  assert.deepEqual([cluster.tables.takeovers.size, cluster.tables.orders.size], [0, 0]);
});

test('a takeover does not wait for the run of a cron job, but stops nothing if its registry lacks the image', () => {
  const report: Service = {
    name: 'shop-report',
    stack: 'shop',
    kind: 'job',
    ports: {},
    protocol: 'tcp',
    run: { image: 'report:1' },
    schedule: { cron: '86400' },
  };
  const cluster = new TakenCluster([report]);
  assert.equal(cluster.after(1, report), 'running');
  const lacking = new TakenCluster([report]);
  lacking.registry = () => undefined;
  assert.equal(lacking.after(1, report), 'preparing');
  lacking.registry = () => ({ problem: 'no such image', isAbsent: true });
  assert.equal(lacking.after(1), 'returned');
  assert.match(lacking.takeover.problem ?? '', /image_not_found/);
  assert.ok(!lacking.tasks.includes('take_over'));
});

test('a hand-back cancels the deployment of the stack', () => {
  const cluster = new TakenCluster();
  cluster.put('stack', { stack: 'shop', deployment: 3 }, 'shop');
  cluster.after(0, db, web);
  assert.equal(cluster.handBack(), 'returned');
  assert.equal(cluster.tables.stacks.get('shop')?.record.cancelled, 3);
});
