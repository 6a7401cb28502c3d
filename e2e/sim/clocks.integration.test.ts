// Clocks that are wrong for a while: nothing is deleted for it, and all continues soon after the correction.
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { keyOf } from '#model/core/keys.ts';
import { dayMs, parseTimestamp } from '#model/core/time.ts';
import { clusterId, type World } from '#e2e/sim/world/world.ts';
import { missing } from './converged.ts';
import { setClocks } from './operations/clocks.ts';
import type { Scene } from './operations/scene.ts';
import { simulatePlay } from './play.ts';

const minuteMs = 60_000;
const places = {
  'each machine': (world: World) => [...world.controllers, ...world.nodes],
  'the controllers': (world: World) => world.controllers,
  'the nodes': (world: World) => world.nodes,
};

async function play(scene: Scene, place: keyof typeof places, errorMs: number): Promise<void> {
  const { history, operator, world } = scene;
  const { clock } = world;
  const backups = () => history.record('backup', keyOf(clusterId, 'backup', 'notes', '0'))?.snapshots ?? [];
  const rolloutOfIam = () => history.record('service-status', keyOf(clusterId, 'service-status', 'iam'))?.rollout;
  const addresses = () => [...history.records('service-address')].map(({ key }) => key).sort();

  const notes = operator.services.get('notes') ?? assert.fail('no notes');
  await operator.put({ ...notes, backup: { schedule: '*/2 * * * *', keep: { last: 2 } } });
  await operator.deleteService('edge');
  await clock.sleep(5 * minuteMs);
  await operator.newRevision('iam', 'example/app:2');
  await clock.sleep(2000);
  const before = { backups: backups(), addresses: addresses(), rollout: rolloutOfIam() };
  assert.equal(before.rollout?.state, 'progressing');

  setClocks(world, places[place](world), errorMs);
  await clock.sleep(100_000);
  assert.ok(backups().length >= 2, 'fewer backups are left than the retention keeps');
  // An error of up to an hour is trusted, so new backups replace the old ones as usual.
  if (place !== 'the nodes' && Math.abs(errorMs) > 60 * minuteMs) {
    const kept = new Set(backups().map(({ id }) => id));
    assert.deepEqual(
      before.backups.filter(({ id }) => !kept.has(id)),
      [],
      'backups were deleted',
    );
  }
  assert.deepEqual(addresses(), before.addresses);

  setClocks(world, places[place](world), 0);
  const correctedMs = clock.now();
  const isSinceCorrection = (at = ''): boolean => {
    const atMs = parseTimestamp(at) ?? 0;
    return atMs > correctedMs && atMs <= clock.now();
  };
  await clock.sleep(5 * minuteMs);
  assert.ok(isSinceCorrection(backups()[0]?.at), `the newest backup is of ${backups()[0]?.at}`);
  const runs = [...history.records('job-run')].map(({ record }) => record);
  assert.ok(
    runs.some((run) => run.service === 'tick' && isSinceCorrection(run.created_at)),
    'tick has not run',
  );
  assert.deepEqual([rolloutOfIam()?.state, rolloutOfIam()?.revision], ['complete', before.rollout.revision]);
  // Jobs and backups run all the time here.
  assert.deepEqual(
    missing(scene).filter((difference) => !/\btick\b|its (backup|verify) runs/.test(difference)),
    [],
  );
  await operator.put(notes);
}

for (const place of Object.keys(places) as (keyof typeof places)[])
  for (const days of [70, -365])
    test(`the cluster recovers after the clocks of ${place} were off by ${days} days`, () =>
      simulatePlay((scene) => play(scene, place, days * dayMs), 60));

test('the cluster recovers after all clocks were 20 minutes ahead', () =>
  simulatePlay((scene) => play(scene, 'each machine', 20 * minuteMs), 60));
