// Rebalances in the simulation, with the real agents and controllers.
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { isOpen, type RebalanceStep } from '#plan/volumes/rebalance-step.ts';
import { plannedSteps, requestRebalance, stepsOf } from './operations/rebalance.ts';
import type { Scene } from './operations/scene.ts';
import { simulate } from './simulation.ts';

test('after drains, a rebalance with data survives the end of its leader, and a second one moves nothing', async () => {
  let phase = 0;
  let last: Scene | undefined;
  const law = (scene: Scene): string[] => {
    const { history, operator, world } = (last = scene);
    const drained = world.nodes.slice(2).map(({ id }) => id);
    const isEmpty = [...history.records('instance')].every(
      ({ record }) => !record.slot || !drained.includes(record.node_id),
    );
    if (phase === 0) for (const id of drained) void operator.setIntent(id, 'draining');
    else if (phase === 5 && isEmpty) for (const id of drained) void operator.setIntent(id, 'active');
    else if (phase === 5) return [];
    else if (phase === 8) {
      void requestRebalance(scene, true);
      world.clock.after(1000, () => world.controllers.find(({ name }) => name === history.leader())?.run?.life.end());
    }
    phase++;
    return [];
  };
  await simulate({ seed: 1, steps: 24, only: [], law });
  const steps = stepsOf(last?.history ?? assert.fail());
  assert.ok(steps.length >= 3, `only ${steps.length} steps`);
  assert.deepEqual(
    steps.filter(({ state }) => state !== 'done'),
    [],
  );
  assert.deepEqual(plannedSteps(last ?? assert.fail(), true), []);
});

test('with one rebalance after the other among all faults, all laws hold', async () => {
  const done = new Set<string>();
  const law = (scene: Scene): string[] => {
    const steps: RebalanceStep[] = stepsOf(scene.history);
    for (const { instance_id: instance, move_id: move, state } of steps)
      if (state === 'done') done.add(instance ?? move ?? '');
    if (!scene.world.isCalm && !steps.some(isOpen)) void requestRebalance(scene, true);
    return [];
  };
  await simulate({ seed: 2, law });
  assert.ok(done.size >= 1, 'no step was done');
});
