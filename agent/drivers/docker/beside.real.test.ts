// Commands beside a running app, as the planner describes them, on a real engine behind a proxy that denies EXEC.
import assert from 'node:assert/strict';
import { mkdtemp, rm } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { after, before, test } from 'node:test';
import { type DockerEngineHandle, startPrivateDocker } from '#testing/dockerd.ts';
import { benchImage, ensureBenchImage } from '#testing/images.ts';
import { waitFor } from '#testing/scratch.ts';
import type { Run } from '#model/core/generated.ts';
import { unitSpecOf } from '#plan/apps/instances/next-step.ts';
import { duePostStart, postStartProblem } from '#plan/apps/instances/post-start.ts';
import type { LocalInstance } from '#plan/core/node/local-instance.ts';
import type { UnitSpec } from '#plan/core/unit.ts';
import { assignment, running } from '#plan/loops/node/testing/fixtures.ts';
import { dockerClient } from './client.ts';
import { DockerEngine } from './engine.ts';

const run: Run = {
  image: benchImage,
  command: ['/busybox', 'httpd', '-f', '-p', '8080', '-h', '/www'],
  user: '70',
  env: { A: 'app', B: 'app' },
  network: 'none',
  volumes: [{ source: 'data', target: '/var/lib/data' }],
  files: [{ path: '/etc/app/settings', content: 'text' }],
};
const app = assignment('a', { mesh: { mode: 'none' }, health: { type: 'none' }, run });
const snapshot = running(app);
const never = new AbortController().signal;
let handle: DockerEngineHandle;
let engine: DockerEngine;
let filesDirectory: string;
let work: LocalInstance;

before(async () => {
  handle = await startPrivateDocker();
  await ensureBenchImage(handle);
  filesDirectory = await mkdtemp(join(tmpdir(), 'photoncloud-files-'));
  const network = { appAddr: '127.0.0.1', networkPool: '10.223.0.0/16', networkPrefix: 28 };
  const { clusterId, nodeId } = snapshot;
  engine = new DockerEngine({ ...network, socketPath: handle.agentSocketPath, clusterId, nodeId, filesDirectory });
  work = {
    name: 'web/a',
    assignment: app,
    origin: 'assigned',
    unit: { known: true, value: undefined },
    memory: {},
    outage: 'none',
  };
  const { publish: _port, ...spec } = unitSpecOf(snapshot, work, undefined);
  await engine.start(await engine.create(spec));
  work = { ...work, unit: { known: true, value: (await engine.list())[0] } };
});
after(async () => {
  await handle?.stop();
  if (filesDirectory) await rm(filesDirectory, { recursive: true });
});

function specOf(script: string, more: Partial<NonNullable<Run['post_start']>[number]> = {}): UnitSpec {
  const hook = { command: ['/busybox', 'sh', '-ec', `b=/busybox; ${script}`], ...more };
  return (
    duePostStart(snapshot, { ...work, assignment: { ...app, run: { ...run, post_start: [hook] } } })?.specs[0] ??
    assert.fail()
  );
}

test('a command has the user, variables, mounts, network and processes of its app, and its own settings have precedence', async () => {
  const script = 'echo $($b id -u) $A $B $PWD; $b chown 70 /var/lib/data';
  const first = await engine.runBeside(
    specOf(script, { user: '0', env: { B: 'hook' }, working_dir: '/new/directory' }),
    never,
  );
  assert.deepEqual([first.output, postStartProblem(0, first)], ['0 app hook /new/directory\n', undefined]);
  const reads = '$b cat /etc/app/settings /proc/1/comm /proc/1/root/var/lib/data/id';
  const waits = 'until $b nc 127.0.0.1 8080 </dev/null 2>/dev/null; do $b sleep 0.1; done';
  const second = await engine.runBeside(specOf(`${waits}; $b id -u >/var/lib/data/id; ${reads}`), never);
  assert.deepEqual([second.output, postStartProblem(0, second)], ['textbusybox\n70\n', undefined]);
});

test('a command that fails, is missing, or changes a file of its own container is reported', async () => {
  const problemOf = async (script: string) =>
    postStartProblem(0, await engine.runBeside(specOf(script, { user: '0' }), never));
  assert.deepEqual(await problemOf('echo a; echo why >&2; exit 3'), {
    problem: 'post_start[0] exited with code 3',
    output: 'why',
  });
  assert.match(
    (await problemOf('echo >/www/page'))?.problem ?? '',
    /has changed \/www\/page in a container of its own/,
  );
  assert.match((await problemOf('$b chown 70 /www'))?.problem ?? '', /has changed \/www in/);
  await assert.rejects(engine.runBeside(specOf('', { command: ['/missing'] }), never), /\/missing/);
});

test('a running command is no unit, survives the removal of ended orders, and is removed at its signal', async () => {
  const docker = dockerClient({ socketPath: handle.socketPath });
  const ended = new AbortController();
  const result = engine.runBeside(specOf('$b sleep 600'), ended.signal);
  await waitFor('the command', async () => (await docker.listContainers()).length === 2);
  await engine.oneShots.remove(() => true);
  assert.deepEqual([(await docker.listContainers()).length, (await engine.list()).length], [2, 1]);
  ended.abort();
  await assert.rejects(result, { code: 'aborted' });
  assert.equal((await docker.listContainers({ all: true })).length, 1);
});
