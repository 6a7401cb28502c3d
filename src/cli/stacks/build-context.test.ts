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
  for (const name of ['.env', '.env.local', 'prod.env', 'app.js', 'node_modules/a.js', 'logs/old', 'logs/keep']) {
    await mkdir(dirname(join(root, name)), { recursive: true });
    await writeFile(join(root, name), name);
  }
  await writeFile(join(root, '.dockerignore'), '.dockerignore\nlogs\n!logs/keep\n');
  await symlink('/etc', join(root, 'etc'));

  const list = async (hasDockerfile: boolean): Promise<string> => {
    const input = await buffer(buildContexts({ hasDockerfile, envFiles: [join(root, 'prod.env')] }).read(root));
    return String(execFileSync('tar', ['-t'], { input }))
      .replaceAll('data/', '')
      .trim()
      .replaceAll('\n', ' ');
  };
  assert.equal(await list(false), 'app.js etc logs logs/keep');
  assert.equal(await list(true), '.env .env.local app.js etc logs logs/keep node_modules node_modules/a.js prod.env');
  await assert.rejects(buildContexts({ hasDockerfile: true, envFiles: [] }).measure(join(root, 'missing')), /ENOENT/);
});
