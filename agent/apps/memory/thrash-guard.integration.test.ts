// The real shell, with the files of a machine of 1000 MiB and real processes to kill.
import assert from 'node:assert/strict';
import { type ChildProcess, execFileSync, spawn } from 'node:child_process';
import { mkdirSync, renameSync, rmSync, writeFileSync } from 'node:fs';
import { dirname, join } from 'node:path';
import { test } from 'node:test';
import { createScratch, waitFor } from '#e2e/harness/scratch.ts';
import { TestLog } from '#store/testing/helpers.ts';
import { startThrashGuard } from './thrash-guard.ts';

const pageBytes = Number(execFileSync('getconf', ['PAGESIZE'], { encoding: 'utf8' }));

test('a machine that thrashes loses apps in the order of the kernel, until a tenth of its memory is free', async (t) => {
  const scratch = await createScratch('thrash-guard');
  const write = (path: string, text: string): void => {
    const file = join(scratch.dir, 'proc', path);
    mkdirSync(dirname(file), { recursive: true });
    writeFileSync(`${file}.new`, text);
    renameSync(`${file}.new`, file);
  };
  let availableMib = 10;
  const writeMemory = (): void => write('meminfo', `MemTotal: 1024000 kB\nMemAvailable: ${availableMib * 1024} kB\n`);

  const killed: string[] = [];
  const start = (name: string, score: number, mib: number): ChildProcess => {
    const child = spawn('sleep', ['inf']);
    write(`${child.pid}/oom_score_adj`, `${score}\n`);
    write(`${child.pid}/status`, `Name:\t${name}\nState:\tS (sleeping)\nThreads:\t1\n`);
    write(`${child.pid}/statm`, `1 ${(mib * 2 ** 20) / pageBytes} 1\n`);
    return child.on('exit', (_code, signal) => {
      if (signal !== 'SIGKILL') return;
      killed.push(name);
      availableMib += mib;
      writeMemory();
      rmSync(join(scratch.dir, 'proc', String(child.pid)), { recursive: true });
    });
  };
  const children = [start('daemon', 0, 950), start('web', 500, 200), start('small', 900, 45), start('large', 900, 50)];
  writeMemory();

  let refaults = 0;
  const thrashing = setInterval(() => write('vmstat', `workingset_refault_file ${(refaults += 1000)}\n`), 100);
  const guard = startThrashGuard(new TestLog(), scratch.dir);
  t.after(() => {
    clearInterval(thrashing);
    guard.stop();
    for (const child of children) child.kill();
    return scratch.close();
  });

  await waitFor('two kills', () => guard.kills() >= 2 && killed.length >= 2);
  assert.deepEqual(killed, ['large', 'small']);

  // A new shortage takes the last app, and never the daemon.
  availableMib = 10;
  writeMemory();
  await waitFor('the third kill', () => killed.length >= 3);
  assert.deepEqual(killed, ['large', 'small', 'web']);
});
