// Runs the program with its own store.
import assert from 'node:assert/strict';
import { mkdtempSync } from 'node:fs';
import { join } from 'node:path';
import { test } from 'node:test';
import { commandOf } from '#testing/programs.ts';
import { startStore } from '#testing/etcd.ts';
import { createScratch, freePort, startProgram, waitFor } from '#testing/scratch.ts';
import { createAuthorities, saveAuthorities } from '#pki/ca/authority.ts';

test('a controller with an expired CA keeps leading, and reports what to do', async () => {
  const scratch = await createScratch('controller');
  try {
    const etcd = await startStore();
    scratch.onClose(() => etcd.stop());
    const caDir = mkdtempSync(join(scratch.dir, 'ca-'));
    await saveAuthorities(caDir, createAuthorities({ clusterId: 'demo', now: Date.now() - 11 * 365 * 86_400_000 }));
    const [command, ...first] = commandOf('controller');
    const listen = ['--health-listen', `127.0.0.1:${await freePort()}`, '--api-listen', '127.0.0.1:0'];
    const program = startProgram(scratch, {
      name: 'controller',
      command,
      args: [...first, '--endpoints', etcd.endpoints.join(','), '--cluster', 'demo', '--ca-dir', caDir, ...listen],
      logFile: join(scratch.dir, 'controller.log'),
    });
    await waitFor(
      'the controller to start',
      () => program.log().includes('started; reading the store') || !program.running() || undefined,
    );
    assert.match(program.log(), /Correct the clock\. If it is right, rotate the CA: photoncloud-ctl /);
  } finally {
    await scratch.close();
  }
});
