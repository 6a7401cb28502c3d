// Restores and lost machines in the simulation, with the laws of the data.
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { hasEnded } from '#plan/volumes/move-record.ts';
import { homeOfNotes, isolate, pruneVolumes, restoreOperations } from './operations/restores.ts';
import { Draw, type Scene } from './operations/scene.ts';
import { simulate } from './simulation.ts';

const downMs = 180_000;

/** The agent with the data ends for a while, and its containers run on. Returns how many restores have begun. */
async function withDeadAgent(isIsolated: boolean): Promise<number> {
  const moves = new Set<string>();
  let isDone = false;
  const law = (scene: Scene): string[] => {
    for (const { key } of scene.history.records('move')) moves.add(key);
    const home = homeOfNotes(scene) ?? assert.fail('notes has no data');
    if (!isDone) {
      home.staysDown = true;
      home.run?.life.end();
      if (isIsolated) isolate(scene, home, downMs);
      scene.world.clock.after(downMs, () => {
        home.staysDown = false;
        scene.world.startAgent(home);
      });
    }
    isDone = true;
    return [];
  };
  await simulate({ seed: 1, steps: 20, only: [], law });
  return moves.size;
}

test('a machine that answers is not recovered, although its agent is dead', async () => {
  assert.equal(await withDeadAgent(false), 0);
});

test('a dead agent on a machine that is also cut off is the known limit of recover: it breaks the law of one copy', async () => {
  await assert.rejects(withDeadAgent(true), /write to different copies of notes/);
});

test('with restores and lost machines among all faults, restores and recoveries complete, and both laws hold', async () => {
  const ends = new Set<string>();
  const law = (scene: Scene): string[] => {
    const moves = [...scene.history.records('move')].flatMap(({ record }) => (record.restore ? record : []));
    for (const { phase, trigger } of moves) ends.add(`${trigger} ${phase}`);
    const draw = new Draw(scene.world.random);
    if (!scene.world.isCalm && moves.every(hasEnded) && draw.chance(0.4))
      void draw.of(restoreOperations)?.run(scene, draw);
    return [];
  };
  const isComplete = (): boolean => ends.isSupersetOf(new Set(['operator done', 'recover done']));
  for (let seed = 1; seed <= 8 && !isComplete(); seed++) await simulate({ seed, steps: 60, law });
  assert.ok(isComplete(), [...ends].join());
});

/** All nodes lose their volumes, once. Returns the services that have waited for their data. */
async function withDeletedVolumes(findsAnyCopy: boolean): Promise<string[]> {
  const waited = new Set<string>();
  let isDone = false;
  const law = (scene: Scene): string[] => {
    scene.world.data.findsAnyCopy = findsAnyCopy;
    if (!isDone) for (const node of scene.world.nodes) pruneVolumes(scene, node);
    isDone = true;
    for (const { record } of scene.history.records('instance'))
      if (record.reason_code === 'copy_missing') waited.add(record.service);
    return [];
  };
  await simulate({ seed: 1, steps: 8, only: [], law });
  return [...waited].sort();
}

test('services whose volumes are deleted wait, and run again after a restore or an empty start', async () => {
  assert.deepEqual(await withDeletedVolumes(false), ['db', 'notes']);
});

test('an agent that takes a new volume for the deleted one breaks the law of acknowledged writes', async () => {
  await assert.rejects(withDeletedVolumes(true), /lacks acknowledged writes/);
});
