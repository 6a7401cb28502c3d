// The hosted workflows, checked by actionlint and against the Makefile.
import assert from 'node:assert/strict';
import { spawnSync } from 'node:child_process';
import { globSync, readFileSync } from 'node:fs';
import { join } from 'node:path';
import { test } from 'node:test';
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
