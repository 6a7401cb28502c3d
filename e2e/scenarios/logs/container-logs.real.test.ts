// The output of containers through an update and a drain. logs.test.ts tests the command with processes.
import assert from 'node:assert/strict';
import { after, before, test } from 'node:test';
import type { Cluster } from '#testing/cluster.ts';
import { ensureBenchImage } from '#testing/images.ts';
import { waitFor } from '#testing/scratch.ts';
import { type DockerEngineHandle, ensureDocker } from '#testing/dockerd.ts';
import { counterOf } from '#e2e/scenarios/counter.ts';
import { checkNumbers, numbersIn, startCtl } from '#e2e/scenarios/followers.ts';
import { type Manifest, readyInstances, rollOut, startScene } from '#e2e/scenarios/support.ts';

let engine: DockerEngineHandle;
let cluster: Cluster;

before(async () => {
  engine = await ensureDocker();
  await ensureBenchImage(engine);
  ({ cluster } = await startScene(engine, { name: 'container-logs', nodes: 2, firstHost: 37, caddy: false }));
});

after(async () => {
  await cluster?.stop();
  await engine?.stop();
});

const counter = (version: number): Manifest => counterOf(version, { replicas: 3, update: { max_surge: 3 } });

test('a follower of a service gets each line of all containers once and in order, during a rolling update', async () => {
  await rollOut(cluster, counter(1));
  const program = startCtl(cluster, 'logs', 'counter', '-f');
  await waitFor('output', () => program.log().length > 100_000);
  await rollOut(cluster, counter(2));
  await readyInstances(cluster, 'counter', 3);
  const ends = (): number => program.log().split(' end\n').length - 1;
  await waitFor('the last lines of the old instances', () => ends() === 3);
  await waitFor('output of all instances', () => numbersIn(program.log().replace(/[^\n]*$/, '')).size === 6);
  assert.equal(await program.stop('SIGINT'), 0, program.log().slice(-500));
  const found = [...numbersIn(program.log()).values()];
  assert.equal(found.filter(({ hasEnded }) => hasEnded).length, 3);
  for (const output of found) checkNumbers(output);
});

test('the output of an instance whose node was drained is still there', async () => {
  const gone = (await readyInstances(cluster, 'counter', 3)).find(({ node_id }) => node_id === 'node-2');
  assert.ok(gone);
  const drained = await cluster.ctl(['node', 'drain', gone.node_id, '--wait=300s']);
  assert.equal(drained.code, 0, drained.stdout + drained.stderr);
  const { code, stdout, stderr } = await cluster.ctl(['logs', gone.instance_id, '--tail', '2']);
  assert.equal(code, 0, stderr);
  assert.match(stdout, /^1 \d+\n1 \d+ end\n$/);
});

test('a search of a stack finds the last line of a deleted service', async () => {
  await rollOut(cluster, counterOf(1, { name: 'shop-old', stack: 'shop' }));
  assert.equal((await cluster.ctl(['delete', 'service', 'shop-old'])).code, 0);
  const search = async (): Promise<string> => (await cluster.ctl(['logs', 'stack/shop', '--grep', ' end'])).stdout;
  assert.match(
    await waitFor('the archived output', async () => (await search()) || undefined),
    /^shop-old-\S+ \| 1 \d+ end\n$/,
  );
});
