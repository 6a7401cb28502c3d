// The stacks in examples/compose run from their own files, and their services reach each other by name.
import assert from 'node:assert/strict';
import { after, before, describe, test } from 'node:test';
import type { Service } from '#model/generated.ts';
import { first, pidsOf } from '#e2e/scenarios/killing.ts';
import { eventually, instances, lifeOf, type Scene } from '#e2e/scenarios/support.ts';
import { deploy, reachEachOther, remove, startStacks } from './example.ts';

let scene: Scene;

before(async () => {
  scene = await startStacks({ name: 'examples', firstHost: 223 });
});

after(async () => {
  await scene?.cluster.stop();
  await scene?.engine.stop();
});

/** With the service that is updated later: one that calls others, and is ready only if it reaches them. */
const stacks = {
  supabase: 'rest',
  authentik: 'server',
  immich: 'immich-server',
  plausible: 'plausible',
  n8n: 'n8n',
  mastodon: 'web',
  nextcloud: 'app',
  paperless: 'webserver',
};

const deployed = new Map<string, readonly Service[]>();

/** Most of their time, stacks wait for health checks. All run at the same time, and several have a service `db`. */
const together = { concurrency: 4 };

describe('stacks that run from their compose files', together, () => {
  for (const stack of Object.keys(stacks))
    test(stack, async () => {
      deployed.set(stack, await deploy(scene, stack));
      await reachEachOther(scene, deployed.get(stack) ?? []);
    });
});

/** Restarts the agents, their sidecars, the controller and dockerd. */
async function restartPrograms({ cluster, engine }: Scene): Promise<void> {
  const sidecars = cluster.agents.map((agent) => first(pidsOf(agent, 'mesh-agent')));
  for (const pid of sidecars) process.kill(pid, 'SIGTERM');
  const parts = [...cluster.controllers, ...cluster.agents];
  await Promise.all(parts.map(({ program }) => program.stop()));
  await engine.restart();
  for (const part of parts) part.start();
  await eventually(cluster, 'all programs to run again', async () => {
    const answers = await Promise.all(parts.map(({ healthUrl }) => fetch(`${healthUrl}/readyz`)));
    const running = cluster.agents.flatMap((agent) => pidsOf(agent, 'mesh-agent'));
    return answers.every(({ ok }) => ok) && running.length === sidecars.length && !running.some((pid) => sidecars.includes(pid));
  });
}

async function allReady({ cluster }: Scene): Promise<void> {
  await eventually(cluster, 'all stacks to be ready', async () => {
    const listed = await cluster.ctlJson<{ state: string }[]>(['stack', 'list']);
    return listed.length === deployed.size && listed.every(({ state }) => state === 'ready');
  });
}

test('no container restarts with PhotonCloud and dockerd', async () => {
  const { cluster, engine } = scene;
  const life = await lifeOf(engine, cluster);
  await restartPrograms(scene);
  await allReady(scene);
  assert.deepEqual(await lifeOf(engine, cluster), life);
});

test('a drain moves the services without volumes', async () => {
  const { cluster } = scene;
  const services = [...deployed.values()].flat().filter(({ run }) => (run?.volumes ?? []).length === 0 && !run?.image_volumes);
  const onFirst = async (): Promise<string[]> => {
    const found = (await instances(cluster)).filter(
      ({ node_id: node, service }) => node === 'node-1' && services.some(({ name }) => name === service),
    );
    return found.map(({ service }) => service);
  };
  assert.notDeepEqual(await onFirst(), []);
  assert.equal((await cluster.ctl(['node', 'drain', 'node-1'])).code, 0);
  await eventually(cluster, 'them to move', async () => (await onFirst()).length === 0);
  await allReady(scene);
  assert.equal((await cluster.ctl(['node', 'uncordon', 'node-1'])).code, 0);
});

describe('an update replaces only the changed service', together, () => {
  for (const [stack, service] of Object.entries(stacks))
    test(stack, async () => {
      const { cluster, engine } = scene;
      const others = (deployed.get(stack) ?? []).filter(({ name }) => name !== `${stack}-${service}` && name !== service);
      const life = () => Promise.all(others.map(({ name }) => lifeOf(engine, cluster, name)));
      const before = await life();
      await reachEachOther(scene, await deploy(scene, stack, `${service}: { environment: { CHANGED: "1" } }`));
      assert.deepEqual(await life(), before);
      await remove(scene, stack);
    });
});
