// Stops and starts containers with the labels of Docker Compose, in a real engine.
import assert from 'node:assert/strict';
import { after, before, test } from 'node:test';
import type Docker from 'dockerode';
import { type DockerEngineHandle, startPrivateDocker } from '#testing/dockerd.ts';
import { benchImage, ensureBenchImage } from '#testing/images.ts';
import { waitFor } from '#testing/scratch.ts';
import type { OldContainer } from '#model/stacks/takeover.ts';
import { isComposeContainer } from '#plan/volumes/outside-writers.ts';
import { systemClock } from '#platform/time/clock.ts';
import { dockerClient } from './client.ts';
import { ForeignDataFinder } from './foreign-data.ts';
import { DockerOldContainers } from './old-containers.ts';

const { signal } = new AbortController();
const ids = { clusterId: 'c', nodeId: 'n' };
let handle: DockerEngineHandle;
let docker: Docker;
let sleeps = 0;
let old: DockerOldContainers;

before(async () => {
  handle = await startPrivateDocker();
  docker = dockerClient({ socketPath: handle.socketPath });
  await ensureBenchImage(handle);
  const sleep: typeof systemClock.sleep = (...given) => systemClock.sleep(...given).then(() => void sleeps++);
  old = new DockerOldContainers({ ...ids, socketPath: handle.agentSocketPath, clock: { ...systemClock, sleep } });
});
after(() => handle?.stop());

async function run(
  name: string,
  Labels: Record<string, string>,
  RestartPolicy = { Name: 'no', MaximumRetryCount: 0 },
): Promise<string> {
  const options = { name, Image: benchImage, Entrypoint: ['/busybox', 'sleep', '3600'], StopSignal: 'SIGKILL', Labels };
  const container = await docker.createContainer({ ...options, HostConfig: { NetworkMode: 'none', RestartPolicy } });
  return container.start().then(() => container.id);
}

const ofCompose = (project: string, service: string): Record<string, string> =>
  Object.fromEntries(
    Object.entries({ project, service, 'container-number': '1' }).map(([key, value]) => [
      `com.docker.compose.${key}`,
      value,
    ]),
  );

async function list(project: string): Promise<OldContainer[]> {
  const found = await new ForeignDataFinder(docker, ids).containers({
    projects: [project],
    directory: '/',
    sources: [],
  });
  assert.ok(found.every(isComposeContainer));
  return found
    .sort((a, b) => (a.name < b.name ? -1 : 1))
    .map(({ id, is_running, name, restart, service }, stage) => ({
      id,
      is_running,
      name,
      restart,
      service: `shop-${service}`,
      stage,
    }));
}

test('containers stop against the order of their stages, and return as they were once their successors are removed', async () => {
  const db = await run('db', ofCompose('shop', 'db'), { Name: 'always', MaximumRetryCount: 0 });
  const web = await run('web', ofCompose('shop', 'web'), { Name: 'on-failure', MaximumRetryCount: 3 });
  await docker.getContainer(await run('worker', ofCompose('shop', 'worker'))).stop();
  const containers = await list('shop');
  await old.stop(containers, signal);
  // As after an interruption.
  await old.stop(containers, signal);
  assert.deepEqual(
    await list('shop'),
    containers.map((container) => ({
      ...container,
      name: `${container.name}.taken-over`,
      is_running: false,
      restart: 'no',
    })),
  );
  const endOf = async (id: string): Promise<number> =>
    Date.parse((await docker.getContainer(id).inspect()).State.FinishedAt);
  assert.ok((await endOf(web)) < (await endOf(db)));

  const own = { 'photoncloud.cluster': 'c', 'photoncloud.node': 'n', 'photoncloud.service': 'shop-db' };
  const successor = await run('db', { ...ofCompose('shop', 'db'), ...own });
  const started = old.start(containers, signal);
  await waitFor('some checks', () => sleeps > 2);
  assert.deepEqual(
    (await list('shop')).map((container) => container.is_running),
    [false, false, false],
  );
  await docker.getContainer(successor).remove({ force: true });
  await started;
  assert.deepEqual(await list('shop'), containers);
});

test('if a container is missing or not of Docker Compose, none stops; on the way back, the others still start', async () => {
  await run('first', ofCompose('blog', 'first'));
  const second = await run('second', ofCompose('blog', 'second'));
  const containers = await list('blog');
  const stranger = { id: await run('stranger', {}), name: 'stranger', stage: 0, is_running: true, restart: 'no' };
  await assert.rejects(old.stop([...containers, stranger], signal), { code: 'not_found' });
  assert.deepEqual(await list('blog'), containers);
  await old.stop(containers, signal);
  await docker.getContainer(second).remove();
  await assert.rejects(old.start(containers, signal), {
    code: 'process_failed',
    message: /second of Docker Compose was removed/,
  });
  assert.deepEqual(await list('blog'), containers.slice(0, 1));
});
