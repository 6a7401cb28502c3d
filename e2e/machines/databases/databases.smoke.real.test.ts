// Apps get databases of their own on a real PostgreSQL, and keep them through new passwords and their own deletion.
import assert from 'node:assert/strict';
import { after, afterEach, before, test } from 'node:test';
import type { Output } from '#testing/cluster.ts';
import { readStore } from '#testing/records.ts';
import { type InstalledCluster, installCluster } from '#e2e/machines/cluster.ts';
import { containerOf, type DatabaseCommands, databaseCommands, psql, wait } from '#e2e/machines/databases.ts';
import { addDatabaseImages } from '#e2e/machines/images.ts';

let cluster: InstalledCluster;
let on: DatabaseCommands;

before(async () => {
  cluster = await installCluster({ name: 'databases' });
  on = databaseCommands(cluster);
  await addDatabaseImages([cluster.first], ['postgres']);
});
afterEach((t) => cluster?.explainFailure(t));
after(() => cluster?.stop());

test('an app waits for its database, and cannot open that of another app', async () => {
  await on.createApps();
  for (const other of ['app_writer', 'postgres', 'template1'])
    assert.match(
      (await on.tryIn('shop-web', psql('SELECT 1', `\${URL%/*}/${other}`))).stderr,
      /permission denied for database/,
    );
  assert.match(await on.ctl('db', 'list'), /^main +localhost\/postgres:15 +ready +app_shop_web +shop-web$/m);
  assert.equal(
    await on.ctl('db', 'shell', 'main', '-d', 'app_shop_web', '--', '-Atc', 'SELECT text, current_user FROM orders'),
    'first|app_shop_web\n',
  );
  const [, password = ''] = /:(\w+)@/.exec(await on.inApp('shop-web', 'echo $URL')) ?? [];
  assert.ok(![...(await readStore(cluster, '')).records.values()].some((value) => value.includes(password)));
});

test('scaling or deleting a server in use, and renaming its consumer, are refused', async () => {
  await cluster.first.must(`sed 's/"web"/"site"/' /srv/shop/compose.yaml >/srv/shop/renamed.yaml`);
  for (const [line, message] of [
    ['scale main=2', /consumers: shop-web, writer/],
    ['delete service main', /in use by shop-web, writer/],
    ['stack deploy shop -f /srv/shop/renamed.yaml --prune', /"name: web"/],
  ] as const) {
    const { code, stderr } = await cluster.admin.ctl(line.split(' '));
    assert.equal(code, 2, stderr);
    assert.match(stderr, message);
  }
  assert.equal(await on.inApp('shop-web', psql('TABLE orders')), 'first');
});

test("through the API, a stack's deployer deletes the stack and finds its database again, but gets nothing else of the server", async () => {
  const { token } = JSON.parse(
    (
      await cluster.admin.ctl([
        'user',
        'token',
        'create',
        '--role=deployer',
        '--stack=shop',
        '--ttl=1d',
        '--output=json',
      ])
    ).stdout,
  ) as { token: string };
  const login = `PHOTONCLOUD_URL=https://${cluster.first.ip}:8443 PHOTONCLOUD_TOKEN=${token} PHOTONCLOUD_CA_FILE=/srv/ca.pem`;
  await cluster.first.write('/srv/ca.pem', cluster.admin.identity.ca);
  const asDeployer = (line: string): Promise<Output> =>
    cluster.first.run(`cd /srv/shop; ${login} photoncloud-ctl ${line}`);
  for (const line of [`stack delete shop --yes ${wait}`, `stack deploy shop ${wait}`]) {
    const { code, stderr, stdout } = await asDeployer(line);
    assert.equal(code, 0, stdout + stderr);
  }
  assert.equal(await on.inApp('shop-web', psql('TABLE orders')), 'first');
  assert.match((await asDeployer('secret show database.main.admin')).stderr, /needs the role deployer for the cluster/);
  assert.match((await asDeployer('db rotate main')).stderr, /there is no service\/main/);
});

test('a rotation fails no login, ends the previous password, and a rollback keeps the new one', async () => {
  const previous = await on.inApp('writer', 'echo $URL');
  const refusals = (): Promise<string> =>
    cluster.first.must(`docker logs ${containerOf('main')} 2>&1 | grep 'FATAL.*app_writer\\.' || true`);
  assert.match(await on.ctl('db', 'rotate', 'main', '-d', 'app_writer'), /^app_writer has a new password$/m);
  assert.equal(await refusals(), '');
  assert.match((await on.tryIn('writer', psql('SELECT 1', previous))).stderr, /authentication failed/);
  assert.notEqual(await refusals(), '');
  await on.ctl('rollout', 'undo', 'writer', wait);
  await on.assertNoRowIsLost();
});
