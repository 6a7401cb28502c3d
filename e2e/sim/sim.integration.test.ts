// Runs fixed seeds, so that a change is not blamed for an older fault. `make soak-sim` draws new ones: add each that
// fails here.
import type { Scene } from './operations/scene.ts';
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { fewest, shrink } from './shrink.ts';
import { simulate, SimulationFailure, type SimulationResult } from './simulation.ts';

const seeds = [3, 4, 972_527_185] as const;

const runs = new Map<number, Promise<SimulationResult>>();

/** The first run of a seed, shared by several tests. */
function firstRun(seed: number): Promise<SimulationResult> {
  const run = runs.get(seed) ?? simulate({ seed });
  runs.set(seed, run);
  return run;
}

for (const seed of seeds) {
  test(`seed ${seed}: all laws hold and the cluster converges`, async () => {
    await firstRun(seed);
  });
}

for (const [what, seed, only] of [
  ['the deletion of a process with a grant', 343_160_706, [34]],
  ['a requested backup of missing data', 343_160_711, [25, 32]],
  ['a second restore before the app has started', 1_380_529_923, [13, 18, 19]],
] as const)
  test(`the cluster converges after ${what}`, async () => {
    await simulate({ seed, steps: 40, only: [...only] });
  });

test('the same seed produces the same trace, and another seed a different one', async () => {
  const [seed, other] = seeds;
  const { digest } = await firstRun(seed);
  assert.equal((await simulate({ seed })).digest, digest);
  assert.notEqual((await firstRun(other)).digest, digest);
});

test('the simulation reduces a failure to the steps that cause it, in few runs', async () => {
  const all = Array.from({ length: 40 }, (_, at) => at + 1);
  let runCount = 0;
  const found = await fewest(all, (some) => {
    runCount++;
    return Promise.resolve(some.includes(4) && some.includes(17));
  });
  assert.deepEqual(found, [4, 17]);
  assert.ok(runCount <= 80, `${runCount} runs`);
  assert.deepEqual(
    await fewest(all, () => Promise.resolve(false)),
    all,
    'a failure that needs all steps is not reduced',
  );
});

test('the simulation reduces a failure to one step and prints the command to repeat it', async () => {
  const law = ({ world }: Scene): string[] => (world.nodes.some(({ off }) => off) ? ['a machine has no power'] : []);
  // The seeds that turn off a machine early depend on all operations, so search for one. A failure in the first step
  // has nothing to reduce.
  const untilCalm = (scene: Scene): string[] => (scene.world.isCalm ? ['no machine was turned off'] : law(scene));
  let seed = 1;
  for (; seed <= 60; seed++) {
    const { failure } = (await simulate({ seed, steps: 8, law: untilCalm }).catch(
      (thrown: unknown) => thrown,
    )) as SimulationFailure;
    if (failure.begun > 1 && failure.what.includes('a machine has no power')) break;
  }
  const found = await simulate({ seed, steps: 8, law }).catch((thrown: unknown) => thrown);
  assert.ok(found instanceof SimulationFailure, 'no seed turned off a machine');
  const { message, failure } = await shrink(found);
  assert.equal(failure.done.length, 1, failure.done.join('\n'));
  assert.match(failure.done[0] ?? '', /power|reinstalled/);
  assert.match(message, new RegExp(`--seed ${failure.options.seed} --steps \\d+ --only \\d+$`));
});
