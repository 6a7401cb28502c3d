// node e2e/run.ts [--subject NAME]… [--shard 2/8] TIER|DIRECTORY|FILE…: runs test files. runner/tiers.ts has the tiers.
// Guarantees: exits 0 only if every test passed and at least one ran. Prints failures in full when their file ends, and
// their names at the end. As root, it records each result for run-all.ts. Exits 2 if a name has no test file.
// Starts more files at the same time while processors are idle: tests wait a lot.
import { type ChildProcess, spawn } from 'node:child_process';
import { closeSync, mkdirSync, openSync, readFileSync, writeFileSync } from 'node:fs';
import { availableParallelism, cpus, setPriority } from 'node:os';
import { join } from 'node:path';
import { parseArgs } from 'node:util';
import { globalSetup, globalTeardown } from './runner/global-setup.ts';
import { guardChildren } from '#testing/owned.ts';
import { hermeticPath, needsRealParts } from '#testing/real-parts.ts';
import { type Group, groupsOf, nextGroup } from './runner/groups.ts';
import { commandsBelow, countedMs, describeKill, type Kill, sampleOf, threadsBelow } from './runner/limit.ts';
import { settingsOf } from './runner/progress.ts';
import { TestRecord } from './runner/record.ts';
import { filesOf, hasOwnMachines, isTier, selectShard, selectSubjects } from './runner/tiers.ts';

const root = join(import.meta.dirname, '..');
const work = join(root, '.work');
const isRoot = process.getuid?.() === 0;
const limits = {
  /** Share of idle processor time that allows one more file. */
  idle: 0.2,
  lookMs: 500,
  /** Between two checks of a time limit. */
  sampleMs: 5000,
};

/**
 * With its small initial heap, V8 runs a full collection after every few buffers. The programs under test keep their
 * own flags.
 */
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
  /** Why a signal has ended the process. */
  kill: string | undefined;
}

/** Processor time of all children that have ended. */
function reapedSeconds(): number {
  const stat = readFileSync('/proc/self/stat', 'latin1');
  const [user, system] = stat.slice(stat.lastIndexOf(')')).split(' ').slice(14, 16).map(Number);
  return ((user ?? 0) + (system ?? 0)) / 100;
}

let reapedBefore = 0;

/** Whether only background groups are left. */
let isBackgroundAlone = false;

/** Other programs of a busy machine would leave the lowest priority almost no time. Only root can raise a priority. */
function raisePriority(pid: number): void {
  for (const thread of threadsBelow(pid).flatMap(([, threads]) => threads)) {
    try {
      setPriority(thread, 0);
    } catch {
      // The thread has exited, or this user may not.
    }
  }
}

/** Kills the process of a group at its time limit. Returns a function that reports whether it did. */
function enforceLimit(child: ChildProcess, { isBackground, limitMs }: Group): () => Kill['timeout'] {
  const { pid } = child;
  if (pid === undefined) return () => undefined;
  let timeout: Kill['timeout'];
  let usedMs = 0;
  let previous = sampleOf(pid);
  const timer = setInterval(() => {
    if (isBackground) {
      const current = sampleOf(pid);
      usedMs += countedMs(previous, current);
      previous = current;
      if (isBackgroundAlone) raisePriority(pid);
    } else usedMs += limits.sampleMs;
    if (usedMs < limitMs) return;
    timeout ??= { limitMs, commands: commandsBelow(pid) };
    child.kill('SIGKILL');
  }, limits.sampleMs);
  child.once('exit', () => clearInterval(timer));
  return () => timeout;
}

function runGroup(group: Group, env: NodeJS.ProcessEnv): Promise<Result> {
  const { name: file, files, isBackground } = group;
  const [log = '', started = ''] = ['log', 'started'].map((suffix) =>
    join(work, 'tests', `${file.replaceAll('/', '.')}.${suffix}`),
  );
  const out = openSync(log, 'w');
  writeFileSync(started, '');
  const since = performance.now();
  const mode = files.length === 1 ? [] : [join(import.meta.dirname, 'runner/together.ts')];
  const reporters = Object.entries({
    spec: 'stdout',
    [join(import.meta.dirname, 'runner/started-reporter.ts')]: started,
  }).flatMap(([reporter, destination]) => [
    `--test-reporter=${reporter}`,
    `--test-reporter-destination=${destination}`,
  ]);
  const node = [process.execPath, ...heapFlags, ...reporters, ...mode, ...files];
  const [command = '', ...args] = isBackground ? ['nice', '-n', '19', ...node] : node;
  const child = spawn(command, args, {
    cwd: root,
    env,
    stdio: ['ignore', out, out],
    // Linux shares processors between sessions: in a single one, all tests and their agents would get as much time as
    // one app.
    detached: !isBackground,
  });
  closeSync(out);
  const timeoutOf = enforceLimit(child, group);
  return new Promise((resolve, reject) => {
    child.once('error', reject);
    child.once('exit', (code, signal) => {
      const output = readFileSync(log, 'utf8');
      const lastTest = readFileSync(started, 'utf8').trimEnd().split('\n').at(-1);
      const reaped = reapedSeconds();
      const busySeconds = reaped - reapedBefore;
      reapedBefore = reaped;
      resolve({
        file,
        seconds: (performance.now() - since) / 1000,
        busySeconds,
        // A process that exits early prints no counts, and skipped suites have only their mark.
        passed:
          code === 0 && countOf(output, 'pass') > 0 && !/^\s*﹣ /m.test(output) && countOf(output, 'skipped') === 0,
        output,
        kill: signal ? describeKill({ signal, timeout: timeoutOf(), lastTest }) : undefined,
      });
    });
  });
}

/** Milliseconds of all processors since the start of the machine. */
function processorTimes(): { idle: number; all: number } {
  const times = cpus().map((cpu) => cpu.times);
  const idle = times.reduce((sum, time) => sum + time.idle, 0);
  return { idle, all: times.reduce((sum, time) => sum + time.idle + time.user + time.sys + time.nice + time.irq, 0) };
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

async function runAll(groups: readonly Group[]): Promise<Result[]> {
  // Only root can write to it.
  const record = isRoot ? new TestRecord(root, settingsOf(process.env)) : undefined;
  const results: Result[] = [];
  const real = { ...process.env, NODE_COMPILE_CACHE: join(work, 'compiled') };
  const hermetic = groups.every(({ name }) => needsRealParts(name))
    ? real
    : { ...real, PATH: hermeticPath(join(work, 'refused')) };
  const run = async (group: Group): Promise<void> => {
    const result = await runGroup(group, needsRealParts(group.name) ? real : hermetic);
    record?.add({ name: group.name, files: group.files, passed: result.passed, seconds: result.seconds });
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
  await Promise.all(running.values());
  isBackgroundAlone = true;
  await Promise.all(background);
  return results;
}

const pause = (): Promise<void> => new Promise((resolve) => void setTimeout(resolve, limits.lookMs));

const countOf = (output: string, what: string): number =>
  Number(new RegExp(`^ℹ ${what} (\\d+)$`, 'm').exec(output)?.[1] ?? 0);

function report({ file, seconds, busySeconds, passed, output, kill }: Result, position: string): void {
  const spent = `${seconds.toFixed(1)} s, ${busySeconds.toFixed(1)} s of processor time`;
  const line = `${passed ? '✔' : '✖'} ${position} ${file}: ${countOf(output, 'pass')} passed in ${spent}\n`;
  process.stdout.write(passed ? line : `${line}${output}${kill ?? ''}\n`);
}

/** The failed tests, without their parent tests, with the first lines of each error. */
function failuresOf({ file, output, kill }: Result): string {
  const [, failing = output.slice(-1000)] = output.split('✖ failing tests:');
  const lines = failing.split('\n').map((line) => line.slice(0, 300));
  const found = lines.flatMap((line, at) => (line.startsWith('✖ ') ? lines.slice(at, at + errorLines) : []));
  return [file, ...(found.length > 0 ? found : lines), ...(kill?.split('\n') ?? [])].join('\n  ');
}

/** Returns the files that the arguments select. Throws if they are invalid, or this user cannot run them. */
function selectFiles(): string[] {
  const { values, positionals: names } = parseArgs({
    allowPositionals: true,
    options: { subject: { type: 'string', multiple: true }, shard: { type: 'string' } },
  });
  if (names.length === 0) throw new Error("none is named. Name files or directories: make test-files FILES='PATH…'");

  let files = filesOf(names, root);
  if (values.subject) files = selectSubjects(files, values.subject);
  if (values.shard !== undefined) files = selectShard(files, values.shard);

  if (names.some(isTier) && files.some(needsRealParts) && !isRoot)
    throw new Error('those on real parts need root, for namespaces, limits and other users');
  return files;
}

function filesOrExit(): string[] {
  try {
    return selectFiles();
  } catch (error) {
    process.stderr.write(`could not select the tests: ${(error as Error).message}\n`);
    return process.exit(2);
  }
}

async function main(): Promise<void> {
  const files = filesOrExit();
  process.stdout.write(`test files: ${files.length}\n`);
  // Many systems give users the umask 002, and the agent distrusts a directory to which a group can write.
  process.umask(0o022);
  mkdirSync(join(work, 'tests'), { recursive: true });
  const before = processorTimes();
  guardChildren();
  await globalSetup(files.some((file) => needsRealParts(file) && !hasOwnMachines(file)));
  const results = await runAll(groupsOf(files, (file) => readFileSync(join(root, file), 'utf8')));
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
