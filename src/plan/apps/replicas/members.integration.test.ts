import assert from 'node:assert/strict';
import { test } from 'node:test';
import type { Service, ServiceInstance } from '#model/core/generated.ts';
import { timestamp } from '#model/core/time.ts';
import { reasonFieldsOf } from '#model/explain/reasons.ts';
import { commitsWaitNote } from '#plan/databases/members.ts';
import { lossWrites } from '#plan/install/recovery/total-loss.ts';
import { RestoringCluster, withData } from '#plan/moves/testing/restoring-cluster.ts';
import { seededRandom } from '#platform/testing/seeded-random.ts';
import type { ClusterAction } from '#plan/core/cluster/actions.ts';
import { askProblems } from '#plan/explain/testing/ask.ts';

const volume = { source: 'data', target: '/data', per_slot: true, replicated: true };
const serverOf = (image = 'app:2', source = 'data'): Service => ({
  ...withData('db'),
  replicas: 3,
  placement: { max_per_node: 1 },
  subsets: [{ name: 'primary', path: '/primary' }],
  run: { image, volumes: [{ ...volume, source }] },
});

/**
 * Its members elect the first ready one, if the primary has ended. It notes the slots that stop, and each change of the
 * primary.
 */
class Members extends RestoringCluster {
  elects = true;
  readonly events: string[] = [];
  minReady = Infinity;
  /** The slots whose members have started as the seed. */
  readonly seeded: unknown[] = [];
  /** Sees each action before it is applied. */
  check: (action: ClusterAction) => void = () => undefined;

  constructor(nodes: number) {
    super([withData('db')], nodes);
    this.put('service', serverOf());
    this.settle();
    this.events.length = 0;
    this.minReady = Infinity;
  }

  override apply(action: ClusterAction): boolean {
    this.check?.(action);
    for (const { record } of action.kind === 'instance_create' ? action.writes : [])
      if (record && 'is_seed' in record) this.seeded.push(record.slot);
    return super.apply(action);
  }

  release(...slots: number[]): void {
    for (const slot of slots) this.delete(this.key('volume', 'db', String(slot)));
  }

  /** Makes the present members of these slots unhealthy for good. */
  damage(...slots: number[]): void {
    const before = this.becomesReady;
    const ids = this.instances('db')
      .filter(({ slot = 0 }) => slots.includes(slot))
      .map(({ instance_id: id }) => id);
    this.becomesReady = (instance) => !ids.includes(instance.instance_id) && before(instance);
    for (const slot of slots) this.change(slot, { state: 'unhealthy', started: true });
  }

  copies = (): string[] => [...(this.tables.volumes.get('db')?.keys() ?? [])].sort();

  override runAgents(): void {
    const before = this.instances('db');
    super.runAgents();
    // The constructor of the base class runs the agents too.
    if (!this.events) return;
    const all = this.instances('db');
    for (const [at, instance] of all.entries())
      if (instance.state === 'gone' && before[at]?.state !== 'gone') this.events.push(`stop ${instance.slot}`);
    const ready = all.filter(({ node_id: id, state }) => state === 'ready' && this.tables.liveness.has(id));
    this.minReady = Math.min(this.minReady, ready.length);
    if (this.elects && ready[0] && !ready.some(({ subset }) => subset))
      this.change(ready[0].slot, { subset: 'primary' });
  }

  change(slot: number | undefined, fields: Partial<ServiceInstance>): void {
    this.put('instance', {
      ...(this.instances('db').find((instance) => instance.slot === slot) ?? assert.fail()),
      ...fields,
    });
    if (fields.subset) this.events.push(`primary ${slot}`);
  }

  intend(id: string, intent: 'active' | 'draining', more = {}): void {
    this.put('node', { ...(this.node(id) ?? assert.fail()), intent, ...more });
    this.settle();
  }

  nodeOf = (slot: number): string => this.instances('db').find((instance) => instance.slot === slot)?.node_id ?? '';
  seeds = (): unknown[] => this.assignments('db').flatMap(({ is_seed: isSeed, slot }) => (isSeed ? slot : []));
  reasons = (): string[] => this.status('db')?.blocked.map(({ reason }) => reason) ?? [];
}

test('slot 0 of a single server is the seed, and the others start only once it is the primary', () => {
  const cluster = new Members(3);
  assert.deepEqual([cluster.nodeOf(0), cluster.seeded, cluster.status('db')?.ready], ['n0', [0], 3]);
  cluster.elects = false;
  cluster.put('service', serverOf('app:3', 'upgraded'));
  cluster.settle();
  assert.deepEqual(
    [cluster.seeds(), cluster.placesOf(), cluster.reasons()],
    [[0], ['n0'], ['member_waits', 'member_waits']],
  );
  assert.equal(cluster.minReady, 0);
});

test('a first replicated revision that fails does not return to the single server', () => {
  const cluster = new RestoringCluster([withData('db')]);
  cluster.becomesReady = () => false;
  cluster.put('service', { ...serverOf(), update: { auto_rollback: true } });
  cluster.wait(700);
  assert.deepEqual(
    [cluster.status('db')?.rollout?.state, cluster.assignments('db').map(({ run }) => run?.image)],
    ['failed', ['app:2']],
  );
});

test('the first members keep running while the image of a second replicated revision is built', () => {
  const cluster = new RestoringCluster([withData('db')]);
  cluster.becomesReady = () => false;
  cluster.put('service', serverOf());
  cluster.wait(30);
  cluster.ends = ({ task }) => (task === 'build' ? undefined : 'done');
  cluster.put('service', { ...serverOf(), run: { ...serverOf().run, build: { script: 'true' } } });
  cluster.wait(30);
  assert.deepEqual(
    cluster.assignments('db').map(({ desired, run }) => [run?.image, desired]),
    [['app:2', 'running']],
  );
});

test('an update replaces one member at a time, the primary last, and none is a seed', () => {
  const cluster = new Members(3);
  cluster.put('service', serverOf('app:3'));
  cluster.settle();
  assert.deepEqual(
    [cluster.events, cluster.minReady, cluster.seeds()],
    [['stop 1', 'stop 2', 'stop 0', 'primary 1'], 2, []],
  );
  cluster.events.length = 0;
  cluster.put('service', { ...serverOf('app:3'), stopped: true });
  cluster.settle();
  assert.deepEqual(cluster.events, ['stop 2', 'stop 1', 'primary 0', 'stop 0']);
});

test('without a spare, a drain stops a member and copies nothing; a second drain waits for its return', () => {
  const cluster = new Members(3);
  const one = cluster.nodeOf(1);
  const two = cluster.nodeOf(2);
  cluster.intend(one, 'draining');
  cluster.intend(two, 'draining');
  assert.deepEqual(
    [cluster.events, cluster.moves(), cluster.reasons().sort()],
    [['stop 1'], [], ['member_absent', 'member_needed']],
  );
  cluster.intend(one, 'active');
  assert.deepEqual([cluster.events, cluster.nodeOf(1), cluster.minReady], [['stop 1', 'stop 2'], one, 2]);
});

test('a drained member starts empty on a spare node, unless the drain leaves its data', () => {
  const cluster = new Members(4);
  cluster.ends = () => undefined;
  cluster.intend('n0', 'draining', { leave_data: true });
  assert.deepEqual([cluster.homeOf(), cluster.orders()], ['n0', []]);
  cluster.intend('n0', 'draining', { leave_data: false });
  assert.deepEqual([cluster.status('db')?.ready, cluster.seeds(), cluster.moves()], [3, [], []]);
  const orders = cluster.orders().map(({ node_id: id, step, task, volumes }) => [id, task, step, volumes[0]?.source]);
  assert.deepEqual(orders, [['n0', 'outdate', 'commit', 'data']]);
});

test('a move stops a member only while the others are ready, whatever update.max_unavailable allows', () => {
  const cluster = new Members(4);
  cluster.put('service', { ...serverOf(), update: { max_unavailable: 2 } });
  cluster.becomesReady = ({ slot }) => slot !== 2;
  cluster.change(2, { state: 'unhealthy' });
  const to = ['n1', 'n2', 'n3'].find((id) => !cluster.placesOf().includes(id)) ?? '';
  const move = { move_id: 'm1', service: 'db', slot: 1, from: cluster.nodeOf(1), to, trigger: 'operator' } as const;
  cluster.put('move', { ...move, created_at: timestamp(cluster.nowMs) }, 'db', 'm1');
  cluster.settle();
  assert.deepEqual(cluster.events, []);
  assert.match(cluster.moves()[0]?.problem ?? '', /waits until the other instances of db are available/);
  cluster.change(2, { state: 'ready' });
  cluster.settle();
  assert.deepEqual([cluster.events, cluster.nodeOf(1)], [['stop 1'], to]);
});

test('a lost member is rebuilt only while another one is the primary, and does not return with its node', () => {
  const cluster = new Members(4);
  cluster.elects = false;
  cluster.die('n0');
  cluster.wait(600);
  // The standbys follow a primary whose agent alone is stopped.
  assert.deepEqual([cluster.homeOf(), cluster.reasons()], ['n0', ['member_absent']]);
  cluster.becomesReady = () => false;
  for (const slot of [1, 2]) cluster.change(slot, { state: 'unhealthy' });
  cluster.settle();
  assert.deepEqual([cluster.homeOf(), cluster.reasons()], ['n0', ['member_lost']]);
  cluster.becomesReady = () => true;
  cluster.elects = true;
  cluster.settle();
  cluster.live('n0');
  cluster.settle();
  assert.deepEqual([cluster.placesOf().sort(), cluster.seeds(), cluster.orders()], [['n1', 'n2', 'n3'], [], []]);
});

test('without a spare, a lost member waits for its node, and continues on its copy', () => {
  const cluster = new Members(3);
  cluster.die('n0');
  cluster.wait(600);
  assert.deepEqual([cluster.reasons(), cluster.orders()], [['member_absent'], []]);
  cluster.live('n0');
  cluster.settle();
  assert.equal(cluster.status('db')?.ready, 3);
});

test('two primaries are critical once neither report can be outdated, and a subset of another name may have many members', () => {
  const cluster = new Members(3);
  const after = (seconds: number): string[] | undefined => {
    cluster.wait(seconds);
    return cluster.status('db')?.conditions.map(({ type }) => type);
  };
  cluster.change(1, { subset: 'primary' });
  assert.deepEqual([after(25), after(20), after(600)], [['primary_changing'], ['two_primaries'], ['two_primaries']]);
  cluster.change(1, { subset: 'standby' });
  assert.deepEqual(after(0), []);
  cluster.change(1, { subset: 'primary' });
  assert.deepEqual(after(15), ['primary_changing']);
  cluster.die('n0');
  assert.deepEqual(after(60), []);
  cluster.live('n0');
  cluster.elects = false;
  cluster.settle();
  for (const slot of [0, 1, 2]) cluster.change(slot, { subset: 'synced' });
  assert.deepEqual(after(600), ['subset_empty']);
});

function criticalReasonsOf(cluster: Members): string[] {
  const ofService = askProblems(cluster).filter(({ subject }) => subject === 'service/db');
  return ofService.flatMap(({ reason, severity }) => (severity === 'critical' ? reason : []));
}

test('a server without a writable primary is critical, although other members are ready', () => {
  const after = (change: (cluster: Members) => void): string[] => {
    const cluster = new Members(3);
    cluster.elects = false;
    change(cluster);
    cluster.wait(60);
    return criticalReasonsOf(cluster);
  };
  const waits = { health_note: commitsWaitNote };

  assert.deepEqual(
    after((cluster) => cluster.damage(0)),
    ['no_writable_primary'],
  );
  assert.deepEqual(
    after((cluster) => cluster.change(0, { subset: 'standby' })),
    ['subset_empty', 'no_writable_primary'],
  );
  assert.deepEqual(
    after((cluster) => cluster.change(1, { subset: 'primary' })),
    ['two_primaries'],
  );
  assert.deepEqual(
    after((cluster) => {
      cluster.damage(1, 2);
      cluster.change(0, waits);
    }),
    ['no_writable_primary'],
  );

  assert.deepEqual(
    after((cluster) => cluster.damage(1)),
    [],
    'a standby fails',
  );
  assert.deepEqual(
    after((cluster) => cluster.change(0, waits)),
    [],
    'the note is outdated',
  );
  assert.deepEqual(
    after((cluster) => cluster.die(cluster.nodeOf(0))),
    [],
    'the primary may run without its agent',
  );
});

test('a member whose copy is missing starts empty on its node', () => {
  const cluster = new Members(3);
  const record = cluster.tables.volumes.get('db')?.get('1')?.record ?? assert.fail();
  const copies = { 'data.slot-1': 'abc' };
  cluster.put('volume', { ...record, copies }, 'db', '1');
  cluster.put('assignment', { ...(cluster.assignments('db').find(({ slot }) => slot === 1) ?? assert.fail()), copies });
  cluster.becomesReady = ({ reason_code: code }) => code === undefined;
  const reason = {
    reason: 'missing',
    reason_code: 'copy_missing',
    reason_details: { problem: 'missing', volumes: ['data.slot-1'] },
  };
  cluster.change(1, { state: 'unhealthy', ...reasonFieldsOf(reason) });
  cluster.settle();
  assert.deepEqual([cluster.events, cluster.nodeOf(1), cluster.status('db')?.ready], [['stop 1'], record.node_id, 3]);
});

test('once the lost slots are released, the last member becomes the seed, and returning nodes set their copies aside first', () => {
  const cluster = new Members(3);
  const lost = [cluster.nodeOf(0), cluster.nodeOf(1)];
  cluster.elects = false;
  for (const id of lost) cluster.die(id);
  cluster.wait(600);
  for (const slot of ['0', '1']) cluster.delete(cluster.key('volume', 'db', slot));
  cluster.elects = true;
  cluster.settle();
  assert.deepEqual([cluster.seeds(), cluster.placesOf().length], [[2], 1]);
  cluster.ends = () => undefined;
  for (const id of lost) cluster.intend(id, 'active', { volumes: ['data', 'data.slot-1'] });
  for (const id of lost) cluster.live(id);
  cluster.settle();
  assert.deepEqual([cluster.placesOf().length, cluster.orders().length > 0], [1, true]);
  cluster.ends = () => 'done';
  cluster.settle();
  assert.equal(cluster.status('db')?.ready, 3);
});

test('a released standby stops, and clones the primary once its node has set its copy aside', () => {
  const cluster = new Members(4);
  const node = cluster.nodeOf(1);
  cluster.intend(node, 'active', { volumes: ['data.slot-1'] });
  cluster.damage(1);
  cluster.release(1);
  cluster.ends = () => undefined;
  cluster.settle();
  assert.deepEqual(
    [cluster.events, cluster.nodeOf(1), cluster.orders().map(({ node_id: id }) => id)],
    [['stop 1'], '', [node]],
  );
  cluster.ends = () => 'done';
  cluster.settle();
  assert.deepEqual([cluster.nodeOf(1), cluster.copies(), cluster.status('db')?.ready], [node, ['0', '1', '2'], 3]);
});

test('two damaged standbys are replaced one after the other, as each may have a vote', () => {
  const cluster = new Members(3);
  for (const slot of [1, 2]) cluster.intend(cluster.nodeOf(slot), 'active', { volumes: [`data.slot-${slot}`] });
  cluster.damage(1, 2);
  cluster.release(1, 2);
  cluster.ends = () => undefined;
  cluster.wait(60);
  assert.deepEqual(cluster.events, ['stop 1']);
  cluster.ends = () => 'done';
  cluster.settle();
  assert.deepEqual([cluster.events, cluster.seeded, cluster.status('db')?.ready], [['stop 1', 'stop 2'], [0], 3]);
});

test('a bad revision reaches one member, whatever update.max_unavailable allows', () => {
  const cluster = new Members(3);
  cluster.becomesReady = () => false;
  cluster.put('service', { ...serverOf('app:3'), update: { max_unavailable: 2 } });
  cluster.settle();
  cluster.change(1, { state: 'unhealthy' });
  cluster.settle();
  assert.deepEqual(cluster.events, ['stop 1']);
});

test('if released members return with a primary, it keeps its copy, and no seed replaces its writes', () => {
  const cluster = new Members(3);
  const server = { ...serverOf(), disconnect: { replace_after_s: 300 } };
  cluster.put('service', server);
  const lost = [cluster.nodeOf(0), cluster.nodeOf(1)];
  cluster.elects = false;
  for (const id of lost) cluster.die(id);
  cluster.wait(120);
  cluster.release(0, 1);
  cluster.settle();
  for (const id of lost) cluster.live(id);
  cluster.settle();
  assert.deepEqual([cluster.events, cluster.copies(), cluster.status('db')?.ready], [['stop 1'], ['0', '1', '2'], 3]);
});

test('a released standby stays while the primary needs it, and is the first if all stop', () => {
  const cluster = new Members(3);
  cluster.damage(1);
  cluster.release(2);
  cluster.settle();
  assert.deepEqual([cluster.events, cluster.reasons()], [[], ['member_needed']]);
  cluster.put('service', { ...serverOf(), stopped: true });
  cluster.settle();
  assert.deepEqual(cluster.events, ['stop 2', 'stop 1', 'stop 0']);
});

test('without a primary, released members on living nodes stop, and the kept one starts again as the seed, even if it was the first', () => {
  for (const kept of [0, 2]) {
    const cluster = new Members(3);
    cluster.damage(0, 1, 2);
    cluster.release(1, 2 - kept);
    cluster.settle();
    assert.deepEqual([cluster.seeded, cluster.copies(), cluster.status('db')?.ready], [[0, kept], ['0', '1', '2'], 3]);
  }
});

test('a drain moves a single server while the image for its replicas is not built', () => {
  const cluster = new RestoringCluster([withData('db')]);
  cluster.ends = ({ task }) => (task === 'build' ? undefined : 'done');
  cluster.put('service', { ...serverOf(), run: { ...serverOf().run, build: { script: 'false' } } });
  cluster.settle();
  cluster.put('node', { ...(cluster.node('n0') ?? assert.fail()), intent: 'draining' });
  cluster.wait(60);
  assert.notEqual(cluster.homeOf(), 'n0');
  assert.deepEqual([cluster.placesOf(), cluster.assignments('db')[0]?.run?.image], [[cluster.homeOf()], 'app:1']);
});

/** Returns the members that run on living nodes, and are not ending. */
const runningOf = (cluster: Members): ServiceInstance[] =>
  cluster
    .instances('db')
    .filter(({ desired, node_id: id }) => desired === 'running' && cluster.tables.liveness.has(id));

function checkLaws(cluster: Members, { key, kind, reason, writes }: ClusterAction): void {
  const ready = runningOf(cluster).filter(({ state }) => state === 'ready');
  const ending = kind === 'instance_drain' && ready.find(({ instance_id: id }) => key.endsWith(id));
  if (ending && !reason.startsWith('no other slot')) assert.equal(ready.length, 3, `a ready member stops: ${reason}`);
  if (kind === 'member_rebuild')
    assert.ok(
      ready.some(({ subset }) => subset),
      `without a primary: ${reason}`,
    );
  for (const { record } of kind === 'instance_create' ? writes : []) {
    if (!record || !('is_seed' in record)) continue;
    const running = cluster
      .instances('db')
      .filter(({ node_id: id, state }) => state !== 'gone' && cluster.tables.liveness.has(id));
    assert.deepEqual([cluster.copies(), running], [[String(record.slot)], []]);
  }
}

test('the guarantees hold under random faults, releases and updates, and the server recovers', () => {
  for (let seed = 1; seed <= 10; seed++) {
    const cluster = new Members(3 + (seed % 2));
    const random = seededRandom(seed);
    const pick = <T>(all: readonly T[]): T | undefined => all[Math.floor(random.next() * all.length)];
    const nodes = [...cluster.tables.nodes.keys()];
    const faults: ((node: string, step: number) => unknown)[] = [
      (node) => (cluster.tables.liveness.has(node) ? cluster.die(node) : cluster.live(node)),
      (node) => cluster.intend(node, cluster.node(node)?.intent === 'draining' ? 'active' : 'draining'),
      () => cluster.copies().length > 1 && cluster.release(Number(pick(cluster.copies()))),
      (node) => cluster.damage(...runningOf(cluster).flatMap(({ node_id: id, slot = 0 }) => (id === node ? slot : []))),
      (_, step) =>
        cluster.put('service', {
          ...serverOf(`app:${step}`),
          update: { max_unavailable: 2 },
          disconnect: { replace_after_s: 300 },
        }),
    ];
    cluster.check = (action) => checkLaws(cluster, action);
    for (const { record } of cluster.tables.volumes.get('db')?.values() ?? [])
      cluster.intend(record.node_id, 'active', { volumes: record.sources });
    for (let step = 0; step < 12; step++) {
      pick(faults)?.(pick(nodes) ?? '', step);
      cluster.wait(pick([0, 60, 600]) ?? 0);
      for (const { slot } of runningOf(cluster).filter((instance) => !cluster.copies().includes(String(instance.slot))))
        assert.ok(
          cluster
            .status('db')
            ?.blocked.some((obstacle) => obstacle.slot === slot && obstacle.reason === 'member_needed'),
          `seed ${seed}`,
        );
    }
    cluster.becomesReady = () => true;
    for (const id of nodes) cluster.live(id);
    for (const id of nodes) cluster.intend(id, 'active');
    assert.deepEqual([seed, cluster.status('db')?.ready, cluster.copies()], [seed, 3, ['0', '1', '2']]);
  }
});

test('only slot 0 is backed up; its restore stops all members, and makes it the seed', () => {
  const cluster = new Members(3);
  cluster.put('service', serverOf('app:3'));
  cluster.settle();
  assert.deepEqual([[...(cluster.tables.backups.get('db')?.keys() ?? [])], cluster.seeds()], [['0'], []]);
  const restoredAt = timestamp(cluster.nowMs);
  assert.equal(cluster.restore(), undefined);
  cluster.asleep.add(cluster.nodeOf(2));
  cluster.settle();
  assert.deepEqual(cluster.placesOf(), []);
  cluster.asleep.clear();
  cluster.settle();
  assert.deepEqual([cluster.minReady, cluster.seeded, cluster.status('db')?.ready], [0, [0, 0], 3]);
  assert.ok(
    [1, 2].every((slot) => (cluster.tables.volumes.get('db')?.get(String(slot))?.record.created_at ?? '') > restoredAt),
  );
});

test('after a total loss, only slot 0 waits for a restore, or none if a copy is left', () => {
  const cluster = new Members(3);
  const removed = (...lost: string[]) =>
    lossWrites(cluster.tables, new Set(lost), { nodeId: 'n9', isIngress: false }).flatMap(({ key, record }) =>
      key.includes('/volumes/') && !record ? key.at(-1) : [],
    );
  assert.deepEqual(removed('n0', 'n1', 'n2'), ['1', '2']);
  assert.deepEqual(removed('n0', cluster.nodeOf(1)), ['0', '1']);
});
