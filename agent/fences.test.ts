import assert from 'node:assert/strict';
import { test } from 'node:test';
import { keyOf } from '#model/core/keys.ts';
import { formatVersion } from '#model/store/format.ts';
import { type Bed, cluster, withBed } from './testing/testbed.ts';

/** `stop_after_s`, the drain and the stop timeout. */
const fenceS = 60 + 20 + 10;

/** Starts an agent and `web-0`, and returns when the deadlines are due, by their names. */
async function start(bed: Bed, format = formatVersion): Promise<Map<string, number>> {
  const dueMs = new Map<string, number>();
  bed.fenceDeadlines = {
    arm: async (name, afterMs) => void dueMs.set(name, bed.clock.monotonic() + afterMs),
    disarm: async (name) => void dueMs.delete(name),
    list: () => [...dueMs.keys()],
  };
  await bed.cluster('node-1');
  const meta = keyOf(cluster, 'cluster');
  await bed.put(meta, { ...(await bed.read<object>(meta)), format });
  bed.run();
  await bed.assign('web-0', { stop_after_s: 60 });
  await bed.assign('web-1', { slot: 1 });
  await bed.untilState('web-0', 'ready');
  return dueMs;
}

function leftS(bed: Bed, dueMs: ReadonlyMap<string, number>): number {
  assert.equal(dueMs.size, 1);
  return (Math.min(...dueMs.values()) - bed.clock.monotonic()) / 1000;
}

async function setStopAfter(bed: Bed, seconds: number | undefined): Promise<void> {
  const key = keyOf(cluster, 'assignment', 'node-1', 'web', 'web-0');
  await bed.put(key, { ...(await bed.read<object>(key)), stop_after_s: seconds });
  await bed.clock.advance(15_000);
}

test('only an instance with stop_after_s has a fence, which follows that setting and is reported', () =>
  withBed(async (bed) => {
    const dueMs = await start(bed);
    await bed.clock.advance(300_000);
    assert.ok(leftS(bed, dueMs) > fenceS - 6 && leftS(bed, dueMs) <= fenceS);
    assert.equal((await bed.instance('web-0'))?.fence_s, fenceS);
    assert.equal((await bed.instance('web-1'))?.fence_s, undefined);

    await setStopAfter(bed, undefined);
    assert.equal(dueMs.size, 0);
    assert.equal((await bed.instance('web-0'))?.fence_s, undefined);

    await setStopAfter(bed, 120);
    assert.equal((await bed.instance('web-0'))?.fence_s, fenceS + 60);
    await bed.desire('web-0', 'draining');
    await bed.untilState('web-0', 'gone');
    await bed.delete(keyOf(cluster, 'assignment', 'node-1', 'web', 'web-0'));
    await bed.clock.advance(15_000);
    assert.equal(dueMs.size, 0);
  }));

test('while an upgrade may roll back to an agent that renews no fence, there is none', () =>
  withBed(async (bed) => {
    const dueMs = await start(bed, 3);
    await bed.clock.advance(15_000);
    assert.equal(dueMs.size, 0);
  }));

test('the next agent renews a fence, even while Docker is down', () =>
  withBed(async (bed) => {
    const dueMs = await start(bed);
    bed.runs.at(-1)?.life.end();
    bed.host.docker.up = false;
    await bed.clock.advance(10_000);
    bed.run();
    await bed.clock.advance(300_000);
    assert.ok(leftS(bed, dueMs) > fenceS - 6);
    assert.equal((await bed.instance('web-0'))?.fence_s, fenceS);
  }));

test('an agent without the store renews no fence', () =>
  withBed(async (bed) => {
    const dueMs = await start(bed);
    bed.runs.at(-1)?.client.setPartition('silent');
    await bed.clock.advance(1000 * fenceS);
    assert.ok(leftS(bed, dueMs) <= 0);
  }));

test('a container does not start if its fence cannot be armed', () =>
  withBed(async (bed) => {
    await start(bed);
    assert.ok(bed.fenceDeadlines);
    bed.fenceDeadlines.arm = () => Promise.reject(new Error('systemd hangs'));
    await bed.assign('web-2', { slot: 2, stop_after_s: 60 });
    await bed.clock.advance(60_000);
    assert.ok(bed.units().includes('web-2 created'), bed.units().join());
  }));

test('a fence that cannot be armed keeps no other one from being renewed', () =>
  withBed(async (bed) => {
    const dueMs = await start(bed);
    await bed.assign('web-2', { slot: 2, stop_after_s: 60 });
    await bed.untilState('web-2', 'ready');
    assert.ok(bed.fenceDeadlines);
    const { arm } = bed.fenceDeadlines;
    bed.fenceDeadlines.arm = (name, ...rest) =>
      name.includes('web-0') ? Promise.reject(new Error('its watcher does not start')) : arm(name, ...rest);

    await bed.clock.advance(1000 * fenceS);
    for (const name of dueMs.keys()) if (name.includes('web-0')) dueMs.delete(name);
    assert.ok(leftS(bed, dueMs) > fenceS - 6);
  }));
