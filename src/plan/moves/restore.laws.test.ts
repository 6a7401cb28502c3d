// The laws of restores, with machines that are off, cut off or without their agent, and plans that are applied in part.
import assert from 'node:assert/strict';
import { test } from 'node:test';
import fc from '#model/testing/fast-check.ts';
import { roundsOf } from '#model/testing/rounds.ts';
import { hasEnded, isBeforeSwitch } from '#plan/volumes/move-record.ts';
import { recovering, RestoringCluster, withData } from '#plan/moves/testing/restoring-cluster.ts';

const nodeIds = ['n0', 'n1', 'n2'];
const services = [withData('db', recovering), withData('cron', { disconnect: recovering.disconnect })];
/** `stop_after_s`, the drain and the stop timeout. */
const stopsAfterMs = 100_000;

/** off: nothing runs. cut: the agent stops its apps in time. dead: the apps run on, and the machine answers. */
type Fault = 'off' | 'cut' | 'dead';

/** The cluster, with what really runs on each machine, and what its disk has. */
class Site {
  readonly cluster = new RestoringCluster(services);
  readonly faults = new Map<string, { fault: Fault; sinceMs: number }>();
  /** Node → its running instances, and the number of its copy of the volume. */
  readonly running = new Map<string, string[]>();
  readonly copies = new Map([['n0', 0]]);
  readonly outdated = new Set<string>();
  /** The copy that a switch has made current; undefined until its commit is done. */
  current: number | undefined = 0;
  fails = false;
  #count = 0;

  constructor() {
    this.cluster.ends = ({ node_id: node, step }) => {
      if (step === 'mark') this.outdated.add(node);
      if (step !== 'commit') return step === 'prepare' && this.fails ? 'failed' : 'done';
      // An agent follows the orders of a volume in their order.
      if (this.cluster.orders().some((order) => order.node_id === node && order.step === 'mark' && !order.status))
        return undefined;
      this.copies.set(node, (this.current = ++this.#count));
      this.outdated.delete(node);
      return 'done';
    };
    this.agents();
  }

  act(skip: number): void {
    const { cluster } = this;
    for (const [at, action] of cluster.plan().actions.entries()) {
      const isSwitch = action.writes.some(
        ({ record }) => record && 'task' in record && 'step' in record && record.step === 'commit',
      );
      if ((skip >> at) % 2 === 0 && cluster.apply(action) && isSwitch) this.current = undefined;
      this.check();
    }
  }

  agents(): void {
    this.#startApps();
    this.check();
    this.cluster.runAgents();
  }

  #startApps(): void {
    const assigned = services
      .flatMap(({ name }) => this.cluster.assignments(name))
      .filter(({ desired }) => desired === 'running');
    for (const id of nodeIds.filter((id) => !this.faults.has(id)))
      this.running.set(
        id,
        assigned.flatMap((assignment) => (assignment.node_id === id ? assignment.instance_id : [])),
      );
  }

  pass(seconds: number): void {
    const { cluster } = this;
    cluster.pass(seconds);
    for (const [id, { fault, sinceMs }] of this.faults) {
      cluster.silentForMs.set(id, fault === 'dead' ? 'answers' : cluster.monotonicMs - sinceMs);
      if (fault === 'cut' && cluster.monotonicMs - sinceMs >= stopsAfterMs) this.running.delete(id);
    }
  }

  fail(id: string, fault: Fault): void {
    if (this.faults.has(id)) return;
    this.faults.set(id, { fault, sinceMs: this.cluster.monotonicMs });
    this.cluster.die(id);
    if (fault === 'off') this.running.delete(id);
  }

  repair(id: string): void {
    if (!this.faults.delete(id)) return;
    this.cluster.silentForMs.delete(id);
    this.cluster.live(id);
  }

  /**
   * Only the current copy is ever written: so there are never two, and no write goes to a copy that a restore has
   * replaced.
   */
  check(): void {
    for (const [id, instances] of this.running)
      if (instances.length > 0)
        assert.ok(this.current !== undefined && this.copies.get(id) === this.current, `${instances.join()} on ${id}`);
  }
}

const node = fc.constantFrom(...nodeIds);
/** Mostly the node with the data. */
const victim = fc.option(node, { freq: 2, nil: undefined });
const stepArb = fc.oneof(
  {
    weight: 8,
    arbitrary: fc.record({
      do: fc.constant('round' as const),
      skip: fc.oneof(fc.constant(0), fc.nat(255)),
      agents: fc.boolean(),
    }),
  },
  {
    weight: 4,
    arbitrary: fc.record({ do: fc.constant('pass' as const), seconds: fc.constantFrom(1, 20, 35, 70, 200) }),
  },
  { weight: 2, arbitrary: fc.record({ do: fc.constantFrom<Fault[]>('off', 'cut', 'dead'), node: victim }) },
  { weight: 1, arbitrary: fc.record({ do: fc.constant('repair' as const), node }) },
  { weight: 2, arbitrary: fc.record({ do: fc.constant('restore' as const), node: victim }) },
  {
    weight: 1,
    arbitrary: fc.record({ do: fc.constantFrom('cancel' as const, 'damage' as const, 'new leader' as const) }),
  },
);

function take(site: Site, step: typeof stepArb extends fc.Arbitrary<infer Step> ? Step : never): void {
  const { cluster } = site;
  const home = cluster.homeOf() ?? assert.fail('db has no volume record');
  const last = cluster.moves().at(-1);
  switch (step.do) {
    case 'round':
      site.act(step.skip);
      return step.agents ? site.agents() : undefined;
    case 'pass':
      return site.pass(step.seconds);
    case 'repair':
      return site.repair(step.node);
    case 'restore':
      return void cluster.restore({ to: step.node, is_source_off: site.faults.get(home)?.fault === 'off' });
    case 'cancel':
      return last && isBeforeSwitch(last) ? cluster.cancel() : undefined;
    case 'damage':
      return void (site.fails = !site.fails);
    case 'new leader':
      cluster.silentForMs.clear();
      return void (cluster.leaderSinceMs = cluster.monotonicMs);
    default:
      return site.fail(step.node ?? home, step.do);
  }
}

test('whatever fails, apps write only to the current copy; in the end they run, and every other copy is outdated', async () => {
  const seen = new Set<string>();
  await fc.assert(
    fc.property(fc.array(stepArb, { minLength: 30, maxLength: 70 }), (steps) => {
      const site = new Site();
      const { cluster } = site;
      for (const step of steps) take(site, step);
      for (const id of nodeIds) site.repair(id);
      site.fails = false;
      for (let round = 0; round < 14; round++) take(site, { do: 'round', skip: 0, agents: true });
      const home = cluster.homeOf();
      assert.deepEqual([cluster.placesOf('db'), cluster.placesOf('cron'), cluster.orders()], [[home], [home], []]);
      assert.ok(cluster.moves().every(hasEnded));
      for (const id of site.copies.keys()) assert.equal(site.outdated.has(id), id !== home, id);
      for (const { phase, trigger } of cluster.moves()) seen.add(`${trigger} ${phase}`);
    }),
    { numRuns: roundsOf(100) },
  );
  for (const end of ['operator done', 'operator failed', 'operator cancelled', 'recover done', 'recover cancelled'])
    assert.ok(seen.has(end), end);
});
