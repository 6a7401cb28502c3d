import assert from 'node:assert/strict';
import { mkdir, mkdtemp, rm, stat } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { test, type TestContext } from 'node:test';
import { assignmentOf } from '#agent/testing/testbed.ts';
import { dayMs } from '#model/core/time.ts';
import fc from '#model/testing/fast-check.ts';
import { roundsOf } from '#model/testing/rounds.ts';
import type { LocalInstance } from '#plan/core/node/local-instance.ts';
import {
  floorTo,
  type HistoryQuery,
  hourMs,
  minuteMs,
  type SeriesSums,
  type Sums,
} from '#plan/explain/usage/history.ts';
import { silentLog } from '#platform/silent-log.ts';
import { SimulatedClock } from '#platform/testing/simulated-clock.ts';
import { HistoryFile } from './history-file.ts';
import { UsageMeter } from './meter.ts';
import { HistoryRecorder } from './recorder.ts';

const startMs = Date.UTC(2026, 11, 1);
const node = { stack: '', service: '', route: '', sums: { minutes: 1, memory_bytes: 100 } };
const of = (service: string, sums: Sums): SeriesSums => ({ stack: service.slice(0, 4), service, route: '', sums });

async function fileOf(t: TestContext, maxBytes?: number) {
  const directory = await mkdtemp(join(tmpdir(), 'history-'));
  const path = join(directory, 'history.db');
  const file = new HistoryFile(path, silentLog, maxBytes);
  t.after(() => file.close().then(() => rm(directory, { recursive: true })));
  const read = (query: Partial<HistoryQuery>) =>
    file.read({ sinceMs: startMs, untilMs: startMs + hourMs, stepMs: minuteMs, ...query });
  return { file, path, read };
}

test('each resolution has the sums of its minutes, even after a restart, and a query gets only what it selects', async (t) => {
  const { file, read } = await fileOf(t);
  for (const minute of [0, 1, 10])
    await file.add(startMs + minute * minuteMs, [
      node,
      of('shop-web', { memory_bytes: 5 }),
      of('blog-web', { requests: 7 }),
    ]);
  await file.close();
  const sumsOf = async (query: Partial<HistoryQuery>) => (await read(query)).points.map(({ sums }) => sums);
  assert.deepEqual(await sumsOf({ stack: 'shop', stepMs: 10 * minuteMs }), [
    { minutes: 2, memory_bytes: 10 },
    { minutes: 1, memory_bytes: 5 },
  ]);
  assert.deepEqual(await sumsOf({ service: '', stepMs: hourMs }), [{ minutes: 3, memory_bytes: 300 }]);
  assert.deepEqual(await sumsOf({ stack: '', stepMs: hourMs }), [{ minutes: 3 }]);
  assert.deepEqual(
    await sumsOf({ service: 'blog-web', stepMs: hourMs }),
    [{ minutes: 3 }],
    'without a stack, only the series have figures',
  );
  const span = { first_ms: startMs, last_ms: startMs + 10 * minuteMs };
  assert.deepEqual((await read({})).series, [
    { ...of('blog-web', { requests: 21 }), ...span },
    { ...of('shop-web', { memory_bytes: 15 }), ...span },
  ]);
});

test('a long range has each step once and the whole sums, even of a large disk, and its reader can stop', async (t) => {
  const { file, read } = await fileOf(t);
  const web = of('shop-web', { running_minutes: 1, memory_bytes: 5 });
  const db = of('shop-db', { running_minutes: 1, memory_bytes: 2 });
  for (let at = 5; at < 30; at++)
    await file.add(startMs + at * minuteMs, [of('', { minutes: 1, disk_used_bytes: 2 ** 52 }), web, db]);
  const { points, series } = await read({ stack: 'shop', untilMs: startMs + 29 * minuteMs });
  assert.deepEqual([points.length, points[0]?.sums], [24, { minutes: 1, running_minutes: 1, memory_bytes: 7 }]);
  const span = { first_ms: startMs + 5 * minuteMs, last_ms: startMs + 28 * minuteMs };
  assert.deepEqual(series[1], { ...web, ...span, sums: { running_minutes: 24, memory_bytes: 120 } });
  assert.equal((await read({ service: '' })).series[0]?.sums.disk_used_bytes, 25 * 2 ** 52);
  const stop = new AbortController();
  const reading = file.read({ sinceMs: startMs, untilMs: startMs + hourMs, stepMs: minuteMs }, stop.signal);
  stop.abort();
  await assert.rejects(reading, { name: 'AbortError' });
});

test('a clock that goes back measures no minute twice, and one that is a year ahead deletes only a few steps', async (t) => {
  const { file, read } = await fileOf(t);
  const minute = [node, of('shop-web', { memory_bytes: 5, restarts: 1 })];
  for (let at = 0; at < 10; at++) await file.add(startMs + at * hourMs, minute);
  await file.add(startMs, minute);
  assert.deepEqual((await read({ stack: 'shop' })).points, [
    { atMs: startMs, sums: { minutes: 1, memory_bytes: 5, restarts: 2 } },
  ]);
  await file.add(startMs + 365 * dayMs, minute);
  assert.equal((await read({ untilMs: startMs + dayMs, stepMs: hourMs })).points.length, 8);
});

test('minutes are kept for two days, tens of minutes for a week, and hours for 30 days', async (t) => {
  const { file, read } = await fileOf(t);
  const found: (number | undefined)[] = [];
  for (const days of [0, 2, 3, 8, 30, 31]) {
    await file.add(startMs + days * dayMs, [node]);
    const { points, stepMs } = await read({});
    found.push(points[0] && stepMs / minuteMs);
  }
  assert.deepEqual(found, [1, 1, 10, 60, 60, undefined]);
});

test('a file that is too small for all services keeps its size and the newest minutes, and responds with coarser steps', async (t) => {
  const maxBytes = 400_000;
  const { file, path, read } = await fileOf(t, maxBytes);
  const minute = [node, ...Array.from({ length: 40 }, (_, at) => of(`shop-${at}`, { memory_bytes: 5 }))];
  for (let at = 0; at < 200; at++) await file.add(startMs + at * minuteMs, minute);
  const first = await read({ stack: 'shop' });
  const last = await read({ sinceMs: startMs + 3 * hourMs, untilMs: startMs + 4 * hourMs });
  assert.deepEqual(
    [first.stepMs, first.points.length, last.stepMs, last.points.length],
    [10 * minuteMs, 6, minuteMs, 20],
  );
  await file.close();
  assert.ok((await stat(path)).size <= maxBytes);
});

test('a range of any age has each minute that was recorded in its steps, also at the edge of a resolution', async (t) => {
  const { file, read } = await fileOf(t);
  // Three hours with a pause. Later minutes then delete their fine steps, a few at a time.
  const recorded = Array.from({ length: 180 }, (_, at) => at + 7).filter((at) => at < 100 || at > 125);
  for (const at of recorded) await file.add(startMs + at * minuteMs, [node]);
  const ranges = fc.record({ first: fc.integer({ min: -20, max: 200 }), length: fc.integer({ min: 1, max: 90 }) });
  const steps = new Set<number>();
  const check = async ({ first, length }: { first: number; length: number }): Promise<void> => {
    const { points, stepMs } = await read({
      sinceMs: startMs + first * minuteMs,
      untilMs: startMs + (first + length) * minuteMs,
    });
    const step = stepMs / minuteMs;
    const expected = recorded.filter((at) => at >= floorTo(first, step) && floorTo(at, step) < first + length);
    assert.equal(
      points.reduce((sum, { sums }) => sum + (sums.minutes ?? 0), 0),
      expected.length,
    );
    steps.add(step);
  };
  await fc.assert(fc.property(ranges, check), { numRuns: roundsOf(20) });
  assert.deepEqual([...steps], [1], 'a young file has all minutes');
  for (const [days, step] of [
    [3, 1],
    [8, 10],
  ] as const)
    for (let at = 0; at < 80 / step; at++) {
      await file.add(startMs + days * dayMs + at * step * minuteMs, [node]);
      if (at % (10 / step) === 0) await fc.assert(fc.property(ranges, check), { numRuns: roundsOf(20) });
    }
  assert.deepEqual(steps, new Set([1, 10, 60]));
});

function instance(startedAt: number, revision = 'r'): LocalInstance {
  const assignment = assignmentOf('web-0', { service: 'web', stack: 'shop', revision });
  const labels = { cluster: 'demo', node: 'node-1', service: 'web', instance: 'web-0', revision };
  const unit = { known: true as const, value: { id: 'unit', labels, state: 'running' as const, startedAt } };
  return { name: 'web/web-0', assignment, origin: 'assigned', unit, memory: {}, outage: 'none' };
}

/** A recorder that starts 20 s into a minute, on a node whose instance uses half a processor. */
function recorderOf(add: HistoryFile['add'], log = silentLog) {
  const clock = new SimulatedClock(startMs + 20_000);
  const now = () => ({ cpuS: clock.monotonic() / 2000, memoryBytes: 5000 });
  const measure = {
    units: async (units: readonly unknown[]) => units.map(now),
    machine: async () => ({ usage: now(), disks: [] }),
  };
  const usage = new UsageMeter({ clock, measure, resources: {} });
  const sidecars = async () => [
    { takeRequests: async () => [{ stack: 'shop', service: 'web', route: '', sums: { requests: 2 } }] },
  ];
  const recorder = new HistoryRecorder({ clock, log, file: { add, close: async () => undefined }, usage, sidecars });
  const follow = (...work: LocalInstance[]): void => {
    for (const part of [usage, recorder]) part.follow({ work, snapshot: { caddy: { table: undefined } } });
  };
  return { clock, follow, recorder };
}

test('the agent writes once at the end of each minute, counts restarts but no rollout, and keeps the last ones when it stops', async () => {
  const written: unknown[] = [];
  const { clock, follow, recorder } = recorderOf(
    async (atMs, series) => void written.push([atMs - startMs, series.at(-1)]),
  );
  for (const startedAt of [1, 1, 2, 3]) follow(instance(startedAt));
  await clock.advance(40_000);
  follow(instance(3, 'next'));
  await clock.advance(60_000);
  follow(instance(4, 'next'));
  await recorder.close();
  await clock.advance(60_000);
  const web = (sums: Sums) => ({ stack: 'shop', service: 'web', route: '', sums });
  assert.deepEqual(written, [
    [0, web({ restarts: 2, requests: 2 })],
    [minuteMs, web({ running_minutes: 1, cpu_millicores: 500, memory_bytes: 5000, restarts: 0, requests: 2 })],
    [2 * minuteMs, web({ restarts: 1 })],
  ]);
});

test('the first minute of an instance counts from its start', async () => {
  const written: unknown[] = [];
  const { clock, follow } = recorderOf(async (_atMs, series) => void written.push(series.at(-1)?.sums));
  follow();
  await clock.advance(70_000);
  follow(instance(clock.now()));
  await clock.advance(30_000);
  assert.partialDeepStrictEqual(written[1], { running_minutes: 0.5, memory_bytes: 2500 });
});

test('a file that cannot be written causes one warning and a gap, and is used again when it can', async (t) => {
  const { file, path, read } = await fileOf(t);
  const warnings: unknown[] = [];
  let open = Promise.resolve();
  const { clock, follow, recorder } = recorderOf((...given) => (open = file.add(...given)), {
    ...silentLog,
    warn: (fields) => void warnings.push(fields),
  });
  await mkdir(path);
  follow(instance(1));
  for (const ms of [40_000, 60_000]) {
    await clock.advance(ms);
    await assert.rejects(open);
  }
  await rm(path, { recursive: true });
  await clock.advance(60_000);
  await Promise.all([open, recorder.close()]);
  assert.deepEqual([warnings.length, (await read({})).points.map(({ atMs }) => atMs - startMs)], [1, [2 * minuteMs]]);
});
