// The check of regular expressions, in a repository with one slow pattern of each kind.
import assert from 'node:assert/strict';
import { execFileSync, spawnSync } from 'node:child_process';
import { mkdirSync, mkdtempDisposableSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { dirname, join } from 'node:path';
import { test } from 'node:test';

const slow = [
  String.raw`/[;&\n]\s*mariadbd/`,
  '/^(a+)+$/',
  '/error .* found/',
  '/^a.*key=.*end/',
  "new RegExp('-+$')",
  "{ const dashes = '-+'; new RegExp(`${dashes}$`) }",
  '{ const digits = /\\d+/; new RegExp(String.raw`${digits.source}\\.`) }',
  "({ type: 'string', pattern: '^x.*=.*;$' })",
];
const linear = ['/(?<!-)-+$/', '/error .{0,100} found/', '/^error .* found/', String.raw`/\d+s/gy`, '/#.*/'];

const files = {
  'src/slow.ts': slow.join(';\n'),
  'src/linear.ts': linear.join(';\n'),
  'schemas/record.json': String.raw`{ "pattern": "\\d+$" }`,
};

test('each pattern that is slower than linear fails the check, with its place', () => {
  using root = mkdtempDisposableSync(join(tmpdir(), 'patterns-'));
  for (const [name, text] of Object.entries(files)) {
    mkdirSync(dirname(join(root.path, name)), { recursive: true });
    writeFileSync(join(root.path, name), `${text}\n`);
  }
  execFileSync('git', ['init', '--quiet'], { cwd: root.path });
  const { status, stdout } = spawnSync(process.execPath, [join(import.meta.dirname, '../.ci/patterns.ts')], {
    cwd: root.path,
    encoding: 'utf8',
  });
  const places = stdout.match(/^[^:]+:\d+/gm);
  assert.deepEqual(places, ['schemas/record.json:1', ...slow.map((_, at) => `src/slow.ts:${at + 1}`)]);
  assert.equal(status, 1);
});
