// How the launcher reports the end of wasmer. A script ends in the ways that the real one does only now and then.
import assert from 'node:assert/strict';
import { spawnSync } from 'node:child_process';
import { mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { test } from 'node:test';
import { unitSpec } from '#agent/testing/unit-spec.ts';
import { moduleFailure } from '#model/core/drivers.ts';
import { launcherCommand } from './launcher.ts';
import { digestOf, probe } from './testing/probe.ts';

const panic = `echo "thread 'tokio-runtime-worker' panicked at lib.rs:1"`;

for (const [end, script, code] of [
  ['a panic and a segmentation fault', `${panic}; ulimit -c 0; kill -SEGV $$`, moduleFailure],
  ['a panic and the exit code 7', `${panic}; exit 7`, 7],
  ['a kill without a panic', 'kill -KILL $$', 137],
] as const)
  test(`after ${end} of wasmer, the launcher exits with ${code}`, (t) => {
    const directory = mkdtempSync(join(tmpdir(), 'photoncloud-launcher-'));
    t.after(() => rmSync(directory, { recursive: true }));
    const module = join(directory, 'probe.wat');
    const runtime = join(directory, 'wasmer');
    writeFileSync(module, probe);
    writeFileSync(runtime, `#!/bin/sh\n${script}\n`, { mode: 0o700 });

    const [program = '', ...args] = launcherCommand(unitSpec({ command: [module], digest: digestOf(probe) }));
    const env = { PATH: process.env['PATH'], RUNTIME: runtime, COPIES: join(directory, 'copies') };
    const { status, stderr } = spawnSync(program, [...args, ''], { env, encoding: 'utf8' });
    assert.deepEqual(
      [status, stderr],
      [code, code === moduleFailure ? 'wasmer has crashed before the module was done\n' : ''],
    );
  });
