// Placement by expressions, affinity and the architectures that a real registry lists. The record of node-3 names
// another architecture.
import assert from 'node:assert/strict';
import { after, before, test } from 'node:test';
import type { Cluster } from '#testing/cluster.ts';
import { benchImage, ensureBenchImage } from '#testing/images.ts';
import { type DockerEngineHandle, ensureDocker } from '#testing/dockerd.ts';
import { startRegistry } from '#testing/servers/registry.ts';
import {
  apply,
  eventually,
  instances,
  type Manifest,
  nodesOf,
  putByHand,
  readRecord,
  readyInstances,
  serviceOf,
  startScene,
} from '#e2e/scenarios/support.ts';
import { docker } from '#testing/docker-cli.ts';
import { worded } from '#e2e/scenarios/wording.ts';

const [own, other] = process.arch === 'x64' ? ['amd64', 'arm64'] : ['arm64', 'amd64'];
let engine: DockerEngineHandle;
let cluster: Cluster;
let registry: string;

before(async () => {
  engine = await ensureDocker();
  await ensureBenchImage(engine);
  ({ cluster } = await startScene(engine, { name: 'placement', nodes: 3, firstHost: 8, caddy: false }));
  await apply(cluster, ...nodesOf(cluster, (node, at) => ({ ...node, ...(at === 2 && { arch: other }) })));
  registry = await startRegistry(cluster.scratch, 'registry');
  await docker(engine, 'tag', benchImage, `${registry}/app:own`);
  await docker(engine, 'push', `${registry}/app:own`);
  for (const { nodeId } of cluster.agents)
    await eventually(
      cluster,
      `the report of ${nodeId}`,
      async () => (await readRecord(cluster, `nodes/${nodeId}`))?.['devices'],
    );
});

after(async () => {
  await cluster?.stop();
  await engine?.stop();
});

const app = (name: string, fields: Manifest, image = benchImage): Manifest =>
  serviceOf(name, { mesh_mode: 'none', ...fields }, { image });

async function placesOf(name: string, count: number): Promise<string[]> {
  return (await readyInstances(cluster, name, count)).map(({ node_id: id }) => id).sort();
}

async function whySays(name: string, sentence: RegExp): Promise<void> {
  const look = async () => worded(sentence).test((await cluster.ctl(['why', name])).stdout);
  await eventually(cluster, `why ${name} to say ${sentence.source}`, look);
}

/** Pushes a list of manifests that names the image for these architectures. */
async function pushList(tag: string, architectures: readonly unknown[]): Promise<string> {
  const [single, list] = ['manifest', 'manifest.list'].map(
    (kind) => `application/vnd.docker.distribution.${kind}.v2+json`,
  ) as [string, string];
  const { headers } = await fetch(`http://${registry}/v2/app/manifests/own`, {
    method: 'HEAD',
    headers: { accept: single },
  });
  const image = {
    mediaType: single,
    digest: headers.get('docker-content-digest'),
    size: Number(headers.get('content-length')),
  };
  const manifests = architectures.map((architecture) => ({ ...image, platform: { os: 'linux', architecture } }));
  const body = JSON.stringify({ schemaVersion: 2, mediaType: list, manifests });
  const answer = await fetch(`http://${registry}/v2/app/manifests/${tag}`, {
    method: 'PUT',
    headers: { 'content-type': list },
    body,
  });
  assert.equal(answer.status, 201);
  return `${registry}/app:${tag}`;
}

test('an image runs only on nodes of an architecture that its registry lists', async () => {
  await apply(
    cluster,
    app('single', { mode: 'global', replicas: undefined }, `${registry}/app:own`),
    app('both', { replicas: 3 }, await pushList('both', [own, other])),
    app('foreign', {}, await pushList('foreign', ['s390x'])),
  );
  assert.deepEqual(await placesOf('single', 2), ['node-1', 'node-2']);
  assert.deepEqual(await placesOf('both', 3), ['node-1', 'node-2', 'node-3']);
  await whySays('foreign', new RegExp(`node-1 is ${own}, and the image is only for s390x`));
  assert.deepEqual(await instances(cluster, 'foreign'), []);
});

test('expressions over what agents report, preferences and affinity choose the nodes', async () => {
  const reported = `= node.arch == "${own}" && node.system != "" && node.devices.all(d, d.startsWith("/dev/"))`;
  await apply(
    cluster,
    app('db', { placement: { constraints: [reported], preferences: [{ constraint: 'zone!=a', weight: 1 }] } }),
    app('cache', { placement: { constraints: ['beside db'] } }),
    app('web', { replicas: 2, placement: { constraints: ['not beside cache', '= node.labels.zone in ["a", "c"]'] } }),
  );
  assert.deepEqual([await placesOf('db', 1), await placesOf('cache', 1)], [['node-2'], ['node-2']]);
  assert.deepEqual(await placesOf('web', 2), ['node-1', 'node-3']);
});

test('apply refuses an invalid expression; one that fails, or was written by hand, stops no instance', async () => {
  const web = (constraint: string): Manifest => app('web', { replicas: 3, placement: { constraints: [constraint] } });
  const ids = async (): Promise<string[]> =>
    (await instances(cluster, 'web')).map((instance) => `${instance.instance_id} ${instance.desired}`).sort();
  const running = await ids();
  const refused = await cluster.ctl(
    ['apply', '-f', '-'],
    JSON.stringify({ kind: 'Service', ...web('= node.label.zone == "a"') }),
  );
  assert.equal(refused.code, 2);
  assert.match(refused.stderr, /\$\.placement\.constraints\[0\] has an error at character 8/);

  await apply(cluster, web('= node.labels.disk != "hdd"'));
  await whySays('web', /could not evaluate = node.labels.disk != "hdd" for node-1/);
  await putByHand(cluster, 'services/web', web(`= !"${'a'.repeat(60)}!".matches("^(a+)+$")`));
  await whySays('web', /matches is not allowed/);
  await apply(cluster, app('later', {}));
  await readyInstances(cluster, 'later', 1);
  assert.deepEqual(await ids(), running);
});
