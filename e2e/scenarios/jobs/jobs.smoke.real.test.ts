// Jobs on real parts, as containers and as processes: runs that succeed, fail, are retried, are stopped or exceed their
// deadline; tasks that end while their agent is stopped; calls through the mesh; a scheduled time that passed while no
// controller ran.
import assert from 'node:assert/strict';
import { mkdirSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { after, before, test } from 'node:test';
import type { JobRun, ServiceStatus } from '#model/core/generated.ts';
import { scheduledRunId } from '#plan/jobs/schedule.ts';
import type { AgentHandle, Cluster, Output } from '#testing/cluster.ts';
import { type DockerEngineHandle, ensureDocker } from '#testing/dockerd.ts';
import { processesNaming } from '#testing/scratch.ts';
import { benchImage, ensureImages } from '#testing/images.ts';
import {
  apply,
  containers,
  eventually,
  instances,
  type Manifest,
  putByHand,
  readRecord,
  readStore,
  readyInstances,
  serviceOf,
  startScene,
} from '#e2e/scenarios/support.ts';

let engine: DockerEngineHandle;
let cluster: Cluster;

before(async () => {
  engine = await ensureDocker();
  await ensureImages(engine);
  ({ cluster } = await startScene(engine, { name: 'jobs', nodes: 2, controllers: 2, firstHost: 181 }));
  mkdirSync(gates(), { mode: 0o755 });
});

after(async () => {
  await cluster?.stop();
  await engine?.stop();
});

type Driver = 'docker' | 'process';
const drivers: Driver[] = ['docker', 'process'];

const gates = (): string => join(cluster.dir, 'gates');
/** A shell command that ends when the test calls `openGate`. */
const atGate = (name: string): string => `until [ -e ${gates()}/${name} ]; do sleep 0.2; done`;
const openGate = (name: string): void => writeFileSync(join(gates(), name), '');

/** A job that runs a shell command. */
function jobOf(name: string, driver: Driver, line: string, fields: Manifest = {}): Manifest {
  const volumes = [{ source: gates(), target: gates(), read_only: true }];
  const run =
    driver === 'docker'
      ? {
          image: benchImage,
          command: ['/busybox', 'sh', '-c', line.replaceAll(/\b(sleep|wget)\b/g, '/busybox $1')],
          volumes,
          stop_timeout_s: 2,
        }
      : { driver, command: ['/bin/sh', '-c', line], stop_timeout_s: 2 };
  return { kind: 'Job', name, run, mesh_mode: 'none', ...fields };
}

/** Runs `job run … -o json`, and returns the exit code and the finished run. */
async function runJob(name: string): Promise<{ code: number; run: JobRun; out: Output }> {
  const out = await cluster.ctl(['job', 'run', name, '--wait=300s', '-o', 'json']);
  assert.notEqual(out.stdout, '', `job run ${name}: exit ${out.code}: ${out.stderr}`);
  return { code: out.code, run: JSON.parse(out.stdout) as JobRun, out };
}

async function detach(name: string): Promise<string> {
  const { id } = await cluster.ctlJson<{ id: string }>(['job', 'run', name, '--detach']);
  return id;
}

const runOf = (id: string): Promise<JobRun | undefined> => readRecord<JobRun>(cluster, `jobs/${id}`);

async function untilRunning(id: string): Promise<AgentHandle> {
  const service = id.split('/')[0] ?? '';
  await eventually(cluster, `${id} to run`, async () =>
    (await instances(cluster, service)).some(({ state }) => state === 'ready'),
  );
  const [instance] = await instances(cluster, service);
  return cluster.agents.find(({ nodeId }) => nodeId === instance?.node_id) as AgentHandle;
}

async function untilEnded(id: string): Promise<JobRun> {
  await eventually(cluster, `${id} to end`, async () => (await runOf(id))?.ended_at !== undefined);
  return (await runOf(id)) as JobRun;
}

for (const driver of drivers) {
  test(`${driver}: a run of two tasks succeeds, stores its output and leaves no instances`, async () => {
    const name = `${driver}-good`;
    await apply(
      cluster,
      jobOf(name, driver, `echo task $PHOTONCLOUD_TASK of $PHOTONCLOUD_RUN; ${atGate(name)}; echo done >&2`, {
        job: { parallelism: 2 },
      }),
    );
    const running = runJob(name);
    await readyInstances(cluster, name, 2);
    openGate(name);
    const { code, run, out } = await running;
    assert.deepEqual([code, run.state, run.exit_code], [0, 'succeeded', 0], out.stderr);
    assert.deepEqual(
      run.tasks?.map(({ state, attempts, exit_code }) => [state, attempts, exit_code]),
      [
        ['succeeded', 1, 0],
        ['succeeded', 1, 0],
      ],
    );
    assert.match(out.stderr, /created\n.*running: 0\/2 succeeded/s);
    const logs = await cluster.ctl(['job', 'logs', run.run_id]);
    assert.equal(
      logs.stdout,
      [0, 1].map((task) => `[${task}] task ${task} of ${run.run_id}\n[${task}] done\n`).join(''),
    );
    assert.equal(
      (await cluster.ctl(['job', 'logs', run.run_id, '--task', '1'])).stdout,
      `task 1 of ${run.run_id}\ndone\n`,
    );
    await eventually(cluster, 'nothing to be left', async () => {
      const left = driver === 'docker' ? await containers(engine, cluster, name) : [];
      return left.length === 0 && (await instances(cluster, name)).length === 0;
    });
  });

  test(`${driver}: a failed task is retried, and job run returns its exit code`, async () => {
    const name = `${driver}-bad`;
    await apply(cluster, jobOf(name, driver, 'echo attempt $PHOTONCLOUD_ATTEMPT; exit 3', { job: { retries: 1 } }));
    const { code, run } = await runJob(name);
    assert.deepEqual(
      [code, run.state, run.ending, run.exit_code, run.tasks?.[0]?.attempts],
      [3, 'failed', 'task_failed', 3, 2],
    );
    assert.equal((await cluster.ctl(['job', 'logs', run.run_id])).stdout, 'attempt 2\n');
  });

  test(`${driver}: if a task ends while its agent is stopped, the next agent reports it and does not restart it`, async () => {
    const name = `${driver}-outage`;
    const mark = `task of ${cluster.clusterId}`;
    await apply(cluster, jobOf(name, driver, `echo began; ${atGate(name)}; echo ended; exit 5 # ${mark}`));
    const id = await detach(name);
    const agent = await untilRunning(id);
    await agent.program.stop('SIGKILL');
    openGate(name);
    await eventually(cluster, 'the task to end', () => processesNaming(mark).length === 0);
    agent.start();
    const run = await untilEnded(id);
    assert.deepEqual([run.state, run.exit_code, run.tasks?.[0]?.attempts], ['failed', 5, 1]);
    assert.equal((await cluster.ctl(['job', 'logs', run.run_id])).stdout, 'began\nended\n');
  });
}

test('job run returns 124 after the deadline and 130 after a stop, and earlier output is kept', async () => {
  await apply(cluster, jobOf('slow', 'docker', 'sleep 600', { job: { deadline_s: 4 } }));
  const late = await runJob('slow');
  assert.deepEqual([late.code, late.run.state, late.run.ending], [124, 'failed', 'deadline']);
  await apply(cluster, jobOf('slow', 'process', 'echo begun; sleep 600'));
  const running = cluster.ctl(['job', 'run', 'slow', '-o', 'json']);
  const id = await eventuallyRun('slow', late.run.run_id);
  await eventually(cluster, 'its output', async () =>
    (await cluster.ctl(['logs', `job-run/slow/${id}`])).stdout.includes('begun'),
  );
  const stopped = await cluster.ctl(['job', 'stop', id, '--wait=300s']);
  assert.equal(stopped.code, 0, stopped.stderr);
  assert.deepEqual([(await running).code, (await runOf(`slow/${id}`))?.state], [130, 'stopped']);
  assert.match((await cluster.ctl(['job', 'logs', id])).stdout, /^begun\n/);
});

/** Waits for the next run of a job, and returns its id. */
async function eventuallyRun(job: string, previous: string): Promise<string> {
  let found: string | undefined;
  await eventually(cluster, `a run of ${job}`, async () => {
    const { records } = await readStore(cluster, `jobs/${job}/`);
    found = [...records.keys()].map((key) => key.split('/').at(-1) ?? '').find((id) => id !== previous);
    return found !== undefined;
  });
  return found ?? '';
}

test('a task can call a service through the mesh as soon as it starts', async () => {
  await apply(cluster, serviceOf('web', { mtls_required: true }));
  await readyInstances(cluster, 'web', 1);
  const line = 'http_proxy=$PHOTONCLOUD_MESH wget -q -O - http://web/healthz && echo called';
  await apply(cluster, jobOf('caller', 'docker', line, { mesh_mode: 'agent' }));
  const { code, run, out } = await runJob('caller');
  assert.equal(code, 0, `${out.stderr}${(await cluster.ctl(['job', 'logs', run.run_id])).stdout}`);
  assert.match((await cluster.ctl(['job', 'logs', run.run_id])).stdout, /called\n$/);
});

const nextRunAt = async (): Promise<string | undefined> =>
  (await readRecord<ServiceStatus>(cluster, 'status/services/nightly'))?.next_run_at;

test('if no controller runs at a scheduled time, the next leader starts exactly one run', async () => {
  await apply(
    cluster,
    jobOf('nightly', 'process', 'echo tick', { schedule: { cron: '* * * * *', start_within_s: 3600 } }),
  );
  await eventually(cluster, 'the next time to be known', async () => (await nextRunAt()) !== undefined);
  await Promise.all(cluster.controllers.map((controller) => controller.kill()));
  const before = [...(await readStore(cluster, 'jobs/nightly/')).records.keys()];
  const status = (await readRecord<ServiceStatus>(cluster, 'status/services/nightly')) as ServiceStatus;
  // Simulates that the controllers were stopped for ten minutes.
  const dueMs = Math.floor(Date.now() / 60_000) * 60_000;
  await putByHand(cluster, 'status/services/nightly', {
    ...status,
    next_run_at: new Date(dueMs - 600_000).toISOString(),
  });
  for (const controller of cluster.controllers) controller.start();
  // A new minute may begin at any time, even before the controllers are killed.
  const due = (): string[] => {
    const minutes = Array.from(
      { length: 1 + Math.floor((Date.now() - dueMs) / 60_000) },
      (_, at) => dueMs + at * 60_000,
    );
    return minutes.map((minuteMs) => scheduledRunId('nightly', minuteMs));
  };
  await eventually(cluster, 'the run that was due', async () => {
    const runs = await Promise.all(due().map((id) => runOf(`nightly/${id}`)));
    return runs.some((run) => run?.state === 'succeeded');
  });
  const { records } = await readStore(cluster, 'jobs/nightly/');
  const allowed = new Set([...before, ...due().map((id) => `jobs/nightly/${id}`)]);
  assert.deepEqual(
    [...records.keys()].filter((path) => !allowed.has(path)),
    [],
    'only the latest missed run is made up for',
  );
  assert.ok(Date.parse((await nextRunAt()) ?? '') > dueMs);
});
