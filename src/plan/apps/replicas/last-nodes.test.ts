// Instances stay on their nodes, and those with a published port or the Docker socket are bound to them.
import assert from 'node:assert/strict';
import { test } from 'node:test';
import type { Node, Run, Service } from '#model/core/generated.ts';
import { timestamp } from '#model/core/time.ts';
import fc from '#model/testing/fast-check.ts';
import { roundsOf } from '#model/testing/rounds.ts';
import { eventsOfAction } from '#plan/loops/cluster/events.ts';
import { ModelCluster, serviceOf } from '#plan/loops/cluster/testing/model-cluster.ts';
import { planRebalance } from '#plan/moves/rebalance/plan.ts';
import { nextOfReboot } from '#plan/reboots/node-step.ts';
import { planReboot } from '#plan/reboots/order.ts';
import { askProblems } from '#plan/explain/testing/ask.ts';

const port: Run = { publish: [{ host_port: 80, port: 80 }] };
const socket: Run = { volumes: [{ source: '/var/run/docker.sock', target: '/socket', read_only: true }] };
const uses = [port, { publish: [{ port: 80 }] }, socket];

/** The service `web` starts on the node `a`, which has other instances too. Then `b` and `c` join, and are empty. */
class Grown extends ModelCluster {
  web: Service;
  readonly events: string[] = [];

  constructor(run: Run, more: Partial<Service> = {}) {
    super();
    this.web = serviceOf('web', { run: { image: 'app:1', ...run }, ...more });
    this.addNode('a', { capacity: { cpu_millicores: 1000 } });
    this.grant('web', 'read:/var/run/docker.sock');
    this.put('service', serviceOf('other', { replicas: 2, placement: { constraints: ['node.id==a'] } }));
    this.change({});
    for (const id of ['b', 'c']) this.addNode(id);
    this.settle();
  }

  override apply(action: Parameters<ModelCluster['apply']>[0]): boolean {
    this.events.push(
      ...eventsOfAction(action, this.tables).flatMap(({ message, reason }) => (reason === 'left_node' ? message : [])),
    );
    return super.apply(action);
  }

  change(fields: Partial<Service>): string {
    this.web = { ...this.web, ...fields };
    this.put('service', this.web);
    return this.nodes();
  }

  update(fields: Partial<Service> = {}): string {
    return this.change({ restart: (this.web.restart ?? 0) + 1, ...fields });
  }

  set(id: string, fields: Partial<Node>): string {
    this.put('node', { ...(this.node(id) ?? assert.fail()), ...fields });
    return this.nodes();
  }

  lose(id: string): string {
    this.die(id);
    this.settle();
    this.pass(31);
    return this.nodes();
  }

  nodes(): string {
    this.settle();
    return this.instances('web')
      .map(({ node_id: id }) => id)
      .sort()
      .join('');
  }

  get blocked(): string | undefined {
    return this.status('web')?.blocked[0]?.message;
  }
}

test('an update keeps an instance on its node in either order, and so do a stop and a scale to 0', () => {
  for (const run of [{}, ...uses])
    for (const order of ['start-first', 'stop-first'] as const) {
      const cluster = new Grown(run, { update: { order } });
      assert.equal(cluster.update(), 'a');
      assert.equal(cluster.status('web')?.rollout?.state, 'complete');
      assert.deepEqual([cluster.change({ stopped: true }), cluster.change({ stopped: false })], ['', 'a']);
      assert.deepEqual([cluster.change({ replicas: 0 }), cluster.change({ replicas: 1 })], ['', 'a']);
      assert.deepEqual(cluster.events, []);
    }
});

test('an instance returns to its node even if its successor has had to wait', () => {
  const cluster = new Grown({}, { update: { order: 'stop-first' }, after: ['other'] });
  cluster.put('service', { ...cluster.web, restart: 1 });
  for (const action of cluster.plan().actions) cluster.apply(action);
  cluster.becomesReady = ({ service }) => service !== 'other';
  for (const instance of cluster.instances('other')) cluster.put('instance', { ...instance, state: 'unhealthy' });
  assert.equal(cluster.nodes(), '');
  cluster.becomesReady = () => true;
  assert.equal(cluster.nodes(), 'a');
});

test('an update that does not fit moves an unbound instance, and leaves a bound one running', () => {
  const large = { resources: { cpu_millicores: 2000 } };
  assert.notEqual(new Grown({}).update(large), 'a');
  for (const run of uses) {
    const cluster = new Grown(run);
    const before = cluster.instances('web');
    cluster.update(large);
    assert.deepEqual(cluster.instances('web'), before);
    assert.match(
      cluster.blocked ?? '',
      /^it stays on node a, because it (publishes ports|uses the Docker socket): a has too little room/,
    );
  }
});

test('a bound instance is updated on a cordoned node, with max_per_node, and in spite of a preference; no rebalance moves it', () => {
  for (const run of uses) {
    const cluster = new Grown(run, {
      placement: { max_per_node: 1, preferences: [{ constraint: 'node.id==b', weight: 50 }] },
    });
    assert.deepEqual(planRebalance(cluster.snapshot(), {}).steps, []);
    assert.deepEqual([cluster.update(), cluster.status('web')?.updated], ['a', 1]);
    cluster.set('a', { intent: 'cordoned' });
    assert.deepEqual([cluster.update(), cluster.status('web')?.updated], ['a', 1]);
  }
});

test('two services on one node swap their published ports', () => {
  const cluster = new Grown(port);
  const second = (run: Run): Service =>
    serviceOf('second', { run: { image: 'app:1', ...run }, placement: { constraints: ['node.id==a'] } });
  const other = { publish: [{ host_port: 81, port: 80 }] };
  cluster.put('service', second(other));
  cluster.settle();
  cluster.put('service', second(port));
  assert.equal(cluster.change({ run: { image: 'app:1', ...other } }), 'a');
  assert.deepEqual([cluster.status('web')?.updated, cluster.status('second')?.updated], [1, 1]);
});

test('a drain, a loss and a constraint move a bound instance, report that once, and bind it to its next node', () => {
  const causes: [(cluster: Grown) => unknown, string][] = [
    [(cluster) => cluster.set('a', { intent: 'draining' }), 'that node was drained'],
    [(cluster) => cluster.lose('a'), 'that node was lost'],
    [(cluster) => cluster.change({ placement: { constraints: ['node.id!=a'] } }), 'its placement excludes that node'],
  ];
  for (const [cause, text] of causes)
    for (const stopped of [false, true]) {
      const cluster = new Grown(port);
      cluster.change({ stopped });
      cause(cluster);
      const next = cluster.change({ stopped: false });
      assert.match(next, /^[bc]$/);
      const notices = (): string[] => {
        return askProblems(cluster).flatMap(({ message, reason }) => (reason === 'left_node' ? message : []));
      };
      assert.ok(
        cluster.events[0]?.startsWith(`slot 0 now publishes ports on ${next}, and no longer on a, because ${text}`),
        cluster.events[0],
      );
      assert.deepEqual(notices(), cluster.events);
      cluster.live('a');
      cluster.set('a', { intent: 'active' });
      assert.equal(cluster.update({ placement: {} }), next);
      cluster.pass(86_400);
      assert.deepEqual([notices(), cluster.events.length], [[], 1]);
    }
});

test('a reboot lists a bound service as down, and leaves it on its node even while that counts as failed', () => {
  const cluster = new Grown(port);
  const request = {
    nodes: [cluster.node('a') ?? assert.fail()],
    isAll: false,
    isUpdate: false,
    systems: undefined,
    voters: [],
    machine: undefined,
  };
  const [step = assert.fail()] = planReboot(cluster.snapshot(), request).steps;
  assert.deepEqual(step.down, ['other', 'web']);
  const reboot = {
    boot_id: 'boot',
    phase: 'draining',
    intent: 'active',
    requested_at: timestamp(cluster.nowMs),
  } as const;
  assert.equal(cluster.set('a', { intent: 'draining', leave_data: true, reboot }), 'a');
  assert.deepEqual(nextOfReboot(cluster.tables, step, true).act, { order: 'ordered' });
  assert.equal(cluster.set('a', { reboot: { ...reboot, phase: 'updating' } }), 'a');
  cluster.set('a', { reboot: { ...reboot, phase: 'ordered' } });
  assert.deepEqual(
    [cluster.lose('a'), cluster.blocked],
    ['a', 'it stays on node a, because it publishes ports: a reboots'],
  );
});

test('an app that has never started binds nothing', () => {
  const cluster = new Grown(port, { replicas: 0 });
  cluster.becomesReady = () => false;
  const first = cluster.change({ replicas: 1 });
  cluster.set(first, { intent: 'cordoned' });
  assert.notEqual(cluster.update(), first);
});

test('no update, stop or start moves a replica of a spread service, whichever slots a scaling has left', async () => {
  const steps = fc.array(
    fc.record({ replicas: fc.integer({ min: 1, max: 3 }), spare: fc.integer({ min: 1, max: 3 }), isIll: fc.boolean() }),
    {
      maxLength: 4,
    },
  );
  await fc.assert(
    fc.property(fc.constantFrom({}, ...uses), steps, (run, changes) => {
      const cluster = new Grown(run);
      for (const { isIll, replicas, spare } of changes) {
        // The slot of an unhealthy instance ends first.
        if (isIll) cluster.put('instance', { ...(cluster.instances('web')[0] ?? assert.fail()), state: 'unhealthy' });
        const nodes = cluster.change({ replicas, update: { order: 'stop-first', max_unavailable: spare } });
        assert.equal(nodes.length, replicas);
        assert.equal(cluster.update(), nodes);
        assert.deepEqual([cluster.change({ stopped: true }), cluster.change({ stopped: false })], ['', nodes]);
      }
      assert.deepEqual(cluster.events, []);
    }),
    { numRuns: roundsOf(50) },
  );
});
