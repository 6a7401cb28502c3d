// stack clone, and the later commands for a clone, in a simulated store.
import assert from 'node:assert/strict';
import { type TestContext as Test, test } from 'node:test';
import { stackProject } from '#cli/testing/stack-project.ts';
import { deployerOf, expect, run } from '#cli/testing/users.ts';
import { keyOf } from '#model/core/keys.ts';
import { listKind, readRecord, readRecords } from '#ops/store/read.ts';
import { putAs } from '#ops/testing/context.ts';

const created_at = '2026-11-01T00:00:00Z';

const compose = `services:
  web:
    image: localhost/web
    ports: ["8080:80"]
    environment: [TOKEN]
    secrets: [key]
    volumes: ["data:/data", "./conf:/conf:ro"]
    x-photoncloud: { routes: [{ host: shop.example.org }] }
secrets: { key: { external: true } }
volumes: { data: { name: shop_data } }
`;

/** Deploys `shop`, which has a variable, a secret, and data on the node. */
async function shop(t: Test, text = compose) {
  const project = await stackProject(t);
  const { context } = project;
  const ctl = (...args: string[]) => run(context, args, { input: 'sesame', env: { DOCKER_HOST: 'unix:///no.sock' } });
  await expect(ctl('secret', 'create', 'key', '--stack', 'shop'), 0);
  await expect(project.stack(['env set', 'TOKEN'], { input: 't0ken' }), 0);
  await project.deploy({ 'compose.yaml': text, 'conf/site': 'listen 80' }, '--allow-host-access');

  const putData = (service: string, source: string) => {
    const node = project.agents.nodes['a'] ?? assert.fail();
    node.volumes = [...(node.volumes ?? []), { source, is_own: true }];
    const volume = { service, slot: '0', node_id: 'a', sources: [source], created_at };
    return putAs(context, keyOf('demo', 'volume', service, '0'), volume);
  };
  await putData('shop-web', 'shop_data');
  const target = { name: 'far', storage: { type: 'directory', location: '/far' }, created_at };
  await putAs(context, keyOf('demo', 'backup-target', 'far'), target);

  const keys = async () => (await context.store.list('')).kvs.map(({ key }) => key).filter((key) => !/audit/.test(key));
  const service = async (name: string) => (await readRecord(context, 'service', [name])) ?? assert.fail(name);
  return { ...project, ctl, keys, putData, service };
}

test('a clone gets the files, variables and secrets of the original, confined, and awaits a new backup', async (t) => {
  const { agents, context, ctl, service } = await shop(t);
  const before = await service('shop-web');
  const output = await expect(
    ctl('stack', 'clone', 'shop', 'staging'),
    0,
    /secret show clone-password --stack staging/,
  );
  assert.doesNotMatch(output, /warning/i);

  assert.partialDeepStrictEqual(await service('staging-web'), {
    routes: [{ host: 'staging-shop.example.org', basic_auth: 'clone-login' }],
    run: { isolated: true, internal: true, volumes: [{ source: 'staging_of_shop_data' }, { target: '/conf' }] },
  });
  assert.match(agents.received.at(-1) ?? '', /^staging_dir_conf_\S+ on a$/);
  await expect(ctl('secret', 'show', 'key', '--stack', 'staging'), 0, /sesame/);
  assert.deepEqual((await context.ops.readStackVariables({ stack: 'staging' })).values, { TOKEN: 't0ken' });

  const [backup] = await readRecords(context, 'stack-backup');
  assert.partialDeepStrictEqual(await readRecord(context, 'stack', ['staging']), {
    clone: { of: 'shop', backup: `shop/${backup?.backup_id}`, awaits_data: true },
  });
  assert.deepEqual(await service('shop-web'), before);
});

test('later deployments to a clone are confined too, even from the directory of the original on its node', async (t) => {
  const { context, ctl, file, service, write } = await shop(t);
  await expect(ctl('stack', 'clone', 'shop', 'staging'), 0);
  const deploy = () => ctl('stack', 'deploy', 'staging', '-f', file, '--allow-host-access');

  write({
    'compose.yaml': compose
      .replace('ports:', 'networks: [n]\n    ports:')
      .concat('networks: { n: { name: shop_default, external: true } }'),
  });
  await expect(deploy(), 0);
  const { networks, run: { isolated, publish } = {} } = await service('staging-web');
  assert.deepEqual([networks, isolated, publish], [['staging_of_shop_default'], true, undefined]);

  write({ 'compose.yaml': compose.replace('data:/data', '/var/lib/docker:/data') });
  await expect(deploy(), 2, /a clone cannot have this: staging-web needs the host access write:\/var\/lib\/docker/);
  assert.deepEqual(await readRecords(context, 'grant'), []);
});

test('a refused clone writes nothing', async (t) => {
  const privileged = await shop(t, compose.replace('ports:', 'privileged: true\n    ports:'));
  const before = await privileged.keys();
  await expect(privileged.ctl('stack', 'clone', 'shop', 'staging'), 2, /staging-web needs the host access privileged/);
  assert.deepEqual(await privileged.keys(), before);

  const { context, ctl, keys, putData } = await shop(t);
  await putData('old-db', 'old_data');
  await context.store.transact([], [{ type: 'delete', key: keyOf('demo', 'backup-target', 'far') }]);
  const unchanged = await keys();
  for (const [args, error] of [
    [['staging'], /backup target add/],
    [['staging', '--backup', '0a0a0a0a'], /has no backup 0a0a0a0a/],
    [['shop'], /have this name/],
    [['old'], /have this name/],
  ] as const)
    assert.match((await ctl('stack', 'clone', 'shop', ...args))[1], error);
  assert.deepEqual(await keys(), unchanged);
});

test('a deployer clones no data that was written with a grant', async (t) => {
  const { context, putData } = await shop(t, compose.replace('data:/data', './data:/data'));
  const grant = { service: 'shop-web', access: ['write:/srv'], later_revisions: true, granted_by: 'anna', created_at };
  await putAs(context, keyOf('demo', 'grant', 'shop-web'), grant);
  const { run: { volumes = [] } = {} } = (await readRecord(context, 'service', ['shop-web'])) ?? {};
  await putData('shop-web', volumes[0]?.source ?? '');

  const [, output] = await run(deployerOf(context), ['stack', 'clone', 'shop', 'staging']);
  assert.match(output, /only an operator clones the data of shop-web/);
});

test('an attached database is on a new server of the clone', async (t) => {
  const { ctl, service } = await shop(t);
  await expect(ctl('db', 'create', 'postgres:17', 'main'), 0);
  await expect(ctl('db', 'attach', 'main', 'shop-web'), 0);
  await expect(ctl('stack', 'clone', 'shop', 'staging'), 0, /The backup lacks the database app_shop_web/);

  assert.partialDeepStrictEqual(await service('staging-main'), {
    stack: 'staging',
    run: { image: 'postgres:17', isolated: true },
  });
  await expect(
    ctl('secret', 'show', 'database.staging-main.web.url', '--stack', 'staging'),
    0,
    /@staging-main:5432\/app_staging_web/,
  );
  const [, secrets] = await ctl('secret', 'list', '--stack', 'staging');
  assert.doesNotMatch(secrets, /database\.main/);
  await expect(ctl('stack', 'delete', 'staging', '--yes'), 0);
});

test('the deletion of a clone asks first, and removes all of it and nothing else', async (t) => {
  const { agents, context, ctl, keys, putData } = await shop(t);
  await putData('staging-eu-db', 'staging-eu_data');
  await putAs(context, keyOf('demo', 'service', 'staging-eu-db'), {
    name: 'staging-eu-db',
    stack: 'staging-eu',
    protocol: 'tcp',
    ports: {},
    run: { image: 'db' },
  });
  const before = await keys();
  await expect(ctl('stack', 'clone', 'shop', 'staging'), 0);
  await putData('staging-web', 'staging_of_shop_data');

  assert.match((await ctl('stack', 'delete', 'staging'))[1], /the clone of shop permanently, with its volumes/);
  assert.equal((await listKind(context, 'service')).length, 3);

  await expect(ctl('stack', 'delete', 'staging', '--yes'), 0);
  assert.deepEqual(agents.deleted, ['staging_of_shop_data on a']);
  assert.deepEqual(
    (await keys()).filter((key) => !/backups\/stacks|status\/deployments/.test(key) && !before.includes(key)),
    [],
  );
  assert.deepEqual(new Set(before).difference(new Set(await keys())), new Set());
});

test("a deployer's deletion of a clone keeps its data", async (t) => {
  const { agents, context, ctl, putData } = await shop(t);
  await expect(ctl('stack', 'clone', 'shop', 'staging'), 0);
  await putData('staging-web', 'staging_of_shop_data');
  await expect(run(deployerOf(context), ['stack', 'delete', 'staging', '--yes']), 0, /staging_of_shop_data/);
  assert.deepEqual(agents.deleted, []);
});

test("a deployer's deletion of a clone without data removes the original's secrets, and frees the name", async (t) => {
  const { context, ctl } = await shop(t, compose.replace('"data:/data", ', ''));
  await expect(ctl('stack', 'clone', 'shop', 'staging'), 0);
  const remove = (...args: string[]) => run(deployerOf(context), ['stack', 'delete', 'staging', ...args]);
  assert.match((await remove())[1], /delete its secrets, its history/);

  assert.doesNotMatch(await expect(remove('--yes'), 0), /secrets stay/);
  assert.deepEqual(await readRecords(context, 'secret', ['staging']), []);
  await expect(ctl('stack', 'clone', 'shop', 'staging'), 0);
});

test("the deletion of a clone keeps another stack's data in a volume that is named after the clone", async (t) => {
  const { agents, ctl, putData } = await shop(t);
  await expect(ctl('stack', 'clone', 'shop', 'staging'), 0);
  await putData('staging-web', 'staging_of_shop_data');
  await putData('blog-db', 'staging_posts');

  await expect(ctl('stack', 'delete', 'staging', '--yes'), 0);
  assert.deepEqual(agents.deleted, ['staging_of_shop_data on a']);
});

test('a clone names a volume that is only read, as no backup has it', async (t) => {
  const text = compose.replace('"data:/data"', '"data:/data", "maps:/maps:ro"').replace('{ data:', '{ maps: {}, data:');
  const { ctl } = await shop(t, text);
  await expect(ctl('stack', 'clone', 'shop', 'staging'), 0, /The backup lacks shop_maps, which starts empty/);
});

test('a deployment to a clone keeps the volume into which its database was upgraded', async (t) => {
  const withDatabase = (major: number): string =>
    compose
      .replace('services:', `services:\n  db: { image: "localhost/postgres:${major}", volumes: ["pg:/pg"] }`)
      .replace('volumes: { data', 'volumes: { pg: {}, data');
  const { context, ctl, file, service, write } = await shop(t, withDatabase(14));
  await expect(ctl('stack', 'clone', 'shop', 'staging'), 0);
  const server = await service('staging-db');
  const volumes = [{ source: 'staging_pg-pg17-5f0c1a', target: '/pg' }];
  const upgraded = { ...server, run: { ...server.run, image: 'localhost/postgres:17', volumes } };
  await putAs(context, keyOf('demo', 'service', 'staging-db'), upgraded);

  write({ 'compose.yaml': withDatabase(17) });
  await expect(ctl('stack', 'deploy', 'staging', '-f', file), 0);
  assert.deepEqual((await service('staging-db')).run?.volumes, volumes);
});

test('the list of previews says how to log in to them', async (t) => {
  const { context, ctl } = await shop(t);
  const git = { url: 'https://git.example.org/wiki.git', ref: 'main', request: '0a0a0a0a0a0a0a0a' };
  await putAs(context, keyOf('demo', 'stack', 'wiki'), { stack: 'wiki', source: { git } });
  const clone = { of: 'wiki', is_disposable: true, pull_request: 7 };
  await putAs(context, keyOf('demo', 'stack', 'wiki-pr-7'), { stack: 'wiki-pr-7', clone });
  await expect(ctl('stack', 'previews', 'wiki'), 0, /user clone.*secret show clone-password --stack wiki-pr-7/);
});

test('only an operator clones with --trust, and gets a warning', async (t) => {
  const { context, ctl, keys } = await shop(t);
  const args = ['stack', 'clone', 'shop', 'staging', '--trust', 'shop'];
  const before = await keys();
  const [, refusal] = await run(deployerOf(context), args);
  assert.match(refusal, /only an operator trusts a database/);
  assert.deepEqual(await keys(), before);

  await expect(ctl(...args), 0, /app of shop can become the administrator/);
  assert.deepEqual((await readRecord(context, 'stack', ['staging']))?.clone?.trusted_databases, ['shop']);
});
