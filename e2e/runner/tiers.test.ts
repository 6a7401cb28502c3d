import assert from 'node:assert/strict';
import { spawnSync } from 'node:child_process';
import { mkdirSync, mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { dirname, join } from 'node:path';
import { after, test } from 'node:test';
import { filesOf } from './tiers.ts';

const root = mkdtempSync(join(tmpdir(), 'photoncloud-tiers-'));
after(() => rmSync(root, { recursive: true }));

const [unit, real, sibling, vm] = [
  'src/a/one.test.ts',
  'src/a/b/two.real.test.ts',
  'src/ab/three.test.ts',
  'e2e/vm/four.real.test.ts',
] as const;
for (const file of [unit, real, sibling, vm, 'src/a/one.ts', 'src/empty/five.ts']) {
  mkdirSync(dirname(join(root, file)), { recursive: true });
  writeFileSync(join(root, file), '');
}

for (const [names, expected] of [
  [['src/a'], [unit, real]],
  [
    ['./src/a/', unit],
    [unit, real],
  ],
  [['npm'], [unit, sibling]],
  [['real'], [real]],
  [['vm'], [vm]],
] as const) {
  test(`${names.join(' ')} names ${expected.join(' and ')}`, () => {
    assert.deepEqual(filesOf(names, root).sort(), Array.from<string>(expected).sort());
  });
}

test('a directory without tests is refused, even beside a test', () => {
  assert.throws(() => filesOf([unit, 'src/empty'], root), /src\/empty has no files named/);
});

test('for a missing path, the runner names it and exits with 2', () => {
  const { status, stderr } = spawnSync(process.execPath, [join(import.meta.dirname, '../run.ts'), 'src/missing'], {
    encoding: 'utf8',
  });
  assert.equal(status, 2);
  assert.match(stderr, /^could not find the tests: src\/missing does not exist\. [^\n]+\n$/);
});
