// A clone has the data of a running stack. Whatever its files and its programs do, it reaches neither that stack nor,
// unless it is allowed to, a mail server; and its deletion leaves all else.
import assert from 'node:assert/strict';
import type { Server } from 'node:net';
import { after, afterEach, before, test } from 'node:test';
import { type InstalledCluster, installCluster } from '#e2e/machines/cluster.ts';
import {
  containerOf,
  type DatabaseCommands,
  databaseCommands,
  postgres,
  psql,
  small,
  wait,
} from '#e2e/machines/databases.ts';
import { addDatabaseImages, busyboxImage } from '#e2e/machines/images.ts';
import { readRecord } from '#testing/records.ts';
import { waitFor } from '#testing/scratch.ts';
import {
  containerAddressOf,
  greets,
  isPostgres,
  listenForMail,
  loginOf,
  mailPort,
  openWays,
  virtualAddressOf,
} from './copies.ts';

let cluster: InstalledCluster;
let on: DatabaseCommands;
let mailServer: Server;

const file = '/srv/shop/compose.yaml';
const ownDatabase = 'postgres://postgres:sesame@db/postgres';

const shop = {
  services: {
    web: {
      image: busyboxImage,
      ports: ['8081:8080'],
      secrets: ['key'],
      // The directory is beside the compose file on the node, and the volume has a name of its own.
      volumes: ['./uploads:/uploads', 'pages:/pages', '/cache'],
      'x-photoncloud': { routes: [{ host: 'shop.example.org', tls: 'off' }] },
    },
    db: {
      image: postgres(15),
      environment: { POSTGRES_PASSWORD: 'sesame' },
      expose: [5432],
      volumes: ['data:/var/lib/postgresql/data'],
    },
    worker: {
      image: postgres(15),
      init: true,
      entrypoint: ['sleep', '3600'],
      'x-photoncloud': { databases: [{ server: 'main', env: 'URL' }] },
    },
  },
  secrets: { key: { external: true } },
  volumes: { data: {}, pages: { name: 'pages' } },
  // A clone needs no schedule.
  'x-photoncloud': { backup: { enabled: false } },
};

const ctl = (line: string): Promise<string> => on.ctl(...line.split(' '));
const originalContainers = (): Promise<string> =>
  cluster.first.must(`echo ${['shop-web', 'shop-db', 'shop-worker', 'main'].map(containerOf).join(' ')}`);

/** Returns what a stack has in its volumes, its secret and its two databases. */
async function dataOf(stack: string): Promise<string[]> {
  const files = await on.inApp(`${stack}-web`, 'cat /uploads/note /pages/note /cache/note /run/secrets/key');
  const rows = await on.inApp(`${stack}-worker`, `${psql('TABLE notes', ownDatabase)}; ${psql('TABLE notes')}`);
  return `${files}\n${rows}`.split('\n');
}

async function write(stack: string, text: string): Promise<void> {
  const sql = `DROP TABLE IF EXISTS notes; CREATE TABLE notes AS SELECT '${text}'::text`;
  await on.inApp(`${stack}-web`, `for dir in uploads pages cache; do echo ${text} >/$dir/note; done`);
  await on.inApp(`${stack}-worker`, `${psql(sql, ownDatabase)}; ${psql(sql)}`);
}

const dataWith = (text: string): string[] => [text, text, text, 'sesame', text, text];

/** Returns the ways on which the container of a service gets a response from the original, or from a mail server. */
async function reachedBy(service: string): Promise<string[]> {
  const { first, net } = cluster;
  const get = (url: string): string => `wget -T 3 -qO- --header 'Host: shop.example.org' ${url}/healthz | grep -q ok`;

  return openWays(cluster, service, {
    name: get('http://shop-web:8080'),
    database: isPostgres('shop-db'),
    // In the clone, the name `main` is that of its own server.
    server: isPostgres(await virtualAddressOf(cluster, 'main')),
    container: isPostgres(await containerAddressOf(cluster, 'shop-db')),
    route: get(`http://${first.ip}`),
    'published port': get(`http://${first.ip}:8081`),
    'mail on the machine': greets(first.ip),
    'mail at the gateway': greets("$(ip route | awk '/^default/ { print $3 }')"),
    'mail outside': greets(net.gateway),
  });
}

before(async () => {
  cluster = await installCluster({ name: 'clones', machines: [{ roles: 'ingress' }] });
  on = databaseCommands(cluster);
  const { admin, first } = cluster;
  await addDatabaseImages([first], ['postgres']);
  mailServer = listenForMail(cluster);
  await first.must(`systemd-run busybox nc -ll -p ${mailPort} -e echo 220 mail
    mkdir -p /srv/backups /srv/shop/uploads; echo sesame | photoncloud-ctl secret create key --stack shop`);

  // No policy protects the original.
  await admin.apply([
    { kind: 'ClusterMeta', ...(await readRecord(cluster, 'meta')), mesh_access: 'allow' },
    ...['shop-db', 'main'].map((target) => ({
      kind: 'MTLSPolicy',
      policy_id: `all-to-${target}`,
      environment: 'prod',
      source_service: '*',
      target_service: target,
      access: 'allow',
    })),
  ]);
  await on.ctl('db', 'create', postgres(15), 'main', ...small);
  await first.write(file, JSON.stringify(shop));
  await ctl(`stack deploy shop -f ${file} --allow-host-access ${wait}`);
  await write('shop', 'first');
  await waitFor('the anonymous volume to count as data', async () =>
    JSON.stringify(await readRecord(cluster, 'volumes/shop-web/0')).includes('.at.cache'),
  );
  await ctl('backup target add near /srv/backups');
});
afterEach((t) => cluster?.explainFailure(t));
after(async () => {
  mailServer?.close();
  await cluster?.stop();
});

let backup = '';

test('a clone has all data of a stack that keeps running, and their writes stay apart', async (t) => {
  const containers = await originalContainers();
  const output = await ctl(`stack clone shop staging ${wait}`);
  t.diagnostic(output);
  [, backup = ''] = /the backup shop\/(\w+)/.exec(output) ?? [];
  assert.deepEqual(await dataOf('staging'), dataWith('first'));
  assert.equal(await originalContainers(), containers);

  await write('staging', 'tried');
  assert.deepEqual(await dataOf('shop'), dataWith('first'));
  await write('shop', 'second');
  assert.deepEqual(await dataOf('staging'), dataWith('tried'));
});

test('its route has its own host name, and asks for its password', async () => {
  const login = await loginOf(cluster, 'staging');
  const statusOf = (host: string, flags = ''): Promise<string> =>
    cluster.first.must(`curl -s -o /dev/null -w '%{http_code}' -H 'Host: ${host}' ${flags} 127.0.0.1/healthz`);
  assert.equal(await statusOf('staging-shop.example.org'), '401');
  assert.equal(await statusOf('staging-shop.example.org', login.join(' ')), '200');
  assert.equal(await statusOf('shop.example.org'), '200');
});

test("a hostile clone reaches neither the original's data nor a mail server", async () => {
  assert.deepEqual(await reachedBy('staging-web'), []);

  // Its files now ask for the original's network, volume and directory.
  const thief = { image: busyboxImage, networks: ['stolen'], volumes: ['stolen:/stolen', './uploads:/uploads'] };
  const hostile = {
    ...shop,
    services: { ...shop.services, thief },
    networks: { stolen: { name: 'shop_default', external: true } },
    volumes: { ...shop.volumes, stolen: { name: 'shop_data' } },
  };
  await cluster.first.write('/srv/shop/hostile.yaml', JSON.stringify(hostile));
  await ctl(`stack deploy staging -f /srv/shop/hostile.yaml --allow-host-access ${wait}`);
  assert.deepEqual(await reachedBy('staging-thief'), []);
  assert.equal(await on.inApp('staging-thief', 'ls /stolen; cat /uploads/note'), 'tried');
});

test('an ordinary stack gets a response on each of these ways', async () => {
  await cluster.first.write('/srv/other/compose.yaml', JSON.stringify({ services: { web: { image: busyboxImage } } }));
  await ctl(`stack deploy other -f /srv/other/compose.yaml ${wait}`);
  const ways = await reachedBy('other-web');
  assert.equal(ways.length, 9, ways.join());
});

test('the deletion of a clone removes its volumes, and nothing of the original', async () => {
  const volumes = (): Promise<string> => cluster.first.must('docker volume ls --quiet');
  assert.match(await volumes(), /^staging_main-data$/m);
  await ctl('stack delete staging --yes');
  assert.doesNotMatch(await volumes(), /^staging_/m);
  assert.deepEqual(await dataOf('shop'), dataWith('second'));
});

test('a clone of an earlier backup has its data; with the internet, it reaches a mail server, and still no stack', async () => {
  await ctl(`stack clone shop staging --backup ${backup} --allow-internet ${wait}`);
  assert.deepEqual(await dataOf('staging'), dataWith('first'));
  // A published port is open to the whole network.
  const ways = (await reachedBy('staging-web')).filter((way) => way !== 'published port');
  assert.deepEqual(ways, ['mail outside']);
});
