// Calls by name between two machines, with strict mTLS: containers call services while the cluster changes, and C
// libraries resolve names.
import assert from 'node:assert/strict';
import { execFileSync } from 'node:child_process';
import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { after, afterEach, before, test } from 'node:test';
import { type DecodedPacket, TRUNCATED_RESPONSE } from 'dns-packet';
import { quote } from '#install/ssh/shell.ts';
import { createScratch, patienceMs, waitFor } from '#testing/scratch.ts';
import { type Manifest, policyOf, probing, readyInstances, serviceOf } from '#e2e/scenarios/support.ts';
import { replyTo, startResolver } from '#mesh-agent/names/testing/dns.ts';
import { type InstalledCluster, installCluster } from '#e2e/machines/cluster.ts';
import { addProgramsImage, busyboxImage, machineProgramsImage } from '#e2e/machines/images.ts';
import { type Machine, onAll } from '#e2e/machines/machine.ts';

let cluster: InstalledCluster;
let resolver: { close(): void };

const wait = `--wait=${patienceMs / 1000}s`;
const muslLookup = '/usr/local/bin/musl-lookup';
const callers = ['front', 'shop'];
const callees = ['web', 'users', 'orders'];

/**
 * An HTTP server, and two TCP servers at the same port that send their names. Version 2 moves them to networks with
 * IPv6.
 */
function calleesOf(version: number): Manifest[] {
  const shared = { update: { max_unavailable: 0 }, placement: { constraints: ['side==callee'] } };
  const run = { image: busyboxImage, ipv6: version > 1 };
  const tcp = { ...shared, protocol: 'tcp', ports: { tcp: 5432 }, health: { type: 'tcp', ...probing } };
  const greeter = (name: string): Manifest =>
    serviceOf(name, tcp, { ...run, command: ['sh', '-c', `trap exit TERM; nc -ll -p 5432 -e echo ${name} & wait`] });
  return [serviceOf('web', shared, run), greeter('users'), greeter('orders')];
}

/** Resolves and calls each service again and again, and writes a line for each round. */
function callerOf(name: string): Manifest {
  const round = 'wget -qO- http://web/healthz; nc users 5432; nc orders 5432';
  const command = ['sh', '-c', `while :; do echo $({ ${round}; } 2>&1) >>/tmp/rounds; sleep 0.4; done`];
  const fields = { protocol: 'tcp', ports: {}, health: { type: 'none' }, placement: { constraints: ['zone==a'] } };
  return serviceOf(name, fields, { image: machineProgramsImage, init: true, command, ipv6: name === 'shop' });
}

before(async () => {
  cluster = await installCluster({ name: 'names', machines: [{ labels: 'zone=a' }, { labels: 'side=callee' }] });
  const { admin, first, machines, net } = cluster;
  const scratch = await createScratch('names');
  execFileSync('musl-gcc', ['-static', '-o', join(scratch.dir, 'lookup'), join(import.meta.dirname, 'lookup.c')]);
  await first.write(muslLookup, readFileSync(join(scratch.dir, 'lookup')), 0o755);
  await scratch.close();
  await addProgramsImage(first, ['/usr/bin/getent', muslLookup]);
  resolver = await startResolver(net.gateway, 53, answerOutside);
  // The first DNS server is down.
  const resolvConf = `search corp.example\nnameserver ${net.address(250)}\nnameserver ${net.gateway}\n`;
  await onAll(machines, (machine) => machine.write('/etc/resolv.conf', resolvConf));
  await admin.apply(
    [{ ...policyOf('*', '*', 'strict', true), environment: 'prod', access: 'allow' }, ...calleesOf(1)],
    wait,
  );
  await admin.apply(callers.map(callerOf), wait);
});
afterEach((t) => cluster?.explainFailure(t));
after(async () => {
  resolver?.close();
  await cluster?.stop();
});

/** Runs a shell script in the container of a caller. Returns its output, even if it fails. */
async function inCaller(name: string, script: string): Promise<string> {
  const container = `$(docker ps --quiet --filter label=photoncloud.service=${name})`;
  return (await cluster.first.must(`docker exec ${container} sh -c ${quote(`${script}; true`)}`)).trim();
}

const inFront = (script: string): Promise<string> => inCaller('front', script);

// ---------------------------------------------------------------- calls

const answers = 'ok users orders';
const roundsOf = async (caller: string): Promise<string[]> => (await inCaller(caller, 'cat /tmp/rounds')).split('\n');

/** Waits until a caller has made two more rounds, because the first may have begun earlier. Returns all its rounds. */
async function moreRounds(caller: string): Promise<string[]> {
  const { length } = await roundsOf(caller);
  return waitFor(`more calls of ${caller}`, () =>
    roundsOf(caller).then((rounds) => (rounds.length >= length + 2 ? rounds : undefined)),
  );
}

async function ctl(...args: string[]): Promise<string> {
  const { code, stderr, stdout } = await cluster.admin.ctl(args);
  assert.equal(code, 0, stdout + stderr);
  return stdout;
}

async function restartSidecar(machine: Machine): Promise<void> {
  const find = async (): Promise<string> =>
    (await machine.run("pgrep --oldest --full '/photoncloud-mesh-agen[t]'")).stdout.trim();
  const pid = await find();
  await machine.must(`kill ${pid}`);
  await waitFor('another sidecar', async () => !['', pid].includes(await find()));
}

const changes: Record<string, () => Promise<unknown>> = {
  'a rolling update': async () => {
    await cluster.admin.apply(calleesOf(2), wait);
    await onAll(callees, (name) => readyInstances(cluster, name, 1));
  },
  'a restart of the agents': () =>
    onAll(cluster.machines, (machine) => machine.must('systemctl restart photoncloud-agent')),
  'a restart of the sidecars': () => onAll(cluster.machines, restartSidecar),
  'a restart of dockerd': () => onAll(cluster.machines, (machine) => machine.must('systemctl restart docker')),
  'a drain': async () => {
    await ctl('node', 'label', 'node-1', 'side=callee');
    await ctl('node', 'drain', 'node-2', wait);
  },
};

for (const [name, change] of Object.entries(changes))
  test(`during ${name}, no call by name fails`, async () => {
    await onAll(callers, (caller) =>
      waitFor(`answers to ${caller}`, async () => (await roundsOf(caller)).at(-1) === answers),
    );
    const earlier = await Promise.all(callers.map(roundsOf));
    await change();
    const later = await Promise.all(callers.map(moreRounds));
    assert.deepEqual(new Set(later.flatMap((rounds, at) => rounds.slice(earlier[at]?.length))), new Set([answers]));
  });

// ---------------------------------------------------------------- names

const long = Array.from({ length: 200 }, (_, at) => `192.0.2.${at}`);
const outside = new Map([
  ['www.example.com', ['198.51.100.1']],
  ['intranet.corp.example', ['198.51.100.2']],
  ['long.example.com', long],
]);

/** Answers as a DNS server of the machines' network. */
function answerOutside(query: DecodedPacket, _packet: Buffer, isLong: boolean): Buffer {
  const { name = '', type } = query.questions?.[0] ?? {};
  const found = outside.get(name.toLowerCase());
  const noSuchName = 3;
  if (!found) return replyTo(query, [], noSuchName);
  if (type !== 'A') return replyTo(query, []);
  if (found === long && !isLong) return replyTo(query, [], TRUNCATED_RESPONSE);
  return replyTo(
    query,
    found.map((data) => ({ type: 'A', name, data })),
  );
}

/** Returns the first address of a name, or nothing, for programs with glibc, musl and BusyBox's own resolver. */
async function lookUp(name: string): Promise<string[]> {
  const glibc = `getent ahostsv4 ${name} | sed -n "1s/ .*//p"`;
  // Without the dot, it asks for a short name only within the search domains.
  const busybox = `nslookup -type=a ${name}. | sed -n "/^Name/,\\$s/^Address: *//p"`;
  return (await inFront([glibc, `${muslLookup} ${name}`, busybox].join('; echo ,; ')))
    .split(',')
    .map((text) => text.trim());
}

test('while a DNS server is down, all C libraries resolve services, and names outside of the cluster', async () => {
  const addresses = JSON.parse(await ctl('get', 'addresses', '--output=json')) as {
    address: string;
    service: string;
  }[];
  const web = addresses.find(({ service }) => service === 'web')?.address ?? assert.fail('web has no address');
  for (const name of ['web', 'web.mesh']) assert.deepEqual(await lookUp(name), [web, web, web], name);
  assert.deepEqual(await lookUp('www.example.com'), Array(3).fill('198.51.100.1'));
  for (const name of ['nothing', 'nothing.mesh', 'nothing.example.com'])
    assert.deepEqual(await lookUp(name), ['', '', ''], name);
});

test("the machine's search domain applies to names that are no services", async () => {
  assert.equal((await lookUp('intranet'))[0], '198.51.100.2');
});

test('an answer that is too long for UDP arrives over TCP', async () => {
  assert.equal(await inFront('getent ahostsv4 long.example.com | grep -c STREAM'), String(long.length));
});

test('a name that is created later resolves then', async () => {
  const ask = (): Promise<string> => inFront('wget -qO- http://later/healthz 2>&1');
  assert.match(await ask(), /bad address/);
  await cluster.admin.apply([serviceOf('later', {}, { image: busyboxImage })]);
  await waitFor('a call of the new service', async () => (await ask()) === 'ok');
});

test('only a container with run.ipv6 has an IPv6 address; names of services have none', async () => {
  const hasAddress = (name: string): Promise<string> => inCaller(name, 'grep -qs ^fd /proc/net/if_inet6 && echo yes');
  assert.deepEqual(await Promise.all(callers.map(hasAddress)), ['', 'yes']);
  assert.equal(await inCaller('shop', 'getent ahostsv6 web | grep -v ^::ffff:'), '');
  assert.equal(await inCaller('shop', 'wget -qO- http://web/healthz'), 'ok');
});
