// Runs a scripted test beside the laws of the simulation, without random operations.
import assert from 'node:assert/strict';
import type { Scene } from './operations/scene.ts';
import { simulate } from './simulation.ts';

/** Rejects if `play` fails, breaks a law, or needs more than `steps` steps. */
export async function simulatePlay(play: (scene: Scene) => Promise<void>, steps: number): Promise<void> {
  let outcome: string | undefined;
  const law = (scene: Scene): string[] => {
    if (outcome === undefined)
      void play(scene).then(
        () => (outcome = 'done'),
        (error: unknown) => (outcome = String(error)),
      );
    outcome ??= 'running';
    return outcome === 'running' || outcome === 'done' ? [] : [outcome];
  };
  await simulate({ seed: 1, steps, only: [], law });
  assert.equal(outcome, 'done');
}
