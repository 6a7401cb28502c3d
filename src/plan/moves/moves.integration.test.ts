// Data follows its service, or stays where it was. The model cluster checks both laws of moves with each write.
import assert from 'node:assert/strict';
import { test } from 'node:test';
import type { Move, Node, Service } from '#model/core/generated.ts';
import fc from '#model/testing/fast-check.ts';
import { roundsOf } from '#model/testing/rounds.ts';
import { eventsOfAction } from '#plan/loops/cluster/events.ts';
import { serviceOf } from '#plan/loops/cluster/testing/model-cluster.ts';
import { failedMoves, hasEnded, isBeforeSwitch } from '#plan/volumes/move-record.ts';
import { MovingCluster, serviceWith } from '#plan/moves/testing/moving-cluster.ts';
import { askWhy } from '#plan/explain/testing/ask.ts';

const db = serviceWith('db', ['data']);
const beforeSwitch = ['pending', 'preparing', 'copying', 'stopping', 'finishing'] as const;

/** The services run on node a. */
function clusterWith(services: Service[] = [db], node: Partial<Node> = {}): MovingCluster {
  const cluster = new MovingCluster(['a', 'b', 'c'], node);
  cluster.deploy(...services);
  cluster.open();
  return cluster;
}

const placesOf = (cluster: MovingCluster, ...names: string[]): string =>
  names
    .flatMap((name) => cluster.instances(name).map(({ node_id: node, state }) => (state === 'ready' ? node : state)))
    .join();
const endsOf = (cluster: MovingCluster): string[] =>
  cluster.moves().map(({ phase, problem }) => (problem ? `${phase}: ${problem}` : `${phase}`));
const blockedOf = (cluster: MovingCluster, name = 'db'): string =>
  (cluster.status(name)?.blocked ?? []).map(({ message }) => message).join();
const drainOf = (cluster: MovingCluster): string | undefined =>
  cluster.node('a')?.conditions?.find(({ type }) => type === 'draining')?.reason;

function drain(cluster: MovingCluster, more: Partial<Node> = {}): void {
  cluster.change('a', { intent: 'draining', ...more });
  cluster.settle();
}

function wait(cluster: MovingCluster, seconds: number): void {
  cluster.pass(seconds);
  cluster.settle();
}

test('a move passes its phases with an event for each, and leaves no order', () => {
  const cluster = clusterWith();
  const steps: string[] = [];
  const events: string[] = [];
  cluster.answer = ({ node_id: node, step, task }) => {
    steps.push(`${node} ${task} ${step}`);
    return { state: 'done', total_bytes: step === 'prepare' ? 2048 : 10 };
  };
  cluster.request('db', 'b');
  for (let round = 0; round < 20; round++, cluster.pass(1), cluster.runAgents())
    for (const action of cluster.plan().actions) {
      if (action.kind === 'move_advance')
        events.push(...eventsOfAction(action, cluster.tables).map(({ message }) => message));
      cluster.apply(action);
    }
  assert.deepEqual(steps, [
    'a send prepare',
    'b receive prepare',
    'a send copy',
    'a send final',
    'a send commit',
    'b receive commit',
  ]);
  assert.equal(events.length, 6);
  assert.match(events[5] ?? '', /^db\/0 moved from a to b: 2 KiB, stopped for \d s$/);
  assert.deepEqual([placesOf(cluster, 'db'), cluster.homeOf('db'), cluster.orders()], ['b', 'b', []]);
  wait(cluster, 86_400);
  assert.deepEqual(cluster.moves(), []);
});

test('the plan and why show bytes, rate and the expected stop', () => {
  const cluster = clusterWith();
  const progress = {
    state: 'running',
    bytes: 2 ** 20,
    total_bytes: 2 ** 22,
    bytes_per_s: 2 ** 19,
    expected_stop_s: 3,
  } as const;
  cluster.answer = ({ step }) => (step === 'copy' ? progress : { state: 'done' });
  cluster.request('db', 'b');
  cluster.settle();
  const text = 'db/0 moves to b: copied 1 MiB of 4 MiB, 512 KiB/s, expected stop 3 s';
  const plan = cluster.plan();
  assert.deepEqual(
    plan.blocked.map(({ message }) => message),
    [text],
  );
  for (const subject of [
    { kind: 'service', ids: ['db'] },
    { kind: 'node', ids: ['b'] },
  ] as const)
    assert.ok(askWhy(cluster, subject)?.actual.includes(text));
});

test('all that shares data moves in one transaction: writers, readers, stopped services and joiners', () => {
  const join = { image: 'app:1', join: { service: 's-app', pid: true } };
  const cluster = clusterWith([
    serviceWith('s-app', ['html', 'config'], { stack: 's' }),
    serviceWith('cron', ['html', 'spool']),
    serviceWith('web', ['html:ro', 'certs:ro']),
    serviceWith('acme', ['certs']),
    serviceOf('s-probe', { stack: 's', run: join }),
    serviceWith('s-agent', ['state'], { stack: 's', run: join }),
    db,
  ]);
  cluster.deploy(serviceWith('acme', ['certs'], { replicas: 0 }));
  cluster.request('cron', 'b');
  assert.deepEqual(cluster.reach('preparing').volumes, ['certs', 'config', 'html', 'spool', 'state']);
  const homes = (): string => ['s-app', 'cron', 'acme', 's-agent'].map((name) => cluster.homeOf(name)).join();
  cluster.settle(50, () => assert.match(homes(), /a,a,a,a|b,b,b,b/));
  assert.equal(placesOf(cluster, 's-app', 'cron', 'web', 's-probe', 's-agent', 'db'), 'b,b,b,b,b,a');
});

test('services stop only after the tasks that share their volume have ended, and new tasks wait for the move', () => {
  const cluster = clusterWith([db, serviceWith('report', ['data'], { kind: 'job' })]);
  const run = (id: string): void =>
    cluster.put(
      'job-run',
      { service: 'report', run_id: id, trigger: 'operator', created_at: '2026-01-01T00:00:00Z' },
      'report',
      id,
    );
  cluster.endsWith = () => undefined;
  run('first');
  cluster.request('db', 'b');
  cluster.settle();
  run('second');
  cluster.settle();
  assert.match(endsOf(cluster).join(), /^copying: it waits until report-0-\w+ has ended$/);
  assert.equal(placesOf(cluster, 'db', 'report'), 'a,a');
  cluster.endsWith = ({ job }) => (job?.run_id === 'first' ? 0 : undefined);
  cluster.settle();
  assert.equal(placesOf(cluster, 'db', 'report'), 'b,b');
});

for (const phase of beforeSwitch) {
  const undo: Record<string, (cluster: MovingCluster, move: Move) => void> = {
    'is cancelled': (cluster, move) => cluster.putMove({ ...move, desired: 'cancelled' }),
    'loses its target': (cluster, { to }) => cluster.die(to),
    'loses its drain': (cluster) => cluster.change('a', { intent: 'cordoned' }),
  };
  for (const [what, act] of Object.entries(undo))
    test(`a move that ${what} in the phase ${phase} leaves the service running on the source`, () => {
      const cluster = new MovingCluster(['a', 'b']);
      cluster.deploy(db);
      cluster.open();
      cluster.change('a', { intent: 'draining' });
      act(cluster, cluster.reach(phase));
      cluster.settle();
      wait(cluster, 600);
      assert.deepEqual([placesOf(cluster, 'db'), cluster.homeOf('db')], ['a', 'a']);
      assert.match(
        endsOf(cluster).join(),
        what === 'loses its target' ? /^failed: node b is [^,]*$/ : /^cancelled: [^,]*$/,
      );
      // The order of a lost node waits for it.
      assert.ok(
        cluster
          .orders()
          .every(({ node_id: node, step }) => node === 'b' && step === 'abort' && what === 'loses its target'),
      );
    });
}

test('a cancel that comes after the plan of the switch prevents the switch', () => {
  const cluster = clusterWith();
  cluster.request('db', 'b');
  const move = cluster.reach('finishing');
  cluster.runAgents();
  const { actions } = cluster.plan();
  cluster.putMove({ ...move, desired: 'cancelled' });
  for (const action of actions) cluster.apply(action);
  cluster.settle();
  assert.equal(placesOf(cluster, 'db'), 'a');
});

test('a move waits for a lost source, and needs none after the last pass', () => {
  const cluster = clusterWith();
  cluster.request('db', 'b');
  cluster.reach('copying');
  cluster.die('a');
  cluster.settle();
  cluster.live('a');
  cluster.reach('finishing');
  cluster.runAgents();
  cluster.die('a');
  wait(cluster, 600);
  assert.deepEqual([endsOf(cluster), placesOf(cluster, 'db')], [['done'], 'b']);
  assert.deepEqual(
    cluster.orders().map(({ node_id: node, step }) => `${node} ${step}`),
    ['a commit'],
  );
});

for (const node of ['a', 'b'])
  test(`a move fails if the machine of node ${node} is replaced`, () => {
    const cluster = clusterWith();
    cluster.request('db', 'b');
    cluster.reach('finishing');
    cluster.runAgents();
    cluster.put(
      'liveness',
      { ...(cluster.tables.liveness.get(node)?.record ?? assert.fail()), machine_id: 'new' },
      node,
    );
    cluster.settle();
    assert.deepEqual(endsOf(cluster), [`failed: node ${node} is another machine now`]);
  });

test('a last pass that reports a problem for a minute, or nothing for ten, ends the stop', () => {
  for (const [status, seconds, problem] of [
    [{ state: 'running', problem: 'b does not respond' }, 60, 'node a: b does not respond'],
    [undefined, 600, 'its last pass timed out'],
  ] as const) {
    const cluster = clusterWith();
    cluster.answer = ({ step }) => (step === 'final' ? status : { state: 'done' });
    cluster.request('db', 'b');
    cluster.settle();
    wait(cluster, seconds - 15);
    assert.equal(placesOf(cluster, 'db'), 'gone');
    assert.ok(
      cluster.plan().blocked.some(({ retryAt = 0 }) => retryAt > cluster.nowMs && retryAt <= cluster.nowMs + 15_000),
    );
    wait(cluster, 15);
    assert.deepEqual([endsOf(cluster), placesOf(cluster, 'db')], [[`failed: ${problem}`], 'a']);
  }
});

test('no report of the target or of a third node completes a move', () => {
  const cluster = clusterWith();
  cluster.answer = ({ step }) => (step === 'final' ? undefined : { state: 'done' });
  cluster.request('db', 'b');
  const { move_id: id } = cluster.reach('finishing');
  for (const [reporter, named] of [
    ['b', 'b'],
    ['b', 'a'],
    ['c', 'a'],
    ['c', 'c'],
  ] as const) {
    cluster.put(
      'order-report',
      { node_id: named, order_id: id, status: { step: 'final', state: 'done' } },
      reporter,
      id,
    );
    cluster.copyReports();
    cluster.settle();
    assert.deepEqual([endsOf(cluster), cluster.homeOf('db')], [['finishing'], 'a']);
  }
});

test('a service may be updated, scaled or deleted during a drain, but a new volume needs a new move', () => {
  const changes: [Service | undefined, string, string[]][] = [
    [serviceWith('db', ['data'], { run: { image: 'app:2' } }), 'b', ['done']],
    [{ ...db, replicas: 0 }, '', ['done']],
    [undefined, '', ['done']],
    [serviceWith('db', ['data', 'more']), 'b', ['cancelled: its volumes have changed meanwhile', 'done']],
  ];
  for (const [service, places, ends] of changes) {
    const cluster = clusterWith();
    cluster.change('c', { intent: 'cordoned' });
    cluster.answer = ({ step }) => (step === 'copy' ? undefined : { state: 'done' });
    drain(cluster);
    if (service) cluster.put('service', service);
    else cluster.delete(cluster.key('service', 'db'));
    cluster.settle();
    assert.deepEqual([placesOf(cluster, 'db'), drainOf(cluster)], [places && 'a', 'in_progress']);
    cluster.answer = () => ({ state: 'done' });
    cluster.settle();
    assert.deepEqual(
      [placesOf(cluster, 'db'), cluster.homeOf('db'), endsOf(cluster), drainOf(cluster)],
      [places, 'b', ends, 'done'],
    );
  }
});

test('a drain chooses a node with room for the whole group, and keeps that room free', () => {
  const resources = { cpu_millicores: 400 };
  const cluster = clusterWith([{ ...db, resources }, serviceWith('cron', ['data'], { resources })], {
    capacity: { cpu_millicores: 1000 },
  });
  cluster.change('b', { capacity: { cpu_millicores: 700 } });
  cluster.answer = ({ step }) => (step === 'copy' ? undefined : { state: 'done' });
  drain(cluster);
  cluster.deploy(serviceOf('large', { resources: { cpu_millicores: 800 } }));
  assert.equal(placesOf(cluster, 'large'), '');
  cluster.answer = () => ({ state: 'done' });
  cluster.settle();
  assert.equal(placesOf(cluster, 'db', 'cron'), 'c,c');
});

test('a drain says why data does not move', () => {
  const path = serviceWith('db', ['/srv/db'], {
    run: { driver: 'process', command: ['db'], volumes: [{ source: '/srv/db', target: '/srv/db' }] },
  });
  delete path.run?.image;
  const cases: [Service, Partial<Node>, RegExp][] = [
    [db, { leave_data: true }, /can't move, though node a is draining: the data of db\/0 is there/],
    [path, {}, /can't move: \/srv\/db belongs to the machine/],
    [path, { move_options: { with_paths: true } }, /^$/],
    [{ ...db, placement: { constraints: ['node.id==a'] } }, {}, /no node can take it: b does not meet node.id==a/],
    [db, { machine_id: 'machine-b' }, /^$/],
  ];
  for (const [service, node, reason] of cases) {
    const cluster = new MovingCluster(['a', 'b', 'c']);
    cluster.grant('db', 'process', 'write:/srv/db');
    cluster.deploy(service);
    cluster.open();
    drain(cluster, node);
    assert.match(blockedOf(cluster), reason);
    assert.match(placesOf(cluster, 'db'), blockedOf(cluster) === '' ? (node.machine_id ? /^c$/ : /^[bc]$/) : /^a$/);
  }
});

test('a drain that a bind mount blocks names the command that has --with-paths', () => {
  const cluster = new MovingCluster(['a', 'b']);
  cluster.grant('db', 'write:/srv/db');
  cluster.deploy(serviceWith('db', ['/srv/db']));
  cluster.open();
  drain(cluster);
  assert.match(
    JSON.stringify(cluster.status('db')?.blocked),
    /to move it too: photoncloud-ctl node drain a --with-paths/,
  );
});

test('replicas with volumes of one name never move onto each other', () => {
  const cluster = new MovingCluster(['a', 'b', 'c']);
  cluster.open();
  cluster.change('c', { intent: 'cordoned' });
  cluster.deploy({ ...db, replicas: 2 });
  drain(cluster);
  assert.match(blockedOf(cluster), /b uses a volume data of its own/);
  cluster.change('c', { intent: 'active' });
  cluster.change('b', { intent: 'draining' });
  cluster.settle();
  assert.deepEqual(
    [endsOf(cluster), placesOf(cluster, 'db')],
    [['done'], cluster.homeOf('db') === 'c' ? 'c,b' : 'b,c'],
  );
});

test('a drain stops one replica at a time, and copies two volumes at once', () => {
  const cluster = clusterWith([
    serviceOf('db', {
      replicas: 3,
      run: { image: 'app:1', volumes: [{ source: 'data', target: '/d', per_slot: true }] },
    }),
  ]);
  cluster.change('a', { intent: 'draining' });
  cluster.settle(100, () => {
    assert.ok(
      cluster.instances('db').filter(({ desired, state }) => state === 'ready' && desired === 'running').length >= 2,
    );
    assert.ok(cluster.moves().filter(isBeforeSwitch).length <= 2);
  });
  assert.deepEqual([endsOf(cluster), drainOf(cluster)], [['done', 'done', 'done'], 'done']);
});

test('after a failure a drain tries another node, then pauses, and stops the service three times at most', () => {
  const cluster = clusterWith();
  cluster.answer = ({ step }) =>
    step === 'final' ? { state: 'failed', problem: 'the copies differ' } : { state: 'done' };
  drain(cluster);
  assert.deepEqual(
    cluster
      .moves()
      .map(({ to }) => to)
      .sort(),
    ['b', 'c'],
  );
  assert.match(blockedOf(cluster), /^could not move db\/0 to [bc]: node a: the copies differ$/);
  for (const count of [3, 3]) {
    wait(cluster, 2 * 86_400);
    assert.deepEqual([cluster.moves().length, placesOf(cluster, 'db')], [count, 'a']);
  }
  assert.deepEqual(failedMoves(cluster.moves()), cluster.moves().slice(-1));
});

test('the outdated copy is deleted only at the time that was set, and not while the current one is lost', () => {
  const cluster = clusterWith();
  const deletions: string[] = [];
  cluster.answer = ({ marked_by: by, node_id: node, step }) => {
    if (step === 'delete') deletions.push(`${node} ${by}`);
    return { state: 'done' };
  };
  cluster.request('db', 'c');
  cluster.settle();
  cluster.request('db', 'b', { options: { delete_after_s: 2 * 86_400 } });
  cluster.settle();
  wait(cluster, 2 * 86_400 - 60);
  const id = cluster.moves()[0]?.move_id;
  cluster.die('b');
  wait(cluster, 600);
  assert.deepEqual(deletions, []);
  cluster.live('b');
  cluster.settle();
  assert.deepEqual([deletions, cluster.moves(), cluster.orders()], [[`c ${id}`], [], []]);
});

test('a new slot avoids a node with a marked copy of its volume, to which its data may still move', () => {
  const cluster = clusterWith();
  cluster.change('b', { marked_volumes: ['data', 'other'] });
  for (const id of ['a', 'c']) cluster.change(id, { intent: 'cordoned' });
  cluster.deploy(serviceWith('new', ['other']));
  assert.match(blockedOf(cluster, 'new'), /1 does not allow it, because of an outdated or incomplete copy/);
  drain(cluster);
  assert.equal(placesOf(cluster, 'db'), 'b');
});

for (const phase of beforeSwitch)
  for (const size of [undefined, 2 ** 20])
    test(`a new slot avoids the target of a move of its volume${size ? ' with a size' : ''} in the phase ${phase}`, () => {
      const run = { volumes: [{ source: 'data', target: '/0', ...(size && { size_bytes: size }) }] };
      const cluster = new MovingCluster(['a', 'b']);
      cluster.deploy(serviceWith('db', [], { run }));
      cluster.open();
      cluster.request('db', 'b');
      cluster.reach(phase);
      cluster.put('service', serviceWith('db', [], { run, replicas: 2 }));
      cluster.settle(50, () => assert.ok(cluster.homeOf('db') === 'b' || cluster.homeOf('db', 1) !== 'b'));
      assert.deepEqual([endsOf(cluster), cluster.homeOf('db')], [['done'], 'b']);
    });

test('the orders of a move whose record is deleted are aborted', () => {
  const cluster = clusterWith();
  cluster.request('db', 'b');
  const { move_id: id } = cluster.reach('finishing');
  cluster.delete(cluster.key('move', 'db', id));
  for (const action of cluster.plan().actions) cluster.apply(action);
  assert.deepEqual(
    cluster.orders().map(({ step }) => step),
    ['abort', 'abort'],
  );
  cluster.settle();
  assert.deepEqual([placesOf(cluster, 'db'), cluster.orders()], ['a', []]);
});

const nodes = ['a', 'b', 'c', 'd'];
const volumesOf = { db: ['data'], app: ['html', 'config'], cron: ['html'], web: ['html:ro'] };
const stepArb = fc.record({
  what: fc.constantFrom(
    'move',
    'move',
    'drain',
    'open',
    'cancel',
    'die',
    'sleep',
    'fail',
    'wait',
    'update',
    'delete',
    'nothing',
  ),
  service: fc.constantFrom('db', 'app', 'cron', 'web' as const),
  node: fc.constantFrom(...nodes),
  replicas: fc.integer({ min: 0, max: 2 }),
  /** Of each following plan: which of its actions fail, as bits. */
  plans: fc.array(fc.oneof(fc.constant(0), fc.nat(255)), { maxLength: 8, size: 'max' }),
});

function take(
  cluster: MovingCluster,
  { node, replicas, service, what }: typeof stepArb extends fc.Arbitrary<infer S> ? S : never,
): void {
  const running = cluster.moves().find(isBeforeSwitch);
  const isAlive = cluster.tables.liveness.has(node);
  if (what === 'move' && cluster.homeOf(service)) cluster.request(service, node);
  else if (what === 'drain' || what === 'open')
    cluster.change(node, { intent: what === 'open' ? 'active' : 'draining' });
  else if (what === 'cancel' && running) cluster.putMove({ ...running, desired: 'cancelled' });
  else if (what === 'die') cluster[isAlive ? 'die' : 'live'](node);
  else if (what === 'sleep' && !cluster.asleep.delete(node)) cluster.asleep.add(node);
  else if (what === 'fail')
    cluster.answer = ({ node_id: id, step }) => ({
      state: id === node && step === ['prepare', 'copy', 'final'][replicas] ? 'failed' : 'done',
    });
  else if (what === 'wait') cluster.pass(100);
  else if (what === 'update')
    cluster.put('service', serviceWith(service, volumesOf[service], { replicas, run: { env: { NODE: node } } }));
  else if (what === 'delete') cluster.delete(cluster.key('service', service));
}

test('whatever happens during moves, no acknowledged write is lost, no two instances write to different copies, and all moves end', async () => {
  await fc.assert(
    fc.property(fc.array(stepArb, { minLength: 6, maxLength: 20, size: 'max' }), (steps) => {
      const cluster = new MovingCluster(nodes);
      cluster.deploy(...Object.entries(volumesOf).map(([name, volumes]) => serviceWith(name, volumes)));
      cluster.open();
      for (const step of steps) {
        take(cluster, step);
        for (const failing of step.plans) {
          for (const [at, action] of cluster.plan().actions.entries())
            if (!(failing & (1 << at))) cluster.apply(action);
          cluster.runAgents();
        }
      }
      cluster.asleep.clear();
      for (const id of nodes) cluster.live(id);
      cluster.open();
      wait(cluster, 700);
      assert.deepEqual([cluster.moves().filter((move) => !hasEnded(move)), cluster.orders()], [[], []]);
      for (const name of Object.keys(volumesOf)) assert.match(placesOf(cluster, name), /^[a-d,]*$/);
    }),
    { numRuns: roundsOf(60) },
  );
});
