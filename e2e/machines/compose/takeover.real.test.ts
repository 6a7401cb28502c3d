// A stack takes over a project that Docker Compose runs, and hands it back, while a client writes to its PostgreSQL.
import assert from 'node:assert/strict';
import { readFileSync } from 'node:fs';
import { after, afterEach, before, test } from 'node:test';
import { databaseImages } from '#testing/database-images.ts';
import { condaProgram } from '#testing/real-parts.ts';
import { readRecord } from '#testing/records.ts';
import { waitFor } from '#testing/scratch.ts';
import { type InstalledCluster, installCluster } from '#e2e/machines/cluster.ts';
import { containerOf, wait } from '#e2e/machines/databases.ts';
import { addDatabaseImages, busyboxImage } from '#e2e/machines/images.ts';
import type { Takeover } from '#model/core/generated.ts';

let cluster: InstalledCluster;
/** What `oldContainers` has returned at first. */
let original: string;

const directory = '/srv/my_shop';
const services = {
  db: {
    image: databaseImages.postgres,
    container_name: 'db',
    environment: { POSTGRES_PASSWORD: 'secret' },
    ports: ['5432:5432'],
    restart: 'always',
    healthcheck: { test: ['CMD', 'pg_isready', '-h', '127.0.0.1'], interval: '1s', start_period: '300s' },
  },
  web: {
    build: 'web',
    ports: ['8080:8080'],
    volumes: ['files:/named', './uploads:/relative', '/anonymous'],
    depends_on: { db: { condition: 'service_healthy' } },
    restart: 'unless-stopped',
  },
  worker: { image: busyboxImage, expose: [8080], volumes: ['./work:/work'], restart: 'on-failure:3' },
};
const mounts = ['/named', '/relative', '/anonymous'];
const psql = 'psql postgres://postgres:secret@127.0.0.1 -v ON_ERROR_STOP=1 -Atqc';
const deploy = 'photoncloud-ctl stack deploy shop --allow-host-access';

const must = (line: string): Promise<string> => cluster.first.must(`cd ${directory}; ${line}`);

/** Runs a line in the directory of the project, expects an exit code, and returns the output. */
async function exits(expected: number, line: string): Promise<string> {
  const { code, stderr, stdout } = await cluster.first.run(`cd ${directory}; ${line}`);
  assert.equal(code, expected, stdout + stderr);
  return stdout + stderr;
}

function oldContainers(): Promise<string> {
  const format =
    '{{.Name}} {{.State.Running}} {{.HostConfig.RestartPolicy.Name}} {{.HostConfig.RestartPolicy.MaximumRetryCount}} {{.Id}}';
  return must(`docker inspect --format '${format}' $(docker-compose ps --all --quiet) | sort`);
}

async function waitForKill(name: string): Promise<void> {
  const state = `docker inspect --format {{.State.ExitCode}}/{{.State.Running}} ${name}`;
  await waitFor('the kill', async () => (await must(state)) === '137/false\n');
}

async function assertNoRowIsLost(): Promise<void> {
  const acknowledged = async (): Promise<string[]> => (await must('cat /srv/client/ids')).trim().split('\n');
  const { length } = await acknowledged();
  await waitFor('the client to write again', async () => (await acknowledged()).length > length + 5);
  const ids = await acknowledged();
  assert.equal(new Set(ids).size, ids.length, 'an id was given twice');
  assert.equal(
    await must(`docker exec db ${psql} 'SELECT count(*) FROM rows WHERE id IN (${ids.join()})'`),
    `${ids.length}\n`,
  );
}

before(async () => {
  cluster = await installCluster({ name: 'takeover', machines: [{}, {}] });
  const { first } = cluster;
  await addDatabaseImages([first], ['postgres']);
  await first.write('/usr/local/bin/docker-compose', readFileSync(condaProgram('docker-compose')), 0o755);
  await first.write(`${directory}/compose.yaml`, JSON.stringify({ services, volumes: { files: {} } }));
  await first.write(`${directory}/web/Dockerfile`, `FROM ${busyboxImage}\nRUN echo built >/www/index.html\n`);
  await must(`DOCKER_BUILDKIT=0 docker-compose up --detach --wait
    docker exec db ${psql} 'CREATE TABLE rows (id serial PRIMARY KEY)'
    docker run --detach --init --restart always --network host --volume /srv/client:/client --entrypoint sh ${databaseImages.postgres} \\
      -c "while :; do ${psql} 'INSERT INTO rows DEFAULT VALUES RETURNING id' >>/client/ids; sleep 0.1; done"`);
  original = await oldContainers();
});
afterEach((t) => cluster?.explainFailure(t));
after(() => cluster?.stop());

test('without the option, in a preview, and for a deployer, the containers are listed or refused, and stay as they are', async () => {
  assert.match(
    await exits(2, deploy),
    /3 containers of the project my_shop on node-1.*db: running.*my_shop_files at \/named.*add --take-over/s,
  );
  assert.match(await exits(0, `${deploy} --take-over --dry-run`), /\+ db\n/);
  const { code, stderr } = await (await cluster.addUser('deployer')).ctl([
    'stack',
    'deploy',
    'shop',
    `-f${directory}/compose.yaml`,
    '--take-over',
  ]);
  assert.deepEqual([code, /only an operator can take over/.test(stderr)], [2, true], stderr);
  await cluster.first.write(`${directory}/other.yaml`, JSON.stringify({ services, volumes: { files: {} } }));
  assert.match(
    await exits(2, `${deploy} --take-over -f other.yaml`),
    /created with \S+compose.yaml, which this deployment does not read/,
  );
  assert.equal(await oldContainers(), original);
});

test('if the stack does not get ready, the old containers run again, with all rows', async () => {
  await cluster.first.write(
    `${directory}/broken.yaml`,
    JSON.stringify({ services: { worker: { command: 'sh -c "echo broken; exit 3"' } } }),
  );
  const said = await exits(1, `${deploy} --take-over -f compose.yaml -f broken.yaml --wait=20s`);
  assert.match(said, /was not ready after 20s.*the old containers on node-1 are as before/s);
  assert.equal(await oldContainers(), original);
  assert.equal(
    await must('docker ps --all --quiet --filter label=photoncloud.cluster; photoncloud-ctl stack list -o json'),
    '[]\n',
  );
  await assertNoRowIsLost();
});

test('a takeover continues without its command and after a restart of the agent, and keeps rows, files, images, ports and names', async () => {
  await must('docker exec my_shop-web-1 sh -c "echo old >/named/file; echo old >/relative/file"');
  // The tag moves after the container was created.
  await must(`docker tag ${busyboxImage} my_shop-web`);
  const command = cluster.first.start(`cd ${directory}; echo $$ >/run/command.pid; exec ${deploy} --take-over ${wait}`);
  await Promise.race([
    waitFor('the stop', () => command.output().includes('stopping the old containers')),
    command.ended.then(() => assert.fail(command.output())),
  ]);
  await must('kill -KILL $(cat /run/command.pid); systemctl restart photoncloud-agent');
  const ended = await waitFor('the end of the takeover', async () => {
    const takeover = await readRecord<Takeover>(cluster, 'takeovers/shop');
    return (takeover?.phase === 'running' || takeover?.phase === 'returned') && takeover;
  });
  assert.equal(ended.phase, 'running', ended.problem);
  await assertNoRowIsLost();
  assert.equal(await must(`docker inspect --format '{{index .Config.Labels "photoncloud.service"}}' db`), 'shop-db\n');
  assert.match(await must('photoncloud-ctl logs shop-db'), /ready to accept connections/);
  assert.equal(await must(`busybox wget -qO- http://${cluster.first.ip}:8080/`), 'built\n');
  assert.equal(await must(`docker exec ${containerOf('shop-web')} cat /named/file /relative/file`), 'old\nold\n');
  assert.equal(await cluster.machine(2).must('docker ps --all --quiet'), '');
  assert.equal((await exits(0, `${deploy} ${wait}`)).match(/ unchanged$/gm)?.length, 3);
});

test('an old container that is started on the data of its successor is killed, and a pruned network is noticed before a hand-back', async () => {
  const old = 'my_shop-worker-1.taken-over';
  await must(`docker start ${old}`);
  await waitForKill(old);
  const problem = /second_writer_killed.*shop-worker .*my_shop-worker-1\.taken-over.*check the data/s;
  await waitFor('the problem', async () => problem.test((await cluster.admin.ctl(['problems', '-o', 'json'])).stdout));
  await must(
    `docker network create extra; docker network connect extra ${old}; docker start ${old}; docker wait ${old}; docker network rm extra`,
  );
  assert.match(
    await exits(2, 'photoncloud-ctl stack hand-back shop'),
    /its network extra was removed.*--force-recreate/s,
  );
  await must(`docker network disconnect --force extra ${old}`);
  await assertNoRowIsLost();
});

test('after a reboot, only the stack runs', async () => {
  await cluster.first.reboot();
  await assertNoRowIsLost();
  assert.deepEqual((await oldContainers()).match(/\.taken-over false no 0 /g)?.length, 3);
  await waitFor('the stack', async () =>
    /^shop +3\/3 +ready$/m.test((await cluster.admin.ctl(['stack', 'list'])).stdout),
  );
});

test('after a hand-back, the old containers run as before, with the rows and files that the stack has written', async () => {
  const write = `docker exec ${containerOf('shop-web')} sh -ec 'for path in ${mounts.join(' ')}; do echo new >$path/file; done'`;
  await waitFor('the files to be written', () => must(write).then(() => true));
  await exits(0, 'photoncloud-ctl stack hand-back shop');
  assert.equal(await oldContainers(), original);
  await assertNoRowIsLost();
  assert.equal(
    await must(`docker exec my_shop-web-1 cat ${mounts.map((path) => `${path}/file`).join(' ')}`),
    'new\nnew\nnew\n',
  );
  assert.equal(
    await must('docker ps --all --quiet --filter label=photoncloud.cluster; photoncloud-ctl grant list -o json'),
    '[]\n',
  );
});

test('a container that Docker Compose recreates after a takeover is killed, even after a restart of the agent', async () => {
  await exits(0, `${deploy} --take-over ${wait}`);
  await must('systemctl restart photoncloud-agent; docker-compose up --detach --no-deps --force-recreate worker');
  await waitForKill('$(docker-compose ps --all --quiet worker)');
  assert.doesNotMatch(await must('docker-compose ps --all worker'), /taken-over/);
});

test('uninstall --purge names the old containers, and keeps the volumes that Docker Compose has created or uses', async () => {
  assert.match(
    await exits(2, 'photoncloud-ctl uninstall --purge'),
    /stay stopped: db\.taken-over, my_shop-web-1\.taken-over\. /,
  );
  const app = {
    image: busyboxImage,
    expose: [8080],
    volumes: ['used:/used'],
    deploy: { placement: { constraints: ['node.id==node-1'] } },
  };
  await cluster.first.write('/srv/blog/compose.yaml', JSON.stringify({ services: { app }, volumes: { used: {} } }));
  await must(
    `cd /srv/blog; photoncloud-ctl stack deploy blog ${wait}; photoncloud-ctl stack delete blog --yes ${wait}; docker-compose create`,
  );
  // Now nothing shows that the volumes of the shop are in use.
  const ofStack = 'docker ps --quiet --filter label=photoncloud.cluster';
  const running = await must(ofStack);
  assert.equal(await must(`docker-compose down --remove-orphans; ${ofStack}`), running);
  const volumes = await must('docker volume ls --quiet');
  assert.match(await exits(0, 'photoncloud-ctl uninstall --purge --yes'), /The volume blog_used stays/);
  assert.equal(await must('docker volume ls --quiet'), volumes);
});
