import assert from 'node:assert/strict';
import { spawnSync, type SpawnSyncReturns } from 'node:child_process';
import { mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { after, test } from 'node:test';

const dir = mkdtempSync(join(tmpdir(), 'photoncloud-together-'));
after(() => rmSync(dir, { recursive: true }));

function run(...sources: string[]): SpawnSyncReturns<string> {
  const files = sources.map((source, at) => {
    const file = join(dir, `${at}.mjs`);
    writeFileSync(file, `import { after, before, test } from 'node:test'; ${source}`);
    return file;
  });
  const env = { NODE_COMPILE_CACHE: process.env['NODE_COMPILE_CACHE'] };
  return spawnSync(process.execPath, [join(import.meta.dirname, 'together.ts'), ...files], {
    encoding: 'utf8',
    env,
    timeout: 60_000,
  });
}

test('the hooks of each file run around its own tests', () => {
  const sourceOf = (name: string): string =>
    ['before', 'after', 'test'].map((step) => `${step}(() => console.error('${step} ${name}'));`).join('');
  const { status, stderr } = run(sourceOf('a'), sourceOf('b'));
  assert.deepEqual([status, stderr], [0, 'before a\ntest a\nafter a\nbefore b\ntest b\nafter b\n']);
});

const fail = "() => { throw new Error('broken') }";
for (const [place, source] of Object.entries({
  'a test': `test(${fail})`,
  'a subtest': `test(async (t) => { await 0; await t.test(${fail}) })`,
  'the hook after all tests': `after(${fail}); test(() => {})`,
  'the file itself': `(${fail})()`,
  'a promise that no test awaits': `test(() => void Promise.resolve().then(${fail}))`,
  'a callback that a test awaits': `test(async () => { await 0; await new Promise(() => setInterval(${fail})) })`,
})) {
  test(`an exception in ${place} fails the run, and is printed`, () => {
    const { status, stdout } = run(source, 'test(() => {})');
    assert.equal(status, 1, stdout);
    assert.match(stdout, /broken/);
  });
}

test('a hook that a test adds without its context is refused', () => {
  const { status, stdout } = run('test(async () => { await 0; after(() => {}) })');
  assert.equal(status, 1, stdout);
  assert.match(stdout, /use the method of the test's context/);
});
