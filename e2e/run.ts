// node e2e/run.ts [TIER | FILE…]: runs a tier of runner/tiers.ts, by default the tests that need only npm, or the given files.
// Guarantees: exits 0 only if every test passed and at least one ran. Prints failures in full when their file ends, and their names at the
// end.
// Starts more files at the same time while processors are idle: tests wait a lot.
import { execFileSync, spawn } from 'node:child_process';
import { closeSync, mkdirSync, openSync, readFileSync } from 'node:fs';
import { glob } from 'node:fs/promises';
import { availableParallelism, cpus } from 'node:os';
import { join, relative } from 'node:path';
import { globalSetup, globalTeardown } from './runner/global-setup.ts';
import { guardChildren } from './harness/owned.ts';
import { hermeticPath, needsRealParts } from './harness/real-parts.ts';
import { type Group, groupsOf, nextGroup } from './runner/groups.ts';
import { tiers } from './runner/tiers.ts';

const root = join(import.meta.dirname, '..');
const work = join(root, '.work');
const limits = {
  /** Share of idle processor time that allows one more file. */
  idle: 0.2,
  lookMs: 500,
  /** Time limit of a file; the slowest file needs less than a third of it. */
  fileMs: 1_800_000,
};

/** With its small initial heap, V8 runs a full collection after every few buffers. The programs under test keep their own flags. */
const heapFlags = ['--initial-old-space-size=256', '--external-memory-accounted-in-global-limit'];

/** Enough to see the cause: the whole error is in the output of its file. */
const errorLines = 12;

interface Result {
  /** Or the folder. */
  file: string;
  seconds: number;
  /** Processor time of the file and of its children that it waited for. */
  busySeconds: number;
  passed: boolean;
  output: string;
}

async function findFiles(isInTier: (file: string) => boolean): Promise<string[]> {
  const found: string[] = [];
  const patterns = ['src', 'agent', 'controller', 'mesh-agent', 'schemas', 'e2e'].map((dir) => `${dir}/**/*.test.ts`);
  for await (const path of glob(patterns, { cwd: root })) if (isInTier(path)) found.push(path);
  return found;
}

/** Processor time of all children that have ended. */
function reapedSeconds(): number {
  const stat = readFileSync('/proc/self/stat', 'latin1');
  const [user, system] = stat.slice(stat.lastIndexOf(')')).split(' ').slice(14, 16).map(Number);
  return ((user ?? 0) + (system ?? 0)) / 100;
}

let reapedBefore = 0;

function runGroup({ name: file, files, isBackground }: Group, env: NodeJS.ProcessEnv): Promise<Result> {
  const log = join(work, 'tests', `${file.replaceAll('/', '.')}.log`);
  const out = openSync(log, 'w');
  const since = performance.now();
  const mode = files.length === 1 ? [] : [join(import.meta.dirname, 'runner/together.ts')];
  const node = [process.execPath, ...heapFlags, '--test-reporter=spec', ...mode, ...files];
  const [command = '', ...args] = isBackground ? ['nice', '-n', '19', ...node] : node;
  const child = spawn(command, args, {
    cwd: root,
    env,
    stdio: ['ignore', out, out],
    // Linux shares processors between sessions: in a single one, all tests and their agents would get as much time as one app.
    detached: !isBackground,
    timeout: limits.fileMs,
    killSignal: 'SIGKILL',
  });
  closeSync(out);
  return new Promise((resolve, reject) => {
    child.once('error', reject);
    child.once('exit', (code, signal) => {
      const output = readFileSync(log, 'utf8') + (signal ? `\nended by ${signal}\n` : '');
      const reaped = reapedSeconds();
      const busySeconds = reaped - reapedBefore;
      reapedBefore = reaped;
      resolve({
        file,
        seconds: (performance.now() - since) / 1000,
        busySeconds,
        // A process that exits early prints no counts, and skipped suites have only their mark.
        passed: code === 0 && countOf(output, 'pass') > 0 && !/^\s*﹣ /m.test(output) && countOf(output, 'skipped') === 0,
        output,
      });
    });
  });
}

/** Milliseconds of all processors since the start of the machine. */
function processorTimes(): { idle: number; all: number } {
  const times = cpus().map((cpu) => cpu.times);
  const idle = times.reduce((sum, one) => sum + one.idle, 0);
  return { idle, all: times.reduce((sum, one) => sum + one.idle + one.user + one.sys + one.nice + one.irq, 0) };
}

/** Returns a function that reports whether processors were idle since its last measurement, at most every `lookMs`. */
function watchProcessors(): () => boolean {
  let last = processorTimes();
  return () => {
    const now = processorTimes();
    const passed = now.all - last.all;
    if (passed < 0.9 * limits.lookMs * cpus().length) return false;
    const idle = (now.idle - last.idle) / passed;
    last = now;
    return idle > limits.idle;
  };
}

async function runAll(groups: readonly Group[], env: NodeJS.ProcessEnv): Promise<Result[]> {
  const results: Result[] = [];
  const run = async (group: Group): Promise<void> => {
    const result = await runGroup(group, env);
    results.push(result);
    report(result, `${results.length}/${groups.length}`);
  };
  const background = groups.filter(({ isBackground }) => isBackground).map(run);
  const waiting = groups.filter(({ isBackground }) => !isBackground);
  const running = new Map<Group, Promise<unknown>>();
  const haveTime = watchProcessors();
  while (waiting.length > 0) {
    const group = nextGroup(waiting, [...running.keys()], { processors: availableParallelism(), isIdle: haveTime() });
    if (group) {
      waiting.splice(waiting.indexOf(group), 1);
      const ended = run(group).then(() => running.delete(group));
      running.set(group, ended);
    } else await Promise.race([...running.values(), pause()]);
  }
  await Promise.all([...background, ...running.values()]);
  return results;
}

const pause = (): Promise<void> => new Promise((resolve) => void setTimeout(resolve, limits.lookMs));

const countOf = (output: string, what: string): number => Number(new RegExp(`^ℹ ${what} (\\d+)$`, 'm').exec(output)?.[1] ?? 0);

function report({ file, seconds, busySeconds, passed, output }: Result, position: string): void {
  const spent = `${seconds.toFixed(1)} s, ${busySeconds.toFixed(1)} s of processor time`;
  const line = `${passed ? '✔' : '✖'} ${position} ${file}: ${countOf(output, 'pass')} passed in ${spent}\n`;
  process.stdout.write(passed ? line : `${line}${output}\n`);
}

/** The failed tests, without their parent tests, with the first lines of each error. */
function failuresOf({ file, output }: Result): string {
  const [, failing = output.slice(-1000)] = output.split('✖ failing tests:');
  const lines = failing.split('\n').map((line) => line.slice(0, 300));
  const found = lines.flatMap((line, at) => (line.startsWith('✖ ') ? lines.slice(at, at + errorLines) : []));
  return [file, ...(found.length > 0 ? found : lines)].join('\n  ');
}

async function main(): Promise<void> {
  const named = process.argv.slice(2);
  const tier = tiers[named[0] ?? 'npm'];
  const files = tier ? await findFiles(tier) : named.map((file) => relative(root, file));
  const real = files.some(needsRealParts);
  if (tier && real && process.getuid?.() !== 0) throw new Error('the tests on real parts need root: namespaces, limits and other users');
  mkdirSync(join(work, 'tests'), { recursive: true });
  const before = processorTimes();
  // After a change of the schemas, the programs would refuse its fields.
  execFileSync('make', ['--silent', '--old-file=node_modules/.setup', 'node_modules/.validators'], { cwd: root, stdio: 'inherit' });
  guardChildren();
  // Booted machines have their own Docker.
  await globalSetup(files.some((file) => needsRealParts(file) && !file.startsWith('e2e/machines/')));
  const env = {
    ...process.env,
    NODE_COMPILE_CACHE: join(work, 'compiled'),
    ...(real ? {} : { PATH: hermeticPath(join(work, 'refused')) }),
  };
  const results = await runAll(
    groupsOf(files, (file) => readFileSync(join(root, file), 'utf8')),
    env,
  );
  await globalTeardown();
  const failed = results.filter(({ passed }) => !passed);
  const tests = results.reduce((sum, { output }) => sum + countOf(output, 'pass'), 0);
  const after = processorTimes();
  const busySeconds = (after.all - after.idle - (before.all - before.idle)) / 1000;
  const spent = `${process.uptime().toFixed(0)} s, ${busySeconds.toFixed(0)} s of this machine's processor time`;
  process.stdout.write(`\n${tests} tests of ${files.length} files passed in ${spent}\n`);
  if (failed.length > 0) process.stdout.write(`\nfailed:\n${failed.map(failuresOf).join('\n')}\n`);
  if (failed.length > 0 || tests === 0) process.exitCode = 1;
}

await main();
