// The steps of docs/getting-started/from-docker-swarm.md, on a machine that is the manager of a real swarm. The tests
// build on each other.
import assert from 'node:assert/strict';
import { after, afterEach, before, test } from 'node:test';
import { patienceMs, waitFor } from '#testing/scratch.ts';
import { busyboxImage } from '#e2e/machines/images.ts';
import { bootMachines, type Machine, type Site } from '#e2e/machines/machine.ts';
import { installPrograms } from '#e2e/machines/packages.ts';

let site: Site<['node-1']>;
let machine: Machine;

const stack = `services:
  db:
    image: ${busyboxImage}
    volumes: [data:/data]
    secrets: [db_password]
    networks: [backend]
    expose: [8080]
    x-photoncloud: { routes: [{ host: shop.internal }] }
    deploy: { replicas: 1, update_config: { delay: 10s } }
volumes: { data: {} }
secrets: { db_password: { external: true } }
networks: { backend: { driver: overlay, attachable: true } }
`;
const task = '$(docker ps -q -f name=shop_db)';
const ctl = (line: string): Promise<string> => machine.must(`cd /srv/shop; photoncloud-ctl ${line} 2>&1`);

before(async () => {
  site = await bootMachines('swarm', ['node-1']);
  [machine] = site.machines;
  await machine.must('rm /etc/docker/daemon.json; systemctl restart docker');
  await installPrograms(machine);
  await machine.write('/srv/shop/stack.yaml', stack);
  await machine.must(`docker swarm init --advertise-addr ${machine.ip}; printf 'correct horse' | docker secret create db_password -
    docker stack deploy --resolve-image never -c /srv/shop/stack.yaml shop`);
  await waitFor('the task to write', () => machine.must(`docker exec ${task} sh -c 'echo order | tee /data/orders'`));
});
afterEach(async (t) => {
  if ('passed' in t && !t.passed) process.stderr.write(`${await site.journals()}\n`);
});
after(() => site?.stop());

test('install leaves the swarm running, and a secret is copied from one of its tasks', async () => {
  const before = await machine.must(`echo ${task}`);
  await ctl('install --no-ingress');
  await machine.must(
    `docker exec ${task} cat /run/secrets/db_password | photoncloud-ctl secret create db_password --stack shop --from-file -`,
  );
  assert.equal(await machine.must(`echo ${task}`), before);
});

test('the stack is refused while a task writes to its volume, and then starts with the data, the secret and its route', async () => {
  const deploy = `stack deploy shop -c stack.yaml --allow-host-access --wait=${patienceMs / 1000}s`;
  await assert.rejects(ctl(deploy), /nothing was written/);
  await machine.must('docker stack rm shop');
  await waitFor('the task to end', async () => (await machine.must(`echo ${task}`)) === '\n');
  await machine.write(
    '/usr/local/bin/add-role',
    '#!/bin/sh\nsed -i "s/^\\( *- \\)builder$/&\\n\\1ingress/" "$1"\n',
    0o755,
  );
  await machine.must('EDITOR=add-role photoncloud-ctl edit node node-1');
  assert.match(await ctl(deploy), /deploy\.update_config\.delay/);
  assert.equal(await ctl('exec -T shop-db cat /data/orders /run/secrets/db_password'), 'order\ncorrect horse');
  assert.equal(await machine.must(`curl -fsS -H 'Host: shop.internal' ${machine.ip}/healthz`), 'ok\n');
});

test('after the machine has left the swarm, install turns on live restore, and the app continues', async () => {
  const running = (): Promise<string> => machine.must('docker ps -q -f label=photoncloud.service=shop-db');
  const before = await running();
  await machine.must('docker swarm leave --force');
  assert.match(await ctl('install'), /live-restore/);
  assert.equal(await machine.must('docker info --format {{.LiveRestoreEnabled}}'), 'true\n');
  assert.equal(await running(), before);
});
