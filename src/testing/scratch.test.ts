import assert from 'node:assert/strict';
import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { join } from 'node:path';
import { test } from 'node:test';
import { createScratch, startProgram } from './scratch.ts';

test('closing a scratch directory ends the processes started in it, but not those that only refer to it', async () => {
  const scratch = await createScratch('scratch');
  const sleep = { command: 'sleep', args: ['60'] };
  const program = startProgram(scratch, { ...sleep, name: 'ours', logFile: join(scratch.dir, 'log') });
  const agents = spawn('sleep', ['60'], {
    env: { ...process.env, PHOTONCLOUD_PROCESS: `${scratch.dir}/n1/app.json#0` },
  });
  const shell = spawn('sleep', ['60'], { env: { ...process.env, DOCKER_HOST: `unix://${scratch.dir}/docker.sock` } });
  const ended = once(agents, 'exit');
  try {
    await scratch.close();
    assert.equal(await program.exited, 'SIGTERM');
    assert.deepEqual(await ended, [null, 'SIGTERM']);
    assert.equal(shell.signalCode, null);
  } finally {
    shell.kill();
  }
});
