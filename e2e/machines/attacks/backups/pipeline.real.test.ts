// A pipeline's token destroys the data of its stack, and tries to push the good backup out of the target.
import assert from 'node:assert/strict';
import { after, afterEach, before, test } from 'node:test';
import { waitFor } from '#testing/scratch.ts';
import { backupCommands } from '#e2e/machines/backups.ts';
import { type InstalledCluster, installCluster } from '#e2e/machines/cluster.ts';
import { postgres, psql, small, wait } from '#e2e/machines/databases.ts';
import { addDatabaseImages } from '#e2e/machines/images.ts';

let cluster: InstalledCluster;

before(async () => {
  cluster = await installCluster({ name: 'pipeline-backups' });
  await addDatabaseImages([cluster.first], ['postgres']);
});
afterEach((t) => cluster?.explainFailure(t));
after(() => cluster?.stop());

const image = 'localhost/postgis/postgis:15-3.5';
const sql = (text: string): string => psql(text, 'postgres://postgres:own@127.0.0.1');

test('a hook that deletes all rows and keep.last of 1 leave the good backup of a database whose PGDATA is in a compose file', async () => {
  const { admin, first } = cluster;
  const on = backupCommands(cluster);
  await first.must(
    `docker tag ${postgres(15)} ${image}; mkdir /srv/backups; photoncloud-ctl backup target add near /srv/backups`,
  );
  const token = /photoncloud_token_\S+/.exec(
    await on.ctl(['user', 'token', 'create', '--role=deployer', '--stack=shop', '--ttl=1d']),
  )?.[0];
  await first.write('/srv/ca.pem', admin.identity.ca);
  const login = `PHOTONCLOUD_URL=https://${first.ip}:8443 PHOTONCLOUD_TOKEN=${token} PHOTONCLOUD_CA_FILE=/srv/ca.pem`;
  const pipeline = (line: string): Promise<string> => first.must(`cd /srv/shop; ${login} photoncloud-ctl ${line} 2>&1`);
  const deploy = async (backup: object): Promise<void> => {
    const environment = { POSTGRES_PASSWORD: 'own', PGDATA: '/var/lib/postgresql/data/own' };
    const db = {
      image,
      environment,
      volumes: ['data:/var/lib/postgresql/data'],
      'x-photoncloud': { backup: { enabled: false, ...backup } },
    };
    await first.write('/srv/shop/compose.yaml', JSON.stringify({ services: { db }, volumes: { data: {} } }));
    await pipeline(`stack deploy shop ${wait}`);
    await waitFor('the server', () => on.inside('shop-db', sql('SELECT 1')));
  };
  const save = async (): Promise<string> =>
    /saved (\w{8})/.exec(await pipeline('backup run shop-db'))?.[1] ?? assert.fail();
  const count = (): Promise<string> =>
    waitFor('the rows', () => on.inside('shop-db', sql('SELECT count(*) FROM orders')));

  await deploy({});
  await on.inside('shop-db', sql('CREATE TABLE orders AS SELECT 1'));
  const good = await save();
  await deploy({ keep: { last: 1 }, before: ['sh', '-c', sql('DELETE FROM orders')] });
  for (let run = 0; run < 3; run++) await save();
  assert.equal(await count(), '0\n');
  await assert.rejects(pipeline('backup target add near /srv/backups --min-retention 0'), /operator/);
  await on.ctl(['backup', 'restore', '--yes', 'shop-db', good]);
  assert.equal(await count(), '1\n');
});

test('the image of PostGIS counts as a database: scale warns, and db create accepts it', async () => {
  const ctl = (line: string): Promise<string> => cluster.first.must(`photoncloud-ctl ${line} 2>&1`);
  await ctl(`db create ${image} maps ${small.join(' ')} ${wait}`);
  assert.equal(await ctl("db shell maps -- -Atc 'SELECT 1'"), '1\n');
  assert.match(await ctl('scale shop-db=2'), /holds a database/);
});
