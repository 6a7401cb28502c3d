// `update.follow` with a real registry, whose tags move to images that work and to images that do not.
import assert from 'node:assert/strict';
import { mkdirSync } from 'node:fs';
import { join } from 'node:path';
import { after, before, test } from 'node:test';
import type { Cluster } from '#testing/cluster.ts';
import { benchImage, ensureImages } from '#testing/images.ts';
import { type DockerEngineHandle, ensureDocker } from '#testing/dockerd.ts';
import { startRegistry } from '#testing/servers/registry.ts';
import {
  apply,
  containers,
  eventually,
  type Manifest,
  putByHand,
  readRecord,
  rollOut,
  serviceOf,
  startScene,
} from '#e2e/scenarios/support.ts';
import { docker } from '#testing/docker-cli.ts';
import type { ServiceStatus } from '#model/core/generated.ts';
import type { ClusterProblem } from '#plan/explain/problems/problem.ts';

let engine: DockerEngineHandle;
let cluster: Cluster;
let registry: string;

before(async () => {
  engine = await ensureDocker();
  await ensureImages(engine);
  ({ cluster } = await startScene(engine, { name: 'follow', nodes: 1, firstHost: 4, caddy: false }));
  registry = await startRegistry(cluster.scratch, 'registry');
  const access = [`loopback:${registry.split(':')[1]}`];
  await apply(
    cluster,
    ...['web', 'api', 'db'].map((service) => ({ kind: 'Grant', service, access, later_revisions: true })),
  );
});

after(async () => {
  await cluster?.stop();
  await engine?.stop();
});

const serve = 'exec /busybox httpd -f -p 8080 -h /www';

/** Moves the tag of a service to a new image, which the engine must pull. Returns its reference with the digest. */
async function moveTag(name: string, script: string): Promise<string> {
  const image = `${registry}/team/${name}`;
  const container = (await docker(engine, 'create', benchImage)).trim();
  await docker(engine, 'commit', '-c', `CMD ${JSON.stringify(['/busybox', 'sh', '-c', script])}`, container, image);
  await docker(engine, 'rm', container);
  const pushed = await docker(engine, 'push', image);
  await docker(engine, 'rmi', image);
  return `${image}@${/digest: (sha256:[0-9a-f]{64})/.exec(pushed)?.[1] ?? assert.fail(pushed)}`;
}

function following(name: string, update: Manifest, run: Manifest = {}): Manifest {
  const fields = { mesh_mode: 'none', update: { follow: { schedule: '@yearly' }, ...update } };
  return serviceOf(name, fields, { image: `${registry}/team/${name}`, stop_timeout_s: 0, ...run });
}

async function must(...args: string[]): Promise<string> {
  const { code, stderr, stdout } = await cluster.ctl(args);
  assert.equal(code, 0, stdout + stderr);
  return stdout;
}

const statusOf = async (name: string): Promise<ServiceStatus> =>
  (await readRecord<ServiceStatus>(cluster, `status/services/${name}`)) ?? assert.fail('no status');

/** In place of a wait for the schedule. Resolves when the check has ended, or has begun an update. */
async function checkNow(name: string): Promise<void> {
  const status = await statusOf(name);
  const due = new Date().toISOString();
  await putByHand(cluster, `status/services/${name}`, { ...status, follow: { next_check_at: due } });
  await eventually(cluster, `the check of ${name}`, async () => {
    const { follow, revision } = await statusOf(name);
    return follow?.next_check_at !== due || revision !== status.revision;
  });
}

/** The id of the only container, once it is ready with this image. */
function runs(name: string, image: string): Promise<string> {
  return eventually(cluster, `${name} with ${image}`, async () => {
    const [{ image_digest: digest, rollout, updated }, found] = await Promise.all([
      statusOf(name),
      containers(engine, cluster, name),
    ]);
    const id =
      digest === image && rollout?.state === 'complete' && updated === 1 && found.length === 1
        ? found[0]?.id
        : undefined;
    return id !== undefined && (await docker(engine, 'inspect', '-f', '{{.Config.Image}}', id)).trim() === image
      ? id
      : undefined;
  });
}

function problem(name: string, reason: string): Promise<ClusterProblem> {
  return eventually(cluster, `${reason} of ${name}`, async () => {
    const all = JSON.parse((await cluster.ctl(['problems', '-o', 'json'])).stdout) as ClusterProblem[];
    return all.find((problem) => problem.subject === `service/${name}` && problem.reason === reason);
  });
}

test('a service follows its tag on schedule; apply keeps the new image, and undo returns to the old one', async () => {
  const first = await moveTag('web', `: 1; ${serve}`);
  const web = following('web', { follow: { schedule: '* * * * *' } });
  await rollOut(cluster, web);
  const written = await readRecord(cluster, 'services/web');
  const second = await moveTag('web', `: 2; ${serve}`);
  const id = await runs('web', second);
  assert.deepEqual(await readRecord(cluster, 'services/web'), written);
  await rollOut(cluster, web);
  assert.equal(await runs('web', second), id);
  assert.match(await must('rollout', 'history', 'web'), /\n2 .* current\n1 /);

  await must('rollout', 'undo', 'web', '--wait=300s');
  await rollOut(cluster, following('web', {}));
  await checkNow('web');
  await runs('web', first);
});

test('without data, a failed update leaves the previous image running, and is not tried again', async () => {
  const good = await moveTag('api', serve);
  await rollOut(cluster, following('api', {}));
  await rollOut(cluster, following('api', { deadline_s: 5 }));
  const id = await runs('api', good);
  const bad = await moveTag('api', 'exit 1');
  await checkNow('api');
  assert.ok((await problem('api', 'update_returned')).message.includes(bad));
  assert.equal(await runs('api', good), id);
  await checkNow('api');
  assert.match(
    await must('rollout', 'history', 'api'),
    /NOTE\n2 [^\n]* failed\n1 [^\n]* current, rolled back to [^\n]*\n$/,
  );
});

test('with data, an update needs a backup; after its failure, the named command restores data and image', async () => {
  const good = await moveTag('db', serve);
  const volumes = [{ source: 'follow-db', target: '/data' }];
  await rollOut(cluster, following('db', {}, { volumes }));
  await rollOut(cluster, following('db', { deadline_s: 20 }, { volumes }));
  const id = await runs('db', good);
  const inside = (container: string, script: string): Promise<string> =>
    docker(engine, 'exec', container, '/busybox', 'sh', '-c', script);
  await inside(id, 'echo row >/data/table');
  await moveTag('db', 'echo migrated >/data/table; exec /busybox sleep 3600');
  await checkNow('db');
  assert.match((await problem('db', 'update_skipped')).message, /backup/);
  assert.equal(await runs('db', good), id);

  const directory = join(cluster.dir, 'backups');
  mkdirSync(directory);
  await must('backup', 'target', 'add', 'local', directory);
  await checkNow('db');
  const { advice } = await problem('db', 'update_failed');
  await eventually(cluster, 'the changed data', async () => {
    const [broken] = await containers(engine, cluster, 'db');
    return broken && (await inside(broken.id, '/busybox cat /data/table')) === 'migrated\n';
  });
  await must(...(/photoncloud-ctl (.*)$/.exec(advice)?.[1] ?? assert.fail(advice)).split(' '), '--yes');
  assert.equal(await inside(await runs('db', good), '/busybox cat /data/table'), 'row\n');
  assert.deepEqual((await statusOf('db')).conditions, []);
});
