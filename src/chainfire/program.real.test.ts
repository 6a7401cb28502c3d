// Needs root, which may speak as another user.
import assert from 'node:assert/strict';
import { spawnSync } from 'node:child_process';
import { join } from 'node:path';
import { test } from 'node:test';
import { createScratch, freePort, startProgram } from '#testing/scratch.ts';
import { answering, mainFile } from './testing/subjects.ts';

test('with --same-user the store answers its own user only', async (t) => {
  const scratch = await createScratch('chainfire-user');
  t.after(() => scratch.close());
  const port = await freePort();
  const url = `http://127.0.0.1:${port}`;
  const args = [mainFile, '--data-dir', join(scratch.dir, 'data'), '--listen-client-url', url, '--same-user'];
  const own = startProgram(scratch, {
    name: 'own',
    command: process.execPath,
    args,
    logFile: join(scratch.dir, 'own.log'),
  });
  (await answering(url)).close();
  const ask = `exec 3<>/dev/tcp/127.0.0.1/${port} && printf 'GET /version HTTP/1.0\\r\\n\\r\\n' >&3 && timeout 5 head -c 1 <&3 | wc -c`;
  const answered = (uid?: number): string => spawnSync('bash', ['-c', ask], { uid, encoding: 'utf8' }).stdout.trim();
  assert.equal(answered(), '1');
  assert.equal(answered(65_534), '0');
  assert.match(own.log(), /refused a process of another user/);
});
