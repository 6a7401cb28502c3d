import assert from 'node:assert/strict';
import { test } from 'node:test';
import { setImmediate } from 'node:timers/promises';
import { volumeAt } from '#model/volumes/slot-volumes.ts';
import type { LocalInstance } from '#plan/core/node/local-instance.ts';
import type { VolumeStore } from '#platform/ports.ts';
import { silentLog } from '#platform/silent-log.ts';
import { SimulatedClock } from '#platform/testing/simulated-clock.ts';
import { WrittenVolumes } from './written-volumes.ts';

const volume = volumeAt('shop_db', '/data');
const instanceWith = (unit: object | undefined): LocalInstance =>
  ({
    name: 'db/db-0',
    origin: 'assigned',
    assignment: { desired: 'draining', slot: 0, run: { image_volumes: 'shop_db' } },
    unit: { known: true, value: unit },
    memory: {},
  }) as LocalInstance;

test('the end of an instance is reported only after a check that began after it, and has succeeded', async () => {
  let check = Promise.withResolvers<string[]>();
  let passes = 0;
  const store = { withData: () => (check = Promise.withResolvers()).promise } as Partial<VolumeStore> as VolumeStore;
  const volumes = new WrittenVolumes({ store, clock: new SimulatedClock(), log: silentLog, onFound: () => passes++ });
  const running = instanceWith({ state: 'running', imageVolumes: [volume] });
  const removed = instanceWith(undefined);
  assert.deepEqual([volumes.follow([running]), volumes.follow([removed])], [[running], []]);
  check.resolve([]);
  await setImmediate();
  assert.deepEqual([passes, volumes.follow([removed])], [1, []]);
  check.reject(new Error('no response'));
  await setImmediate();
  assert.deepEqual(volumes.follow([removed]), []);
  check.resolve([volume]);
  await setImmediate();
  assert.deepEqual([passes, volumes.follow([removed]), volumes.found.get(removed.name)], [2, [removed], [volume]]);
});
