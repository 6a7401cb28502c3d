// Images of a real registry, whose tags move while nodes pull them.
import assert from 'node:assert/strict';
import { appendFileSync } from 'node:fs';
import { join } from 'node:path';
import { after, before, test } from 'node:test';
import type { Cluster } from '#testing/cluster.ts';
import { benchImage, demoImages, ensureImages } from '#testing/images.ts';
import { type DockerEngineHandle, ensureDocker } from '#testing/dockerd.ts';
import { startRegistry } from '#testing/servers/registry.ts';
import {
  apply,
  containers,
  eventually,
  instances,
  readStore,
  readyInstances,
  rollOut,
  serviceOf,
  startScene,
} from '#e2e/scenarios/support.ts';
import { docker } from '#testing/docker-cli.ts';
import { worded } from '#e2e/scenarios/wording.ts';

let engine: DockerEngineHandle;
let cluster: Cluster;
let image: string;

before(async () => {
  engine = await ensureDocker();
  await ensureImages(engine);
  ({ cluster } = await startScene(engine, { name: 'images', nodes: 3, firstHost: 5, caddy: false }));
  image = `${await startRegistry(cluster.scratch, 'registry')}/team/app:latest`;
});

after(async () => {
  await cluster?.stop();
  await engine?.stop();
});

/** Creates a small image, whose containers have this value in VERSION. */
async function createImage(reference: string, version: string): Promise<void> {
  const container = (await docker(engine, 'create', benchImage)).trim();
  await docker(engine, 'commit', '-c', `ENV VERSION=${version}`, container, reference);
  await docker(engine, 'rm', container);
}

/** Moves the tag, at the registry and on the engine, to a new image. Returns its digest. */
async function moveTag(version: string): Promise<string> {
  await createImage(image, version);
  const pushed = await docker(engine, 'push', image);
  return /digest: (sha256:[0-9a-f]{64})/.exec(pushed)?.[1] ?? assert.fail(pushed);
}

/** What the containers of the service run: node, digest and version of the app. */
async function running(): Promise<string[]> {
  const found = await containers(engine, cluster, 'web');
  const described = found.map(async ({ id, labels }) => {
    const version = await docker(
      engine,
      'inspect',
      '-f',
      '{{.Config.Image}} {{range .Config.Env}}{{println .}}{{end}}',
      id,
    );
    const [name = ''] = version.split(' ');
    return `${labels['photoncloud.node']} ${name.split('@')[1]} ${/^.*\bVERSION=(\d)$/m.exec(version)?.[1]}`;
  });
  return (await Promise.all(described)).sort();
}

/** The same, when the old instances of a rollout have ended. */
async function remaining(): Promise<string[]> {
  await readyInstances(cluster, 'web', 3);
  return running();
}

test('a tag that moves during a rollout changes no node: all run the digest that the controller recorded', async () => {
  const web = serviceOf('web', { replicas: 3, mesh_mode: 'none', placement: { max_per_node: 2 } });
  await rollOut(cluster, web);
  const first = await moveTag('1');
  // The rollout waits at its first instance until the tag has moved.
  await apply(cluster, { ...web, run: { driver: 'docker', image, stop_timeout_s: 2 }, update: { min_ready_s: 500 } });
  await eventually(cluster, 'the first instance of the new revision', async () =>
    (await running()).some((line) => line.includes(first)),
  );
  const second = await moveTag('2');
  assert.notEqual(second, first);
  assert.ok(
    (await running()).filter((line) => line.includes(first)).length < 3,
    'the tag moved before the rollout ended',
  );
  await rollOut(cluster, { ...web, run: { driver: 'docker', image, stop_timeout_s: 2 } });
  const all = ['node-1', 'node-2', 'node-3'];
  assert.deepEqual(
    await remaining(),
    all.map((node) => `${node} ${first} 1`),
  );

  assert.equal((await cluster.ctl(['rollout', 'restart', 'web', '--wait=300s'])).code, 0);
  assert.deepEqual(
    await remaining(),
    all.map((node) => `${node} ${second} 2`),
    'a restart runs what the tag names now',
  );
  assert.equal((await cluster.ctl(['rollout', 'undo', 'web', '--wait=300s'])).code, 0);
  assert.deepEqual(
    await remaining(),
    all.map((node) => `${node} ${first} 1`),
    'a rollback runs the previous image',
  );
});

/** Pushes an image that no other test has, and that the engine must pull. */
async function pushOnly(name: string): Promise<string> {
  const reference = image.replace('app:latest', `${name}:1`);
  await createImage(reference, name);
  await docker(engine, 'push', reference);
  await docker(engine, 'rmi', reference);
  return reference;
}

test('agents remove an image that the cluster no longer needs, and keep an older one for a rollback', async () => {
  const kept = await pushOnly('kept');
  const gone = await pushOnly('gone');
  const service = (name: string, of: string) => serviceOf(name, { mesh_mode: 'none' }, { image: of });
  const exists = async (of: string): Promise<boolean> =>
    (await docker(engine, 'images', '-q', of.replace(/:1$/, ''))) !== '';
  await rollOut(cluster, service('updated', kept));
  await rollOut(cluster, service('updated', demoImages[0]), service('deleted', gone));
  assert.equal((await cluster.ctl(['delete', 'service', 'deleted'])).code, 0);
  await eventually(
    cluster,
    'the end of its container',
    async () => (await containers(engine, cluster, 'deleted')).length === 0,
  );
  assert.deepEqual([await exists(kept), await exists(gone)], [true, true]);
  // An agent searches after its start, then every five minutes.
  for (const agent of cluster.agents) {
    appendFileSync(join(cluster.dir, `${agent.nodeId}.toml`), '\n[images]\nkeep_h = 0\nkeep_at_least_h = 0\n');
    await agent.program.stop();
    agent.start();
  }
  // The oldest image goes first, so the other one was not to be removed.
  await eventually(cluster, 'the removal of the image', async () => !(await exists(gone)));
  assert.equal(await exists(kept), true);
  const pattern = new RegExp(`image_removed +${worded(/removed the image \S+team\/gone\S+ of \d+ MB/).source}`);
  await eventually(cluster, 'the event', async () => pattern.test((await cluster.ctl(['events'])).stdout));
  assert.equal((await cluster.ctl(['rollout', 'undo', 'updated', '--allow-host-access', '--wait=300s'])).code, 0);
});

test('an image that exists only on the nodes runs, and an event says what is not guaranteed', async () => {
  await rollOut(cluster, serviceOf('local', { mesh_mode: 'none' }));
  const [instance] = await instances(cluster, 'local');
  assert.equal(instance?.state, 'ready');
  const { records } = await readStore(cluster, 'revisions/local/');
  assert.match([...records.values()].join('\n'), /"image_problem":"the registry localhost /);
  const sentence = worded(/each node chooses the image for localhost\/demo-app:1 itself/);
  const event = new RegExp(`digest_unknown +${sentence.source}`);
  await eventually(cluster, 'the event', async () =>
    event.test((await cluster.ctl(['events', '--for', 'local'])).stdout),
  );
});
