import assert from 'node:assert/strict';
import { test } from 'node:test';
import { silentLog } from '#platform/silent-log.ts';
import { seededRandom } from '#platform/testing/seeded-random.ts';
import { SimulatedClock } from '#platform/testing/simulated-clock.ts';
import { watchMembers } from './watch-members.ts';

test('a member that is down is reported once, until it is back; an unreachable majority changes nothing', async (t) => {
  const clock = new SimulatedClock();
  let down: string[] = [];
  const voters = async () => ['a', 'b', 'c'].map((host) => ({ hosts: [host], isHealthy: !down.includes(host) }));
  const reports: string[][] = [];
  const ports = { clock, random: seededRandom(1), log: silentLog, inspector: { voters } };
  const watch = watchMembers(ports, () => reports.push(watch.down()));
  t.after(() => watch.cancel());

  for (down of [[], ['b'], ['a', 'b', 'c'], []]) await clock.advance(60_000);

  assert.deepEqual(reports, [['b'], []]);
});
