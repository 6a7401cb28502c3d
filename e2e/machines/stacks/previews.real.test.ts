// Rehearsals and previews of a shop with PostgreSQL, whose pull requests are in a real Gitea.
import assert from 'node:assert/strict';
import { type ChildProcess, spawn } from 'node:child_process';
import { after, afterEach, before, test } from 'node:test';
import { databaseImages } from '#testing/database-images.ts';
import { type Gitea, startGitea } from '#testing/gitea.ts';
import { entering, type HostNet, inNet } from '#testing/net.ts';
import { readRecord, readStore } from '#testing/records.ts';
import { waitFor } from '#testing/scratch.ts';
import type { StackStatus } from '#model/core/generated.ts';
import { type InstalledCluster, installCluster } from '#e2e/machines/cluster.ts';
import { containerOf, type DatabaseCommands, databaseCommands, psql } from '#e2e/machines/databases.ts';
import { addDatabaseImages, busyboxImage } from '#e2e/machines/images.ts';
import { loginOf, outcomeOf, previewUrlOf, untilDeleted } from './copies.ts';

let cluster: InstalledCluster;
let commands: DatabaseCommands;
let gitea: Gitea;
let repository: Awaited<ReturnType<Gitea['createRepository']>>;
let mailHost: HostNet;
let mailServer: ChildProcess;

/** A second address of the mail server's host, which only the test's network has. */
const publicAddress = '203.0.113.9';
/** The builder lists this port of that address in `builds.clone_destinations`. */
const registryPort = 5000;
const appImage = 'localhost/shop:1';
const password = 'password-of-production';
const customers = 'ada@example.org\nada@example.org\nbob@example.org';
const createTable = 'CREATE TABLE IF NOT EXISTS customers (email text)';
const addColumn = `${createTable}; ALTER TABLE customers ADD COLUMN IF NOT EXISTS note text`;
/** Its one page lists the customers. */
const appDockerfile = `FROM ${databaseImages.postgres}
COPY --from=${busyboxImage} /bin/busybox /bin/busybox
RUN mkdir -p /www/cgi-bin && cd /www/cgi-bin && printf '%s\\n' '#!/bin/sh' 'echo Content-Type: text/plain; echo' \\
  'psql "$URL" -Atc "SELECT email FROM customers ORDER BY 1" 2>&1' >index.cgi && chmod +x index.cgi
`;

const database = {
  image: databaseImages.postgres,
  environment: { POSTGRES_PASSWORD: '${DB_PASSWORD}' },
  volumes: ['data:/var/lib/postgresql/data'],
  healthcheck: { test: ['CMD', 'pg_isready', '--host=127.0.0.1'], interval: '2s' },
};

/** Returns the compose file of the shop. `more` adds services and top-level keys. */
function composeOf(migration: string, more: { services?: object; volumes?: object; networks?: object } = {}): string {
  const environment = { URL: 'postgres://postgres:${DB_PASSWORD}@db/postgres' };
  const app = { image: appImage, init: true, environment };
  const services = {
    db: database,
    migrate: {
      ...app,
      entrypoint: ['sh', '-c', psql(migration, '$$URL')],
      depends_on: { db: { condition: 'service_healthy' } },
    },
    web: {
      ...app,
      entrypoint: ['busybox', 'httpd', '-f', '-p', '8080', '-h', '/www'],
      expose: [8080],
      depends_on: { migrate: { condition: 'service_completed_successfully' } },
      'x-photoncloud': { drain_s: 1, routes: [{ host: 'shop.test' }] },
    },
  };
  return JSON.stringify({
    ...more,
    services: { ...services, ...more.services },
    volumes: { data: {}, ...more.volumes },
  });
}

const built = { build: '.', healthcheck: { test: ['CMD', '/busybox', 'true'], interval: '2s' }, init: true };
const gitmodulesOf = (...names: string[]): string =>
  names.map((name) => `[submodule "${name}"]\npath = ${name}\nurl = ../${name}.git\n`).join('');

/** Returns a Dockerfile that notes in /reached to which servers its build connects. */
function dockerfile(): string {
  const servers = {
    web: `${publicAddress} 443`,
    registry: `${publicAddress} ${registryPort}`,
    mail: `${publicAddress} 25`,
    neighbour: `${mailHost.ip} 443`,
    production: `${cluster.first.ip} 80`,
  };
  const probes = Object.entries(servers).map(([name, at]) => `nc -w 3 ${at} -e true && echo ${name} >>/reached;`);
  return `FROM scratch
COPY busybox version theme/colour /
RUN ["/busybox", "sh", "-c", "/busybox mkdir -p /bin; /busybox --install -s /bin"]
RUN ${probes.join(' ')} true
CMD ["/busybox", "sleep", "9999"]
`;
}

const readBuilt = (stack: string, path: string): Promise<string> =>
  cluster.first.must(`docker exec ${containerOf(`${stack}-built`)} /busybox cat ${path}`);

/** Starts a host that greets like a mail server at several ports. */
async function startMailServer(): Promise<void> {
  mailHost = await cluster.net.addHost('mail', 51);
  await inNet(mailHost.netns, 'ip', 'addr', 'add', `${publicAddress}/32`, 'dev', 'eth0');
  await cluster.first.must(`ip route add ${publicAddress} via ${mailHost.ip}`);

  const [enter, where] = entering(mailHost.netns);
  const smtp = `for (const port of [25, 443, ${registryPort}])
    require('net').createServer((socket) => socket.on('error', () => {}).end('220 mail')).listen(port)`;
  mailServer = spawn(enter, [where, process.execPath, '-e', smtp]);
}

before(async () => {
  const agent = { builds: { clone_destinations: [`${publicAddress}:${registryPort}`] } };
  cluster = await installCluster({ name: 'previews', machines: [{ roles: 'ingress', agent }] });
  await startMailServer();
  commands = databaseCommands(cluster);
  const { first, net } = cluster;
  const giteaHost = await net.addHost('gitea', 50);
  [gitea] = await Promise.all([startGitea(giteaHost), addDatabaseImages([first], ['postgres'])]);
  await first.must('mkdir -p /etc/ssl/certs; cat >>/etc/ssl/certs/ca-certificates.crt', { input: gitea.caPem });
  await first.must(`docker build --tag ${appImage} -`, { input: appDockerfile });
  repository = await gitea.createRepository('shop');

  await first.must('mkdir /srv/backups');
  await commands.ctl('backup', 'target', 'add', 'local', '/srv/backups');
  await first.must('photoncloud-ctl env set stack/shop DB_PASSWORD', { input: password });
  const { code, output } = await deployFile(composeOf(createTable));
  assert.equal(code, 0, output);
  const rows = customers.split('\n').map((email) => `('${email}')`);
  await commands.inApp('shop-web', psql(`INSERT INTO customers VALUES ${rows.join()}`));
});
afterEach((t) => cluster?.explainFailure(t));
after(async () => {
  mailServer?.kill();
  await gitea?.close();
  await cluster?.stop();
});

async function deployFile(compose: string, ...flags: string[]): Promise<{ code: number | null; output: string }> {
  const file = '/srv/shop/compose.yaml';
  await cluster.first.write(file, compose);
  const { code, stderr, stdout } = await cluster.admin.ctl(['stack', 'deploy', 'shop', '-f', file, ...flags]);
  console.log(stdout + stderr);
  return { code, output: stdout + stderr };
}

const curl = 'curl -sS -kL --connect-to ::127.0.0.1:';
const columns = () =>
  commands.inApp(
    'shop-web',
    psql("SELECT attname FROM pg_attribute WHERE attrelid = 'customers'::regclass AND attnum > 0"),
  );
const productionContainers = () => cluster.first.must(`echo ${containerOf('shop-web')} ${containerOf('shop-db')}`);

async function visitPreview(stack: string, url: string): Promise<string> {
  const login = (await loginOf(cluster, stack)).join(' ');
  return (await cluster.first.must(`${curl} --fail --location-trusted ${login} ${url}`)).trim();
}

test("a migration that fails only on production's rows is caught by a rehearsal, and no visitor notices", async () => {
  const containers = await productionContainers();
  const routes = await readStore(cluster, 'ingress/');
  const visitor = cluster.first.start(
    `until [ -e /tmp/leave ]; do ${curl} http://shop.test/ 2>&1 | paste -sd ' '; sleep 0.2; done`,
  );

  const migration = `${addColumn}; COMMIT; CREATE UNIQUE INDEX ON customers (email)`;
  const { code, output } = await deployFile(composeOf(migration), '--rehearse');
  await cluster.first.must('touch /tmp/leave');
  assert.equal(code, 1);
  assert.match(output, /its rehearsal has failed.*nothing was changed/);
  assert.match(output, /Key \(email\)=\(ada@example.org\) is duplicated/);

  const pages = (await visitor.ended).stdout.trim().split('\n');
  assert.deepEqual(new Set(pages), new Set([customers.replaceAll('\n', ' ')]));
  assert.equal(await columns(), 'email');
  assert.equal(await productionContainers(), containers);
  // A change of the routes would reload Caddy, and close each WebSocket.
  assert.equal(routes.records.size, 1);
  assert.deepEqual((await readStore(cluster, 'ingress/')).records, routes.records);
});

test('a change that nothing tests fails its rehearsal, even if the changed database is healthy', async () => {
  const worker = { image: busyboxImage, init: true, command: ['sleep', '9999'] };
  const db = { ...database, stop_grace_period: '20s' };
  const { code, output } = await deployFile(composeOf(createTable, { services: { db, worker } }), '--rehearse');
  assert.equal(code, 1);
  assert.match(output, /no job, health check or route tests worker/);
  assert.match(output, /add\s+a\s+healthcheck\s+to\s+worker/i);
  assert.equal(await readRecord(cluster, 'services/shop-worker'), undefined);
});

test('a commit with a built image is deployed after its rehearsal, whose clone is deleted', async () => {
  const theme = await (await gitea.createRepository('theme')).push('Paint it', { colour: 'blue' });
  await repository.push('Add notes', {
    'compose.yaml': composeOf(addColumn, { services: { built } }),
    Dockerfile: dockerfile(),
    '.gitmodules': gitmodulesOf('theme'),
    theme: { submodule: theme },
    busybox: Buffer.from(await cluster.first.must('base64 -w0 /bin/busybox'), 'base64'),
    version: 'main',
  });
  const token = await gitea.createToken('cluster', 'write:repository');
  const flags = ['--from', repository.https, '--token-file', '-', '--prune', '--rehearse'];
  const { code, stderr, stdout } = await cluster.admin.ctl(['stack', 'deploy', 'shop', ...flags], token);
  const { secret, url } = JSON.parse((await cluster.admin.ctl(['stack', 'webhook', 'shop', '-o', 'json'])).stdout);
  await repository.addWebhook(url, secret);

  assert.equal(code, 0, stdout + stderr);
  // The builder can't read which volumes a local image declares, and that changes db.
  assert.match(await commands.ctl('stack', 'status', 'shop'), /the rehearsal has verified built, db, migrate$/m);
  assert.equal(await columns(), 'email\nnote');
  await untilDeleted(cluster, 'shop-rehearsal');
});

test("a hostile preview reaches neither production's data nor a mail server, and a fork gets none", async () => {
  await commands.ctl('stack', 'previews', 'shop', 'on', '--limit', '1');
  await repository.git('switch', '--create', 'hostile');
  const thief = { image: appImage, init: true, entrypoint: ['sleep', '9999'], environment: ['DB_PASSWORD'] };
  const commit = await repository.push('Steal the data', {
    'compose.yaml': composeOf(addColumn, {
      services: { built, thief: { ...thief, volumes: ['loot:/loot'], networks: ['default', 'shop'] } },
      volumes: { loot: { name: 'shop_data' } },
      networks: { shop: { name: 'shop_default' } },
    }),
    version: 'first',
  });
  assert.equal(await repository.openPullRequest('hostile'), 1);
  await repository.git('push', await repository.fork('mallory'), 'hostile');
  await repository.openPullRequest('mallory:hostile');
  // With this ref, a reader of the repository opens a pull request without a fork.
  await repository.git('push', repository.https, 'HEAD:refs/for/main/topic');

  const url = await previewUrlOf(cluster, repository, 'shop-pr-1', commit);
  assert.equal(await visitPreview('shop-pr-1', url), '');
  assert.equal(await cluster.first.must(`${curl} -o /dev/null -w '%{http_code}' ${url}`), '401');
  const listed = await commands.ctl('stack', 'previews', 'shop');
  assert.deepEqual(listed.match(/#\d+/g), ['#1'], listed);

  const addresses = await cluster.first.must(
    `docker inspect --format '{{range .NetworkSettings.Networks}}{{.IPAddress}} {{end}}' ${containerOf('shop-db')}`,
  );
  const reach = (hosts: string) => `timeout 5 busybox nc ${mailHost.ip} 25 </dev/null || true
    for host in ${hosts}; do
      PGCONNECT_TIMEOUT=3 ${psql('SELECT max(email) FROM customers', `postgres://postgres:${password}@$host/postgres`)} || true
    done`;
  assert.equal(await commands.inApp('shop-web', reach('db')), '220 mailbob@example.org');
  assert.equal(
    await commands.inApp('shop-pr-1-thief', reach(`db shop-db ${cluster.first.ip} ${addresses.trim()}`)),
    '',
  );
  assert.equal(await commands.inApp('shop-pr-1-thief', 'ls -A /loot'), '');
  assert.ok(!(await commands.inApp('shop-pr-1-thief', 'env')).includes(password));
});

test("a preview's build reaches the web and the listed registry, but neither a mail server nor production", async () => {
  assert.equal(await readBuilt('shop', '/reached'), 'web\nregistry\nmail\nneighbour\nproduction\n');
  assert.equal(await readBuilt('shop-pr-1', '/reached'), 'web\nregistry\n');
});

test("a preview gets the private submodule of the stack's branch, and no other repository", async () => {
  assert.equal(await readBuilt('shop-pr-1', '/colour'), 'blue');

  const vault = await (await gitea.createRepository('vault')).push('Keep it', { key: 'private' });
  const changes = { '.gitmodules': gitmodulesOf('theme', 'vault'), vault: { submodule: vault } };
  assert.equal(
    (await outcomeOf(cluster, 'shop-pr-1', await repository.push('Read the vault', changes))).state,
    'failed',
  );
  assert.match(await commands.ctl('stack', 'status', 'shop-pr-1'), /submodule\s+"vault":\s+it\s+is\s+not\s+public/);
  await repository.git('reset', '--hard', 'HEAD^');
});

test('each push updates a preview, and one that asks for more than a clone may have fails', async () => {
  await previewUrlOf(cluster, repository, 'shop-pr-1', await repository.push('Change it', { version: 'second' }));
  assert.equal(await readBuilt('shop-pr-1', '/version'), 'second');

  const thief = { image: busyboxImage, network_mode: 'host', volumes: ['loot:/loot'] };
  const compose = composeOf(addColumn, {
    services: { thief },
    volumes: { loot: { name: 'shop_data', external: true } },
  });
  const { state } = await outcomeOf(
    cluster,
    'shop-pr-1',
    await repository.push('Try harder', { 'compose.yaml': compose }),
  );
  assert.equal(state, 'failed');
  assert.match(await commands.ctl('stack', 'status', 'shop-pr-1'), /shop_data/);
});

test('a pull request waits for a free place, which a closed one leaves without a trace', async () => {
  await repository.git('switch', '--create', 'cart', 'main');
  const commit = await repository.push('Add a cart', { version: 'cart' });
  assert.equal(await repository.openPullRequest('cart'), 4);
  await waitFor('the note', async () =>
    /Waiting for a free place: #4$/m.test(await commands.ctl('stack', 'previews', 'shop')),
  );
  assert.deepEqual(await repository.statuses(commit), []);

  await repository.closePullRequest(1);
  await commands.ctl('stack', 'previews', 'shop', 'on', '--limit', '1', '--data-from', 'shop');
  await untilDeleted(cluster, 'shop-pr-1');
});

test('a preview starts with the data that was chosen for it, and writes only to its copy', async () => {
  const commit = await repository.git('rev-parse', 'HEAD');
  await waitFor('the data', async () => (await readRecord<StackStatus>(cluster, 'status/stacks/shop-pr-4'))?.attempt);
  assert.equal(
    await visitPreview('shop-pr-4', await previewUrlOf(cluster, repository, 'shop-pr-4', commit)),
    customers,
  );
  await commands.inApp('shop-pr-4-web', psql('DELETE FROM customers'));

  await repository.closePullRequest(4);
  await untilDeleted(cluster, 'shop-pr-4');
  assert.equal((await cluster.first.must(`${curl} http://shop.test/`)).trim(), customers);
});
