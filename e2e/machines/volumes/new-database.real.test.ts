// Real PostgreSQL and MariaDB start on a new database after a small change, while an app calls them without a pause.
import assert from 'node:assert/strict';
import { after, afterEach, before, test } from 'node:test';
import { quote } from '#install/ssh/shell.ts';
import { databaseImages } from '#testing/database-images.ts';
import { putRecord, readRecord } from '#testing/records.ts';
import { waitFor } from '#testing/scratch.ts';
import type { Volume } from '#model/core/generated.ts';
import { type InstalledCluster, installCluster } from '#e2e/machines/cluster.ts';
import { containerOf, postgres, psql, small, wait } from '#e2e/machines/databases.ts';
import { addDatabaseImages } from '#e2e/machines/images.ts';

let cluster: InstalledCluster;

async function ctl(expected: number, line: string): Promise<string> {
  const { code, stdout } = await cluster.first.run(`photoncloud-ctl --timeout 5m ${line} 2>&1`);
  assert.equal(code, expected, `${line}: ${stdout}`);
  return stdout;
}

async function deploy(expected: number, stack: string, services: object): Promise<string> {
  const file = `/srv/${stack}/compose.yaml`;
  await cluster.first.write(file, JSON.stringify({ services, volumes: { data: {}, other: {} } }));
  return ctl(expected, `stack deploy ${stack} -f ${file} ${wait}`);
}

/** Returns the output of a script in a service's container, once it succeeds and prints anything. */
const inside = (service: string, script: string): Promise<string> =>
  waitFor(script, () => cluster.first.must(`docker exec ${containerOf(service)} sh -ec ${quote(script)}`));

const recorded = (service: string): Promise<unknown> =>
  waitFor('its database', async () => (await readRecord<Volume>(cluster, `volumes/${service}/0`))?.databases);

const stopped = (service: string): Promise<boolean> =>
  waitFor(
    'the stop',
    async () => (await cluster.first.must(`docker ps -qf label=photoncloud.service=${service}`)) === '',
  );

before(async () => {
  cluster = await installCluster({ name: 'new-database' });
  await addDatabaseImages([cluster.first], ['postgres', 'mariadb']);
  // From version 18 on, the official image has its volume above a data directory for each version.
  await cluster.first.must(`docker tag ${postgres(15)} ${postgres(17)}; docker build --quiet --tag ${postgres(18)} -`, {
    input: `FROM scratch
COPY --from=${postgres(15)} / /
ENV PATH=/usr/local/bin:/usr/sbin:/usr/bin:/bin:/usr/lib/postgresql/15/bin PGDATA=/var/lib/postgresql/18/docker
RUN rmdir /var/lib/postgresql/data; chown postgres /run/postgresql /var/lib/postgresql; chmod 1777 /var/lib/postgresql
VOLUME /var/lib/postgresql
EXPOSE 5432
STOPSIGNAL SIGINT
ENTRYPOINT ["docker-entrypoint.sh"]
CMD ["postgres"]`,
  });
});
afterEach((t) => cluster?.explainFailure(t));
after(() => cluster?.stop());

const url = 'postgres://postgres:secret@db/postgres?connect_timeout=2';
const callers = "SELECT count(*) FROM pg_tables WHERE tablename = 'called'";
const shop = (major: number, variables = {}) => ({
  db: {
    image: postgres(major),
    environment: { POSTGRES_PASSWORD: 'secret', ...variables },
    volumes: ['data:/var/lib/postgresql'],
  },
  web: {
    image: postgres(15),
    init: true,
    entrypoint: ['sh', '-c', `while sleep 0.1; do ${psql('CREATE TABLE IF NOT EXISTS called ()', url)} 2>&-; done`],
  },
});
const inShop = (sql: string): Promise<string> => inside('shop-web', psql(sql, url));

test('after a change of only the tag, the deployment fails, and the way back has all rows', async () => {
  await deploy(0, 'shop', shop(18));
  await inShop("CREATE TABLE orders AS SELECT 'first'; TABLE orders");
  await recorded('shop-db');

  assert.match(await deploy(1, 'shop', shop(17)), /new database in \/var\/lib\/postgresql\/data/);
  await stopped('shop-db');
  for (const output of [await ctl(1, 'problems'), (await cluster.admin.ctl(['why', 'shop-db'])).stdout])
    assert.match(output, /18\/docker \(volume shop_data\).*rollout undo shop-db.*start-empty shop-db\/0/s);

  await deploy(0, 'shop', shop(18));
  assert.equal(await inShop('TABLE orders'), 'first\n');
});

test('after a crash and after a power cut, the database gets calls again without a decision', async () => {
  await cluster.first.must(`docker kill ${containerOf('shop-db')}`);
  assert.equal(await inShop('TABLE orders'), 'first\n');
  await cluster.first.cutPower();
  await cluster.first.boot();
  assert.equal(await inShop('TABLE orders'), 'first\n');
  await ctl(0, 'rollout status shop-db --wait');
});

test('the new database has got no call, stays held at the next attempt, and rollout undo returns', async () => {
  await deploy(1, 'shop', shop(17));
  await stopped('shop-db');
  const volume = (await cluster.first.must('docker volume ls --quiet | grep shop_db.at')).trim();
  const alone = `docker run --rm -i -u postgres -v ${volume}:/var/lib/postgresql/data --entrypoint postgres ${postgres(17)}`;
  assert.match(await cluster.first.must(`${alone} --single postgres`, { input: callers }), /count = "0"/);
  await ctl(0, `rollout undo shop-db ${wait}`);
  assert.equal(await inShop('TABLE orders'), 'first\n');
});

test('without a recorded identity, the older database on the disk counts, and start-empty accepts the new one', async () => {
  // As a release without identities has left it.
  await ctl(0, `stack delete shop --yes ${wait}`);
  const { databases: _databases, ...record } =
    (await readRecord<Volume>(cluster, 'volumes/shop-db/0')) ?? assert.fail();
  await putRecord(cluster, 'volumes/shop-db/0', record);

  const moved = shop(18, { PGDATA: '/var/lib/postgresql/moved' });
  assert.match(await deploy(1, 'shop', moved), /new database in \/var\/lib\/postgresql\/moved.*18\/docker/s);
  assert.match(await ctl(0, 'volume start-empty shop-db/0'), /with its new database/);
  assert.equal(await inShop("SELECT to_regclass('orders') IS NULL"), 't\n');

  await deploy(0, 'shop', shop(18));
  assert.equal(await inShop('TABLE orders'), 'first\n');
});

test('MariaDB is held in another volume, and keeps its identity through a restart', async () => {
  await ctl(0, 'stack delete shop --yes');
  const blog = (volume: string) => ({
    db: {
      image: databaseImages.mariadb,
      environment: { MARIADB_ROOT_PASSWORD: 'secret', MARIADB_DATABASE: 'blog' },
      volumes: [`${volume}:/var/lib/mysql`],
    },
  });
  const sql = (text: string) => inside('blog-db', `mariadb -h127.0.0.1 -uroot -psecret -N blog -e ${quote(text)}`);
  await deploy(0, 'blog', blog('data'));
  await sql("CREATE TABLE posts AS SELECT 'first' AS text; SELECT 1");
  await recorded('blog-db');
  assert.match(await deploy(1, 'blog', blog('other')), /new database in \/var\/lib\/mysql.*volume blog_data/s);
  await deploy(0, 'blog', blog('data'));
  assert.equal(await sql('SELECT * FROM posts'), 'first\n');
  await ctl(0, 'stack delete blog --yes');
});

test('a database in a bind mount in memory may be new at each start', async () => {
  const run = {
    image: postgres(15),
    env: { POSTGRES_PASSWORD: 'secret' },
    volumes: [{ source: '/dev/shm/scratch', target: '/var/lib/postgresql/data' }],
  };
  const scratch = { name: 'scratch', protocol: 'tcp', ports: { tcp: 5432 }, run };
  for (let start = 0; start < 2; start++) {
    await cluster.first.must('rm -rf /dev/shm/scratch; mkdir /dev/shm/scratch');
    await cluster.admin.apply([scratch], '--allow-host-access', wait);
    await ctl(0, `delete service scratch ${wait}`);
  }
});

test('db upgrade, its rollback and the restore of a dump need no decision', async () => {
  await ctl(0, `db create ${postgres(15)} main ${small.join(' ')}`);
  await recorded('main');
  await ctl(0, `db upgrade main ${postgres(18)}`);
  await ctl(0, `rollout undo main ${wait}`);
  await cluster.first.must('mkdir /srv/backups');
  await ctl(0, 'backup target add disk /srv/backups');
  await ctl(0, 'backup run main');
  await ctl(0, 'backup restore main --yes');
  assert.match(await ctl(0, "db shell main -- -Atc 'SELECT 167'"), /167/);
  const { databases = [] } = (await readRecord<Volume>(cluster, 'volumes/main/0')) ?? {};
  assert.deepEqual(
    databases.map(({ id }) => id.split('.')[0]),
    ['postgres', 'postgres', 'postgres'],
  );
});
