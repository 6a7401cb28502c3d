// A node with a full disk, on real parts: the engine's data root is too small for an image that it pulls.
import assert from 'node:assert/strict';
import { randomBytes } from 'node:crypto';
import { mkdirSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { after, before, test } from 'node:test';
import type { Condition } from '#model/core/generated.ts';
import type { Cluster } from '#testing/cluster.ts';
import { type DockerEngineHandle, ensureDocker, type PrivateDocker, startPrivateDocker } from '#testing/dockerd.ts';
import { benchImage, ensureBenchImage } from '#testing/images.ts';
import { serveImage } from '#testing/servers/registry.ts';
import {
  apply,
  eventually,
  instances,
  type Manifest,
  readRecord,
  readyInstances,
  serviceOf,
  startScene,
} from '#e2e/scenarios/support.ts';
import { docker } from '#testing/docker-cli.ts';
import { worded } from '#e2e/scenarios/wording.ts';

const mebibyte = 1024 * 1024;
const largeImage = 'localhost/large:1';

let engine: DockerEngineHandle;
let small: PrivateDocker;
let cluster: Cluster;
let image: string;

before(async () => {
  engine = await ensureDocker();
  await ensureBenchImage(engine);
  small = await startPrivateDocker({ diskBytes: 24 * mebibyte });
  await ensureBenchImage(small);
  ({ cluster } = await startScene(engine, {
    name: 'disk',
    nodes: 2,
    caddy: false,
    firstHost: 27,
    engines: { 'node-2': small },
  }));
  const context = join(cluster.dir, 'large');
  mkdirSync(context);
  writeFileSync(join(context, 'Dockerfile'), `FROM ${benchImage}\nCOPY ballast /\n`);
  // Random data does not compress.
  writeFileSync(join(context, 'ballast'), randomBytes(32 * mebibyte));
  await docker(engine, 'build', '-q', '-t', largeImage, context);
  image = await serveImage(cluster.scratch, engine, largeImage);
  await docker(engine, 'rmi', largeImage);
});

after(async () => {
  await cluster?.stop();
  await small?.stop();
  await engine?.stop();
});

const benchService = (name: string, fields: Manifest): Manifest =>
  serviceOf(name, { ports: { http: 8080 }, ...fields }, { image: benchImage });

const onNode2 = async (): Promise<string[]> =>
  (await instances(cluster)).filter((i) => i.node_id === 'node-2').map((i) => i.service);

interface NodeRecord {
  last_heartbeat: string;
  conditions?: Condition[];
}

const diskFull = async () =>
  (await readRecord<NodeRecord>(cluster, 'nodes/node-2'))?.conditions?.find(({ type }) => type === 'disk_full');

test('if a pull fills the disk, running apps continue, and the node gets no new apps until space is free', async () => {
  await apply(cluster, benchService('before', { replicas: 2 }));
  await readyInstances(cluster, 'before', 2);
  assert.deepEqual(await onNode2(), ['before']);

  await apply(cluster, serviceOf('large', { placement: { constraints: ['zone==b'] } }, { image }));
  const condition = await eventually(cluster, 'the node to say that its disk is full', diskFull);
  assert.match(String(condition.details?.['problem']), /no space left on device/);
  const [waiting] = await instances(cluster, 'large');
  assert.equal(waiting?.reason_code, 'disk_full');
  assert.equal(waiting?.state, 'starting');

  await apply(cluster, benchService('meanwhile', { replicas: 2 }));
  await readyInstances(cluster, 'meanwhile', 2);
  assert.deepEqual((await onNode2()).sort(), ['before', 'large'], 'the node with the full disk gets no new instance');
  const why = await cluster.ctl(['why', 'service/large']);
  assert.match(why.stdout, worded(/no space left on device/));
  assert.match(why.stdout, /free disk space on the node/);
  assert.ok(cluster.agents[1]?.program.running(), 'its agent lives');
  await readyInstances(cluster, 'before', 2);

  await small.resizeDisk(1024 * mebibyte);
  await readyInstances(cluster, 'large', 1);
  await eventually(cluster, 'the condition to be gone', async () => !(await diskFull()));
  await apply(cluster, benchService('afterwards', { replicas: 2 }));
  await readyInstances(cluster, 'afterwards', 2);
  assert.ok((await onNode2()).includes('afterwards'));
});
