import assert from 'node:assert/strict';
import { test } from 'node:test';
import type { Service } from '#model/generated.ts';
import { timestamp } from '#model/time.ts';
import { createContext } from '#plan/cluster/context.ts';
import { serviceOf } from '#plan/cluster/testing/model-cluster.ts';
import { jobOf, marker, serverOf } from '#plan/databases/records.ts';
import { RestoringCluster, withData } from '#plan/volumes/moves/testing/restoring-cluster.ts';
import { clusterTargetOf, restoredContent } from './backups.ts';
import { emptyLostNodes, lossWrites, missingData, planRestores, unsavedPaths } from './total-loss.ts';

/** Five machines, whose services run on n0. */
class LostCluster extends RestoringCluster {
  readonly successor: string;

  constructor(successor: string, services: Service[]) {
    super(services, 5);
    this.successor = successor;
  }

  lose(): void {
    const lost = new Set(this.tables.nodes.keys());
    for (const id of lost) if (id !== this.successor) this.die(id);
    if (!lost.has(this.successor)) this.addNode(this.successor, { api_port: 9102 });
    this.lack(unsavedPaths(this.tables));
    for (const { key, record } of lossWrites(this.tables, lost, { nodeId: this.successor, isIngress: false }))
      if (record) this.putText(key, JSON.stringify(record));
      else this.delete(key);
    assert.equal(this.tables.invalid.size, 0);
    this.settle();
  }

  lack(paths: string[]): void {
    const at = timestamp(this.nowMs);
    const restore = { backup_at: at, restored_at: at, confirmed: true, missing: { node_id: this.successor, paths } };
    this.put('cluster', { ...(this.tables.meta?.record ?? assert.fail()), restore });
  }

  /** Returns the number of new restores. */
  run(): number {
    this.pass(1);
    const { start } = planRestores(createContext({ ...this.snapshot(), nonce: String(this.nowMs) }), this.successor);
    for (const move of start) this.put('move', move, move.service, move.move_id);
    this.settle();
    return start.length;
  }

  missing(): string[] {
    return missingData(createContext(this.snapshot()), this.successor).map(({ name, problem }) => `${name}: ${problem}`);
  }
}

const pinned = { placement: { constraints: ['node.id==n0'] } };

for (const [successor, which] of [
  ['new', 'a new node'],
  ['n0', 'a machine in the place of a lost one'],
] as const) {
  test(`on ${which}, services wait for their data, and then all run without a mass loss`, () => {
    const cluster = new LostCluster(successor, [withData('db', pinned), withData('cron', {}, ['data', 'own']), serviceOf('web')]);
    const places = (): string[] => ['db', 'cron', 'web'].map((name) => cluster.placesOf(name).join());
    cluster.lose();
    assert.deepEqual(places(), ['', '', successor]);
    cluster.ends = () => undefined;
    assert.deepEqual([cluster.run(), cluster.run(), places()], [1, 0, ['', '', successor]]);
    assert.deepEqual(cluster.moves()[0]?.volumes?.toSorted(), ['data', 'own']);
    cluster.ends = () => 'done';
    cluster.wait(600);
    assert.deepEqual([places(), cluster.missing(), cluster.run()], [[successor, successor, successor], [], 0]);
    assert.equal(emptyLostNodes(cluster.tables).length, cluster.tables.nodes.size - 1);
  });

  test(`on ${which}, a backup that lacks a volume starts nothing, and the next run retries it`, () => {
    const cluster = new LostCluster(successor, [withData('db')]);
    cluster.lose();
    cluster.ends = () => undefined;
    cluster.run();
    for (const order of cluster.orders())
      cluster.put(
        'volume-order',
        { ...order, status: { step: 'prepare', state: 'done', problem: 'no logs' } },
        order.node_id,
        order.order_id,
      );
    cluster.ends = () => 'done';
    cluster.wait(600);
    assert.deepEqual([cluster.placesOf(), cluster.missing()], [[], ['db/0: no logs']]);
    assert.ok(!emptyLostNodes(cluster.tables).includes('n0'));
    assert.deepEqual([cluster.run(), cluster.placesOf(), cluster.missing()], [1, [successor], []]);
  });

  test(`on ${which}, a service waits for a bind mount that is in no backup, but not for a socket`, () => {
    const cluster = new LostCluster(successor, [withData('db')]);
    const mounts = { db: ['data', '/srv/media'], films: ['/srv/films'], proxy: ['/run/docker.sock'] };
    for (const [name, sources] of Object.entries(mounts)) {
      const volumes = sources.map((source, at) => ({ source, target: `/v${at}` }));
      cluster.put('service', serviceOf(name, { ...pinned, run: { image: 'app:1', volumes } }));
      cluster.grant(name, ...sources.map((source) => `${source === 'data' ? 'data' : 'write'}:${source}`));
    }
    const saved = cluster.tables.backups.get('db')?.get('0')?.record ?? assert.fail();
    cluster.wait(600);
    cluster.put('backup', saved, 'db', '0');
    const places = (): string[] => Object.keys(mounts).map((name) => cluster.placesOf(name).join());
    assert.deepEqual(places(), ['n0', 'n0', 'n0']);
    cluster.lose();
    cluster.run();
    assert.deepEqual(places(), ['', '', successor]);
    assert.match(cluster.missing().join('\n'), /^films: \/srv\/films is in no backup.*\ndb: \/srv\/media is in no backup.*$/);
    cluster.lack([]);
    assert.deepEqual([cluster.run(), places(), cluster.missing()], [0, [successor, successor, successor], []]);
  });
}

test('a database that is newer than the backup of its server is named until its job runs again', () => {
  const main = withData('main', { metadata: { [marker]: 'server' } }, ['data'], 'postgres:17');
  const cluster = new LostCluster('new', [main]);
  const ran = (name: string, id: string): void => {
    const [job, at] = [jobOf(serverOf(main) ?? assert.fail(), { server: 'main', name }), timestamp(cluster.nowMs)];
    cluster.put('service', job);
    cluster.put(
      'job-run',
      { service: job.name, run_id: id, trigger: 'operator', created_at: at, ended_at: at, state: 'succeeded' },
      job.name,
      id,
    );
    cluster.pass(1);
  };
  ran('old', 'a');
  const snapshot = { id: '4bba301e', at: timestamp(cluster.nowMs), content: 'dump' } as const;
  cluster.pass(1);
  ran('young', 'b');
  cluster.lose();
  cluster.run();
  for (const move of cluster.moves())
    cluster.put('move', { ...move, restore: { ...(move.restore ?? assert.fail()), snapshot } }, move.service, move.move_id);
  assert.match(cluster.missing().join('\n'), /^database app_young: it was created.*$/);
  cluster.pass(1);
  ran('young', 'c');
  assert.deepEqual(cluster.missing(), []);
});

test('the backup of the cluster goes to the oldest target that is no directory, and is due after a change of a service', () => {
  const cluster = new RestoringCluster([serviceOf('web')]);
  assert.equal(clusterTargetOf(cluster.tables), undefined);
  for (const name of ['old', 'new']) {
    cluster.pass(1);
    cluster.put(
      'backup-target',
      { name, storage: { type: 's3', location: 'https://s3.example/b' }, created_at: timestamp(cluster.nowMs) },
      name,
    );
  }
  assert.deepEqual(
    [undefined, 'far'].map((name) => clusterTargetOf(cluster.tables, name)?.name),
    ['old', 'far'],
  );
  const before = restoredContent(cluster.tables);
  cluster.die('n0');
  cluster.wait(600);
  assert.deepEqual(restoredContent(cluster.tables), before);
  cluster.put('service', serviceOf('web', { replicas: 2 }));
  assert.notDeepEqual(restoredContent(cluster.tables), before);
});
