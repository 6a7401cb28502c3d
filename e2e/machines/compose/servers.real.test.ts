// Real servers run from a compose file without handwork, answer by name, and keep their data through an update.
import assert from 'node:assert/strict';
import { spawn } from 'node:child_process';
import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { after, afterEach, before, test } from 'node:test';
import { patienceMs, waitFor } from '#testing/scratch.ts';
import { type InstalledCluster, installCluster } from '#e2e/machines/cluster.ts';
import { quote } from '#install/ssh/shell.ts';

let cluster: InstalledCluster;

const here = (name: string): string => join(import.meta.dirname, 'servers', name);

before(async () => {
  cluster = await installCluster({ name: 'servers', machines: [{}, { joins: false }] });
  const { first } = cluster;
  for (const name of ['Dockerfile', 'entrypoint'])
    await first.write(`/srv/images/${name}`, readFileSync(here(name)), 0o755);
  for (const name of ['compose.yaml', 'mosquitto.conf'])
    await first.write(`/srv/shop/${name}`, readFileSync(here(name)));
  await first.must('cat >/srv/images/files.tar', {
    input: spawn(here('files.sh'), { stdio: ['ignore', 'pipe', 'inherit'] }).stdout,
  });
  // Without the archive, the other builds need not send it to Docker again.
  await first.must(`cd /srv/images; docker build --quiet --target base --tag localhost/base:1 .
    for name in postgres rabbitmq mosquitto caddy sshd client mariadb wordpress; do
      sed -n "/ AS $name$/,/^$/ { s/FROM base/FROM localhost\\/base:1/; p }" Dockerfile | docker build --quiet --tag localhost/$name:1 -
    done
    docker tag localhost/mariadb:1 mariadb:11; docker tag localhost/wordpress:1 wordpress:6`);
});

afterEach((t) => cluster?.explainFailure(t));
after(() => cluster?.stop());

function deploy(version: number): Promise<string> {
  const settings = `VERSION=${version} PHOTONCLOUD_CONFIG=/etc/photoncloud/config.toml PHOTONCLOUD_TIMEOUT=${patienceMs / 1000}s`;
  return cluster.first.must(
    `cd /srv/shop; ${settings} photoncloud-ctl stack deploy shop --allow-host-access --wait=${patienceMs / 1000}s`,
  );
}

const inClient = (script: string): Promise<string> =>
  cluster.first.must(
    `docker exec $(docker ps --quiet --filter label=photoncloud.service=shop-client) sh -ec ${quote(script)}`,
  );

test('PostgreSQL, RabbitMQ, Mosquitto, Caddy with a capability, sshd under s6, and a program under tini and gosu answer', async () => {
  await deploy(1);
  // Without a health check, a container is up before its server listens.
  await waitFor('sshd to answer', async () => (await inClient('ssh-keyscan ssh')).includes('ssh-ed25519'));
  await waitFor('Mosquitto to answer', () =>
    inClient('mosquitto_pub -h mqtt -q 1 -r -t orders -m retained; echo sent'),
  );
  await waitFor(
    'Caddy to answer',
    async () => (await cluster.first.must(`curl -sS http://${cluster.first.ip}:8080/healthz`)) === 'ok\n',
  );
  await inClient(`psql -h db -U postgres -c "CREATE TABLE orders AS SELECT 'row' AS text"
    amqp-declare-queue -s mq -d -q orders; amqp-publish -s mq -p -r orders -b message`);
  assert.match(await inClient('ps -o user,args'), /^root +tini .*\napp +sleep 3600$/m);
});

test('after an update of all containers, the table, the queue and the retained message are still there', async () => {
  await deploy(2);
  assert.equal(
    await inClient('echo $VERSION; psql -h db -U postgres -Atc "TABLE orders"; amqp-get -s mq -q orders'),
    '2\nrow\nmessage',
  );
  assert.equal(
    await waitFor('Mosquitto to answer', () => inClient('mosquitto_sub -h mqtt -t orders -C 1 -W 5')),
    'retained\n',
  );
});

test("the README's example answers a second machine: WordPress saves a blog in MariaDB, and shows it", async () => {
  const { admin, first } = cluster;
  const readme = readFileSync(join(import.meta.dirname, '../../../README.md'), 'utf8');
  // It has the same port.
  await admin.ctl(['stack', 'delete', 'shop', '--yes', '--wait']);
  await first.write('/srv/compose.yaml', /^# compose\.yaml\n(.*?)^```/ms.exec(readme)?.[1] ?? '');
  await first.write('/srv/.env', 'PASSWORD=secret\n');
  const { code, stderr, stdout } = await admin.ctl(['stack', 'deploy', 'blog', '-f', '/srv/compose.yaml', '--wait']);
  assert.equal(code, 0, stdout + stderr);
  for (const line of readme.match(/^blog-web (publishes|listens) .*/gm) ?? assert.fail())
    assert.ok(stdout.includes(line.replace('10.0.0.1', first.ip)), stdout);
  const open = (path: string): Promise<string> => cluster.machine(2).must(`curl -fsS http://${first.ip}:8080/${path}`);
  await waitFor('WordPress to reach its database', () => open('wp-admin/install.php'));
  await open('wp-admin/install.php?step=2 -d weblog_title=Harbour -d user_name=anna -d admin_email=anna@example.org');
  assert.match(await open('wp-login.php'), /<title>Log In &lsaquo; Harbour /);
});
