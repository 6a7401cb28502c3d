// A project that Docker Compose has run with PostgreSQL becomes a stack, in a cluster of two machines.
import assert from 'node:assert/strict';
import { readFileSync } from 'node:fs';
import { after, afterEach, before, test } from 'node:test';
import { databaseImages } from '#testing/database-images.ts';
import { condaProgram } from '#testing/real-parts.ts';
import { waitFor } from '#testing/scratch.ts';
import { type InstalledCluster, installCluster, type ApiUser } from '#e2e/machines/cluster.ts';
import { containerOf, databaseCommands, wait } from '#e2e/machines/databases.ts';
import { addDatabaseImages, busyboxImage } from '#e2e/machines/images.ts';
import type { Machine } from '#e2e/machines/machine.ts';

let cluster: InstalledCluster;

before(async () => {
  cluster = await installCluster({ name: 'existing', machines: [{}, {}] });
  await addDatabaseImages(cluster.machines, ['postgres']);
  for (const machine of cluster.machines)
    await machine.write('/usr/local/bin/docker-compose', readFileSync(condaProgram('docker-compose')), 0o755);
});
afterEach((t) => cluster?.explainFailure(t));
after(() => cluster?.stop());

const database = (source?: string) => ({
  image: databaseImages.postgres,
  environment: { POSTGRES_PASSWORD: 'secret' },
  expose: [5432],
  restart: 'always',
  stop_signal: 'SIGINT',
  volumes: source ? [`${source}:/var/lib/postgresql/data`] : [],
});
const app = (...volumes: string[]) => ({
  image: busyboxImage,
  init: true,
  command: ['httpd', '-f', '-p', '80'],
  expose: [80],
  volumes,
});
const fileOf = (services: object): string => JSON.stringify({ services, volumes: { data: {} } });
const databases = {
  relative: database('./pgdata'),
  named: database('data'),
  absolute: database('/srv/absolute'),
  anonymous: database(),
};

function sql(machine: Machine, container: string, text: string): Promise<string> {
  const ready = `docker exec ${container} psql postgres://postgres:secret@127.0.0.1 -Atqc`;
  return waitFor(container, () => machine.must(`${ready} 'SELECT 1'`)).then(() => machine.must(`${ready} "${text}"`));
}

/** Runs the file in /srv/PROJECT with Docker Compose, and commits a row in each of these databases. */
async function composeUp(machine: Machine, project: string, file: string, names: readonly string[]): Promise<void> {
  await machine.write(`/srv/${project}/compose.yaml`, file);
  await machine.must(`cd /srv/${project}; docker-compose up --detach`);
  for (const name of names) await sql(machine, `${project}-${name}-1`, `CREATE TABLE rows AS SELECT '${name}' AS text`);
}

async function assertRows(machine: Machine, stack: string, names: readonly string[]): Promise<void> {
  for (const name of names)
    assert.equal(await sql(machine, containerOf(`${stack}-${name}`), 'TABLE rows'), `${name}\n`);
}

/** Deploys on the first machine, expects an exit code, and returns the output. */
async function deploy(
  expected: number,
  stack: string,
  directory: string,
  flags: string[] = [],
  user: ApiUser = cluster.admin,
) {
  const { code, stderr, stdout } = await user.ctl([
    'stack',
    'deploy',
    stack,
    `-f${directory}/compose.yaml`,
    '--allow-host-access',
    wait,
    ...flags,
  ]);
  assert.equal(code, expected, stdout + stderr);
  return stdout + stderr;
}

test('from another machine, each kind of data is found, and used once its node is confirmed and its writers are stopped', async () => {
  const { admin, first } = cluster;
  const second = cluster.machine(2);
  const names = Object.keys(databases);
  const file = fileOf({ ...databases, player: app('/srv/media:/media:ro') });
  await second.write('/srv/media/film', 'film\n');
  await composeUp(second, 'shop', file, names);
  await first.write('/opt/checkout/compose.yaml', file);
  const shop = (code: number, flags?: string[], user?: ApiUser) => deploy(code, 'shop', '/opt/checkout', flags, user);

  const refused = await shop(2, ['--data-on=node-2'], await cluster.addUser('deployer'));
  assert.match(refused, /project shop on node-2, which only an operator can grant/);
  assert.doesNotMatch(refused, /\/srv\/shop/);
  assert.match(await shop(2), /\/srv\/shop\/pgdata on node-2.*--data-on node-2/s);
  for (const name of names) {
    const said = await shop(2, ['--data-on=node-2']);
    assert.match(said, new RegExp(`shop-${name}-1 on node-2 writes to`));
    await second.must(/docker update [^.]+/.exec(said)?.[0] ?? assert.fail(said));
  }
  await shop(0, ['--data-on=node-2']);
  await assertRows(second, 'shop', names);
  assert.equal(await second.must(`docker exec ${containerOf('shop-player')} cat /media/film`), 'film\n');

  await second.must('cd /srv/shop; docker-compose down --timeout 0');
  assert.equal((await shop(0)).match(/ unchanged$/gm)?.length, 5);
  await admin.ctl(['stack', 'delete', 'shop', '--yes', wait]);
  await shop(0, ['--data-on=node-2']);
  await assertRows(second, 'shop', names);
  await admin.ctl(['stack', 'delete', 'shop', '--yes', wait]);
});

test('on its own machine, a project needs no option, and readers, monitors and the Docker socket cause no refusal', async () => {
  const { first } = cluster;
  const { anonymous, named, relative } = databases;
  const names = ['relative', 'named', 'anonymous'];
  const socket = '/var/run/docker.sock:/var/run/docker.sock';
  await composeUp(
    first,
    'blog',
    fileOf({ relative, named, anonymous, tool: app(socket, '/var/log:/logs', '/srv/inbox:/inbox') }),
    names,
  );
  await first.must(`docker run -d -v /:/host -v /srv/blog:/project -v /var/log:/logs -v ${socket} -v blog_data:/data:ro ${busyboxImage}
    docker run -d --label photoncloud.shares-data=true -v /srv/inbox:/inbox ${busyboxImage}; touch /srv/inbox/letter`);
  assert.match(
    await deploy(2, 'blog', '/srv/blog'),
    /blog-relative-1: running, .*\/srv\/blog\/pgdata at .*add --take-over/s,
  );
  await first.must('cd /srv/blog; docker-compose stop');
  await deploy(0, 'blog', '/srv/blog');
  await assertRows(first, 'blog', names);
});

test('the agent starts no app while another container writes to its data, even through a symlink', async () => {
  const { admin, first } = cluster;
  const scale = async (count: number): Promise<void> => {
    const { code, stderr } = await admin.ctl(['scale', `blog-relative=${count}`, `blog-named=${count}`]);
    assert.equal(code, 0, stderr);
  };
  await scale(0);
  const running = 'docker ps --format {{.Names}} --filter label=photoncloud.cluster';
  await waitFor('the stop', async () => !/relative|named/.test(await first.must(running)));
  await first.must(
    `docker start blog-named-1; ln -s /srv/blog/pgdata /srv/link; docker run -d --name linked -v /srv/link:/data ${busyboxImage}`,
  );
  await scale(1);
  for (const [service, writer] of Object.entries({ 'blog-named': 'blog-named-1', 'blog-relative': 'linked' }))
    await waitFor('the reason', async () =>
      (await admin.ctl(['why', service])).stdout.includes(`docker stop ${writer}`),
    );
  assert.doesNotMatch(await first.must(running), /relative|named/);
  await first.must('docker stop blog-named-1; docker kill linked');
  await assertRows(first, 'blog', ['relative', 'named']);
});

test('a file server that starts later does not keep an app from restarting', async () => {
  await cluster.first.must(`docker run -d -v /srv/inbox:/share ${busyboxImage}`);
  const { code, stderr, stdout } = await cluster.admin.ctl(['rollout', 'restart', 'blog-tool', wait]);
  assert.equal(code, 0, stdout + stderr);
});

test('a backup is restored into a volume that Docker Compose has created', async () => {
  const { first } = cluster;
  const { ctl } = databaseCommands(cluster);
  await first.must('mkdir /srv/backups');
  await ctl('backup', 'target', 'add', 'near', '/srv/backups');
  await ctl('backup', 'run', 'blog-anonymous');
  await sql(first, containerOf('blog-anonymous'), 'DELETE FROM rows');
  await ctl('backup', 'restore', '--yes', 'blog-anonymous');
  await assertRows(first, 'blog', ['anonymous']);
});

test('a stack and a project of Docker Compose reach each other on an external network, which is no way into the cluster', async (t) => {
  const { admin, first } = cluster;
  const second = cluster.machine(2);
  const server = (name: string, more = {}) => ({
    ...app(),
    command: ['nc', '-ll', '-p', '80', '-e', 'echo', name],
    ...more,
  });
  const edge = { name: 'edge', ipam: { config: [{ subnet: '172.23.0.0/24' }] } };
  await composeUp(
    second,
    'gate',
    JSON.stringify({ services: { caddy: server('caddy') }, networks: { default: edge } }),
    [],
  );
  const networks = { default: {}, edge: { aliases: ['www'], ipv4_address: '172.23.0.8' } };
  const file = (web: string): string =>
    JSON.stringify({
      services: { web: server(web, { networks, ports: ['8088:80'] }), db: server('db') },
      networks: { edge: { external: true } },
    });
  const call = (from: string, name: string): Promise<string> =>
    second.must(`docker exec ${from} nc -w 3 ${name} 80 -e sh -c 'head -n 1 >&2' 2>&1`);
  const web = containerOf('site-web');
  t.after(() => admin.ctl(['stack', 'delete', 'site', '--yes']));

  await first.write('/srv/site/compose.yaml', file('web'));
  assert.match(await deploy(2, 'site', '/srv/site'), /edge on node-2.*--data-on node-2/s);
  assert.match(await deploy(0, 'site', '/srv/site', ['--data-on=node-2']), /the Docker network edge/);
  for (const name of ['web', 'www', 'site-web-1', '172.23.0.8'])
    assert.equal(await call('gate-caddy-1', name), 'web\n', name);
  for (const name of ['caddy', 'gate-caddy-1']) assert.equal(await call(web, name), 'caddy\n', name);
  for (const name of ['db', 'site-db-1', 'db.site_default']) assert.equal(await call(web, name), 'db\n', name);
  assert.equal(await first.must(`busybox nc ${second.ip} 8088 -e sh -c 'head -n 1 >&2' 2>&1`), 'web\n');
  const forwarded = `docker exec ${web} awk '/^Ip: [0-9]/ { print $7 }' /proc/net/snmp`;
  await second.must(
    `nsenter --net --target $(docker inspect --format '{{.State.Pid}}' gate-caddy-1) ip route add 10.211.0.0/16 via 172.23.0.8`,
  );
  await second.run('docker exec gate-caddy-1 timeout 1 nslookup site-db. 10.211.0.1');
  assert.equal(await second.must(forwarded), '0\n');

  await first.write('/srv/site/compose.yaml', file('new'));
  await deploy(0, 'site', '/srv/site');
  assert.equal(await call('gate-caddy-1', '172.23.0.8'), 'new\n');

  await second.must(
    `docker network disconnect edge ${web}; cd /srv/gate; docker-compose down --timeout 0; docker kill ${web}`,
  );
  await waitFor('the reason', async () =>
    (await admin.ctl(['why', 'site-web'])).stdout.includes('has no network edge'),
  );
  await second.must('cd /srv/gate; docker-compose up --detach');
  await waitFor('the app', async () => (await call('gate-caddy-1', 'www')) === 'new\n');
});

test('if a node does not respond, or two have the volume of a removed project, the operator chooses', async () => {
  const first = cluster.first;
  const second = cluster.machine(2);
  const file = fileOf({ named: databases.named });
  await composeUp(first, 'my_wiki', file, ['named']);
  await sql(first, 'my_wiki-named-1', 'DELETE FROM rows');
  await composeUp(second, 'my_wiki', file, ['named']);
  for (const machine of cluster.machines) await machine.must('cd /srv/my_wiki; docker-compose down');
  assert.match(await deploy(2, 'wiki', '/srv/my_wiki'), /my_wiki_data on node-1, my_wiki_data on node-2/);
  await deploy(0, 'wiki', '/srv/my_wiki', ['--data-on=node-2']);
  await assertRows(second, 'wiki', ['named']);

  await second.must('systemctl stop photoncloud-agent');
  await first.write('/srv/new/compose.yaml', file);
  assert.match(await deploy(2, 'new', '/srv/new'), /could not ask node-2.*--ignore-data-on node-2/s);
  await deploy(0, 'new', '/srv/new', ['--ignore-data-on=node-2', '--dry-run']);
});
