// The real shell, with the files of a machine of 1000 MiB and real processes to kill.
import assert from 'node:assert/strict';
import { execFileSync, spawn } from 'node:child_process';
import { constants, mkdirSync, renameSync, rmSync, writeFileSync } from 'node:fs';
import { open } from 'node:fs/promises';
import { dirname, join } from 'node:path';
import { test, type TestContext } from 'node:test';
import { setTimeout as sleep } from 'node:timers/promises';
import { createScratch, waitFor } from '#testing/scratch.ts';
import { TestLog } from '#store/testing/helpers.ts';
import { startThrashGuard } from './thrash-guard.ts';

const mib = 2 ** 20;
const pageBytes = Number(execFileSync('getconf', ['PAGESIZE'], { encoding: 'utf8' }));

/** Lets the guard measure three times. On a slow machine it measures less often, which fails no test. */
const someRounds = (): Promise<void> => sleep(3500);

/** Returns a machine with 10 MiB available, whose kernel reads evicted pages again all the time. */
async function createMachine(t: TestContext) {
  const scratch = await createScratch('thrash-guard');
  const stops: (() => unknown)[] = [];
  t.after(() => {
    for (const stop of stops) stop();
    return scratch.close();
  });

  const write = (path: string, text: string): void => {
    const file = join(scratch.dir, path);
    mkdirSync(dirname(file), { recursive: true });
    writeFileSync(`${file}.new`, text);
    renameSync(`${file}.new`, file);
  };
  const makeFifo = (path: string): string => {
    const file = join(scratch.dir, path);
    execFileSync('mkfifo', [file]);
    return file;
  };
  let availableMib = 0;
  const setAvailable = (size: number): void => {
    availableMib = size;
    write('proc/meminfo', `MemTotal: 1024000 kB\nMemAvailable: ${size * 1024} kB\n`);
  };
  const countRefaults = (path: string, textOf: (refaults: number) => string): void => {
    let refaults = 0;
    write(path, textOf(refaults));
    const timer = setInterval(() => write(path, textOf((refaults += 1000))), 100);
    stops.push(() => clearInterval(timer));
  };

  const killed: string[] = [];
  /** `statm`: the file that shows its size. */
  const start = (name: string, score: number, sizeMib: number, statm = 'statm') => {
    const child = spawn('sleep', ['inf']);
    const directory = `proc/${child.pid}`;
    write(`${directory}/oom_score_adj`, `${score}\n`);
    write(`${directory}/status`, `Name:\t${name}\nState:\tS (sleeping)\nThreads:\t1\n`);
    write(`${directory}/statm`, '0 0 0\n');
    write(`${directory}/${statm}`, `1 ${(sizeMib * mib) / pageBytes} 1\n`);
    child.on('exit', (_code, signal) => {
      if (signal !== 'SIGKILL') return;
      killed.push(name);
      setAvailable(availableMib + sizeMib);
      rmSync(join(scratch.dir, directory), { recursive: true });
    });
    stops.push(() => child.kill());
  };
  const startGuard = () => {
    const guard = startThrashGuard(new TestLog(), scratch.dir);
    stops.unshift(() => guard.stop());
    return guard;
  };

  setAvailable(10);
  countRefaults('proc/vmstat', (refaults) => `workingset_refault_file ${refaults}\n`);
  return { countRefaults, killed, makeFifo, setAvailable, start, startGuard, write };
}

test('a machine that thrashes loses apps in the order of the kernel, until a tenth of its memory is free', async (t) => {
  const { killed, setAvailable, start, startGuard } = await createMachine(t);
  start('daemon', 0, 400);
  start('web', 500, 200);
  start('small', 900, 45);
  start('large', 900, 50);
  const guard = startGuard();

  await waitFor('two kills', () => guard.kills() >= 2 && killed.length >= 2);
  assert.deepEqual(killed, ['large', 'small']);

  setAvailable(10);
  await waitFor('the third kill', () => killed.length >= 3);
  assert.deepEqual(killed, ['large', 'small', 'web']);
});

test('if another program of the machine has the memory, neither it nor a smaller app is killed', async (t) => {
  const { killed, start, startGuard } = await createMachine(t);
  start('editor', 0, 700);
  start('database', 480, 40);
  start('worker', 750, 20);
  startGuard();

  await waitFor('the kill that the kernel would begin with', () => killed.length > 0);
  await someRounds();
  assert.deepEqual(killed, ['worker']);
});

test('an app whose first thread has exited is killed, and not its neighbour', async (t) => {
  const { killed, start, startGuard } = await createMachine(t);
  start('web', 500, 100);
  start('hidden', 500, 500, 'task/2/statm');
  startGuard();

  await waitFor('a kill', () => killed.length > 0);
  assert.deepEqual(killed, ['hidden']);
});

test('no app is killed for memory that a process, which the kernel has killed, is just releasing', async (t) => {
  const { killed, makeFifo, setAvailable, start, startGuard, write } = await createMachine(t);
  start('database', 480, 100);
  write('proc/1/oom_score_adj', '1000\n');
  write('proc/1/statm', '0 0 0\n');
  const status = makeFifo('proc/1/status');
  startGuard();

  // The FIFO opens when the guard asks whether that process has ended.
  const openWriter = () => open(status, constants.O_WRONLY | constants.O_NONBLOCK).catch(() => undefined);
  const writer = await waitFor('a question about the process, or a kill', async () => killed[0] ?? openWriter());
  assert.ok(typeof writer !== 'string', 'the guard has killed the database');
  setAvailable(600);
  await writer.writeFile('State:\tZ (zombie)\nThreads:\t1\n');
  await writer.close();

  await someRounds();
  assert.deepEqual(killed, []);
});

const containerStats = {
  'sys/fs/cgroup/memory.stat': (refaults: number) => `workingset_refault_file ${refaults}\n`,
  'sys/fs/cgroup/memory/memory.stat': (refaults: number) =>
    `workingset_refault_file 0\ntotal_workingset_refault_file ${refaults}\n`,
};

for (const [path, textOf] of Object.entries(containerStats))
  test(`a full system container loses an app only once it thrashes itself, according to ${path}`, async (t) => {
    const { countRefaults, killed, start, startGuard, write } = await createMachine(t);
    write(path, textOf(0));
    start('web', 500, 200);
    startGuard();

    await someRounds();
    assert.deepEqual(killed, []);

    countRefaults(path, textOf);
    await waitFor('the kill', () => killed.length > 0);
  });

test("the kernel's cache of file names counts as available in a system container", async (t) => {
  const { countRefaults, killed, setAvailable, start, startGuard, write } = await createMachine(t);
  setAvailable(900);
  for (const file of ['max', 'current']) write(`sys/fs/cgroup/memory.${file}`, `${500 * mib}\n`);
  let cacheBytes = 200 * mib;
  countRefaults(
    'sys/fs/cgroup/memory.stat',
    (refaults) => `slab_reclaimable ${cacheBytes}\nworkingset_refault_file ${refaults}\n`,
  );
  start('web', 500, 200);
  startGuard();

  await someRounds();
  assert.deepEqual(killed, []);

  cacheBytes = 0;
  await waitFor('the kill', () => killed.length > 0);
});
