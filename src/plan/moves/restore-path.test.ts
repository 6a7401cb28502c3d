import assert from 'node:assert/strict';
import { test } from 'node:test';
import type { Service } from '#model/core/generated.ts';
import { timestamp } from '#model/core/time.ts';
import { volumeAt } from '#model/volumes/slot-volumes.ts';
import { moveActivity } from '#plan/activities/moves.ts';
import { serviceOf } from '#plan/loops/cluster/testing/model-cluster.ts';
import { createContext } from '#plan/placement/context.ts';
import { failedMoves } from '#plan/volumes/move-record.ts';
import { type PathRequest, requestPathRestore } from './restore-path.ts';
import { RestoringCluster } from './testing/restoring-cluster.ts';

type Mounts = NonNullable<NonNullable<Service['run']>['volumes']>;

const appOf = (name: string, volumes: Mounts, image = 'app:1'): Service =>
  serviceOf(name, { stack: 'shop', run: { image, volumes } });

const web = appOf('shop-web', [
  { source: 'files', target: '/data' },
  { source: 'photos', target: '/data/photos/' },
  { source: 'theme', target: '/data/theme', read_only: true },
]);

function request(cluster: RestoringCluster, path: string, more: Partial<PathRequest> = {}) {
  return requestPathRestore(createContext(cluster.snapshot()), { owner: { stack: 'shop' }, path, ...more }, []);
}

/** Returns the place of a path, or why it is refused. */
function placeOf(cluster: RestoringCluster, path: string, more?: Partial<PathRequest>): string {
  const move = request(cluster, path, more);
  return 'advice' in move ? move.problem : `${move.service} ${move.volumes?.join()}:${move.restore?.path?.in_volume}`;
}

function start(cluster: RestoringCluster, more?: Partial<PathRequest>): void {
  const move = request(cluster, '/data/a', more);
  if ('advice' in move) assert.fail(move.problem);
  cluster.put('move', move, move.service, move.move_id);
  cluster.settle();
}

test('a path means the innermost mount of the only service that can be meant', () => {
  const cache = appOf('shop-cache', [{ source: 'cache', target: '/data' }], 'redis:8');
  const worker = appOf('shop-worker', [{ source: 'photos', target: '/data/photos' }]);
  const cluster = new RestoringCluster([web, cache, worker]);

  assert.equal(placeOf(cluster, '/data/photos2'), 'shop-web files:/photos2');
  assert.equal(placeOf(cluster, '/data/photos/a/b'), 'shop-web photos:/a/b');
  assert.equal(placeOf(cluster, '/data/photos'), 'shop-web photos:/');
  assert.match(placeOf(cluster, '/data'), /contains another mount/);
  assert.match(placeOf(cluster, '/data/theme/a', { owner: { service: 'shop-web' } }), /in none of its volumes/);
  assert.match(placeOf(cluster, '/etc/passwd'), /in none of its volumes/);
  assert.match(placeOf(cluster, '/data/dump.rdb', { owner: { service: 'shop-cache' } }), /is a database server/);
  assert.match(placeOf(cluster, '/data/a', { backup: 'deadbeef' }), /has no backup deadbeef/);
});

test('the advice on a path outside the volumes names the mounts in which a path can be restored', () => {
  const cache = appOf('shop-cache', [{ source: 'cache', target: '/cache' }], 'redis:8');
  const refusal = request(new RestoringCluster([web, cache]), '/var/lib/docker/volumes/files/_data/a');
  assert.match('advice' in refusal ? refusal.advice : '', /such as one below \/data or \/data\/photos$/);
});

test('a path that two services have in different volumes needs the name of one', () => {
  const cluster = new RestoringCluster([web, appOf('shop-wiki', [{ source: 'wiki', target: '/data' }])]);
  assert.equal(placeOf(cluster, '/data/a'), 'shop-web/0, shop-wiki/0 each have that path');
  assert.equal(placeOf(cluster, '/data/a', { owner: { service: 'shop-wiki' } }), 'shop-wiki wiki:/a');
});

test('a path may be in a volume that the image declares', () => {
  const cluster = new RestoringCluster([{ ...web, run: { ...web.run, image_volumes: 'shop-web' } }]);
  const source = volumeAt('shop-web', '/var/www');
  const { record } = cluster.tables.volumes.get('shop-web')?.get('0') ?? assert.fail();
  cluster.put('volume', { ...record, sources: [...record.sources, source] }, 'shop-web', '0');
  assert.equal(placeOf(cluster, '/var/www/index.php'), `shop-web ${source}:/index.php`);
});

test('the restore of a path stops nothing, changes no volume record, and names the replaced files', () => {
  const cluster = new RestoringCluster([web]);
  const state = () => [cluster.assignments('shop-web'), cluster.tables.volumes.get('shop-web')?.get('0')];
  const before = structuredClone(state());
  cluster.result = { restored_path: { has_changed: true, kept_in: ['files.outdated-1'] } };
  start(cluster);

  const activity = moveActivity(cluster.tables, cluster.moves()[0] ?? assert.fail());
  assert.equal(activity.state, 'succeeded');
  assert.match(activity.message, /^\/data\/a in files is restored .* kept in files\.outdated-1 on /);
  assert.match(activity.message, /volume copy files\.outdated-1 old-files --node \w+$/);
  assert.deepEqual(state(), before);
  assert.ok(cluster.orders().every(({ task }) => task !== 'restore'));
});

test('only without an id, the agent may fall back to the recorded backups up to the time', () => {
  for (const [choice, fallbacks] of [
    [{}, ['00000003', '00000002', '00000001']],
    [{ at: timestamp(2000) }, ['00000002', '00000001']],
    [{ backup: '00000002' }, []],
  ] as const) {
    const cluster = new RestoringCluster([web]);
    const { record } = cluster.tables.backups.get('shop-web')?.get('0') ?? assert.fail();
    const snapshots = [3, 2, 1].map((number) => ({
      id: `0000000${number}`,
      target: 'far',
      at: timestamp(1000 * number),
    }));
    const unconfirmed = { id: 'f0f0f0f0', target: 'far', at: timestamp(0), found_at: timestamp(0) };
    cluster.put('backup', { ...record, stack: 'shop', snapshots: [...snapshots, unconfirmed] }, 'shop-web', '0');
    cluster.ends = () => undefined;
    start(cluster, choice);
    assert.deepEqual(cluster.orders().find(({ task }) => task === 'restore')?.path, { in_volume: '/a', fallbacks });
  }
});

test('a failure, or a database that is left out, fails the activity, and leaves no problem in the cluster', () => {
  for (const state of ['failed', 'done'] as const) {
    const cluster = new RestoringCluster([web]);
    cluster.ends = ({ step }) => (step === 'prepare' ? state : 'done');
    cluster.result = { problem: 'its cause' };
    start(cluster);
    const activity = moveActivity(cluster.tables, cluster.moves()[0] ?? assert.fail());
    assert.deepEqual([activity.state, failedMoves(cluster.moves())], ['failed', []]);
    assert.match(activity.message, /its cause/);
  }
});

test('the advice on a database that is left out names the backup of the other files', () => {
  const cluster = new RestoringCluster([web]);
  const snapshot = { id: '00000002', at: timestamp(2000), content: 'sqlite' } as const;
  cluster.result = { problem: 'it leaves out 1 database', snapshot };
  start(cluster);
  const { advice = '' } = moveActivity(cluster.tables, cluster.moves()[0] ?? assert.fail());
  assert.match(advice, /backup restore shop-web\/0 00000002$/);
});

test('the advice to name a service keeps the chosen backup, time or target', () => {
  const cluster = new RestoringCluster([web, appOf('shop-wiki', [{ source: 'wiki', target: '/data' }])]);
  const adviceFor = (choice: Partial<PathRequest>): string => {
    const refusal = request(cluster, '/data/a', choice);
    return 'advice' in refusal ? refusal.advice : assert.fail();
  };
  assert.match(adviceFor({ backup: '4bba301e' }), /restore shop-web\/0 4bba301e --path/);
  assert.match(adviceFor({ at: timestamp(0) }), /--at 1970-/);
  assert.match(adviceFor({ target: 'far' }), /--target far/);
});

test('the restore of a path fails if a restore of its volume was requested at the same moment', () => {
  const cluster = new RestoringCluster([web]);
  cluster.ends = () => undefined;
  cluster.restore({ service: 'shop-web' });
  cluster.settle();
  start(cluster);

  const [whole, ofPath] = cluster.moves();
  assert.deepEqual([whole?.phase, ofPath?.phase], ['copying', 'failed']);
  assert.match(ofPath?.problem ?? '', /of the same data is under way/);
  assert.ok(cluster.orders().every(({ path }) => !path));
});
