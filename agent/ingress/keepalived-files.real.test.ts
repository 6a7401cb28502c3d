// Runs the script of keepalived with bash.
import assert from 'node:assert/strict';
import { execFileSync, spawn } from 'node:child_process';
import { once } from 'node:events';
import { readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { test } from 'node:test';
import { createScratch } from '#testing/scratch.ts';
import { keepalivedScript } from './keepalived-files.ts';

test('the state is that of the last notification, even if an earlier one ends later', async (t) => {
  const scratch = await createScratch('keepalived-script');
  t.after(() => scratch.close());
  const script = join(scratch.dir, 'steps.sh');
  const address = '10.0.0.100';
  const device = 'eth0';
  const absent = { command: undefined, controllerPort: undefined, sidecarPort: undefined };
  const config = {
    ...absent,
    address,
    held: { address, device },
    ip: '10.0.0.1',
    device,
    peers: [],
    caddyPort: 80,
    isDraining: false,
  };
  writeFileSync(script, keepalivedScript(config));
  const notify = (state: string): string[] => [script, 'changed', 'INSTANCE', 'photoncloud', state];
  const state = (): string => readFileSync(join(scratch.dir, 'state'), 'utf8');
  const slow = spawn('bash', ['-c', 'read; exec bash "$@"', 'bash', ...notify('FAULT')]);
  execFileSync('bash', notify('BACKUP'));
  slow.stdin.end('\n');
  await once(slow, 'exit');
  assert.equal(state(), 'BACKUP\n');
  execFileSync('bash', notify('MASTER'));
  assert.equal(state(), 'MASTER\n');
});
