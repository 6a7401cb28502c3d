// What a rebalance moves, and how the controller carries it out. The last test has its laws.
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { updateSettingsOf } from '#model/apps/defaults.ts';
import type { Service } from '#model/core/generated.ts';
import fc from '#model/testing/fast-check.ts';
import { roundsOf } from '#model/testing/rounds.ts';
import { timestamp } from '#model/core/time.ts';
import { serviceOf } from '#plan/loops/cluster/testing/model-cluster.ts';
import { MovingCluster, serviceWith } from '#plan/moves/testing/moving-cluster.ts';
import { planRebalance, type RebalanceRequest } from './plan.ts';
import { describeStep, type RebalanceStep } from '#plan/volumes/rebalance-step.ts';
import { askWhy } from '#plan/explain/testing/ask.ts';

/** All services start on the first node, and then the others join. */
class Grown extends MovingCluster {
  constructor(ids: string, ...services: Service[]) {
    super(ids.split(' '));
    this.deploy(...services);
    this.open();
  }

  preview(request: RebalanceRequest = {}) {
    return planRebalance(this.snapshot(), request);
  }

  start(request: RebalanceRequest = {}): RebalanceStep[] {
    const { steps } = this.preview(request);
    this.put('rebalance', { requested_at: timestamp(this.nowMs), steps });
    return steps;
  }

  cancel(): void {
    this.put('rebalance', { ...(this.tables.rebalance?.record ?? assert.fail()), cancelled: true });
  }

  states(): string[] {
    return (
      this.tables.rebalance?.record.steps.map(({ problem, state }) => [state, problem].filter(Boolean).join(': ')) ?? []
    );
  }

  nodesOf(service: string): string {
    return this.instances(service)
      .map(({ node_id: id }) => id)
      .join(' ');
  }

  serving(service: string): number {
    return this.instances(service).filter(({ desired, state }) => desired === 'running' && state === 'ready').length;
  }
}

const web = serviceOf('web', { replicas: 4 });

test('a node of another architecture, or with a service that refuses this one, is no target', () => {
  const cluster = new Grown('a b c d');
  cluster.registry = () => ({ digest: 'app@d', architectures: ['amd64'] });
  cluster.put('node', { ...(cluster.node('b') ?? assert.fail()), arch: 'arm64' });
  cluster.put('service', serviceOf('db', { placement: { constraints: ['node.id==c', 'not beside web'] } }));
  cluster.put('service', { ...web, placement: { constraints: ['node.id==a'] } });
  cluster.settle();
  cluster.put('service', web);
  cluster.settle();
  assert.deepEqual(
    cluster.preview({ services: ['web'] }).steps.map(({ to }) => to),
    ['d', 'd'],
  );
});

test('replicas spread to new nodes only on request, and only those of the named services', () => {
  const cluster = new Grown('a b', web, serviceOf('other', { replicas: 2 }));
  assert.equal(cluster.nodesOf('web'), 'a a a a');
  cluster.start({ services: ['web'] });
  cluster.settle();
  assert.deepEqual(
    [cluster.nodesOf('web'), cluster.nodesOf('other'), cluster.states()],
    ['a a b b', 'a a', ['done', 'done']],
  );
});

test('services with one replica even out the nodes, within their constraints', () => {
  const held = serviceOf('held', { placement: { constraints: ['node.id == a'] } });
  const cluster = new Grown('a b', held, ...['one', 'three', 'two'].map((name) => serviceOf(name)));
  cluster.start();
  cluster.settle();
  assert.deepEqual(
    ['held', 'one', 'three', 'two'].map((name) => cluster.nodesOf(name)),
    ['a', 'b', 'b', 'a'],
  );
});

test('an instance stays, with the reason, if its move would fail calls or leave data', () => {
  const cases: [Service, RegExp][] = [
    [serviceOf('x', { update: { order: 'stop-first' } }), /would stop before its successor starts/],
    [serviceOf('x', { update: { max_surge: 0, max_unavailable: 1 } }), /would stop before its successor starts/],
    [serviceOf('x', { run: { image: 'app:1', host_port: 8443 } }), /port of its machine/],
    [serviceOf('x', { resources: { cpu_millicores: 100 } }), /requests resources/],
    [serviceOf('s-x', { stack: 's', run: { image: 'app:1', join: { service: 's-y', pid: true } } }), /run\.join/],
    [serviceWith('x', ['data']), /--with-data/],
  ];
  for (const [service, reason] of cases) {
    const { stays, steps } = new Grown('a b', web, serviceOf('s-y', { stack: 's' }), service).preview({
      services: [service.name],
    });
    assert.deepEqual(steps, []);
    assert.match(stays[0]?.problem ?? '', reason);
  }
});

test("the preference of a stack's service holds no service outside that stack", () => {
  const cluster = new Grown('a b', web);
  cluster.deploy(
    serviceOf('quiet', { stack: 'other', placement: { preferences: [{ constraint: 'not beside web', weight: 1 }] } }),
  );
  assert.ok(cluster.preview().steps.some(({ service, to }) => service === 'web' && to === 'b'));
});

test('no step separates a service from one that it requires or prefers, or brings one that it avoids', () => {
  const prefers = (constraint: string) => ({ preferences: [{ constraint, weight: 1 }] });
  for (const placement of [{ constraints: ['beside cache'] }, prefers('beside cache')]) {
    const cluster = new Grown('a b', serviceOf('cache'), serviceOf('app', { placement }));
    assert.deepEqual([cluster.nodesOf('app'), cluster.preview().steps], ['a', []]);
  }
  const cluster = new Grown('a b', web);
  cluster.deploy(serviceOf('quiet', { placement: prefers('not beside web') }));
  assert.deepEqual([cluster.nodesOf('quiet'), cluster.preview().steps], ['b', []]);
});

test('a service that stops first never has two instances in a slot', () => {
  const cluster = new Grown('a b', { ...web, update: { order: 'stop-first' } });
  cluster.start();
  cluster.settle(200, () => assert.ok(cluster.instances('web').filter(({ state }) => state !== 'gone').length <= 4));
  assert.equal(cluster.nodesOf('web'), 'a a b b');
});

test('if a successor never becomes ready, the previous instance stays, and its service has no further step', () => {
  const cluster = new Grown('a b', web);
  const before = cluster.instances('web');
  cluster.becomesReady = () => false;
  cluster.start();
  cluster.settle();
  assert.equal(cluster.nodesOf('web'), 'a a a a b');
  assert.ok(cluster.plan().blocked.some(({ reason, retryAt }) => reason === 'rebalancing' && retryAt !== undefined));
  cluster.pass(600);
  cluster.settle();
  assert.deepEqual(cluster.instances('web'), before);
  assert.match(cluster.states().join('; '), /^failed: its successor did not take over .*; skipped: a previous step/);
});

test('a cancel, or a cordon of the target, ends the successor and keeps the previous instance', () => {
  for (const disturb of [
    (cluster: Grown) => cluster.cancel(),
    (cluster: Grown) => cluster.change('b', { intent: 'cordoned' }),
  ]) {
    const cluster = new Grown('a b', web);
    const before = cluster.instances('web');
    cluster.becomesReady = () => false;
    cluster.start();
    cluster.settle();
    disturb(cluster);
    cluster.settle();
    assert.deepEqual(cluster.instances('web'), before);
    assert.match(cluster.states().join('; '), /^skipped: .*; skipped: /);
  }
});

test('no step begins during a mass loss or a rollout', () => {
  const cluster = new Grown('a b c d e', web);
  for (const id of ['c', 'd', 'e']) cluster.die(id);
  cluster.start();
  cluster.settle();
  assert.deepEqual([cluster.nodesOf('web'), cluster.states()[0]], ['a a a a', 'waiting: many nodes are lost']);
  cluster.becomesReady = () => false;
  cluster.deploy({ ...web, restart: 1 });
  for (const id of ['c', 'd', 'e']) cluster.live(id);
  cluster.settle();
  assert.equal(cluster.states()[0], 'waiting: the rollout of web is not complete');
});

test('on request, data moves with all that shares it, also to a node with an outdated copy', () => {
  const others = ['p', 'q', 'r'].map((name) => serviceOf(name, { placement: { constraints: ['node.id == a'] } }));
  const cluster = new Grown('a b', serviceWith('db', ['data']), serviceWith('reader', ['data:ro']), ...others);
  cluster.change('b', { marked_volumes: ['data'] });
  assert.deepEqual(cluster.preview().steps, []);
  assert.deepEqual(cluster.start({ withData: true }), [
    { service: 'db', slot: 0, from: 'a', to: 'b', data_of: ['db/0', 'reader/0'] },
  ]);
  cluster.reach('copying');
  cluster.change('b', { marked_volumes: [] });
  cluster.settle();
  assert.deepEqual(
    [cluster.homeOf('db'), cluster.nodesOf('db'), cluster.nodesOf('reader'), cluster.states()],
    ['b', 'b', 'b', ['done']],
  );
});

test('a cancel also cancels a move of data', () => {
  const cluster = new Grown('a b', serviceWith('db', ['data']), serviceWith('files', ['files']));
  cluster.start({ withData: true });
  cluster.answer = ({ step }) => (step === 'copy' ? undefined : { state: 'done' });
  cluster.reach('copying');
  cluster.cancel();
  cluster.settle();
  assert.deepEqual(
    [cluster.homeOf('db'), cluster.moves()[0]?.phase, cluster.states()],
    ['a', 'cancelled', ['skipped: an operator cancelled it']],
  );
});

test('why and the plan show the steps of the dry run', () => {
  const cluster = new Grown('a b', web);
  const steps = cluster.start().map(describeStep);
  const plan = cluster.plan();
  assert.deepEqual(
    plan.blocked.filter(({ reason }) => reason === 'rebalancing').map(({ message }) => message),
    steps,
  );
  for (const subject of [
    { kind: 'service' as const, ids: ['web'] },
    { kind: 'node' as const, ids: ['b'] },
  ]) {
    const answer = askWhy(cluster, subject);
    assert.deepEqual(
      answer?.next.map(({ action }) => action),
      steps,
    );
  }
});

const serviceArb = fc.record({
  replicas: fc.integer({ min: 1, max: 5 }),
  update: fc.constantFrom<NonNullable<Service['update']>[]>(
    {},
    { min_ready_s: 2, max_unavailable: 1 },
    { order: 'stop-first', max_unavailable: 2 },
    { max_surge: 0, max_unavailable: 1 },
  ),
  resources: fc.constantFrom({}, {}, { cpu_millicores: 100 }, { cpu_millicores: 200 }),
  placement: fc.constantFrom<NonNullable<Service['placement']>[]>(
    {},
    {},
    { spread: 'zone' },
    { constraints: ['zone == x'] },
    { preferences: [{ constraint: 'not beside s0', weight: 1 }] },
    { preferences: [{ constraint: 'beside s0', weight: 1 }] },
  ),
  hasData: fc.constantFrom(false, false, false, true),
});
const nodeArb = fc.record({ zone: fc.constantFrom('x', 'y'), cpu: fc.constantFrom(200, 500, 8000) });

test('a rebalance does all its steps within the budgets, no slot returns to a node, and a second run moves nothing', async () => {
  const arbs = [
    fc.array(serviceArb, { minLength: 1, maxLength: 4 }),
    fc.array(nodeArb, { minLength: 1, maxLength: 3 }),
    fc.boolean(),
  ] as const;
  await fc.assert(
    fc.property(...arbs, (specs, nodes, withData) => {
      const cluster = new Grown('first');
      cluster.change('first', { labels: { zone: 'x' }, capacity: { cpu_millicores: 8000 } });
      const services = specs.map(({ hasData, ...more }, at) => {
        const run = { image: 'app:1', volumes: [{ source: `data${at}`, target: '/data', per_slot: true }] };
        return serviceOf(`s${at}`, {
          ...more,
          ...(at === 0 && more.placement.preferences && { placement: {} }),
          ...(hasData && { run, update: {} }),
        });
      });
      cluster.deploy(...services);
      for (const [at, { cpu, zone }] of nodes.entries())
        cluster.addNode(`n${at}`, { api_port: 9102, labels: { zone }, capacity: { cpu_millicores: cpu } });
      cluster.settle();
      const expected = new Map(
        services.flatMap(({ name }) => cluster.instances(name).map(({ slot }) => [`${name}/${slot}`, ['first']])),
      );
      const steps = cluster.start({ withData });
      for (const { service, slot, to } of steps) expected.get(`${service}/${slot}`)?.push(to);
      cluster.settle(500, () => {
        for (const service of services) {
          const { name, replicas = 1, run } = service;
          const { max_surge: surge, order } = updateSettingsOf(service);
          const least =
            run?.volumes && withData
              ? replicas - 1
              : order === 'start-first' || run?.volumes
                ? replicas
                : Math.max(1, replicas - 1);
          assert.ok(cluster.serving(name) >= least, `${name} has ${cluster.serving(name)} serving instances`);
          assert.ok(cluster.instances(name).filter(({ state }) => state !== 'gone').length <= replicas + surge);
        }
      });
      assert.deepEqual(
        cluster.states(),
        steps.map(() => 'done'),
      );
      for (const { node_id: node, service, slot } of services.flatMap(({ name }) => cluster.instances(name))) {
        const visited = expected.get(`${service}/${slot}`) ?? [];
        assert.deepEqual([node, new Set(visited).size], [visited.at(-1), visited.length]);
      }
      assert.deepEqual(cluster.preview({ withData }).steps, []);
      for (const { name, placement, resources, run } of services) {
        const counts = [...cluster.tables.nodes.keys()].map(
          (id) => cluster.instances(name).filter((instance) => instance.node_id === id).length,
        );
        const isFree =
          !services.some((service) => service.placement?.preferences) &&
          Object.keys({ ...placement, ...resources }).length === 0 &&
          (withData || !run?.volumes);
        if (isFree) assert.ok(Math.max(...counts) - Math.min(...counts) <= 1, `${name}: ${counts.join(' ')}`);
      }
    }),
    { numRuns: roundsOf(60) },
  );
});
