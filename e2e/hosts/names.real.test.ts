// Calls by name between three machines, with strict mTLS: common programs in containers call services while the cluster changes, and C
// libraries resolve names. The containers have this machine's programs.
import assert from 'node:assert/strict';
import { execFile } from 'node:child_process';
import { appendFileSync, cpSync, existsSync, readdirSync, writeFileSync } from 'node:fs';
import { dirname, join } from 'node:path';
import { after, before, test } from 'node:test';
import { promisify } from 'node:util';
import { type DecodedPacket, TRUNCATED_RESPONSE } from 'dns-packet';
import { type AgentHandle, type Cluster } from '#e2e/harness/cluster.ts';
import { commandOf } from '#e2e/harness/programs.ts';
import { benchImage } from '#e2e/harness/images.ts';
import { createScratch, type Scratch, startProgram } from '#e2e/harness/scratch.ts';
import { type DockerEngineHandle, ensureDocker } from '#e2e/harness/servers/dockerd.ts';
import { first, pidsOf } from '#e2e/scenarios/killing.ts';
import {
  apply,
  call,
  containers,
  docker,
  eventually,
  ingressOf,
  instances,
  type Manifest,
  nodesActive,
  nodesOf,
  policyOf,
  probing,
  readyInstances,
  serviceOf,
} from '#e2e/scenarios/support.ts';
import { replyTo, startResolver } from '#mesh-agent/names/testing/dns.ts';
import { smallCalls } from '#mesh-agent/testing/grpc/calls.ts';
import { buildGoPeer } from '#mesh-agent/testing/grpc/peers.ts';
import { type HostsScene, startHosts } from './hosts.ts';
import { entering, inNet } from '#e2e/harness/net.ts';

const run = promisify(execFile);
/** Where the containers have the files of `scratch`. */
const files = '/test';
const postgres = join('/usr/lib/postgresql', readdirSync('/usr/lib/postgresql').sort().at(-1) ?? '', 'bin');
const callees = { web: 2, users: 1, orders: 1, cache: 1, stock: 1, rpc: 1 };
const callers = ['front', 'shop'];

let scratch: Scratch;
let engine: DockerEngineHandle;
let scene: HostsScene;
let cluster: Cluster;
let resolver: { close(): void };
/** PostgreSQL refuses to run as root, and to use files of another user. */
let user: string;

before(async () => {
  [scratch, engine] = await Promise.all([createScratch('names-files'), ensureDocker()]);
  await prepareFiles();
  const resolvConf = join(scratch.dir, 'resolv.conf');
  writeFileSync(resolvConf, '');
  scene = await startHosts(engine, { name: 'by-name', hosts: 3, resolvConf, hasFirewall: true });
  ({ cluster } = scene);
  resolver = await startResolver(scene.gateway, 53, answerOutside);
  // The first DNS server is down.
  writeFileSync(resolvConf, `search corp.example\nnameserver ${scene.gateway.replace(/\d+$/, '250')}\nnameserver ${scene.gateway}\n`);
  await apply(cluster, policyOf('*', '*', 'strict', true), ...nodesOf(cluster, (node) => ({ ...node, app_addr: '127.0.0.1' })));
  await nodesActive(cluster);
  await apply(cluster, ...calleesOf(1));
  await Promise.all(Object.entries(callees).map(([name, count]) => readyInstances(cluster, name, count)));
  await apply(cluster, callerOf('front', allCalls()), callerOf('shop', databaseCalls()));
  await Promise.all(callers.map((name) => readyInstances(cluster, name, 1)));
});

after(async () => {
  await scene?.stop();
  resolver?.close();
  await engine?.stop();
  await scratch?.close();
});

/** Programs and data that are not in /usr. */
async function prepareFiles(): Promise<void> {
  const { dir } = scratch;
  const [uid, gid] = await Promise.all(['-u', '-g'].map(async (flag) => (await run('id', [flag, 'postgres'])).stdout.trim()));
  user = `${uid}:${gid}`;
  const data = join(dir, 'postgres');
  await run('install', ['-d', '-m', '700', '-o', 'postgres', data]);
  const initdb = [join(postgres, 'initdb'), '-D', data, '-U', 'app', '-A', 'trust', '--no-sync', '--no-locale', '--wal-segsize=1'];
  const asUser = [`--reuid=${uid}`, `--regid=${gid}`, '--clear-groups', ...initdb];
  await Promise.all([
    run('setpriv', asUser, { cwd: '/' }),
    buildGoPeer(join(dir, 'go-peer')),
    run('musl-gcc', ['-static', '-o', join(dir, 'musl-lookup'), join(import.meta.dirname, 'lookup.c')]),
  ]);
  appendFileSync(join(data, 'pg_hba.conf'), 'host all all all trust\n');
  cpSync(join(import.meta.dirname, 'clients.mjs'), join(dir, 'clients.mjs'));
  cpSync(join(import.meta.dirname, '../../mesh-agent/testing/grpc/peer.py'), join(dir, 'peer.py'));
}

// ---------------------------------------------------------------- services

function inContainer(command: string[], env: Record<string, string> = {}): Manifest {
  const mounted = ['/usr', '/bin', '/lib', '/lib64'].filter((path) => existsSync(path)).map((path) => [path, path]);
  const volumes = [...mounted, [dirname(process.execPath), '/node'], [scratch.dir, files]];
  return {
    image: benchImage,
    user,
    command,
    env: { HOME: '/tmp', ...env },
    volumes: volumes.map(([source, target]) => ({ source, target, read_only: true })),
  };
}

/** On the second and third machine. */
function calleesOf(version: number): Manifest[] {
  const tcp = (port: number): Manifest => ({ protocol: 'tcp', ports: { tcp: port }, health: { type: 'tcp', ...probing } });
  const callee = (name: keyof typeof callees, fields: Manifest, ...command: string[]): Manifest => {
    const placement = { constraints: ['zone in (b,c)'], max_per_node: 2 };
    const shared = { replicas: callees[name], placement, update: { max_unavailable: 0 } };
    // The update moves the services to networks with IPv6.
    const run = { ...inContainer(command, { VERSION: String(version), LISTEN_ON: '0.0.0.0' }), ipv6: version > 1 };
    return serviceOf(name, { ...shared, ...fields }, run);
  };
  const database = (name: 'users' | 'orders'): Manifest => {
    const settings = `-c cluster_name=${name} -c listen_addresses=* -c unix_socket_directories= -c fsync=off -c shared_buffers=4MB`;
    const script = `cp -r ${files}/postgres /tmp/data && exec ${postgres}/postgres -D /tmp/data ${settings.replaceAll('*', "'*'")}`;
    // PostgreSQL accepts connections before it answers queries.
    const health = { type: 'command', command: ['/busybox', 'grep', '-q', '^ready', '/tmp/data/postmaster.pid'], interval_s: 3 };
    return callee(name, { ...tcp(5432), health }, '/bin/sh', '-c', script);
  };
  const mariadb =
    'mkdir /tmp/data && exec mariadbd --no-defaults --datadir=/tmp/data --socket=/tmp/socket --skip-grant-tables --innodb=OFF';
  return [
    callee('web', {}, '/busybox', 'httpd', '-f', '-p', '8080', '-h', '/www'),
    database('users'),
    database('orders'),
    callee('cache', tcp(6379), 'redis-server', '--protected-mode', 'no', '--save', '', '--dir', '/tmp'),
    callee('stock', tcp(3306), '/bin/sh', '-c', `${mariadb} --default-storage-engine=Aria`),
    callee('rpc', { ...tcp(50_051), protocol: 'grpc', ports: { grpc: 50_051 } }, `${files}/go-peer`, 'serve', '50051', '0'),
  ];
}

interface ProgramCall {
  command: string[];
  input?: string;
  /** Regular expression. */
  answer: string;
}

function databaseCalls(): Record<string, ProgramCall> {
  const ask = (name: string): ProgramCall => ({
    command: [join(postgres, 'psql'), `postgres://app@${name}:5432/postgres`, '-XAtc', 'show cluster_name'],
    answer: `^${name}\n$`,
  });
  return { 'psql users': ask('users'), 'psql orders': ask('orders') };
}

function allCalls(): Record<string, ProgramCall> {
  const [small] = smallCalls;
  const order = {
    address: 'rpc:50051',
    authority: 'rpc',
    seconds: 3,
    workers: 1,
    pingTimeoutMs: 20_000,
    calls: [{ ...small, pauseMs: 100 }],
  };
  // All calls had the same outcome: success.
  const grpc = { input: JSON.stringify(order), answer: '^.*"code": ?0,.*\n{"count": ?\\d+}\n$' };
  return {
    ...databaseCalls(),
    curl: { command: ['curl', '-sSf', 'http://web/healthz'], answer: '^ok\n$' },
    'redis-cli': { command: ['redis-cli', '-h', 'cache', 'ping'], answer: '^PONG\n$' },
    mariadb: { command: ['mariadb', '--no-defaults', '-h', 'stock', '-Ne', 'select 6 * 7'], answer: '^42\n$' },
    'grpc-go': { command: [`${files}/go-peer`, 'call'], ...grpc },
    'grpc-python': { command: ['/usr/bin/python3', `${files}/peer.py`, 'call'], ...grpc },
  };
}

/** On the first machine. */
function callerOf(name: string, calls: Record<string, ProgramCall>): Manifest {
  const env = { CALLS: JSON.stringify(calls) };
  const fields = { placement: { constraints: ['zone==a'] }, routes: [{ host: `${name}.example` }], health: { type: 'tcp', ...probing } };
  return serviceOf(name, fields, { ...inContainer(['/node/node', `${files}/clients.mjs`], env), ipv6: name === 'shop' });
}

// ---------------------------------------------------------------- calls

interface Results {
  answered: Record<string, number>;
  failures: string[];
}

const resultsOf = async (caller: string): Promise<Results> =>
  JSON.parse((await call(ingressOf(cluster), `${caller}.example`)).body) as Results;

/** Waits until each program of each caller has made two more calls: the first may have begun earlier. Returns the number of failures. */
async function moreCalls(): Promise<number[]> {
  const before = await eventually(cluster, 'results', () => Promise.all(callers.map(resultsOf)));
  return eventually(cluster, 'each program to get more answers', async () => {
    const now = await Promise.all(callers.map(resultsOf));
    const isDone = now.every(({ answered }, at) =>
      Object.entries(answered).every(([name, count]) => count >= (before[at]?.answered[name] ?? 0) + 2),
    );
    assert.ok(isDone, JSON.stringify(now));
    return now.map(({ failures }) => failures.length);
  });
}

async function restartOf(agent: AgentHandle): Promise<void> {
  await agent.program.stop('SIGTERM');
  agent.start();
  await eventually(cluster, `${agent.nodeId} to be ready`, async () => (await fetch(`${agent.healthUrl}/readyz`)).ok);
}

async function restartOfSidecar(agent: AgentHandle): Promise<void> {
  const pid = first(pidsOf(agent, 'mesh-agent'));
  process.kill(pid, 'SIGTERM');
  await eventually(cluster, 'another sidecar', () => {
    const pids = pidsOf(agent, 'mesh-agent');
    return pids.length > 0 && !pids.includes(pid);
  });
}

const changes: Record<string, () => Promise<unknown>> = {
  'rolling update': async () => {
    const old = new Set((await instances(cluster)).map(({ instance_id }) => instance_id));
    await apply(cluster, ...calleesOf(2));
    await eventually(cluster, 'only new instances', async () => {
      const left = (await instances(cluster)).filter(({ service }) => !callers.includes(service));
      return left.every(({ instance_id, state }) => !old.has(instance_id) && state === 'ready');
    });
  },
  drain: async () => {
    const out = await cluster.ctl(['node', 'drain', 'node-3', '--wait=300s']);
    assert.equal(out.code, 0, out.stdout + out.stderr);
  },
  'restart of the agents': () => Promise.all(cluster.agents.map(restartOf)),
  'restart of the sidecars': () => Promise.all(cluster.agents.map(restartOfSidecar)),
  'restart of dockerd': () => Promise.all(scene.hosts.map((host) => host.docker.restart())),
};

test('while the cluster changes, no call by name fails', async (t) => {
  const earlier = await moreCalls();
  for (const [name, change] of Object.entries(changes)) {
    const since = new Date();
    await change();
    t.diagnostic(`${name}: ${since.toISOString()} to ${new Date().toISOString()}`);
  }
  await moreCalls();
  const results = await Promise.all(callers.map(resultsOf));
  t.diagnostic(JSON.stringify(results.map(({ answered }) => answered)));
  assert.deepEqual(
    results.flatMap(({ failures }, at) => failures.slice(earlier[at])),
    [],
  );
});

test('100 MB copied from one database to another arrive complete', async () => {
  const rows = 'select id, repeat(md5(id::text), 32) as text from generate_series(1, 100000) id';
  const ask = (name: string, query: string): string => `${postgres}/psql postgres://app@${name}:5432/postgres -qXAtc "${query}"`;
  await inFront(ask('orders', `create table copied as ${rows} limit 0`));
  await inFront(`${ask('users', `copy (${rows}) to stdout`)} | ${ask('orders', 'copy copied from stdin')}`);
  assert.equal(await inFront(ask('orders', 'select count(*), bool_and(text = repeat(md5(id::text), 32)) from copied')), '100000|t');
});

test("psql reaches a database from an operator's machine that reaches no node, through a controller", async () => {
  const { dir, scratch: started } = cluster;
  const place = await scene.net.addHost('operator', 99);
  await place.cutFrom(...scene.hosts.map(({ ip }) => ip));
  const [command, ...args] = [...entering(place.netns), ...commandOf('ctl'), 'port-forward', 'users', '5432'];
  const env = { PHOTONCLOUD_CONFIG: join(dir, 'ctl.toml'), XDG_STATE_HOME: join(dir, 'state') };
  const program = startProgram(started, { name: 'port-forward', command, args, env, logFile: join(dir, 'port-forward.log') });
  await eventually(cluster, 'the port to be open', () => program.log().includes('localhost:5432 → users:5432'));
  const ask = (query: string): Promise<string> =>
    inNet(place.netns, join(postgres, 'psql'), 'postgres://app@localhost:5432/postgres', '-XAtc', query);
  assert.equal(await ask('show cluster_name'), 'users\n');
  assert.equal((await ask("select repeat('x', 500000)")).length, 500_001);
  assert.equal(await program.stop('SIGINT'), 0, program.log());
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

/** Runs a shell script in the container of a caller. Resolves to its output, also if it fails. */
async function inCaller(name: string, script: string, ...args: string[]): Promise<string> {
  const [host] = scene.hosts;
  assert.ok(host);
  const { id } = first(await containers(host.docker, cluster, name));
  return (await docker(host.docker, 'exec', id, 'sh', '-c', `${script}; true`, ...args)).trim();
}

const inFront = (script: string, ...args: string[]): Promise<string> => inCaller('front', script, ...args);

/** The first address of a name, or nothing, for programs with glibc, musl and BusyBox's own resolver. */
async function lookUp(name: string): Promise<string[]> {
  const glibc = 'getent ahostsv4 "$0" | sed -n "1s/ .*//p"';
  const musl = `${files}/musl-lookup "$0"`;
  // Without the dot, it asks for a short name only within the search domains.
  const busybox = '/busybox nslookup -type=a "$0." | sed -n "/^Name/,\\$s/^Address: *//p"';
  return (await inFront([glibc, 'echo ,', musl, 'echo ,', busybox].join('; '), name)).split(',').map((text) => text.trim());
}

test('while a DNS server is down, all C libraries resolve services, and names outside of the cluster', async () => {
  const addresses = await cluster.ctlJson<{ address: string; service: string }[]>(['get', 'addresses']);
  const web = addresses.find(({ service }) => service === 'web')?.address ?? '';
  for (const name of ['web', 'web.mesh']) assert.deepEqual(await lookUp(name), [web, web, web], name);
  assert.deepEqual(await lookUp('www.example.com'), Array(3).fill('198.51.100.1'));
  for (const name of ['nothing', 'nothing.mesh', 'nothing.example.com']) assert.deepEqual(await lookUp(name), ['', '', ''], name);
});

test("the machine's search domain applies to names that are no services", async () => {
  assert.equal((await lookUp('intranet'))[0], '198.51.100.2');
});

test('an answer that is too long for UDP arrives over TCP', async () => {
  assert.equal(await inFront('getent ahostsv4 long.example.com | grep -c STREAM'), String(long.length));
});

test('a name that is created later resolves then', async () => {
  const ask = (): Promise<string> => inFront('curl -sS http://later/healthz 2>&1');
  assert.match(await ask(), /Could not resolve host/);
  await apply(cluster, serviceOf('later', { placement: { constraints: ['zone==b'] } }, { image: benchImage }));
  await eventually(cluster, 'a call of the new service', async () => (await ask()) === 'ok');
});

test('only a container with run.ipv6 has an IPv6 address; names of services have none', async () => {
  const hasAddress = (name: string): Promise<string> => inCaller(name, 'grep -qs ^fd /proc/net/if_inet6 && echo yes');
  assert.deepEqual(await Promise.all(callers.map(hasAddress)), ['', 'yes']);
  assert.equal(await inCaller('shop', 'getent ahostsv6 web | grep -v ^::ffff:'), '');
  assert.equal(await inCaller('shop', 'curl -sS http://web/healthz'), 'ok');
});
