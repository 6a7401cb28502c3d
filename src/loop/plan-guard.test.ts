// The planner here only claims its time, so that the tests need none.
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { silentLog } from '#platform/silent-log.ts';
import { SimulatedClock } from '#platform/testing/simulated-clock.ts';
import { type Input, PlanGuard } from './plan-guard.ts';
import { memoryDisk } from './testing/kills.ts';

interface Costly extends Input {
  costMs: number;
  isFatal?: boolean;
  /** Costs that again for each other such input. */
  pairMs?: number;
}

function inputOf(key: string, costMs: number, more: Partial<Costly> = {}): Costly {
  return { key, version: '1', owner: key, instances: 1, record: {}, costMs, ...more };
}

const many = (count: number, costMs: number, owner: string): Costly[] =>
  Array.from({ length: count }, (_, at) => inputOf(`${owner}-${at}`, costMs, { owner }));

class Daemon {
  readonly clock = new SimulatedClock();
  readonly #start = memoryDisk(this.clock);
  #guard: PlanGuard | undefined;
  #nextKills: ReturnType<ReturnType<typeof memoryDisk>> | undefined;
  #claimedMs = 0;
  /** The time for which plans have blocked the thread. */
  blockedMs = 0;
  kills = 0;

  #plan(inputs: readonly Costly[]): void {
    const paired = inputs.filter(({ pairMs }) => pairMs).length;
    this.#claimedMs = inputs.reduce((sum, { costMs, pairMs = 0 }) => sum + costMs + pairMs * paired, 0);
    if (!inputs.some(({ isFatal }) => isFatal) || this.#nextKills) return;
    this.kills++;
    this.#nextKills = this.#start();
  }

  readonly #runWithin = <T>(maxMs: number, work: () => T, onTimeout: () => T): T => {
    const result = work();
    this.blockedMs += Math.min(maxMs, this.#claimedMs);
    return this.#claimedMs > maxMs ? onTimeout() : result;
  };

  /** Runs passes, and restarts after each kill, until one succeeds. Returns the keys that it has left out. */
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
      await this.clock.until(() => 'frozen' in result);
      if (result.frozen && !this.#nextKills) return result.frozen;
    }
    return assert.fail('no pass succeeds');
  }

  async #pass(guard: PlanGuard, inputs: readonly Costly[]): Promise<string[]> {
    const planAlone = (some: readonly Costly[]): void => this.#plan(some);
    await guard.examine(
      () => inputs,
      () => planAlone,
    );
    return guard.pass(inputs, async (frozen) => {
      guard.limit('plan', () => this.#plan(inputs.filter((input) => !frozen.has(input))));
      return [...frozen.keys()].map(({ key }) => key);
    });
  }
}

const others = many(100, 0.1, 'other');
const slow = inputOf('slow', Infinity);

test('only the slow record is frozen, until it changes', async () => {
  const daemon = new Daemon();
  assert.deepEqual(await daemon.settle([...others, slow]), ['slow']);
  assert.deepEqual(await daemon.settle([...others, { ...slow, version: '2', costMs: 1 }]), []);
});

test('a record that becomes slow without a change is found too', async () => {
  const daemon = new Daemon();
  await daemon.settle([...others, { ...slow, costMs: 1 }]);
  assert.deepEqual(await daemon.settle([...others, slow]), ['slow']);
});

test('further slow records and versions of a stack cost little time', async () => {
  const daemon = new Daemon();
  await daemon.settle([...others, slow]);
  daemon.blockedMs = 0;
  const more = [{ ...slow, version: '2' }, ...many(20, Infinity, 'slow')];
  assert.equal((await daemon.settle([...others, ...more])).length, 21);
  assert.ok(daemon.blockedMs < 1000, `${daemon.blockedMs} claimed ms`);
});

test('of the records of a stack that are only slow together, enough are frozen, and none of another stack', async () => {
  const chain = many(400, 0, 'chain').map((input) => ({ ...input, pairMs: 0.1 }));
  const frozen = await new Daemon().settle([...others, ...chain]);
  assert.deepEqual(
    frozen,
    chain.slice(100).map(({ key }) => key),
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
  const large = many(50, 200, 'large').map((input) => ({ ...input, owner: input.key }));
  assert.deepEqual(await new Daemon().settle(large), []);
});

test('a large record that kills the daemon twice is frozen, and a small one after it has done so alone', async () => {
  for (const [record, kills] of [
    [{ text: 'a'.repeat(20_000) }, 2],
    [{}, 3],
  ] as const) {
    const daemon = new Daemon();
    const fatal = inputOf('fatal', 1, { isFatal: true, record });
    assert.deepEqual(await daemon.settle([...others, fatal]), ['fatal']);
    assert.equal(daemon.kills, kills);
    assert.deepEqual(await daemon.settle([...others, { ...fatal, version: '2', isFatal: false }]), []);
  }
});
