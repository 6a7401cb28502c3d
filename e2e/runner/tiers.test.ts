import assert from 'node:assert/strict';
import { execFileSync, spawnSync } from 'node:child_process';
import { existsSync, mkdirSync, mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { dirname, join } from 'node:path';
import { after, test } from 'node:test';
import { needsRealParts } from '#testing/real-parts.ts';
import { filesOf, hasTag, selectShard, selectSubjects, tags, tagsOf } from './tiers.ts';

const repository = join(import.meta.dirname, '../..');
const root = mkdtempSync(join(tmpdir(), 'photoncloud-tiers-'));
after(() => rmSync(root, { recursive: true }));

const unit = 'src/a/one.test.ts';
const real = 'src/a/b/two.real.test.ts';
const sibling = 'src/ab/three.laws.test.ts';
const integration = 'src/c/four.integration.test.ts';
const smoke = 'src/c/five.smoke.real.test.ts';
const app = 'e2e/apps/six.smoke.real.test.ts';
const vm = 'e2e/vm/seven.real.test.ts';
for (const file of [unit, real, sibling, integration, smoke, app, vm, 'src/a/one.ts', 'src/empty/eight.ts']) {
  mkdirSync(dirname(join(root, file)), { recursive: true });
  writeFileSync(join(root, file), '');
}

for (const [names, expected] of [
  [['src/a'], [unit, real]],
  [
    ['./src/a/', unit],
    [unit, real],
  ],
  [['fast'], [unit, sibling]],
  [['integration'], [integration]],
  [['smoke'], [smoke, app]],
  [['real'], [real, smoke]],
  [['apps'], [app]],
  [['vm'], [vm]],
] as const) {
  test(`${names.join(' ')} names ${expected.join(' and ')}`, () => {
    assert.deepEqual(filesOf(names, root), Array.from<string>(expected).sort());
  });
}

test('each test file of the repository is in exactly one tier', () => {
  const tracked = execFileSync('git', ['ls-files', '-co', '--exclude-standard', '*.test.ts', '*.test.tsx'], {
    cwd: repository,
    encoding: 'utf8',
  });
  const existing = tracked.split('\n').filter((file) => file !== '' && existsSync(join(repository, file)));
  const inTiers = ['fast', 'integration', 'real', 'apps', 'vm'].flatMap((tier) => filesOf([tier], repository));
  assert.deepEqual(inTiers.sort(), existing.sort());
});

test('no name has a mistyped tag, or one that its tier ignores', () => {
  const known = new Set<string>([...tags, 'laws']);
  const isMisnamed = (file: string): boolean => {
    if (!tagsOf(file).every((tag) => known.has(tag))) return true;
    if (needsRealParts(file)) return hasTag(file, 'integration');
    return hasTag(file, 'real') || hasTag(file, 'smoke');
  };
  assert.deepEqual(filesOf(['.'], repository).filter(isMisnamed), []);
});

test('a subject selects by folder, by name, and by whole words of a name', () => {
  const about = [
    'agent/backups/sandbox.real.test.ts',
    'e2e/machines/backups.real.test.ts',
    'e2e/machines/dashboard/moves-and-backups.heavy.real.test.ts',
  ];
  const others = ['agent/nobackups/backupsets.real.test.ts', 'agent/moves/copy.real.test.ts'];
  assert.deepEqual(selectSubjects([...about, ...others], ['backups']), about);
  assert.deepEqual(selectSubjects([...about, ...others], ['backups', 'moves']), [...about, others[1]]);
});

test('a subject includes the library that serves it', () => {
  const files = ['src/pki/verify.real.test.ts', 'src/store/watch.real.test.ts'];
  assert.deepEqual(selectSubjects(files, ['certificates']), files.slice(0, 1));
});

test('a mistyped subject is refused, even beside a known one', () => {
  assert.throws(() => selectSubjects([real], ['a', 'backup']), /no file is about backup\. .*: a, b, src$/);
});

test('the singular of a subject is refused, although a name has it', () => {
  const files = ['src/cli/secrets/secret.real.test.ts'];
  assert.throws(() => selectSubjects(files, ['secret']), /Did you mean secrets\?/);
});

test('the shards together have each file once', () => {
  const files = ['a', 'b', 'c', 'd', 'e', 'f', 'g'];
  assert.deepEqual(['1/3', '2/3', '3/3'].flatMap((shard) => selectShard(files, shard)).sort(), files);
  for (const shard of ['0/3', '4/3', '1', '1/0', '8/9']) assert.throws(() => selectShard(files, shard), /shard/);
});

test('a directory without tests is refused, even beside a test', () => {
  assert.throws(() => filesOf([unit, 'src/empty'], root), /src\/empty has no files named/);
});

test('for a missing path, the runner names it and exits with 2', () => {
  const { status, stderr } = spawnSync(process.execPath, [join(import.meta.dirname, '../run.ts'), 'src/missing'], {
    encoding: 'utf8',
  });
  assert.equal(status, 2);
  assert.match(stderr, /^could not select the tests: src\/missing does not exist\. [^\n]+\n$/);
});
