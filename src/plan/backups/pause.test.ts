import assert from 'node:assert/strict';
import { test } from 'node:test';
import type { Service, StackBackup, VolumeOrder } from '#model/core/generated.ts';
import { timestamp } from '#model/core/time.ts';
import type { OrderStatus } from '#model/volumes/orders.ts';
import { entriesOf } from '#plan/core/cluster/snapshot.ts';
import { databaseJobOf } from '#plan/databases/records.ts';
import { ModelCluster, serviceOf } from '#plan/loops/cluster/testing/model-cluster.ts';
import { holdOn, holdsOf } from '#plan/volumes/holds.ts';
import { serverNamed } from './testing/stack-cluster.ts';

const on = (node: string): Partial<Service> => ({ stack: 'shop', placement: { constraints: [`zone==${node}`] } });
const web = { image: 'app:1', volumes: [{ source: 'shop_files', target: '/data' }] };
const db = { image: 'postgres:17', volumes: [{ source: 'shop_db', target: '/var/lib/postgresql/data' }] };

/** A stack with files, a database, a worker and a cache. The test reports for the agents. */
class Cluster extends ModelCluster {
  #saved = 0;

  constructor(services: Record<string, Partial<Service>> = {}, pause = true) {
    super();
    for (const node of ['n1', 'n2', 'n3']) this.addNode(node, { labels: { zone: node } });
    this.put('stack', { stack: 'shop', backup: { pause, enabled: false } }, 'shop');
    const all = { web: { run: web }, db: { run: db }, worker: {}, cache: { run: { image: 'redis:8' } } };
    for (const name of new Set([...Object.keys(all), ...Object.keys(services)])) {
      const base = all[name as keyof typeof all];
      this.put(
        'service',
        serviceOf(`shop-${name}`, { run: { image: 'app:1' }, ...on('n1'), ...base, ...services[name] }),
      );
    }
    const storage = { type: 'directory', location: '/backups' } as const;
    this.put('backup-target', { name: 'disk', storage, created_at: timestamp(this.nowMs) }, 'disk');
    this.settle();
    assert.deepEqual([...this.tables.invalid.values()], []);
  }

  request(more: Partial<StackBackup> = {}): this {
    const record = {
      stack: 'shop',
      backup_id: '0000000a',
      trigger: 'user',
      created_at: timestamp(this.nowMs),
    } as const;
    this.put('stack-backup', { ...record, ...more }, 'shop', record.backup_id);
    this.settle();
    return this;
  }

  get record(): StackBackup {
    return this.tables.stackBackups.get('shop')?.get('0000000a')?.record ?? assert.fail('no record');
  }

  orders(task: VolumeOrder['task']): VolumeOrder[] {
    const all = entriesOf(this.tables.orders).map(({ record }) => record);
    return all.filter((order) => order.task === task).sort((a, b) => a.node_id.localeCompare(b.node_id));
  }

  steps(): string[] {
    return this.orders('pause').map(({ node_id: node, step }) => `${node}:${step}`);
  }

  pausedServices(): string[] {
    const ids = this.orders('pause').flatMap(({ pause }) => pause?.instances ?? []);
    const paused = entriesOf(this.tables.assignments).filter(({ record }) => ids.includes(record.instance_id));
    return paused.map(({ record }) => record.service).sort();
  }

  /** These nodes end the current step of the pause. */
  step(nodes = ['n1', 'n2', 'n3'], more: Partial<OrderStatus> = {}): this {
    for (const order of this.orders('pause').filter(({ node_id: node }) => nodes.includes(node)))
      this.#report(order, { ...(order.step && { step: order.step }), state: 'done', ...more });
    this.settle();
    return this;
  }

  /** The parts end, with these services within the pause. */
  save(inPause = ['shop-web', 'shop-db'], more: Partial<OrderStatus> = {}): this {
    for (const order of this.orders('backup')) {
      const id = String(++this.#saved).padStart(8, '0');
      const snapshot = { id, at: timestamp(this.nowMs), content: 'dump', run: 'shop/0000000a' } as const;
      const isInPause = inPause.includes(order.app?.service ?? '');
      this.#report(order, { state: 'done', snapshot: { ...snapshot, ...(isInPause && { in_pause: true }) }, ...more });
    }
    this.settle();
    return this;
  }

  /** Asserts that the backup is complete, and returns why it is not of one instant. */
  outcome(): string | undefined {
    const { ended_at: endedAt, is_instant: isInstant, phase, problem, why_apart: whyApart } = this.record;
    assert.deepEqual([!!endedAt, problem, phase, this.steps()], [true, undefined, undefined, []]);
    return isInstant ? 'instant' : whyApart;
  }

  #report(order: VolumeOrder, status: OrderStatus): void {
    this.put('volume-order', { ...order, status }, order.node_id, order.order_id);
  }
}

const spread = { db: on('n2'), worker: on('n3') };

test('a stack on one node is paused in one step, without its database and its cache', () => {
  const cluster = new Cluster().request();
  assert.deepEqual(cluster.orders('pause')[0]?.pause?.parts, [
    { service: 'shop-db', slot: 0, saves: 'dump' },
    { service: 'shop-web', slot: 0, saves: 'files' },
  ]);
  assert.equal(cluster.orders('backup').length, 2);

  assert.deepEqual(cluster.step().step().steps(), ['n1:final']);
  assert.deepEqual(cluster.pausedServices(), ['shop-web', 'shop-worker']);
  cluster.step().step(['n1'], { paused_ms: 900 });
  assert.equal(cluster.record.is_instant, undefined, 'the parts have not ended');
  assert.deepEqual([cluster.save().outcome(), cluster.record.paused_ms], ['instant', 900]);
});

test('across nodes, no part saves before all have frozen, and no node resumes before all have saved', () => {
  const cluster = new Cluster(spread).request();
  assert.deepEqual(cluster.step(['n1']).steps(), ['n1:copy', 'n2:copy']);
  assert.deepEqual(cluster.step().step().steps(), ['n1:pause', 'n2:pause', 'n3:pause']);
  assert.deepEqual(cluster.step(['n1', 'n2']).steps(), ['n1:pause', 'n2:pause', 'n3:pause']);
  assert.deepEqual(cluster.step().step(['n1', 'n3']).steps(), ['n1:capture', 'n2:capture', 'n3:capture']);
  assert.deepEqual(cluster.step().steps(), ['n1:resume', 'n2:resume', 'n3:resume']);

  cluster.step(['n1', 'n2']).save();
  assert.equal(cluster.record.ended_at, undefined, 'one node has not confirmed its pause');
  assert.equal(cluster.step().outcome(), 'instant');
});

test('only the setting or the request causes a pause', () => {
  assert.deepEqual(new Cluster({}, false).request().steps(), []);
  assert.deepEqual(new Cluster({}, false).request({ pause: true }).steps(), ['n1:copy']);
  assert.deepEqual(new Cluster({ web: { backup: { pause: true } } }, false).request().steps(), ['n1:copy']);
});

test('the members of a replicated database are never paused, and their clients are', () => {
  const volumes = db.volumes.map((volume) => ({ ...volume, per_slot: true, replicated: true }));
  const cluster = new Cluster({
    db: {
      run: { ...db, volumes },
      replicas: 3,
      placement: { max_per_node: 1 },
      subsets: [{ name: 'primary', path: '/primary' }],
    },
  });
  const [first = assert.fail('no member')] = cluster.instances('shop-db');
  cluster.put('instance', { ...first, subset: 'primary' });
  cluster.settle();

  assert.equal(cluster.instances('shop-db').length, 3);
  assert.deepEqual(cluster.request().step().step().pausedServices(), ['shop-web', 'shop-worker']);
});

test('a container with a database and other data is paused, and saves its files', () => {
  const run = { ...web, volumes: [...web.volumes, { source: 'shop_own', target: '/var/lib/mysql' }] };
  const cluster = new Cluster({ web: { run } }).request().step().step();

  assert.equal(cluster.orders('pause')[0]?.pause?.parts[1]?.saves, 'files');
  assert.deepEqual(cluster.pausedServices(), ['shop-web', 'shop-worker']);
});

test('if no pause can give one instant, nothing is paused, and the backup says why', () => {
  const second = { ...db, volumes: [{ source: 'shop_standby', target: '/var/lib/postgresql/data' }] };
  const cases: [Record<string, Partial<Service>>, RegExp][] = [
    [{ web: { backup: { dump: ['export'] } } }, /web is no database server/],
    [{ db: { backup: { dump: [] } }, standby: { run: second } }, /db has no dump, and is replicated/],
    [{ worker: { run: { driver: 'process', command: ['/bin/work'] } } }, /worker runs in no container/],
  ];
  for (const [services, why] of cases) {
    const cluster = new Cluster(services).request();
    assert.deepEqual(cluster.steps(), []);
    assert.match(cluster.save([]).outcome() ?? '', why);
  }
});

test('a pause is shorter than the timeout of the requests that it holds', () => {
  for (const traffic of [{ timeout_ms: 8000 }, { try_timeout_ms: 8000 }]) {
    const cluster = new Cluster({ web: { traffic } }).request().step().step();
    assert.equal(cluster.orders('pause')[0]?.pause?.limit_s, 4);
  }
});

test('a cluster of other software, or a replicated server with several volumes, is not paused either', () => {
  const members = (image: string, targets: string[]): Record<string, Partial<Service>> => {
    const volumesOf = (name: string) => targets.map((target, at) => ({ source: `shop_${name}${at}`, target }));
    return Object.fromEntries(['a', 'b'].map((name) => [name, { run: { image, volumes: volumesOf(name) } }]));
  };
  for (const services of [members('spilo-17:4', ['/home/postgres/pgdata']), members('neo4j:5', ['/data', '/logs'])])
    assert.match(new Cluster(services).request().record.why_apart ?? '', /shop-a has no dump, and is replicated/);

  const withEtcd = new Cluster(members('coreos/etcd:v3.6', [])).request().step().step();
  assert.deepEqual(withEtcd.pausedServices(), ['shop-web', 'shop-worker']);
});

test('a service of another stack is paused only if it writes to a volume of the backup', () => {
  const cluster = new Cluster();
  for (const name of ['other-reader', 'other-writer']) {
    const volumes = [{ source: 'shop_files', target: '/data', read_only: name === 'other-reader' }];
    cluster.put('service', serviceOf(name, { ...on('n1'), stack: 'other', run: { image: 'app:1', volumes } }));
  }
  cluster.settle();

  assert.equal(cluster.instances('other-reader').length, 1);
  assert.deepEqual(cluster.request().step().step().pausedServices(), ['other-writer', 'shop-web', 'shop-worker']);
});

test('if a server gets its dump back during the first pass, its changing files do not count as paused', () => {
  const cluster = new Cluster({ db: { backup: { dump: [] } } }).request().step();
  cluster.put('service', serviceOf('shop-db', { run: db, ...on('n1') }));
  cluster.settle();

  assert.deepEqual(cluster.step().steps(), ['n1:resume']);
  assert.equal(cluster.step().save().outcome(), 'shop-db has changed since the backup began');
});

test('new tasks of the stack wait only during the pause', () => {
  const cluster = new Cluster({ cron: { kind: 'job', ports: {}, protocol: 'tcp' } }).request().step();
  const isHeld = () => holdOn({ holds: holdsOf(cluster.tables) }, { service: 'shop-cron', job: true }) !== undefined;

  assert.equal(isHeld(), false);
  assert.equal(cluster.step() && isHeld(), true);
  assert.equal(cluster.step() && isHeld(), false);
});

test('after a failure on one node, all resume, and the backup is complete but not of one instant', () => {
  const cluster = new Cluster(spread).request().step().step().step();
  cluster.step(['n3'], { state: 'failed', problem: 'the agent has restarted' });

  assert.deepEqual(cluster.steps(), ['n1:resume', 'n2:resume', 'n3:resume']);
  assert.equal(cluster.step().save().outcome(), 'on n3, the agent has restarted');
});

test('a pause that a node reports as broken at its end does not count', () => {
  const cluster = new Cluster(spread).request().step().step().step().step();
  cluster.step(['n3'], { state: 'failed', problem: 'the pause has reached its limit of 25 s' });
  assert.match(cluster.step(['n1', 'n2']).save().outcome() ?? '', /on n3, .* limit/);
});

test('a part that was saved again after the pause, or a new writer, prevents one instant', () => {
  const repeated = new Cluster().request().step().step().step().step();
  assert.equal(repeated.save(['shop-web']).outcome(), 'shop-db/0 was not saved during the pause');

  const scaled = new Cluster().request().step().step();
  scaled.put('service', serviceOf('shop-late', { run: { image: 'app:1' }, ...on('n2') }));
  scaled.settle();
  assert.equal(scaled.step().step().save().outcome(), 'an instance of shop-late has started during the pause');
});

test('if a part is not from the pause, the backup names the cause that its agent has reported', () => {
  const cluster = new Cluster().request().step().step().step().step();
  assert.equal(
    cluster.save(['shop-web'], { problem: 'files have changed' }).outcome(),
    'shop-db/0 was not saved during the pause; files have changed',
  );
});

test("a pause waits for all databases of the stack's server, and for only its own on the server of another", () => {
  for (const [name, stack, expected] of [
    ['shop-main', 'shop', undefined],
    ['main', undefined, ['app_shop_web']],
  ] as const) {
    const cluster = new Cluster();
    const server = serverNamed(name, stack);
    cluster.put('service', server.service);
    cluster.put('service', databaseJobOf(server, { server: name, stack: 'shop', name: 'web' }));
    cluster.put('service', serviceOf('shop-web', { run: web, ...on('n1'), databases: [{ server: name, env: 'URL' }] }));
    cluster.settle();

    const parts = cluster
      .request()
      .orders('pause')
      .flatMap(({ pause }) => pause?.parts ?? []);
    assert.deepEqual(
      parts.filter(({ service }) => service === name).map(({ databases }) => databases),
      [expected],
    );
  }
});

test('a silent agent ends neither the pause of the others nor the backup', () => {
  const cluster = new Cluster(spread).request().step().step().step(['n1', 'n2']);
  cluster.pass(61);
  cluster.settle();
  assert.deepEqual(cluster.steps(), ['n1:resume', 'n2:resume', 'n3:resume']);

  cluster.step(['n1', 'n2']).save([]).pass(61);
  cluster.settle();
  assert.equal(cluster.outcome(), 'an agent has not responded during the pause');
});

test('a part that fails before the pause releases the others', () => {
  const cluster = new Cluster().request();
  const [order = assert.fail('no order')] = cluster.orders('backup');
  cluster.put('volume-order', { ...order, status: { state: 'failed', problem: 'no space' } }, 'n1', order.order_id);
  cluster.settle();

  assert.ok(cluster.steps().every((step) => step === 'n1:resume'));
  assert.match(cluster.step().save([]).record.problem ?? '', /no space/);
});

test('the deletion of the record deletes the orders of its pause', () => {
  const cluster = new Cluster(spread).request().step().step();
  assert.equal(cluster.steps().length, 3);
  cluster.delete(cluster.key('stack-backup', 'shop', '0000000a'));
  cluster.settle();
  assert.deepEqual(cluster.steps(), []);
});
