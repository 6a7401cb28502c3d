// Avahi's own client on a laptop resolves `.local` routes. The first ingress node has no Avahi, the second one has.
import assert from 'node:assert/strict';
import { after, afterEach, before, test } from 'node:test';
import { revokeLease } from '#testing/records.ts';
import { patienceMs, waitFor } from '#testing/scratch.ts';
import { quote } from '#install/ssh/shell.ts';
import { call, probing } from '#e2e/scenarios/support.ts';
import { type InstalledCluster, installCluster } from '#e2e/machines/cluster.ts';
import { busyboxImage } from '#e2e/machines/images.ts';
import type { Machine } from '#e2e/machines/machine.ts';

let cluster: InstalledCluster;
let laptop: Machine;

const wait = `--wait=${patienceMs / 1000}s`;

function route(...hosts: string[]): Promise<void> {
  const run = {
    image: busyboxImage,
    command: ['sh', '-c', 'echo web >/tmp/index.html; trap exit TERM; httpd -f -p 8080 -h /tmp & wait'],
  };
  const web = {
    name: 'web',
    protocol: 'http',
    ports: { http: 8080 },
    run,
    health: { type: 'http', path: '/', ...probing },
  };
  return cluster.admin.apply([{ ...web, routes: hosts.map((host) => ({ host })) }], wait);
}

const resolve = async (machine: Machine, host: string): Promise<string | undefined> =>
  /\t(\S+)/.exec((await machine.run(`avahi-resolve -4 -n ${host}`)).stdout)?.[1];
const resolves = (host: string, address: string | undefined): Promise<unknown> =>
  waitFor(`${host} at ${address}`, async () => (await resolve(laptop, host)) === address);

async function whySays(pattern: RegExp): Promise<void> {
  await waitFor(`why to say ${pattern}`, async () => {
    assert.match((await cluster.admin.ctl(['why', 'web'])).stdout, pattern);
    return true;
  });
}

async function answers({ ip }: Machine, host: string): Promise<boolean> {
  return /^Name:/m.test((await laptop.run(`busybox nslookup -type=a ${host}. ${ip}:5353`)).stdout);
}

/** Whether a query from a container to the address of its bridge gets an answer. */
async function answersContainer(machine: Machine): Promise<boolean> {
  const query = `docker run --rm ${busyboxImage} sh -c 'timeout 5 nslookup -type=a shop.local. $(ip route | awk "/default/ { print \\$3 }"):5353'`;
  return /Name:\s+shop\.local/.test((await machine.run(query)).stdout);
}

before(async () => {
  cluster = await installCluster({
    name: 'local-names',
    machines: [{ roles: 'ingress' }, { roles: 'ingress' }, { name: 'laptop', joins: false }],
  });
  laptop = cluster.machine(3);
  for (const machine of [cluster.machine(2), laptop]) await machine.must('systemctl start avahi-daemon');
});
afterEach((t) => cluster?.explainFailure(t));
after(() => cluster?.stop());

test('a name of another device is a problem, until the device releases it', async () => {
  const printer = laptop.start(`echo $$ >/tmp/printer; exec avahi-publish -a -R printer.local ${laptop.ip}`);
  await waitFor('the printer', () => printer.output().includes('Established'));
  await route('shop.local', 'printer.local');
  await whySays(/could not announce printer\.local: another device/);
  assert.equal(await resolve(laptop, 'printer.local'), laptop.ip);
  await laptop.must('kill $(cat /tmp/printer)');
  await whySays(/printer\.local is announced/);
});

/** Sends a query for node-1.local as it is, and then with random changes. */
const hostileQueries = `
const socket = require('dgram').createSocket('udp4');
const query = Buffer.from('000100000001000000000000066e6f64652d31056c6f63616c0000010001', 'hex');
let [left, seed] = [5000, 1];
const next = () => (seed = (seed * 48271) % 2147483647);
const send = (packet) => socket.send(packet, 5353, process.argv[1], () => {
  const changed = Buffer.from(query);
  for (let count = 0; count < 2; count++) changed[next() % changed.length] = next() % 256;
  if (left-- > 0) send(changed); else socket.close();
});
send(query);`;

for (const [number, responder] of [
  [1, 'without Avahi'],
  [2, 'with Avahi'],
] as const) {
  test(`if the other node is drained, a node ${responder} announces the names on its network only, and withdraws them`, async () => {
    const machine = cluster.machine(number);
    const other = cluster.machine(3 - number);
    await cluster.first.must(`photoncloud-ctl node uncordon ${machine.name}; photoncloud-ctl node drain ${other.name}`);
    await route('shop.local', 'brief.local', `${'a'.repeat(64)}.local`);
    for (const host of ['shop.local', 'brief.local']) await resolves(host, machine.ip);
    assert.equal((await call({ host: machine.ip, port: 80 }, 'shop.local')).body, 'web\n');
    await waitFor('an answer to a direct query', () => answers(machine, 'shop.local'));
    assert.equal(await answersContainer(machine), false);
    await route('shop.local');
    await resolves('brief.local', undefined);
  });
}

test("a deployer cannot lead a node's name to another machine", async () => {
  await cluster.first.must('photoncloud-ctl node uncordon node-1');
  await route('shop.local', 'node-1.local', 'node-2.local');
  for (const { ip, name } of [cluster.first, cluster.machine(2)]) {
    await whySays(new RegExp(`${name}.local is announced as ${ip} by ${name}`));
    await resolves(`${name}.local`, ip);
  }
});

test('hostile packets do not end the agent', async () => {
  const agent = (): Promise<string> => cluster.first.must('systemctl show -P MainPID photoncloud-agent');
  const pid = await agent();
  const send = `node -e ${quote(hostileQueries)} ${cluster.first.ip}`;
  await laptop.must(`nft 'add table ip forge; add chain ip forge out { type filter hook output priority raw; }
      add rule ip forge out ip daddr ${cluster.first.ip} udp dport 5353 notrack udp sport set 0'
    ${send}; nft delete table ip forge; ${send}`);
  await waitFor('an answer', () => answers(cluster.first, 'node-1.local'));
  assert.equal(await agent(), pid);
});

test('if the announcing node is lost, the other one takes over', async () => {
  await resolves('shop.local', cluster.machine(2).ip);
  await cluster.machine(2).cutPower();
  await revokeLease(cluster, 'liveness/node-2');
  await resolves('shop.local', cluster.first.ip);
});
