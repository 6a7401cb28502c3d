// A compose file in containers, deployed as two stacks whose services call each other by the names in the file.
import assert from 'node:assert/strict';
import { mkdirSync, rmSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { after, before, test } from 'node:test';
import { type Cluster, logIn } from '#testing/cluster.ts';
import { benchImage, ensureBenchImage } from '#testing/images.ts';
import { type DockerEngineHandle, ensureDocker } from '#testing/dockerd.ts';
import { apply, eventually, readyInstances, startScene } from '#e2e/scenarios/support.ts';
import { docker } from '#testing/docker-cli.ts';
import type { AuditRecord } from '#model/core/generated.ts';
import type { VolumeRow } from '#plan/explain/usage/volume-rows.ts';
import { freePort } from '#testing/scratch.ts';

let engine: DockerEngineHandle;
let cluster: Cluster;

before(async () => {
  engine = await ensureDocker();
  await ensureBenchImage(engine);
  ({ cluster } = await startScene(engine, {
    name: 'compose',
    nodes: 1,
    firstHost: 218,
    environment: 'prod',
    caddy: false,
  }));
});

after(async () => {
  await cluster?.stop();
  await engine?.stop();
});

/**
 * Each check succeeds only if its calls reach the services of its own stack, each at the port with the mounted page.
 */
const composeFile = `
x-check: &check { interval: 1s, timeout: 300s, retries: 3 }
services:
  web:
    image: \${IMAGE:?}
    expose: [8080]
    volumes: ['data:/data']
    depends_on: { my_api: { condition: service_healthy }, setup: { condition: service_completed_successfully } }
    healthcheck:
      <<: *check
      test: [CMD, /busybox, sh, -c, 'for page in db:8080/page main_db.local:8080/page my_api:9443/admin; do /busybox wget -q -O - http://$$page | /busybox grep -qx $OWN || exit 1; done']
  my_api:
    image: $IMAGE
    command: [/busybox, sh, -c, '/busybox httpd -p 9443 -h /private && exec /busybox httpd -f -p 8080 -h /www']
    ports: ['$PUBLISHED:9443', '8080']
    expose: [8080]
    volumes: ['data:/data']
    configs: [{ source: page, target: /www/page }, { source: page, target: /private/admin }]
    healthcheck: { <<: *check, test: [CMD, /busybox, wget, -q, -O, /dev/null, 'http://my_api:8080/page'] }
  db:
    image: $IMAGE
    container_name: main_db.local
    expose: [8080]
    configs: [{ source: page, target: /www/page }]
  setup:
    image: $IMAGE
    entrypoint: [/busybox, wget, -q, -O, /dev/null, 'http://my_api:8080/page']
    depends_on: { my_api: { condition: service_healthy } }
volumes: { data: }
configs: { page: { file: ./page } }
`;

const published = { blog: await freePort('0.0.0.0'), shop: await freePort('0.0.0.0') };

function write(stack: keyof typeof published): string {
  const directory = join(cluster.scratch.dir, stack);
  mkdirSync(directory);
  writeFileSync(join(directory, 'compose.yaml'), composeFile);
  writeFileSync(join(directory, 'page'), `${stack}\n`);
  writeFileSync(join(directory, '.env'), `IMAGE=${benchImage}\nOWN=${stack}\nPUBLISHED=${published[stack]}\n`);
  return join(directory, 'compose.yaml');
}

test('two stacks on one machine each have a db, and their services reach their own one', async () => {
  await apply(cluster, {
    kind: 'ClusterMeta',
    cluster_id: cluster.clusterId,
    environment: 'prod',
    mesh_access: 'deny',
  });
  const stacks = ['blog', 'shop'] as const;
  // In turn: each deployment checks which stored service has its container_name.
  for (const stack of stacks) {
    const { code, stderr, stdout } = await cluster.ctl(['stack', 'deploy', stack, '-f', write(stack), '--wait=300s']);
    assert.equal(code, 0, stdout + stderr + (await cluster.ctl(['stack', 'status', stack])).stdout);
    assert.equal(
      /not named main_db\.local in Docker, because blog-db has that name/.test(stdout + stderr),
      stack === 'shop',
    );
  }
  const listed = await cluster.ctl(['stack', 'list', '-o', 'json']);
  assert.deepEqual(
    JSON.parse(listed.stdout),
    stacks.map((stack) => ({ stack, ready: 4, services: 4, state: 'ready' })),
  );
  for (const stack of stacks) {
    const answer = await fetch(`http://${cluster.agents[0]?.ip}:${published[stack]}/admin`);
    assert.equal(await answer.text(), `${stack}\n`);
  }
});

test('a volume is listed with its size, and its data is deleted after its stack, with an audit record', async () => {
  // The command gives a node two seconds to answer.
  const volumes = () => eventually(cluster, 'the volumes', () => cluster.ctlJson<VolumeRow[]>(['volume', 'list']));
  const [volume] = (await volumes()).filter((row) => row.volume === 'blog_data');
  assert.deepEqual([volume?.services, volume?.in_use, volume?.is_own], [['blog-my-api', 'blog-web'], true, true]);
  assert.ok((volume?.size_bytes ?? 0) > 0, JSON.stringify(volume));
  const remove = () => cluster.ctl(['volume', 'delete', 'blog_data', '--yes']);
  const refused = await remove();
  assert.deepEqual([refused.code, /blog-my-api, blog-web use it/.test(refused.stderr)], [2, true], refused.stderr);
  const ended = await cluster.ctl(['stack', 'delete', 'blog', '--yes', '--wait=300s']);
  assert.equal(ended.code, 0, ended.stdout + ended.stderr);
  assert.match((await cluster.ctl(['stack', 'list'])).stdout, /^STACK.*\nshop +4\/4 +ready\n$/);
  const deleted = await remove();
  assert.equal(deleted.code, 0, deleted.stderr);
  assert.deepEqual(
    (await volumes()).map((row) => row.volume),
    ['shop_data'],
  );
  const acts = await cluster.ctlJson<AuditRecord[]>(['user', 'audit', 'list', '--action', 'volume_delete_requested']);
  assert.deepEqual(
    acts.map(({ reason, subject }) => [subject, reason]),
    [['volume blog_data on node-1', 'admin']],
  );
});

const notesFile = `
services:
  web:
    image: ${benchImage}
    command: [/busybox, sh, -c, 'echo first $$GREETING $$(/busybox cat /site/name) >/tmp/page && exec /busybox httpd -f -p 8080 -h /tmp']
    environment: [GREETING]
    expose: [8080]
    tmpfs: [/tmp]
    volumes: ['./site:/site:ro']
    stop_grace_period: 1s
`;

test('a deployer of a stack who lacks its files sets a variable, edits, rolls back and exports it through the API', async (t) => {
  const from = join(cluster.scratch.dir, 'notes');
  const out = join(cluster.scratch.dir, 'exported');
  mkdirSync(join(from, 'site'), { recursive: true });
  for (const [name, text] of Object.entries({
    'compose.yaml': notesFile,
    '.env': 'GREETING=local',
    'site/name': 'notes',
  }))
    writeFileSync(join(from, name), text);
  const must = async (args: string[], input?: string): Promise<string> => {
    const { code, stderr, stdout } = await cluster.ctl(args, input);
    assert.equal(code, 0, stdout + stderr);
    return stdout;
  };
  const pageOf = async (stack: string): Promise<string> => {
    const [{ container_id: id = '' } = {}] = await readyInstances(cluster, `${stack}-web`, 1);
    return (await docker(engine, 'exec', id, '/busybox', 'wget', '-q', '-O', '-', 'http://127.0.0.1:8080/page')).trim();
  };
  // An operator would mount the directory from this machine, which is the node.
  const deployer = await logIn(cluster, 'deployer', '--stack=notes', '--stack=copy');
  const stack = (args: string[], input?: string) => must([...deployer, 'stack', ...args], input);
  await stack(['deploy', 'notes', '-f', join(from, 'compose.yaml'), '--wait=300s']);
  rmSync(from, { recursive: true });
  assert.equal(await pageOf('notes'), 'first local notes');
  await stack(['set-env', 'notes', 'GREETING', '--wait=300s'], 'hello\n');
  assert.equal(await pageOf('notes'), 'first hello notes');
  t.mock.property(process, 'env', {
    ...process.env,
    VISUAL: 'sed -i s/first/second/',
    EDITOR: 'sed -i s/first/second/',
  });
  await stack(['edit', 'notes', '--wait=300s']);
  assert.equal(await pageOf('notes'), 'second hello notes');
  await stack(['rollback', 'notes', '--wait=300s']);
  assert.equal(await pageOf('notes'), 'first hello notes');
  assert.match(
    await stack(['history', 'notes']),
    /\n4 .* pipeline\/\S+ +succeeded, current .* rollback to deployment 2 .*\n3 .* edit of compose.yaml .*\n2 .* change of GREETING .*\n1 .*\/notes +web\n$/,
  );
  await stack(['export', 'notes', out]);
  await stack(['deploy', 'copy', '-f', join(out, 'compose.yaml'), '--wait=300s']);
  assert.equal(await pageOf('copy'), 'first hello notes');
});
