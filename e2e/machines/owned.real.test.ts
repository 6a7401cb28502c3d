import assert from 'node:assert/strict';
import { execFileSync, spawn } from 'node:child_process';
import { once } from 'node:events';
import { existsSync, readFileSync } from 'node:fs';
import { join } from 'node:path';
import { after, before, test } from 'node:test';
import { isAlive, kernelProcess } from '#platform/system/procfs.ts';
import { labelledContainers } from '#testing/containers.ts';
import { type DockerEngineHandle, ensureDocker } from '#testing/dockerd.ts';
import { waitFor } from '#testing/scratch.ts';

const image = 'localhost/empty:1';
let engine: DockerEngineHandle;

before(async () => {
  engine = await ensureDocker();
  execFileSync('sh', ['-c', `tar -cf - -T /dev/null | docker -H unix://${engine.socketPath} import - ${image}`], {
    stdio: 'ignore',
  });
});
after(async () => {
  execFileSync('docker', ['-H', `unix://${engine.socketPath}`, 'rmi', image], { stdio: 'ignore' });
  await engine.stop();
});

interface Started {
  paths: string[];
  label: string;
  pids: number[];
}

interface Run {
  pid: number;
  started: Started;
  /** Whether anything that the run has started still exists. */
  isLeft(): Promise<boolean>;
  end(signal: NodeJS.Signals): Promise<void>;
}

/** Starts a test run with one process or container of each kind, which runs until it is ended. */
async function startRun(...more: string[]): Promise<Run> {
  const program = join(import.meta.dirname, 'abandoning-run.ts');
  const child = spawn(process.execPath, [program, engine.socketPath, image, ...more], {
    stdio: ['ignore', 'pipe', 'inherit'],
  });
  const exited = once(child, 'exit');
  const failed = exited.then(([code]) => assert.fail(`it ended with ${code} before it had started all`));
  const [line] = (await Promise.race([once(child.stdout.setEncoding('utf8'), 'data'), failed])) as [string];
  failed.catch(() => undefined);
  const started = JSON.parse(line) as Started;
  const startTimes = started.pids.map((pid) => kernelProcess(pid)?.startTime ?? assert.fail(`process ${pid} runs`));
  return {
    pid: child.pid ?? 0,
    started,
    isLeft: async () =>
      started.paths.some((path) => existsSync(path)) ||
      started.pids.some((pid, at) => isAlive(pid, startTimes[at] ?? '')) ||
      (await labelledContainers(engine.socketPath, started.label)).length > 0,
    end: async (signal) => {
      child.kill(signal);
      await exited;
    },
  };
}

/** Direct child processes of a run, with their command lines. */
function childrenOf(pid: number): [number, string][] {
  const pids = readFileSync(`/proc/${pid}/task/${pid}/children`, 'utf8').split(' ').filter(Boolean).map(Number);
  return pids.map((child) => [child, readFileSync(`/proc/${child}/cmdline`, 'utf8').replaceAll('\0', ' ')]);
}

for (const signal of ['SIGINT', 'SIGTERM', 'SIGHUP', 'SIGKILL'] as const) {
  test(`after ${signal}, a test run leaves no files, processes or containers`, async () => {
    const other = await startRun();
    const run = await startRun();
    await run.end(signal);
    await waitFor('its end', async () => !(await run.isLeft()));
    assert.ok(
      other.started.paths.every((path) => existsSync(path)),
      'another run is left alone',
    );
    assert.ok(other.started.pids.every((pid) => kernelProcess(pid)));
    await other.end(signal);
    await waitFor('the end of the other one', async () => !(await other.isLeft()));
  });
}

test('after SIGKILL, a test run leaves no booted machine, network or Docker engine', async () => {
  const run = await startRun('host');
  assert.ok(await run.isLeft());
  await run.end('SIGKILL');
  await waitFor('its end', async () => !(await run.isLeft()));
});

test('if a test run and its guard are killed, the next run removes everything they left', async () => {
  const previous = await startRun('host');
  const guards = childrenOf(previous.pid).filter(([, command]) => command.includes(' guard '));
  assert.equal(guards.length, 1);
  for (const [pid] of guards) process.kill(pid, 'SIGKILL');
  await previous.end('SIGKILL');
  assert.ok(await previous.isLeft());
  const next = await startRun();
  assert.equal(await previous.isLeft(), false);
  await next.end('SIGTERM');
  await waitFor('its end', async () => !(await next.isLeft()));
});
