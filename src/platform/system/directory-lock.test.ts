import assert from 'node:assert/strict';
import { spawnSync } from 'node:child_process';
import { mkdtempSync, readdirSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { test } from 'node:test';
import { waitFor } from '#testing/scratch.ts';
import { lockDirectory } from './directory-lock.ts';

test('of several processes at once exactly one gets the lock, even after the last holder was killed', async (t) => {
  const dir = mkdtempSync(join(tmpdir(), 'photoncloud-hold-'));
  t.after(() => rmSync(dir, { recursive: true }));
  const die = "require('node:net').createServer().listen(process.argv[1], () => process.kill(process.pid, 'SIGKILL'))";
  for (let round = 0; round < 10; round++) {
    spawnSync(process.execPath, ['-e', die, join(dir, 'it.socket')]);
    const held = (await Promise.all([1, 2, 3, 4].map(() => lockDirectory(dir, 'it.socket')))).filter(
      (lock) => lock !== undefined,
    );
    assert.equal(held.length, 1);
    assert.equal(await lockDirectory(dir, 'it.socket'), undefined);
    held[0]?.close();
    await waitFor('the socket to be removed', () => readdirSync(dir).length === 0);
  }
});
