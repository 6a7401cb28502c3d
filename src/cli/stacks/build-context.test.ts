import assert from 'node:assert/strict';
import { execFileSync } from 'node:child_process';
import { mkdir, mkdtempDisposable, symlink, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { dirname, join } from 'node:path';
import { buffer } from 'node:stream/consumers';
import { test } from 'node:test';
import { buildContexts } from './build-context.ts';

test('a builder gets no ignored file, and without a Dockerfile no packages and secrets either', async () => {
  await using directory = await mkdtempDisposable(join(tmpdir(), 'context-'));
  const root = directory.path;
  for (const name of ['.env', '.env.local', 'notes', 'app.js', 'node_modules/a.js', 'logs/old', 'logs/keep']) {
    await mkdir(dirname(join(root, name)), { recursive: true });
    await writeFile(join(root, name), name);
  }
  await writeFile(join(root, '.dockerignore'), '.*ignore\nlogs\n!logs/keep\n');
  await writeFile(join(root, '.gitignore'), 'notes');
  await writeFile(join(root, 'prod.env'), '');
  await symlink('/etc', join(root, 'etc'));

  const list = async (): Promise<string> => {
    const input = await buffer(buildContexts([join(root, 'prod.env')]).read(root));
    return String(execFileSync('tar', ['-t'], { input }))
      .replaceAll('data/', '')
      .trim()
      .replaceAll('\n', ' ');
  };
  assert.equal(await list(), 'app.js etc logs logs/keep');
  await writeFile(join(root, 'Dockerfile'), '');
  assert.equal(
    await list(),
    '.env .env.local Dockerfile app.js etc logs logs/keep node_modules node_modules/a.js notes',
  );
  await assert.rejects(buildContexts([]).measure(join(root, 'missing')), /ENOENT/);
});
