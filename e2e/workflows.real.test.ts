// The hosted workflows, checked by actionlint and against the Makefile.
import assert from 'node:assert/strict';
import { spawnSync } from 'node:child_process';
import { globSync, readFileSync } from 'node:fs';
import { join } from 'node:path';
import { test } from 'node:test';
import { parse } from 'yaml';
import { condaProgram } from '#testing/real-parts.ts';

const root = join(import.meta.dirname, '..');
const workflows = globSync('.github/workflows/*.yml', { cwd: root });

test('actionlint finds no fault in the workflows', () => {
  const { status, stdout, stderr } = spawnSync(condaProgram('actionlint'), workflows, { cwd: root, encoding: 'utf8' });
  assert.equal(status, 0, stdout + stderr);
});

test('a workflow runs each tier of the Makefile', () => {
  const words = new Set(workflows.flatMap((file) => readFileSync(join(root, file), 'utf8').match(/[\w-]+/g) ?? []));
  const tierRules = /^(test-[\w-]+):.*\n(?:\t.*\n)*?\tnode e2e\/run\.ts .*\b[a-z]+$/gm;
  const targets = [...readFileSync(join(root, 'Makefile'), 'utf8').matchAll(tierRules)].map(([, name = '']) => name);

  assert.ok(targets.includes('test-real'), targets.join());
  assert.deepEqual([...new Set(targets).difference(words)], []);
});

// src/package/package.heavy.real.test.ts runs `make release` and sign-release.sh.
test('the release workflow runs only tested commands before its upload, and only the signing step gets the key', () => {
  const text = readFileSync(join(root, '.github/workflows/release.yml'), 'utf8');
  const { jobs } = parse(text) as { jobs: Record<string, { steps?: { run?: string }[] }> };
  const commandsOf = (job: string): string[] => jobs[job]?.steps?.flatMap(({ run }) => run ?? []) ?? [];

  assert.deepEqual(Object.keys(jobs), ['ci', 'nightly', 'build', 'sign']);
  assert.deepEqual(commandsOf('build'), ['sudo e2e/setup.sh package', 'make release']);
  assert.match(
    commandsOf('sign').join('\n'),
    /^sudo e2e\/setup\.sh sign\nsrc\/package\/sign-release\.sh .*\ngh release create .*$/,
  );
  assert.match(text, /sign-release\.sh .*\n +env:\n.*\n +SIGNING_KEY: \$\{\{ secrets\./);
  assert.equal(text.match(/secrets/g)?.length, 1);
});
