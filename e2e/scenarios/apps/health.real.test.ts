// Health checks that run in containers: what depends on them, and what operators see.
import assert from 'node:assert/strict';
import { after, before, test } from 'node:test';
import type { Cluster } from '#testing/cluster.ts';
import { type DockerEngineHandle, ensureDocker } from '#testing/dockerd.ts';
import { benchImage, ensureBenchImage } from '#testing/images.ts';
import {
  apply,
  containers,
  eventually,
  instances,
  type Manifest,
  nodesOf,
  readyInstances,
  serviceOf,
  startScene,
  statusOf,
} from '#e2e/scenarios/support.ts';
import { docker } from '#testing/docker-cli.ts';
import { worded } from '#e2e/scenarios/wording.ts';

let engine: DockerEngineHandle;
let cluster: Cluster;

before(async () => {
  engine = await ensureDocker();
  await ensureBenchImage(engine);
  ({ cluster } = await startScene(engine, { name: 'health', nodes: 1, firstHost: 214, caddy: false }));
});

after(async () => {
  await cluster?.stop();
  await engine?.stop();
});

/** Accepts connections at once, but is healthy only while a file exists. */
function checked(name: string, fields: Manifest = {}): Manifest {
  const health = { command: ['/busybox', 'cat', '/tmp/ok'], interval_s: 1, unhealthy_after: 2, start_period_s: 1 };
  return serviceOf(name, { mesh_mode: 'none', health, ...fields }, { driver: 'docker', image: benchImage });
}

async function inContainer(service: string, ...command: string[]): Promise<void> {
  const [container] = await containers(engine, cluster, service);
  assert.ok(container);
  await docker(engine, 'exec', container.id, '/busybox', ...command);
}

test('a service waits for the command of another one, whose output ctl why shows; a failing command makes it unhealthy again', async () => {
  await apply(
    cluster,
    ...nodesOf(cluster),
    checked('db'),
    checked('web', { after: ['db'], health: { type: 'image' } }),
  );
  const sick = async (): Promise<boolean> => (await instances(cluster, 'db'))[0]?.state === 'unhealthy';
  await eventually(cluster, 'db to be unhealthy', sick);
  assert.match(
    (await cluster.ctl(['why', 'db'])).stdout,
    worded(/the health check exited with code 1: cat: can't open '\/tmp\/ok'/),
  );
  assert.equal((await statusOf(cluster, 'web'))?.blocked[0]?.reason, 'waiting_for_dependency');
  await inContainer('db', 'touch', '/tmp/ok');
  const [ready] = await readyInstances(cluster, 'db', 1);
  // Its image has no check, so the agent probes its port.
  await readyInstances(cluster, 'web', 1);
  await inContainer('db', 'rm', '/tmp/ok');
  await eventually(cluster, 'db to be unhealthy again', sick);
  assert.equal((await instances(cluster, 'db'))[0]?.instance_id, ready?.instance_id);
});
