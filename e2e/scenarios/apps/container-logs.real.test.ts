// The output of containers through an update and a drain. logs.test.ts tests the command with processes.
import assert from 'node:assert/strict';
import { after, before, test } from 'node:test';
import type { Cluster } from '#e2e/harness/cluster.ts';
import { benchImage, ensureBenchImage } from '#e2e/harness/images.ts';
import { waitFor } from '#e2e/harness/scratch.ts';
import { type DockerEngineHandle, ensureDocker } from '#e2e/harness/dockerd.ts';
import { checkNumbers, numbersIn, startCtl } from '#e2e/scenarios/followers.ts';
import { type Manifest, readyInstances, rollOut, serviceOf, startScene } from '#e2e/scenarios/support.ts';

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

/** Prints a thousand numbers a second for some seconds, then fewer, and a last line when it ends. */
const counting = `
/busybox httpd -p 8080 -h /www
n=0
trap 'is_ending=1' TERM
while [ -z "$is_ending" ]; do
  for _ in 1 2 3 4 5 6 7 8 9 10 11 12 13 14 15 16 17 18 19 20 21 22 23 24 25; do echo "$$ $n"; n=$((n + 1)); done
  /busybox usleep $((n < 5000 ? 20000 : 500000))
done
echo "$$ $n end"`;

const counter = (version: number): Manifest =>
  serviceOf(
    'counter',
    { replicas: 3, drain_s: 1, update: { max_surge: 3 } },
    { image: benchImage, command: ['/busybox', 'sh', '-c', counting], env: { VERSION: String(version) }, stop_timeout_s: 300 },
  );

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
  for (const one of found) checkNumbers(one);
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
