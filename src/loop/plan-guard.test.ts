// The planner here only claims its time, so that the tests need none.
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { silentLog } from '#platform/silent-log.ts';
import { SimulatedClock } from '#platform/testing/simulated-clock.ts';
import type { Kills } from './kills.ts';
import { type Input, PlanGuard } from './plan-guard.ts';
import { memoryDisk } from './testing/kills.ts';

interface Costly extends Input {
  costMs: number;
  instances: number;
  /** Costs that again for each other such input. */
  pairMs?: number;
  /** Where it kills the process: in each plan, or in the rest of a pass. */
  kills?: 'plan' | 'pass';
}

function inputOf(name: string, costMs: number, more: Partial<Costly> = {}): Costly {
  return { name, owner: name, instances: 1, record: {}, costMs, ...more };
}

const many = (count: number, costMs: number, owner: string): Costly[] =>
  Array.from({ length: count }, (_, at) => inputOf(`${owner}-${at}`, costMs, { owner }));
const inOwnStacks = (inputs: readonly Costly[]): Costly[] => inputs.map((input) => ({ ...input, owner: input.name }));

class Daemon {
  readonly clock = new SimulatedClock();
  readonly #start = memoryDisk(this.clock);
  #guard: PlanGuard | undefined;
  #nextKills: Promise<Kills> | undefined;
  #claimedMs = 0;
  /** Of a plan without inputs. */
  fixedMs = 0;
  /** The time for which plans have blocked the thread. */
  blockedMs = 0;
  trials = 0;
  kills = 0;
  /** How many of the next passes are killed, whatever their inputs are. */
  doomedPasses = 0;

  #plan(inputs: readonly Costly[]): void {
    const paired = inputs.filter(({ pairMs }) => pairMs).length;
    this.#claimedMs = inputs.reduce((sum, { costMs, pairMs = 0 }) => sum + costMs + pairMs * paired, this.fixedMs);
    if (inputs.some(({ kills }) => kills === 'plan')) this.#kill();
  }

  #kill(): void {
    if (this.#nextKills) return;
    this.kills++;
    this.#nextKills = this.#start();
  }

  readonly #runWithin = <T>(maxMs: number, work: () => T, onTimeout: () => T): T => {
    const result = work();
    this.blockedMs += Math.min(maxMs, this.#claimedMs);
    return this.#claimedMs > maxMs ? onTimeout() : result;
  };

  /** Runs passes, and restarts after each kill, until one succeeds. Returns the names that it has left out. */
  async settle(inputs: readonly Costly[]): Promise<string[]> {
    for (let tries = 0; tries < 20; tries++) {
      if (!this.#guard || this.#nextKills) {
        const kills = await (this.#nextKills ?? this.#start());
        this.#guard = new PlanGuard({ clock: this.clock, log: silentLog, kills, runWithin: this.#runWithin });
        this.#nextKills = undefined;
      }
      const result: { frozen?: string[] | undefined } = {};
      const ended = this.#pass(this.#guard, inputs).catch(() => undefined);
      void ended.then((frozen) => (result.frozen = frozen));
      await this.clock.until(() => 'frozen' in result, 600_000);
      if (result.frozen && !this.#nextKills) return result.frozen;
    }
    return assert.fail('no pass succeeds');
  }

  async #pass(guard: PlanGuard, inputs: readonly Costly[]): Promise<string[]> {
    const plan = (some: readonly Costly[]): void => {
      this.trials++;
      this.#plan(some);
    };
    await guard.examine(inputs, () => ({ plan, instancesOf: ({ instances }) => instances }));
    return guard.pass(inputs, async () => {
      const planned = inputs.filter((input) => guard.whyFrozen(input) === undefined);
      guard.limit('plan', () => this.#plan(planned));
      if (this.doomedPasses-- > 0 || planned.some(({ kills }) => kills === 'pass')) this.#kill();
      return inputs.filter((input) => !planned.includes(input)).map(({ name }) => name);
    });
  }
}

const others = inOwnStacks(many(100, 0.1, 'other'));
const slow = inputOf('slow', Infinity);
const large = { text: 'a'.repeat(70_000) };

test('without a timeout or a kill, no record is examined', async () => {
  const daemon = new Daemon();
  await daemon.settle(others);
  await daemon.settle([...others, inputOf('new', 1)]);
  assert.equal(daemon.trials, 0);
});

test('only the slow record is frozen, also within its stack, until it changes', async () => {
  const daemon = new Daemon();
  const siblings = many(30, 20, 'slow');
  assert.deepEqual(await daemon.settle([...others, slow, ...siblings]), ['slow']);
  assert.deepEqual(await daemon.settle([...others, { ...slow, name: 'fixed', costMs: 200 }, ...siblings]), []);
});

test('a record that becomes slow without a change is found too', async () => {
  const daemon = new Daemon();
  await daemon.settle([...others, { ...slow, costMs: 1 }]);
  assert.deepEqual(await daemon.settle([...others, slow]), ['slow']);
});

test('any number of slow records of a stack cost a bounded time, and freeze none that was planned', async () => {
  const daemon = new Daemon();
  const running = [...others, inputOf('sibling', 1, { owner: 'slow' })];
  await daemon.settle(running);
  const flood = many(1000, Infinity, 'slow');
  assert.equal((await daemon.settle([...running, ...flood])).length, 1000);
  assert.ok(daemon.blockedMs < 15_000, `${daemon.blockedMs} claimed ms`);

  daemon.blockedMs = 0;
  assert.equal((await daemon.settle([...running, ...flood, slow])).length, 1001);
  assert.ok(daemon.blockedMs < 100, `${daemon.blockedMs} claimed ms`);
});

test('of the records of a stack that are only slow together, enough are frozen, and none of another stack', async () => {
  const chain = many(400, 0, 'chain').map((input) => ({ ...input, pairMs: 0.1 }));
  const frozen = await new Daemon().settle([...others, ...chain]);
  assert.deepEqual(
    frozen,
    chain.slice(105).map(({ name }) => name),
  );
});

test('a frozen record gets another try, so a freeze ends with its cause', async () => {
  const daemon = new Daemon();
  await daemon.settle([slow]);
  await daemon.clock.advance(600_000);
  assert.deepEqual(await daemon.settle([slow]), ['slow']);
  const recovered = { ...slow, costMs: 1 };
  assert.deepEqual(await daemon.settle([recovered]), ['slow']);
  await daemon.clock.advance(600_000);
  assert.deepEqual(await daemon.settle([recovered]), []);
});

test('a cluster that is only large gets more time, and nothing is frozen', async () => {
  const stacks = inOwnStacks(many(20, 180, 'large'));
  const replicated = many(10, 500, 'replicated').map((input) => ({ ...input, instances: 1000 }));
  assert.deepEqual(await new Daemon().settle([...stacks, ...replicated]), []);
});

test('a plan that never ends gets no more than 20 seconds', async () => {
  const clock = new SimulatedClock();
  const limits = new Set<number>();
  const runWithin = <T>(maxMs: number, _work: () => T, onTimeout: () => T): T => {
    limits.add(maxMs);
    return onTimeout();
  };
  const guard = new PlanGuard({ clock, log: silentLog, kills: await memoryDisk(clock)(), runWithin });
  for (let tries = 0; tries < 20; tries++) assert.throws(() => guard.limit('plan', () => 0), { code: 'too_large' });
  assert.deepEqual([...limits], [3000, 6000, 12_000, 20_000]);
});

test('a plan that is slow without any record freezes none', async () => {
  const daemon = new Daemon();
  daemon.fixedMs = 8000;
  assert.deepEqual(await daemon.settle(others), []);
});

test('a record that kills the daemon twice is frozen, and no other, until it changes', async () => {
  for (const more of [{ kills: 'plan' }, { kills: 'pass', record: large }] as const) {
    const daemon = new Daemon();
    const running = [...others, inputOf('large', 1, { record: large })];
    await daemon.settle(running);
    assert.deepEqual(await daemon.settle([...running, inputOf('fatal', 1, more)]), ['fatal']);
    assert.equal(daemon.kills, 2);
    assert.deepEqual(await daemon.settle([...running, inputOf('fixed', 1)]), []);
  }
});

test('a kill during the examination of new records counts too', async () => {
  const daemon = new Daemon();
  await daemon.settle([...others, slow]);
  assert.deepEqual(await daemon.settle([...others, inputOf('fatal', 1, { kills: 'plan' })]), ['fatal']);
  assert.equal(daemon.kills, 2);
});

test('kills with another cause freeze no small record, and a large one for five minutes', async () => {
  const daemon = new Daemon();
  const inputs = [...others, inputOf('large', 1, { record: large })];
  daemon.doomedPasses = 10;
  assert.deepEqual(await daemon.settle(inputs), ['large']);
  await daemon.clock.advance(300_000);
  assert.deepEqual(await daemon.settle(inputs), []);
});
