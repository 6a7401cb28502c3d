import assert from 'node:assert/strict';
import { existsSync } from 'node:fs';
import { join } from 'node:path';
import { test } from 'node:test';
import { type Group, groupsOf, nextGroup, shared } from './groups.ts';

const heavy = ['mesh-agent/a.heavy.real.test.ts', 'mesh-agent/b.heavy.real.test.ts'];
const failovers = ['e2e/machines/b.failover.real.test.ts', 'e2e/machines/c.failover.real.test.ts'];
const group = (...files: string[]): Group[] =>
  groupsOf(files, (file) => (file.includes('hiding') ? 'continueAfterExceptions(log)' : ''));
const filesOf = (...files: string[]): string[][] => group(...files).map((group) => group.files);

test('unit tests of a folder share a process', () => {
  const files = ['agent/a.test.ts', 'agent/store/b.test.ts'];
  assert.deepEqual(filesOf(...files), [files]);
});

for (const files of [
  ['agent/a.real.test.ts', 'agent/b.real.test.ts'],
  ['agent/hiding.test.ts', 'agent/z.test.ts'],
  ['e2e/scenarios/a.test.ts', 'e2e/scenarios/b.test.ts'],
  ['controller/a.integration.test.ts', 'controller/b.test.ts'],
]) {
  test(`${files.join(' and ')} each get a process`, () => {
    assert.deepEqual(filesOf(...files), [files.slice(0, 1), files.slice(1)]);
  });
}

test('integration tests that never wait share a process in the background', () => {
  const files = ['e2e/sim/a.integration.test.ts', 'e2e/sim/b.test.ts'];
  assert.deepEqual(
    group(...files).map(({ files, isBackground }) => ({ files, isBackground })),
    [{ files, isBackground: true }],
  );
});

test('all folders that the runner names exist', () => {
  const missing = shared.filter((path) => !existsSync(join(import.meta.dirname, '../..', path)));
  assert.deepEqual(missing, []);
});

const clusters = (count: number): Group[] =>
  group(...Array.from({ length: count }, (_, at) => `e2e/scenarios/${at}.test.ts`));

for (const [running, isIdle, expected] of [
  [0, false, 'e2e/scenarios/next.test.ts'],
  [1, false, 'e2e/scenarios/next.test.ts'],
  [2, false, 'agent/'],
  [3, false, undefined],
  [3, true, 'agent/'],
  [8, true, undefined],
] as const) {
  test(`beside ${running} clusters on two ${isIdle ? 'idle' : 'busy'} processors, ${expected ?? 'nothing'} starts`, () => {
    const waiting = group('agent/a.test.ts', 'e2e/scenarios/next.test.ts');
    assert.equal(nextGroup(waiting, clusters(running), { processors: 2, isIdle })?.name, expected);
  });
}

test('heavy files start first, and nothing runs beside one', () => {
  const [first, second, light] = group('agent/a.test.ts', ...heavy);
  assert.ok(first && second && light);
  const next = (waiting: Group[], ...running: Group[]) =>
    nextGroup(waiting, running, { processors: 8, isIdle: true })?.name;
  assert.deepEqual(
    [
      next([first, second, light]),
      next([second, light], first),
      next([second, light]),
      next([light], second),
      next([light]),
    ],
    [heavy[0], undefined, heavy[1], undefined, 'agent/'],
  );
});

test('files on emulated machines run one at a time, with a longer time limit', () => {
  const [first, second, light] = group('agent/a.test.ts', 'e2e/vm/a.real.test.ts', 'e2e/vm/b.real.test.ts');
  assert.ok(first && second && light);
  assert.deepEqual([first.name, first.limitMs / light.limitMs], ['e2e/vm/a.real.test.ts', 3]);
  assert.equal(nextGroup([second, light], [first], { processors: 8, isIdle: true }), undefined);
});

test('beside a file with a failover, another kind of cluster starts', () => {
  const [first, ...waiting] = group('e2e/machines/a.real.test.ts', ...failovers);
  assert.ok(first?.hasFailover);
  assert.equal(nextGroup(waiting, [first], { processors: 2, isIdle: true })?.name, 'e2e/machines/a.real.test.ts');
});
