// Real databases start on a new database, while callers write without a pause on paths that no firewall closes in time.
import assert from 'node:assert/strict';
import { after, afterEach, before, test } from 'node:test';
import { quote } from '#install/ssh/shell.ts';
import { databaseImages } from '#testing/database-images.ts';
import { readRecord } from '#testing/records.ts';
import { waitFor } from '#testing/scratch.ts';
import type { Volume } from '#model/core/generated.ts';
import { type InstalledCluster, installCluster } from '#e2e/machines/cluster.ts';
import { containerOf, postgres, psql, wait } from '#e2e/machines/databases.ts';
import { addDatabaseImages } from '#e2e/machines/images.ts';
import type { Manifest } from '#e2e/scenarios/support.ts';

let cluster: InstalledCluster;

before(async () => {
  cluster = await installCluster({ name: 'new-database-trial' });
  await addDatabaseImages([cluster.first], ['postgres', 'mariadb']);
  await cluster.first.must('docker network create proxy; mkdir -m 777 /srv/sockets');
});
afterEach(async (t) => {
  await cluster?.explainFailure(t);
  await cluster?.first.run('docker rm --force caller');
});
after(() => cluster?.stop());

const must = async (script: string): Promise<string> => (await cluster.first.must(script)).trim();
const data = '/var/lib/postgresql/data';
/** The servers ignore this signal, and so listen until they are killed. */
const slowStop = { stop_signal: 'SIGHUP', stop_timeout_s: 2 };

const serverOf = (name: string, directory: string, run: object, mounts: object[] = []) => ({
  name,
  run: {
    image: postgres(15),
    env: { POSTGRES_PASSWORD: 'secret', PGDATA: `${data}/${directory}` },
    volumes: [{ source: `${name}-data`, target: data, per_slot: true }, ...mounts],
    ...slowStop,
    ...run,
  },
});
const withSocketIn = (directory: string) => ({
  args: ['postgres', `--unix_socket_directories=/var/run/postgresql,${directory}`, '--listen_addresses=*'],
});

/** Writes a row, and prints the identity of the database that has taken it. */
const writeTo = (host: string): string =>
  psql(
    'CREATE TABLE IF NOT EXISTS calls (); INSERT INTO calls DEFAULT VALUES; SELECT system_identifier FROM pg_control_system()',
    `host=${host} user=postgres password=secret connect_timeout=2`,
  );

const recorded = (slot: string): Promise<unknown> =>
  waitFor('its database', async () => (await readRecord<Volume>(cluster, `volumes/${slot}`))?.databases);

const writtenDatabases = async (): Promise<number> => Number(await must('docker logs caller | sort -u | wc -l'));

/** Starts a container that repeats these writes, and waits until each has reached a database of its own. */
async function startCaller(flags: string, writes: string[], image = postgres(15)): Promise<void> {
  const loops = writes.map((write) => `while :; do ${write} 2>/dev/null; done &`).join(' ');
  // Otherwise the agent starts no app on a volume that the caller has.
  const label = '--label photoncloud.shares-data=true';
  await must(`docker run -d --name caller ${label} ${flags} --entrypoint sh ${image} -c ${quote(`${loops} wait`)}`);
  await waitFor('the first writes', async () => (await writtenDatabases()) === writes.length);
}

/** Waits until one replica of a service is held and stopped. */
async function untilHeld(service: string, replicas = 1): Promise<void> {
  await waitFor('the hold', async () => {
    const { stdout } = await cluster.first.run(`sleep 1; photoncloud-ctl why ${service}`);
    const running = await must(`docker ps --quiet --filter label=photoncloud.service=${service} | wc -l`);
    return stdout.includes('new database in') && Number(running) < replicas;
  });
}

/** Waits until a service is held, and checks that the caller has written only to its previous databases. */
async function assertHeldWithoutCalls(service: string, replicas = 1): Promise<void> {
  await untilHeld(service, replicas);
  assert.equal(await writtenDatabases(), replicas);
}

async function awaitFurtherWrites(): Promise<void> {
  const writes = async (): Promise<number> => Number(await must('docker logs caller | wc -l'));
  const before = await writes();
  await waitFor('further writes', async () => (await writes()) > before + 5);
}

const apply = (service: Manifest, ...flags: string[]) =>
  cluster.admin.apply([service], '--allow-host-access', ...flags);

test('a new database gets no write through a socket in the volume with the data', async () => {
  const server = (directory: string) => serverOf('inside', directory, withSocketIn(data));
  await apply(server('old'), wait);
  await recorded('inside/0');
  await startCaller('--network none --volume inside-data:/data', [writeTo('/data')]);
  await apply(server('new'));
  await assertHeldWithoutCalls('inside');
  assert.equal(await must('docker exec caller ls /data'), 'old');

  await must(`photoncloud-ctl rollout undo inside ${wait}`);
  await awaitFurtherWrites();
  assert.equal(await writtenDatabases(), 1);
  assert.equal(await must('docker ps --all --quiet --filter name=trial; ls /run/photoncloud-mounts'), '');
});

test('a new database gets no write through a socket in another mount, even if a restart has caused it', async () => {
  const sockets = { source: '/srv/sockets', target: '/sockets' };
  await must('install -m 666 /dev/null /srv/starts');
  const starts = { source: '/srv/starts', target: '/starts' };
  const command = ['sh', '-ec', 'echo started >>/starts; exec docker-entrypoint.sh "$@"', 'sh'];
  await apply(serverOf('beside', 'old', { ...withSocketIn('/sockets'), command }, [sockets, starts]), wait);
  await recorded('beside/0');
  await startCaller('--network none --volume /srv/sockets:/sockets', [writeTo('/sockets')]);
  await must(`docker kill ${containerOf('beside')}`);
  await awaitFurtherWrites();

  await must(`docker exec ${containerOf('beside')} mv ${data}/old ${data}/moved; docker kill ${containerOf('beside')}`);
  await assertHeldWithoutCalls('beside');
  assert.equal(await must('wc -l </srv/starts'), '2', 'a trial writes to a copy of a file');

  await must('photoncloud-ctl volume start-empty beside');
  await waitFor('a write to the accepted database', async () => (await writtenDatabases()) === 2);
});

test('a new database gets no write in the network of another container, and its deployment rolls back', async () => {
  const deploy = async (directory: string): Promise<void> => {
    const db = {
      image: postgres(15),
      network_mode: 'service:net',
      environment: { POSTGRES_PASSWORD: 'secret', PGDATA: `${data}/${directory}` },
      volumes: [`data:${data}`],
      stop_signal: slowStop.stop_signal,
      stop_grace_period: '2s',
    };
    const net = { image: postgres(15), init: true, entrypoint: ['sleep', '3600'] };
    await cluster.first.write(
      '/srv/pod/compose.yaml',
      JSON.stringify({ services: { db, net }, volumes: { data: {} } }),
    );
    await must(`photoncloud-ctl stack deploy pod -f /srv/pod/compose.yaml ${wait}`);
  };
  await deploy('old');
  await recorded('pod-db/0');
  await startCaller(`--network container:${containerOf('pod-net')}`, [writeTo('127.0.0.1')]);
  await assert.rejects(deploy('new'), /new database in.*rolled back/s);
  await awaitFurtherWrites();
  assert.equal(await writtenDatabases(), 1);
});

test('a new database gets no write on the host network beside another replica, which keeps its calls', async () => {
  const start = `[ -f ${data}/port ] || shuf -i 10000-19999 -n 1 >${data}/port
    PGPORT=$(cat ${data}/port) exec docker-entrypoint.sh postgres`;
  const server = (directory: string) => ({
    ...serverOf('twin', directory, { network: 'host', command: ['sh', '-c', start] }),
    replicas: 2,
  });
  await apply(server('old'), wait);
  for (const slot of [0, 1]) await recorded(`twin/${slot}`);
  const ports = await must('cat /var/lib/docker/volumes/twin-data*/_data/port');
  await startCaller(
    '--network host',
    ports.split('\n').map((port) => writeTo(`127.0.0.1 port=${port}`)),
  );
  await apply(server('new'));
  await assertHeldWithoutCalls('twin', 2);
  await awaitFurtherWrites();
});

test('a database from an earlier attempt gets no write on a network of Docker or through a socket', async () => {
  const run = { args: ['postgres', '--listen_addresses=*'], external_networks: [{ name: 'proxy', aliases: ['db'] }] };
  const sockets = { source: 'earlier-socket', target: '/var/run/postgresql' };
  const server = (directory: string) => serverOf('earlier', directory, run, [sockets]);
  await apply(server('old'), wait);
  await recorded('earlier/0');
  const create = `initdb --auth=trust ${data}/new; echo host all all all trust >>${data}/new/pg_hba.conf`;
  await must(`docker exec --user postgres ${containerOf('earlier')} sh -ec ${quote(create)}`);
  const files = (): Promise<string> =>
    must('cd /var/lib/docker/volumes/earlier-data/_data/new; find -type f -exec md5sum {} + | sort | md5sum');
  const before = await files();

  const writes = `${writeTo('db')} 2>/dev/null; ${writeTo('/socket')}`;
  await startCaller('--network proxy --volume earlier-socket:/socket', [writes]);
  await apply(server('new'));
  await assertHeldWithoutCalls('earlier');
  assert.equal(await files(), before);
});

test('a new MariaDB gets no write through a socket in a bind mount, and the previous one starts again', async () => {
  const server = (directory: string) => ({
    name: 'maria',
    run: {
      image: databaseImages.mariadb,
      env: { MARIADB_ROOT_PASSWORD: 'secret', MARIADB_DATABASE: 'shop' },
      volumes: [
        { source: `/srv/maria/${directory}`, target: '/var/lib/mysql' },
        { source: '/srv/maria/run', target: '/run/mysqld' },
      ],
      ...slowStop,
    },
  });
  await must('mkdir -m 777 /srv/maria /srv/maria/run');
  await apply(server('old'), wait);
  await recorded('maria/0');
  const sql = `CREATE TABLE IF NOT EXISTS calls AS SELECT uuid() AS id;
    INSERT INTO calls SELECT id FROM calls LIMIT 1; SELECT id FROM calls LIMIT 1`;
  const write = `mariadb --socket=/sockets/mysqld.sock -uroot -psecret -N shop -e ${quote(sql)}`;
  await startCaller('--network none --volume /srv/maria/run:/sockets', [write], databaseImages.mariadb);
  await apply(server('new'));
  await assertHeldWithoutCalls('maria');

  await apply(server('old'), wait);
  await awaitFurtherWrites();
  assert.equal(await writtenDatabases(), 1);
});

/** Applies a service, and checks that its start is refused for this cause. */
async function assertUnchecked(service: Manifest, cause: RegExp): Promise<void> {
  await cluster.first.write('/tmp/service.json', JSON.stringify({ kind: 'Service', ...service }));
  const { code, stderr, stdout } = await cluster.first.run(
    `photoncloud-ctl apply -f /tmp/service.json --allow-host-access ${wait}`,
  );
  assert.notEqual(code, 0);
  assert.match(stdout + stderr, cause);
  assert.match(stdout + stderr, /volume start-unchecked/);
}

test('with a mount that can have no overlay, only the previous revision starts without a decision', async () => {
  await must('mkdir -m 777 /srv/mounted /srv/mounted/below; mount -t tmpfs tmpfs /srv/mounted/below');
  const server = (directory: string) =>
    serverOf('mounted', directory, withSocketIn('/mounted'), [{ source: '/srv/mounted', target: '/mounted' }]);
  await apply(server('old'), wait);
  await recorded('mounted/0');
  await startCaller('--network none --volume /srv/mounted:/sockets', [writeTo('/sockets')]);
  await assertUnchecked(server('new'), /showed no database: .*\/srv\/mounted/);
  assert.equal(await must('ls /var/lib/docker/volumes/mounted-data/_data'), 'old');

  await must(`photoncloud-ctl rollout undo mounted ${wait}`);
  await must(`docker kill ${containerOf('mounted')}`);
  await awaitFurtherWrites();

  const container = await must(`echo ${containerOf('mounted')}`);
  await must(`docker exec ${container} mv ${data}/old ${data}/moved; docker kill ${container}`);
  await waitFor('the hold', async () =>
    (await cluster.first.run('photoncloud-ctl problems')).stdout.includes('its database is no longer in'),
  );
  assert.equal(await must('ls /var/lib/docker/volumes/mounted-data/_data'), 'moved');
  assert.equal(await writtenDatabases(), 1);
});

test('a database without a socket in its bind mounts is updated, even if they can have no overlay', async () => {
  await must('mkdir -p /srv/media/below; mount -t tmpfs tmpfs /srv/media/below');
  const server = (hostname: string) => serverOf('media', 'db', { hostname }, [{ source: '/srv/media', target: '/m' }]);
  await apply(server('first'), wait);
  await recorded('media/0');
  await apply(server('second'), wait);
});

test('if the entrypoint needs the network, an update waits for one decision, and a new database is still stopped', async () => {
  const command = ['sh', '-ec', 'grep -q eth0 /proc/net/dev || { echo no network; exit 1; }; exec "$@"', 'sh'];
  const args = ['docker-entrypoint.sh', 'postgres'];
  const run = { command, args, external_networks: [{ name: 'proxy', aliases: ['online'] }] };
  const server = (directory: string, hostname: string) => serverOf('online', directory, { ...run, hostname });
  await apply(server('old', 'first'), wait);
  await recorded('online/0');
  await startCaller('--network proxy', [writeTo('online')]);
  await assertUnchecked(server('old', 'second'), /it exited; last output: no network/);

  await must('photoncloud-ctl volume start-unchecked online');
  await awaitFurtherWrites();
  await apply(server('old', 'third'), wait);
  await apply(server('new', 'third'));
  await untilHeld('online');
});

test('a server that listens at one address of its machine is updated without a decision', async () => {
  const address = await must("ip -4 -o address show docker0 | sed -E 's|.*inet ([0-9.]+)/.*|\\1|'");
  const server = (port: number) =>
    serverOf('bound', 'db', { network: 'host', args: ['postgres', `--listen_addresses=${address}`, `--port=${port}`] });
  await apply(server(5440), wait);
  await recorded('bound/0');
  await apply(server(5441), wait);
});

test('a server that listens at its own name is updated without a decision', async () => {
  const own = { hostname: 'named', external_networks: [{ name: 'proxy', aliases: ['alias'] }] };
  const server = (name: string) =>
    serverOf('named', 'db', { ...own, args: ['postgres', `--listen_addresses=${name}`] });
  await apply(server('*'), wait);
  await recorded('named/0');
  for (const name of ['named', 'alias']) await apply(server(name), wait);
});

test('a server that ignores imported data creates no database', async () => {
  const mount = { source: '/srv/imported', target: data };
  await must('mkdir -m 777 /srv/imported');
  await must(`docker run --rm --user postgres --volume /srv/imported:/data ${postgres(15)} initdb /data/old`);
  const server = (directory: string) => serverOf('imported', directory, { ...withSocketIn(data), volumes: [mount] });
  await apply(server('new'));
  await untilHeld('imported');
  assert.equal(await must('ls /srv/imported'), 'old');

  await recorded('imported/0');
  await apply(server('old'), wait);
});

test('a standby may create a database before it clones its primary, but not serve a new one', async () => {
  const network = (name: string) => ({
    user: 'postgres',
    init: true,
    external_networks: [{ name: 'proxy', aliases: [name] }],
  });
  const command = (script: string) => ({ command: ['sh', '-ec', `${script}; exec postgres --listen_addresses=*`] });
  const create = 'initdb --auth=trust; echo host replication all all trust >>$PGDATA/pg_hba.conf';
  const clone = `initdb; pg_ctl start; sleep 1; pg_ctl stop; rm -r $PGDATA
    pg_basebackup --host=primary --checkpoint=fast --write-recovery-conf --pgdata=$PGDATA`;
  const server = (name: string, script: string) =>
    serverOf(name, 'db', { ...network(name), ...command(`[ -d $PGDATA ] || { ${script}; }`) });
  await apply(server('primary', create), wait);
  await apply(server('standby', clone), wait);
  await recorded('standby/0');

  const inStandby = `docker exec ${containerOf('standby')}`;
  await must(`${inStandby} mv ${data}/db ${data}/broken; docker kill ${containerOf('standby')}`);
  await waitFor('a new clone', async () => {
    const { stdout } = await cluster.first.run(`${inStandby} ${psql('SELECT pg_is_in_recovery()', 'user=postgres')}`);
    return stdout.trim() === 't';
  });

  await apply(serverOf('standby', 'new', { ...network('standby'), ...command(create) }));
  await untilHeld('standby');
  assert.equal(await must('ls /var/lib/docker/volumes/standby-data*/_data | xargs'), 'broken db');
});

test('a new database is not created after a reboot that has deleted the directory of its socket', async () => {
  const command = ['sh', '-ec', 'chown postgres /var/run/postgresql; exec docker-entrypoint.sh postgres'];
  const sockets = { source: '/run/sockets', target: '/var/run/postgresql' };
  await apply(serverOf('booted', 'old', { command }, [sockets]), wait);
  await recorded('booted/0');
  await cluster.first.reboot();
  await waitFor('the same database', async () => {
    const { code } = await cluster.first.run(`docker exec ${containerOf('booted')} pg_isready`);
    return code === 0;
  });

  await must(`docker exec ${containerOf('booted')} mv ${data}/old ${data}/moved`);
  await cluster.first.reboot();
  await untilHeld('booted');
  assert.equal(await must('ls /var/lib/docker/volumes/booted-data/_data'), 'moved');
});
