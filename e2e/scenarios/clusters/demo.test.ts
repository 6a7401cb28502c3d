// Runs the demo like a new user: as a child process without a terminal, on a machine with only Node.js.
import assert from 'node:assert/strict';
import { mkdirSync, readdirSync, symlinkSync } from 'node:fs';
import { join } from 'node:path';
import { test } from 'node:test';
import { createScratch, processesNaming } from '#e2e/harness/scratch.ts';
import { demoPasses } from '#e2e/scenarios/support.ts';

test('the demo passes all checks on a machine with only Node.js, and leaves nothing behind', async () => {
  const scratch = await createScratch('bare');
  const [programs, temporary] = [join(scratch.dir, 'bin'), join(scratch.dir, 'tmp')];
  for (const dir of [programs, temporary]) mkdirSync(dir);
  symlinkSync(process.execPath, join(programs, 'node'));
  await demoPasses('dev', { PATH: programs, TMPDIR: temporary });
  assert.deepEqual(readdirSync(temporary), [], 'no directory is left');
  assert.deepEqual(processesNaming(temporary), [], 'no process is left');
  await scratch.close();
});
