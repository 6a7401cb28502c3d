// Which images run after a tag has moved: the commands on a simulated store, and the controller's planner.
import assert from 'node:assert/strict';
import { mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { after, test } from 'node:test';
import type { Service } from '#model/core/generated.ts';
import { keyOf, prefixOf } from '#model/core/keys.ts';
import { ctl, testContext } from '#cli/testing/context.ts';
import { readRecord } from '#ops/store/read.ts';
import { putAs } from '#ops/testing/context.ts';
import { memorySecrets } from '#ops/testing/secrets.ts';
import type { ImageAnswer } from '#plan/core/cluster/snapshot.ts';
import { clusterId, ModelCluster } from '#plan/loops/cluster/testing/model-cluster.ts';
import { referenceOf } from '#plan/images/reference.ts';

const directory = mkdtempSync(join(tmpdir(), 'photoncloud-pull-'));
after(() => rmSync(directory, { recursive: true }));

const digestOf = (digit: number): string => `sha256:${String(digit).repeat(64)}`;

/** All tags name the image whose digest repeats the digit `registry.tag`; without one, the registry is down. */
async function shop(services: string) {
  const registry: { tag: number | undefined } = { tag: 1 };
  const answer = (image: string): ImageAnswer => {
    if (registry.tag === undefined) return { problem: 'the registry docker.io is unreachable' };
    const { digest = digestOf(registry.tag), name } = referenceOf(image);
    return { digest: `${name}@${digest}` };
  };
  const base = testContext();
  const context = { ...base, openSecrets: memorySecrets(base, answer) };
  await putAs(context, keyOf('demo', 'cluster'), {
    cluster_id: 'demo',
    environment: 'prod',
    created_at: '2026-01-01T00:00:00Z',
  });
  const cluster = new ModelCluster();
  cluster.addNode('a');
  cluster.registry = answer;
  const reconcile = async (): Promise<void> => {
    for (const kind of ['service', 'grant', 'job-run'] as const)
      for (const { key, value } of (await context.store.list(prefixOf('demo', kind))).kvs) {
        const own = key.replace('/demo/', `/${clusterId}/`);
        if (cluster.store.get(own)?.value !== value) cluster.putText(own, value);
      }
    // A rollout waits until the agent has seen which volumes the image has.
    for (const instance of [...cluster.tables.services.keys()].flatMap((name) => cluster.instances(name)))
      cluster.put('instance', { ...instance, container_id: 'c'.repeat(64) });
    cluster.settle();
    for (const [key, { value }] of cluster.store)
      if (
        (['revision', 'grant', 'job-run', 'assignment'] as const).some((kind) =>
          key.startsWith(prefixOf(clusterId, kind)),
        )
      )
        await putAs(context, key.replace(`/${clusterId}/`, '/demo/'), value);
  };
  /** Returns the output. */
  const run = async (...args: string[]): Promise<string> => {
    Object.assign(context.printed, { out: '', err: '' });
    assert.equal(await ctl(context, ...args), 0, context.printed.err);
    await reconcile();
    return context.printed.err + context.printed.out;
  };
  const deploy = (text = services, ...flags: string[]): Promise<string> => {
    const file = join(directory, 'compose.yaml');
    writeFileSync(file, `services: { ${text} }`);
    return run('stack', 'deploy', 'shop', '-f', file, '--allow-host-access', ...flags);
  };
  /** The digit of the image that each service runs. */
  const running = (...names: string[]): string[] =>
    names.map((name) =>
      [...new Set(cluster.assignments(`shop-${name}`).map((assignment) => assignment.image_digest?.at(-1)))].join(),
    );
  await deploy();
  return { cluster, context, deploy, reconcile, registry, run, running };
}

const mixed = (more = ''): string =>
  `web: { image: web, ${more} }, db: { image: "postgres:18", ${more} }, proxy: { image: proxy, pid: host, ${more} }`;

test('a moved tag is deployed; a database and a granted service keep their image until stack pull, and a rollback undoes it', async () => {
  const { deploy, registry, run, running } = await shop(mixed());
  assert.doesNotMatch(await deploy(), /sha256|^~/m);
  registry.tag = 2;
  assert.match(await deploy(mixed(), '--dry-run'), /web changes from sha256:1{12} to sha256:2{12}/);
  assert.deepEqual(running('web', 'db', 'proxy'), ['1', '1', '1']);
  const said = await deploy();
  assert.match(said, /web: web changes from sha256:1{12} to sha256:2{12}/);
  assert.match(
    said,
    /it is a database; postgres:18 is now sha256:2{12}. To update it: photoncloud-ctl stack pull shop shop-db/,
  );
  assert.match(said, /it has a grant; proxy is now sha256:2{12}/);
  assert.deepEqual(running('web', 'db', 'proxy'), ['2', '1', '1']);
  await deploy(mixed('user: other'));
  await run('rollout', 'restart', 'stack/shop');
  assert.deepEqual(running('web', 'db', 'proxy'), ['2', '1', '1'], 'also in new revisions');
  await run('stack', 'pull', 'shop', 'shop-db');
  assert.deepEqual(running('web', 'db', 'proxy'), ['2', '2', '1']);
  await run('rollout', 'undo', 'stack/shop');
  assert.deepEqual(running('web', 'db', 'proxy'), ['2', '1', '1']);
  registry.tag = 3;
  await run('stack', 'pull', 'shop');
  assert.deepEqual(running('web', 'db', 'proxy'), ['3', '3', '3']);
  assert.doesNotMatch(await deploy(mixed('user: other')), /sha256|^~/m);
});

test("an operator's file keeps a deployer's mark on a database until its tag confirms the image", async () => {
  const { context, deploy, registry, run } = await shop(mixed());
  await putAs(context, keyOf('demo', 'node', 'a'), { node_id: 'a', ip: '10.0.0.1', policy: { deployers: ['shop'] } });
  const read = async (name: string): Promise<Service> =>
    (await readRecord(context, 'service', [`shop-${name}`])) ?? assert.fail(name);
  const isMarked = (): Promise<boolean[]> =>
    Promise.all(['web', 'db'].map(async (name) => (await read(name)).run?.by_deployer === true));
  for (const service of [await read('web'), await read('db')])
    await putAs(context, keyOf('demo', 'service', service.name), {
      ...service,
      run: { ...service.run, by_deployer: true },
    });
  registry.tag = 2;

  assert.match(await deploy(), /A deployer may have chosen the image that it keeps/);
  assert.deepEqual(await isMarked(), [false, true]);
  await run('stack', 'pull', 'shop', 'shop-db');
  await deploy();
  assert.deepEqual(await isMarked(), [false, false]);
});

test('pull_policy decides, and --keep-images keeps every image, also in a new revision', async () => {
  const file = (more = ''): string =>
    [
      `db: { image: "postgres:18", pull_policy: always, ${more} }`,
      `proxy: { image: proxy, pid: host, pull_policy: daily, ${more} }`,
      `latest: { image: web, pull_policy: missing, ${more} }`,
      `missing: { image: "web:1", pull_policy: missing, ${more} }`,
      `never: { image: web, pull_policy: never, ${more} }`,
    ].join();
  const names = ['db', 'proxy', 'latest', 'missing', 'never'];
  const { deploy, registry, running } = await shop(file());
  registry.tag = 2;
  await deploy(file('user: other'), '--keep-images');
  assert.deepEqual(running(...names), ['1', '1', '1', '1', '1']);
  assert.match(await deploy(), /stack pull shop shop-missing/);
  assert.deepEqual(running(...names), ['2', '2', '2', '1', '1']);
});

test('if the registry is down, an update fails and writes nothing; a service that keeps its image gets a warning', async () => {
  const { context, deploy, registry, run, running } = await shop(mixed());
  registry.tag = undefined;
  const stored = async () => (await context.store.list(prefixOf('demo', 'service'))).kvs;
  const before = await stored();
  const failure =
    /could not check whether \S+ has a new image: the registry docker.io is unreachable; nothing was written/;
  await assert.rejects(deploy(mixed('user: other')), failure);
  await assert.rejects(run('stack', 'pull', 'shop', 'db'), failure);
  assert.deepEqual(await stored(), before);
  assert.match(
    await deploy('db: { image: "postgres:18" }'),
    /shop-db: could not check whether postgres:18 has a new image/,
  );
  await deploy(mixed('user: other'), '--keep-images');
  assert.deepEqual(running('web', 'db', 'proxy'), ['1', '1', '1']);
});

test('images that only the machines have are deployed, and one of localhost without a warning', async () => {
  const { cluster, deploy, registry } = await shop('web: { image: web }');
  registry.tag = undefined;
  const file = 'own: { image: "localhost/own:1" }, loaded: { image: loaded }';
  assert.doesNotMatch(await deploy(file), /could not check/);
  assert.deepEqual((await deploy(file)).match(/\S+ could not check/g), ['service/shop-loaded: could not check']);
  assert.deepEqual([cluster.instances('shop-own').length, cluster.instances('shop-loaded').length], [1, 1]);
});

test('a job that a service waits for runs again with its new image', async () => {
  const file =
    'setup: { image: web }, web: { image: web, depends_on: { setup: { condition: service_completed_successfully } } }';
  const { context, deploy, registry, run } = await shop(file);
  const runs = async () => (await context.store.list(prefixOf('demo', 'job-run'))).kvs.length;
  await deploy();
  await run('stack', 'pull', 'shop');
  assert.equal(await runs(), 1);
  registry.tag = 2;
  await deploy();
  registry.tag = 3;
  await run('stack', 'pull', 'shop');
  assert.equal(await runs(), 3);
});

test('restart, as with Docker, keeps the image of an app and of a database', async () => {
  const { registry, run, running } = await shop(mixed());
  registry.tag = 2;
  for (const name of ['web', 'db']) await run('restart', `shop-${name}`);
  assert.deepEqual(running('web', 'db'), ['1', '1']);
});

test('restart keeps the image of a service without a pin or a stack, until its manifest changes', async () => {
  const { registry, run, running } = await shop('web: { image: web }');
  const apply = (replicas: number, env = {}): Promise<string> => {
    const file = join(directory, 'services.yaml');
    const of = (name: string, more = {}) =>
      JSON.stringify({ kind: 'Service', name, replicas, run: { image: 'app', env, ...more } });
    writeFileSync(file, `${of('shop-own')}\n---\n${of('shop-granted', { pid: 'host' })}`);
    return run('apply', '-f', file, '--allow-host-access');
  };
  const names = ['web', 'own', 'granted'];
  await apply(1);
  await run('rollout', 'restart', 'shop-web');
  registry.tag = 2;
  for (const name of names) await run('restart', `shop-${name}`);
  assert.deepEqual(running(...names), ['1', '1', '1']);
  await apply(2);
  assert.deepEqual(running(...names), ['1', '1', '1']);
  await apply(2, { A: 'b' });
  assert.deepEqual(running(...names), ['1', '2', '2']);
});

test('rollout restart refuses a database whose tag names no version', async () => {
  const { context, reconcile, registry, run, running } = await shop(
    'db: { image: postgres }, small: { image: "postgres:alpine3.22" }',
  );
  registry.tag = 2;
  for (const name of ['shop-db', 'shop-small']) {
    const next = new RegExp(`${name} --keep-image.*stack pull shop ${name}`);
    await assert.rejects(ctl(context, 'rollout', 'restart', name), {
      code: 'invalid_argument',
      message: /names no version/,
      next,
    });
    await reconcile();
    await run('rollout', 'restart', name, '--keep-image');
  }
  assert.deepEqual(running('db', 'small'), ['1', '1']);
});

test('rollout restart and another tag leave the pin; a deployment then changes nothing, or keeps the new image', async () => {
  const { context, deploy, reconcile, registry, run, running } = await shop(mixed());
  registry.tag = 2;
  for (const name of ['web', 'db', 'proxy']) await run('rollout', 'restart', `shop-${name}`);
  assert.deepEqual(running('web', 'db', 'proxy'), ['2', '2', '2']);
  assert.doesNotMatch(await deploy(), /sha256|^~/m);
  registry.tag = 3;
  await deploy(mixed('user: other'));
  assert.deepEqual(running('web', 'db', 'proxy'), ['3', '2', '2']);
  const key = keyOf('demo', 'service', 'shop-db');
  await putAs(context, key, (await context.store.get(key)).kv?.value.replace('"postgres:18"', '"postgres:19"'));
  await reconcile();
  assert.deepEqual(running('db'), ['3']);
});

test("an operator's deployment grants no digest that a deployer wrote into the record", async () => {
  const { context, deploy, running } = await shop('proxy: { image: proxy, pid: host }');
  const key = keyOf('demo', 'service', 'shop-proxy');
  for (const flags of [[], ['--keep-images']]) {
    const service = JSON.parse((await context.store.get(key)).kv?.value ?? '') as Service;
    await putAs(context, key, { ...service, run: { ...service.run, pinned_image: `proxy@${digestOf(6)}` } });
    await deploy(undefined, ...flags);
    assert.deepEqual(running('proxy'), ['1']);
  }
});

test('after update.follow has left the pin, no new revision returns to it, unless the tag does', async () => {
  const file = 'web: { image: web, x-photoncloud: { update: { follow: { schedule: "@daily" } } } }';
  const { cluster, deploy, reconcile, registry, run, running } = await shop(file);
  registry.tag = 2;
  cluster.pass(86_400);
  await reconcile();
  assert.deepEqual(running('web'), ['2']);
  assert.doesNotMatch(await deploy(), /sha256|^~/m);
  registry.tag = 1;
  await deploy();
  assert.deepEqual(running('web'), ['1']);
  registry.tag = 3;
  cluster.pass(86_400);
  await reconcile();
  await run('rollout', 'restart', 'stack/shop');
  assert.deepEqual(running('web'), ['3']);
});

test('stack restart keeps the image of a database that has no pin, also with a grant', async () => {
  const file = 'db: { image: "postgres:18" }, granted: { image: "postgres:18", pid: host }';
  const { deploy, registry, run, running } = await shop(file);
  for (const name of ['db', 'granted']) await run('rollout', 'restart', `shop-${name}`);
  registry.tag = 2;
  await run('rollout', 'restart', 'stack/shop');
  assert.deepEqual(running('db', 'granted'), ['1', '1']);
  assert.doesNotMatch(await deploy(), /^~/m);
  assert.deepEqual(running('db', 'granted'), ['1', '1']);
});
