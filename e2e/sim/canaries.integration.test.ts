// Canaries among the faults of the simulation.
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { advanceCanary } from './operations/rollouts.ts';
import { Draw, type Scene } from './operations/scene.ts';
import { simulate } from './simulation.ts';

test('with one canary after the other among all faults, the laws hold and the cluster converges', async () => {
  let waits = 0;
  const law = (scene: Scene): string[] => {
    if (!scene.world.isCalm && advanceCanary(scene, new Draw(scene.world.random), 'web')) waits++;
    return [];
  };
  await simulate({ seed: 1, steps: 30, law });
  assert.ok(waits >= 3, `a canary waited during only ${waits} steps`);
});
