// Moves in the simulation: seeds in which moves complete and fail, and a deliberate fault for each law of the data.
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { keyOf } from '#model/core/keys.ts';
import { hasEnded } from '#plan/volumes/move-record.ts';
import { moveOperations, requestMove } from './operations/moves.ts';
import { Draw, type Scene } from './operations/scene.ts';
import { simulate } from './simulation.ts';
import { clusterId } from '#e2e/sim/world/world.ts';

/** A run in which only this happens, once the database has written. */
function runWith(act: (scene: Scene, home: string, other: string) => Promise<unknown>): ReturnType<typeof simulate> {
  let acting: Promise<unknown> | undefined;
  const law = (scene: Scene): string[] => {
    const home =
      scene.history.record('volume', keyOf(clusterId, 'volume', 'db', '0'))?.node_id ?? assert.fail('db has no data');
    acting ??= act(scene, home, home === 'node-4' ? 'node-3' : 'node-4');
    return [];
  };
  return simulate({ seed: 1, steps: 12, only: [], law });
}

test('a move whose last pass copies nothing breaks the law of acknowledged writes', async () => {
  const run = runWith((scene, _, other) => {
    scene.world.data.skipsLastPass = true;
    return requestMove(scene, 0, other);
  });
  await assert.rejects(run, /db-0-\w+ on node-\d lacks acknowledged writes to db-data/);
});

test('a switch without a stop of the old instance breaks the law of one copy', async () => {
  const run = runWith(async ({ history, machines, operator, world }, home, other) => {
    const key = keyOf(clusterId, 'volume', 'db', '0');
    machines.cut(world.node(home), 'silent', 600_000);
    await operator.write(key, { ...history.record('volume', key), node_id: other, copies: undefined });
  });
  await assert.rejects(run, /write to different copies of db-data/);
});

test('with one move after the other among all faults, both laws hold', async () => {
  let done = 0;
  const law = (scene: Scene): string[] => {
    const moves = [...scene.history.records('move')].map(({ record }) => record);
    done = moves.filter(({ phase, restore }) => phase === 'done' && !restore).length;
    if (!scene.world.isCalm && moves.every(hasEnded)) void moveOperations[0]?.run(scene, new Draw(scene.world.random));
    return [];
  };
  await simulate({ seed: 1, law });
  assert.ok(done >= 3, `only ${done} moves were completed`);
});
