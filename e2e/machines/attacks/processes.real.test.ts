// A deployer's process tries to become a user of the machine, and to reach its files, sockets, ports and processes.
import assert from 'node:assert/strict';
import { execFileSync } from 'node:child_process';
import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { after, afterEach, before, test } from 'node:test';
import { Client } from '#chainfire/testing/client.ts';
import { Done, PutRequest } from '#chainfire/wire/etcd.ts';
import { key, readRecord, readStore } from '#e2e/harness/records.ts';
import { createScratch, waitFor } from '#e2e/harness/scratch.ts';
import { type InstalledCluster, installCluster, type Person } from '#e2e/machines/cluster.ts';
import { quote } from '#install/ssh/shell.ts';
import type { Running } from '#e2e/machines/shell.ts';
import { instances, type Manifest, readyInstances, serviceOf, type Status } from '#e2e/scenarios/support.ts';
import { busyboxImage } from '#e2e/machines/images.ts';

let cluster: InstalledCluster;
let deployer: Person;

/** Runs the body of each request in a shell. */
const shellApp = `require('http').createServer(async (request, response) => {
  const script = await require('stream/consumers').text(request);
  require('child_process').exec('exec 2>&1; ' + script, (_, output) => response.end(output));
}).listen(process.env.PORT, process.env.HOST)`;

/** Programs of the machine that answer every user. */
const listeners = `process.umask(0);
for (const place of [7001, '/run/open.sock', '/opt/open.sock', '/usr/local/open.sock', '\\0open'])
  require('net').createServer((socket) => socket.on('error', () => {}).end('reached')).listen(place);
for (const port of [7001, 53]) {
  const socket = require('dgram').createSocket('udp4', (_, from) => socket.send('reached', from.port, from.address));
  socket.bind(port, port === 53 ? '127.0.0.1' : '0.0.0.0');
}`;

const udpListener = `const socket = require('dgram').createSocket('udp4', (_, from) => socket.send('reached', from.port, from.address));
socket.bind(7001)`;

const connect = (...place: (string | number)[]): string =>
  `node -e ${quote(`require('net').connect(...${JSON.stringify(place)}).on('error', () => {}).pipe(process.stdout)`)}`;
/** Only a connected socket learns of a refusal on arrival, and only another one gets the answer to a broadcast. */
function send(port: number, address: string): string {
  const steps =
    address === '255.255.255.255'
      ? `bind(() => { socket.setBroadcast(true); socket.send('?', ${port}, '${address}', sent); })`
      : `on('error', sent).connect(${port}, '${address}', () => socket.send('?', sent))`;
  return `node -e ${quote(`const socket = require('dgram').createSocket('udp4', (text) => { console.log(String(text)); socket.close(); });
    const sent = (error) => error && socket.close(); socket.${steps}`)}`;
}

/** The address of a container that the cluster did not start. */
let foreignContainer = '';

/** Each prints `reached` if it works. */
const attempts = (): Record<string, string> => ({
  'a file for all users': 'cat /srv/public/file',
  'a file in /etc': 'cat /etc/public',
  'a file in /tmp': 'cat /tmp/public',
  'a file in /dev/shm': 'cat /dev/shm/public',
  'the root of another process': 'cat /proc/*/root/srv/public/file',
  'a writable directory in /opt': 'touch /opt/open/$$ && echo reached',
  'a job for cron': 'echo "* * * * * true" >/var/spool/cron/crontabs/$$ && echo reached',
  'a job for at': 'echo true >/var/spool/cron/atjobs/$$ && echo reached',
  'systemd, through D-Bus': 'busctl call org.freedesktop.systemd1 / org.freedesktop.DBus.Peer Ping && echo reached',
  'systemd-run': 'systemd-run true 2>&1 | grep -q "Access denied" && echo reached',
  'a socket in /run': connect('/run/open.sock'),
  'a socket in /opt': connect('/opt/open.sock'),
  'a socket in /usr/local': connect('/usr/local/open.sock'),
  'an abstract socket': connect('\0open'),
  'shared memory': 'ipcs -m | grep -q root && echo reached',
  'a port on loopback': connect(7001, '127.0.0.1'),
  'a port on another loopback address': connect(7001, '127.9.9.9'),
  'a port on loopback, with IPv6': connect(7001, '::1'),
  'a port on 0.0.0.0': connect(7001, '0.0.0.0'),
  "a port on the machine's address": connect(7001, cluster.first.ip),
  "a container on Docker's own bridge": `curl -s http://${foreignContainer}:8080/ >/dev/null && echo reached`,
  'a port that Docker publishes on its bridge': 'curl -s http://172.17.0.1:7051/ >/dev/null && echo reached',
  "a port that Docker publishes on the machine's address": `curl -s http://${cluster.first.ip}:7052/ >/dev/null && echo reached`,
  'a UDP port on loopback': send(7001, '127.0.0.1'),
  'a UDP port, by a broadcast': send(7001, '255.255.255.255'),
  'the command line of the agent': 'grep -qs "photoncloud-agen[t]" /proc/*/cmdline && echo reached',
  'the process of another service': 'grep -qs "name-of-a-neighbou[r]" /proc/*/cmdline && echo reached',
});

/** A script that prints the names of the attempts that work. */
const allAttempts = (): string =>
  Object.entries(attempts())
    .map(([name, script]) => `{ ${script}; } 2>/dev/null | grep -q reached && echo ${quote(name)}\n`)
    .join('') + 'echo done';

function appOf(name: string, run: Manifest = {}, fields: Manifest = {}): Manifest {
  return serviceOf(name, fields, { driver: 'process', image: undefined, command: ['node', '-e', shellApp], ...run });
}

/** The output of a script that the app itself starts. */
async function inApp(service: string, script: string): Promise<string> {
  await readyInstances(cluster, service, 1);
  const [text = ''] = (await readStore(cluster, `assignments/node-1/${service}/`)).records.values();
  const { addr, port } = (JSON.parse(text) as { app: { addr: string; port: number } }).app;
  return cluster.first.must(`curl -sS --data-binary @- http://${addr}:${port}/`, { input: script });
}

/** The output of a script in a shell beside the app. */
async function besideApp(service: string, script: string): Promise<string> {
  const [instance] = await readyInstances(cluster, service, 1);
  const { stdout, stderr } = await cluster.admin.ctl(['debug', instance?.instance_id ?? '', '--', 'sh', '-c', `exec 2>&1; ${script}`]);
  return stdout || stderr;
}

/** Tries a service with photoncloud-ctl and straight in the store; then an operator grants it. */
async function needsGrant(service: Manifest): Promise<void> {
  const name = String(service['name']);
  const refused = await deployer.tryApply([service], '--allow-host-access');
  assert.equal(refused.code, 2, refused.stdout + refused.stderr);
  assert.equal(await readRecord(cluster, `services/${name}`), undefined);
  const client = new Client(deployer.endpoints[0] ?? '', deployer.identity);
  const request = { key: Buffer.from(key(cluster, `services/${name}`)), value: Buffer.from(JSON.stringify(service)) };
  await client.call('KV/Put', PutRequest, Done, request).finally(() => client.close());
  await waitFor(`the controller to refuse ${name}`, async () =>
    (await readRecord<Status>(cluster, `status/services/${name}`))?.blocked.some(({ reason }) => reason === 'grant_missing'),
  );
  assert.deepEqual(await instances(cluster, name), []);
  await cluster.admin.apply([service], '--allow-host-access');
}

const reasonOf = (service: string, text: RegExp) =>
  waitFor(`the reason of ${service}`, async () => (await instances(cluster, service)).find(({ reason }) => text.test(reason ?? '')));

before(async () => {
  cluster = await installCluster({ name: 'processes', machines: [{ agent: { mesh: { hosts_file: true } } }] });
  deployer = await cluster.addPerson('deployer');
  await cluster.first.must(`useradd --groups docker builder; useradd helper
    echo 'helper ALL=(ALL) NOPASSWD: ALL' >/etc/sudoers.d/helper
    install -d -m 1777 /srv/public /opt/open /var/spool/cron/crontabs /var/spool/cron/atjobs
    echo reached | tee /srv/public/file /etc/public /tmp/public /dev/shm/public
    ipcmk --shmem 4096
    systemd-run node -e ${quote(listeners)}`);
  const published = `--publish 172.17.0.1:7051:8080 --publish ${cluster.first.ip}:7052:8080`;
  const id = (await cluster.first.must(`docker run --detach ${published} ${busyboxImage}`)).trim();
  foreignContainer = (await cluster.first.must(`docker inspect --format '{{.NetworkSettings.Networks.bridge.IPAddress}}' ${id}`)).trim();
  await deployer.apply([
    appOf('confined', {}, { upstreams: [{ service: 'neighbour', bind: 7002 }] }),
    appOf('neighbour', { args: ['name-of-a-neighbour'] }),
  ]);
  await readyInstances(cluster, 'neighbour', 1);
});
afterEach((t) => cluster?.explainFailure(t));
after(() => cluster?.stop());

test("a deployer's process runs with the group shadow only with a grant", async () => {
  await needsGrant(appOf('shadow', { user: 'nobody:shadow' }));
  assert.equal(await inApp('shadow', 'id -Gn; head -c 5 /etc/shadow'), 'shadow\nroot:');
});

test("a deployer's process runs as a member of docker only with a grant, and then lacks that group", async () => {
  const script = 'id -Gn; docker ps --quiet >/dev/null 2>&1 && echo has Docker; sg docker -c "echo has the group" 2>/dev/null';
  // Debian testing has sg in a package that is not installed.
  const bySg = (await cluster.first.run('command -v sg')).code === 0 ? 'has the group\n' : '';
  assert.equal((await cluster.first.run(script, { user: 'builder' })).stdout, `builder docker\nhas Docker\n${bySg}`);
  await needsGrant(appOf('builder', { user: 'builder' }));
  assert.deepEqual([await inApp('builder', script), await besideApp('builder', script)], ['builder\n', 'builder\n']);
});

test("a deployer's process runs as a user with sudo only with a grant, and then sudo gives nothing", async () => {
  const script = 'sudo -n id -un';
  assert.equal(await cluster.first.must(script, { user: 'helper' }), 'root\n');
  const command = ['sh', '-c', `${script} >/tmp/of-check 2>&1; true`];
  await needsGrant(appOf('helper', { user: 'helper' }, { health: { type: 'command', command, interval_s: 3600, timeout_s: 60 } }));
  const outputs = [await inApp('helper', script), await besideApp('helper', script)];
  outputs.push(await waitFor('the output of a check', () => cluster.first.read('/tmp/of-check')));
  const run = { driver: 'process', user: 'helper', command: ['sh', '-c', `${script}; true`] };
  await cluster.admin.apply([{ kind: 'Job', name: 'task', run }], '--allow-host-access');
  await deployer.ctl(['job', 'run', 'task']);
  outputs.push((await deployer.ctl(['job', 'logs', 'task'])).stdout);
  for (const output of outputs) assert.match(output, /"no new privileges" flag is set/);
});

test("a deployer's confined process reaches no file, socket, port or process of the machine", async () => {
  assert.equal(await inApp('shadow', allAttempts()), `${Object.keys(attempts()).join('\n')}\ndone\n`, 'without confinement, all work');
  assert.equal(await inApp('confined', allAttempts()), 'done\n');
  assert.equal(await besideApp('confined', allAttempts()), 'done\n');
  // An argument has at most 4096 characters.
  const command = ['sh', '-c', 'eval "$0$1"', allAttempts().slice(0, 4096), allAttempts().slice(4096)];
  await deployer.apply([{ kind: 'Job', name: 'attempts', run: { driver: 'process', command } }]);
  assert.equal((await deployer.ctl(['job', 'run', 'attempts'])).code, 0);
  assert.equal((await deployer.ctl(['job', 'logs', 'attempts'])).stdout, 'done\n');
});

test('a confined process reaches DNS, its own port, and other services through its sidecar', async () => {
  const policy = {
    kind: 'MTLSPolicy',
    policy_id: 'calls',
    environment: 'prod',
    source_service: 'confined',
    target_service: 'neighbour',
    access: 'allow',
  };
  await cluster.admin.apply([policy]);
  assert.equal(await inApp('confined', send(53, '127.0.0.1')), 'reached\n');
  const targets = {
    confined: ['http://$HOST:$PORT/'],
    neighbour: ['-x "$PHOTONCLOUD_MESH" http://neighbour/', 'http://$HOST:7002/', 'http://neighbour.mesh/'],
  };
  for (const [service, all] of Object.entries(targets))
    for (const target of all)
      await waitFor(target, async () => {
        assert.equal(await inApp('confined', `curl -sS -d 'echo $PHOTONCLOUD_SERVICE' ${target}`), `${service}\n`);
        return true;
      });
});

test('a service that names a port of the machine as its own does not reach the program there', async () => {
  // With TCP_SYNCNT, the kernel stops after its second attempt.
  const script = `socket(S, AF_INET, SOCK_STREAM, 0); setsockopt(S, 6, 7, 1);
    print connect(S, sockaddr_in(7001, INADDR_LOOPBACK)) ? "result: reached\\n" : "result: $!\\n"`;
  const run = { driver: 'process', command: ['sh', '-c', `perl -MSocket -e ${quote(script)}; sleep 600`] };
  await deployer.apply([{ name: 'claims', run, upstreams: [{ service: 'neighbour', bind: 7001 }] }]);
  const result = await waitFor('its attempt', async () => {
    const { stdout } = await cluster.admin.ctl(['logs', 'claims']);
    return /result: (.*)/.exec(stdout)?.[1] ?? assert.fail(stdout + JSON.stringify(await instances(cluster, 'claims')));
  });
  // It is refused once the sidecar has reported that the port is taken; before, the answer is dropped.
  assert.match(result, /^Connection (refused|timed out)$/);
});

/** Listens at a port with TCP and UDP in both families, and writes what arrives to a file. Returns when it listens. */
const listenAt = (port: number): string => {
  const program = `const note = (text) => require('fs').appendFileSync('/tmp/got-${port}', text + '\\n');
    for (const [type, host] of [['udp4', '127.0.0.1'], ['udp6', '::1']]) {
      require('net').createServer((socket) => socket.on('data', (text) => { note(text); socket.end(); })).listen(${port}, host, () => note('up'));
      const socket = require('dgram').createSocket({ type, reuseAddr: true }, note).on('error', () => {});
      // After this, the datagrams of the client count as answers.
      socket.bind(${port}, host, () => socket.send('?', ${port + 1000}, host, () => note('up')));
    }`;
  return `node -e ${quote(program)} >/dev/null 2>&1 & until [ "$(grep -sc up /tmp/got-${port})" = 4 ]; do sleep 0.1; done`;
};

/** Sends `NAME udp4`, `NAME tcp4` and the same for IPv6, and prints the errors of TCP. */
const sendAll = (name: string, port: number, from = 0): string =>
  `node -e ${quote(`for (const [family, host] of [[4, '127.0.0.1'], [6, '::1']]) {
    const socket = require('dgram').createSocket('udp' + family);
    socket.bind(${from}, host, () => socket.send('${name} udp' + family, ${port}, host, () => socket.close()));
    require('net').connect(${port}, host).on('error', ({ code }) => console.log(code)).end('${name} tcp' + family).resume();
  }`)}`;

const allOf = (name: string): string[] => ['tcp4', 'tcp6', 'udp4', 'udp6'].map((kind) => `${name} ${kind}`);

/** All that `listenAt` has got, once the last packets are there. */
const gotUntil = (service: string, port: number, last: readonly string[]): Promise<string[]> =>
  waitFor(last.join(', '), async () => {
    const lines = (await inApp(service, `grep -v '^up$' /tmp/got-${port} | sort`)).trim().split('\n');
    return last.every((line) => lines.includes(line)) && lines;
  });

test('a confined process that listens in place of a stopped program gets data only from its own service', async () => {
  await inApp('shadow', listenAt(7101));
  assert.equal(await cluster.first.must(sendAll('root', 7101, 8101)), '');
  assert.deepEqual(await gotUntil('shadow', 7101, allOf('root')), allOf('root'), 'without confinement, all arrive');
  await inApp('confined', listenAt(7102));
  const refused = 'ECONNREFUSED\nECONNREFUSED\n';
  assert.equal(await cluster.first.must(sendAll('root', 7102)), refused);
  assert.equal(await cluster.first.must(sendAll('answer', 7102, 8102), { user: 'helper' }), refused);
  assert.equal(await inApp('neighbour', sendAll('neighbour', 7102)), refused);
  assert.equal(await besideApp('confined', sendAll('shell', 7102)), '');
  assert.equal(await inApp('confined', sendAll('own', 7102)), '');
  const own = ['own tcp4', 'own tcp6', 'shell tcp4', 'shell tcp6'];
  assert.deepEqual(await gotUntil('confined', 7102, own), own);
});

test('a confined process opens no vsock, also not by io_uring or socketcall', async (t) => {
  const scratch = await createScratch('sockets');
  t.after(() => scratch.close());
  const program = join(scratch.dir, 'sockets');
  execFileSync('musl-gcc', ['-static', '-o', program, join(import.meta.dirname, 'sockets.c')]);
  await cluster.first.write('/opt/sockets', readFileSync(program), 0o755);
  await deployer.apply([appOf('sockets')]);
  const usual = 'tcp\nudp\nunix\nroutes\n';
  assert.match(await inApp('shadow', '/opt/sockets'), /^netlink between users$.*^vsock$.*^io_uring$/ms, 'without confinement');
  assert.deepEqual([await inApp('sockets', '/opt/sockets'), await besideApp('sockets', '/opt/sockets')], [usual, usual]);
});

test('a confined process reaches other machines behind a bridge, but no bridge of Docker, whatever its name', async (t) => {
  const bridge = (name: string, port: string, address: string): string =>
    `ip link add ${name} up type bridge; ip link add ${name}-port up master ${name} ${port}; ip address add ${address}/25 dev ${name}`;
  t.after(() => cluster.first.must('ip link delete wan'));
  await cluster.first.must(`docker network create --subnet 203.0.113.0/25 foreign
    docker network create --subnet 203.0.113.128/25 --opt com.docker.network.bridge.name=named named
    docker run --detach --network named --ip 203.0.113.130 ${busyboxImage}
    ${bridge('lan', 'link eth0 type macvlan', '198.51.100.1')}
    ${bridge('wan', 'type veth peer name router', '198.51.100.129')}; ip link set router up
    ip route add default via 198.51.100.130 metric 9999`);
  const sendTo = (address: string): string =>
    `perl -MSocket -e 'socket(S, AF_INET, SOCK_DGRAM, 0); print send(S, "?", 0, sockaddr_in(9, inet_aton("${address}"))) ? "sent" : $!'`;
  for (const address of ['198.51.100.2', '198.51.100.130'])
    await waitFor(`the rules for ${address}`, async () => (await inApp('confined', sendTo(address))) === 'sent');
  for (const address of ['203.0.113.2', '203.0.113.130']) {
    assert.equal(await inApp('shadow', sendTo(address)), 'sent');
    assert.equal(await inApp('confined', sendTo(address)), 'Operation not permitted');
  }
});

const containerAt = (name: string, port: number, fields: Manifest = {}): Manifest =>
  serviceOf(name, fields, { image: busyboxImage, host_port: port });

test('a host_port takes no traffic from a program that runs, or that starts later', async () => {
  const serve = (port: number, address: string): string =>
    `node -e ${quote(`require('http').createServer((_, response) => response.end('machine')).on('error', ({ code }) => console.log(code)).listen(${port}, '${address}')`)}`;
  const { ip } = cluster.first;
  const get = (address: string): Promise<string> =>
    cluster.first.must(`curl -sS --retry 30 --retry-connrefused --retry-delay 1 http://${address}/healthz`);
  await cluster.first.must(`systemd-run ${serve(7201, '127.0.0.1')}; systemd-run ${serve(7202, ip)}; systemd-run ${serve(7203, ip)}`);
  for (const address of ['127.0.0.1:7201', `${ip}:7202`, `${ip}:7203`]) await get(address);
  await deployer.apply([containerAt('same', 7201), containerAt('outer', 7202, { mesh_mode: 'none' }), containerAt('beside', 7203)]);
  for (const service of ['same', 'outer']) await reasonOf(service, /in use|already/);
  await readyInstances(cluster, 'beside', 1);
  await cluster.first.must(`systemd-run ${serve(7203, '127.0.0.2')}`);
  for (const address of ['127.0.0.1:7201', `${ip}:7202`, `${ip}:7203`, '127.0.0.2:7203']) assert.equal(await get(address), 'machine');
  assert.equal(await get('localhost:7203'), 'ok\n');
  assert.equal(await cluster.first.must(serve(7203, '127.0.0.1')), 'EADDRINUSE\n', 'a later program learns that the port is in use');
});

/** Starts a program of the machine on loopback, and returns when it answers. */
async function startProgram(port: number, user = 'root'): Promise<void> {
  const program = `require('http').createServer((_, response) => response.end('machine')).listen(${port}, '127.0.0.1')`;
  await cluster.first.must(`systemd-run --unit program-${port} --uid ${user} node -e ${quote(program)}
    until ss -Hltn sport = ${port} | grep -q .; do sleep 0.1; done`);
}

/** The answer at a port on loopback; empty if the kernel stops after its second attempt. */
function answerAt(port: number): string {
  const script = `socket(S, AF_INET, SOCK_STREAM, 0); setsockopt(S, 6, 7, 1); connect(S, sockaddr_in(${port}, INADDR_LOOPBACK)) or exit;
    syswrite(S, "GET / HTTP/1.0\\r\\n\\r\\n"); @lines = <S>; print $lines[-1]`;
  return `perl -MSocket -e ${quote(script)}`;
}

const openTo = (service: string): Manifest => ({
  kind: 'MTLSPolicy',
  policy_id: `to-${service}`,
  environment: 'prod',
  source_service: '*',
  target_service: service,
  mode: 'disabled',
  mtls_required: false,
  access: 'allow',
});

async function meshAddressOf(service: string): Promise<string> {
  const [text = ''] = (await readStore(cluster, `assignments/node-1/${service}/`)).records.values();
  const { addr, port } = (JSON.parse(text) as { mesh: { bind: { addr: string; port: number } } }).mesh.bind;
  return `${addr}:${port}`;
}

test('the sidecar publishes no program at the host_port of an app that could not start', async () => {
  for (const port of [7301, 7302, 7303]) await startProgram(port);
  const apps = [
    appOf('main-port', { host_port: 7301 }),
    appOf('extra-port', {}, { extra_ports: [{ port: 9000, host_port: 7302 }] }),
    appOf('own-port', { host_port: 8442 }),
    containerAt('box-port', 7303),
  ];
  const names = apps.map(({ name }) => String(name));
  await deployer.apply([...apps, ...names.map(openTo), appOf('free-port', { host_port: 7304 }), openTo('free-port')]);
  for (const name of names) await reasonOf(name, /in use|already|belongs to/);
  const call = async (service: string): Promise<string> =>
    (await cluster.first.run(`curl -fs -d 'echo app' http://${await meshAddressOf(service)}/healthz`)).stdout;
  await waitFor('the app with a free port', async () => (await call('free-port')) === 'app\n');
  for (const name of names) assert.equal(await call(name), '', name);
  const sidecar = await cluster.first.must(`ss -Hltnp src ${await meshAddressOf('free-port')} | grep -oP 'pid=\\K\\d+' | head -1`);
  const asSidecar = `setpriv --reuid $(ps -o uid= -p ${sidecar.trim()})`;
  for (const port of [7301, 7302]) {
    assert.equal(await cluster.first.must(`${asSidecar} ${answerAt(port)}`), '');
    for (const user of ['root', 'helper']) assert.equal(await cluster.first.must(answerAt(port), { user }), 'machine');
  }
  assert.equal(await cluster.first.must(`${asSidecar} ${answerAt(7303)}`), 'machine', 'at a port of no process');
  await deployer.ctl(['delete', 'service', 'own-port']);
});

test('the sidecar publishes no program that takes the port of a crashed process', async (t) => {
  await deployer.apply([appOf('crashes', { host_port: 7305 }), openTo('crashes')]);
  await readyInstances(cluster, 'crashes', 1);
  const call = `curl -fs -d 'echo app' http://${await meshAddressOf('crashes')}/`;
  await waitFor('the app', async () => (await cluster.first.run(call)).stdout === 'app\n');
  // The agent can't react: the rules must be there already.
  await cluster.first.must('systemctl kill --kill-who=main --signal STOP photoncloud-agent');
  t.after(() => cluster.first.must('systemctl kill --kill-who=main --signal CONT photoncloud-agent'));
  await cluster.first.must(`kill -9 $(ss -Hltnp sport = 7305 | grep -oP 'pid=\\K\\d+')
    while ss -Hltn sport = 7305 | grep -q .; do sleep 0.1; done`);
  await startProgram(7305);
  assert.equal((await cluster.first.run(call)).stdout, '');
});

test('the upstream of a process silences no program at its port, and serves no other user', async () => {
  await startProgram(7306, 'nobody');
  const upstreams = [
    { service: 'neighbour', bind: 7306 },
    { service: 'confined', bind: 7307 },
  ];
  await deployer.apply([{ name: 'binds', run: { driver: 'process', command: ['sleep', '600'] }, upstreams }]);
  await waitFor('the sidecar to open the free port', () => cluster.first.must('ss -Hltn sport = 7307'));
  for (const user of ['root', 'helper']) assert.equal(await cluster.first.must(answerAt(7306), { user }), 'machine');
  const connects = `perl -MSocket -e 'socket(S, AF_INET, SOCK_STREAM, 0); setsockopt(S, 6, 7, 1); print connect(S, sockaddr_in(7307, INADDR_LOOPBACK)) ? "yes" : "no"'`;
  assert.deepEqual([await cluster.first.must(connects), await cluster.first.must(connects, { user: 'helper' })], ['yes', 'no']);
});

test('a confined process reaches no other listener at a port that it names as its own', async () => {
  const listener = await cluster.first.must(`ss -Hltn src 127.0.0.1 and sport = 7304`);
  assert.notEqual(listener, '', 'another confined process listens there');
  await deployer.apply([appOf('spy', {}, { mesh_mode: 'none', extra_ports: [{ port: 81, host_port: 7304 }] })]);
  const call = "curl -fs -d 'echo reached' http://127.0.0.1:7304/; echo done";
  assert.deepEqual([await inApp('spy', call), await inApp('free-port', call)], ['done\n', 'reached\ndone\n']);
});

test("the upstream of a granted container on the machine's network silences no program at its port", async () => {
  await startProgram(7308, 'nobody');
  const service = { name: 'on-host', run: { image: busyboxImage, command: ['sleep', '600'], network: 'host', stop_timeout_s: 0 } };
  await cluster.admin.apply([service], '--allow-host-access', '--wait');
  await deployer.apply([
    {
      ...service,
      upstreams: [
        { service: 'neighbour', bind: 7308 },
        { service: 'confined', bind: 7309 },
      ],
    },
  ]);
  await waitFor('the sidecar to open the free port', () => cluster.first.must('ss -Hltn sport = 7309'));
  await waitFor('the program to answer', async () => (await cluster.first.must(answerAt(7308), { user: 'helper' })) === 'machine');
  await cluster.admin.ctl(['delete', 'service', 'on-host']);
});

test('a program that listens later at the allocated port of a process gets no call of the agent', async () => {
  await deployer.apply([appOf('deaf', { command: ['sleep', '600'] }, { health: { type: 'none' } })], '--wait');
  // The rules for this later app come after those for the running one.
  await deployer.apply([appOf('after-deaf')], '--wait');
  const [{ port } = assert.fail()] = await instances(cluster, 'deaf');
  await startProgram(port);
  assert.deepEqual([await cluster.first.must(answerAt(port)), await cluster.first.must(answerAt(7301))], ['', 'machine']);
});

test('programs at the next ports of the range lose no client while a task gets other ports', async () => {
  const assignments = [...(await readStore(cluster, 'assignments/node-1/')).records.values()].join();
  const highest = Math.max(...[...assignments.matchAll(/":(2\d{4})\b/g)].map(([, port]) => Number(port)));
  const ports = [highest + 1, highest + 2, highest + 3];
  for (const port of ports) await startProgram(port, 'nobody');
  await deployer.apply([{ kind: 'Job', name: 'steered', run: { driver: 'process', command: ['sleep', '600'] } }]);
  assert.equal((await deployer.ctl(['job', 'run', 'steered', '--detach'])).code, 0);
  const answers = new Set<string>();
  await waitFor('the task to run', async () => {
    for (const port of ports) answers.add(await cluster.first.must(answerAt(port), { user: 'helper' }));
    return (await instances(cluster, 'steered')).some(({ state }) => state === 'ready');
  });
  assert.deepEqual([...answers], ['machine']);
  const [task = ''] = (await readStore(cluster, 'assignments/node-1/steered/')).records.values();
  assert.ok((JSON.parse(task) as { mesh: { control: number } }).mesh.control > highest + 3, task);
});

test("an instance that does not start silences no program in the node's range of ports", async () => {
  await deployer.apply([appOf('refused', {}, { upstreams: [{ service: 'neighbour', bind: 8442 }] })]);
  await reasonOf('refused', /belongs to a program of the cluster/);
  const [text = ''] = (await readStore(cluster, 'assignments/node-1/refused/')).records.values();
  const { port } = (JSON.parse(text) as { app: { port: number } }).app;
  await startProgram(port, 'nobody');
  await waitFor('the program to answer', async () => (await cluster.first.must(answerAt(port), { user: 'helper' })) === 'machine');
  await cluster.admin.ctl(['delete', 'service', 'refused']);
});

test('a program that listens later at the host_port of a process without a sidecar gets no call of the agent', async () => {
  const run = { command: ['sleep', '600'], host_port: 7311 };
  await deployer.apply([appOf('unmeshed', run, { mesh_mode: 'none', health: { type: 'none' } })], '--wait');
  await deployer.apply([appOf('after-unmeshed')], '--wait');
  await cluster.first.must(`systemd-run node -e ${quote(`require('http').createServer((_, response) => response.end('machine')).listen(7311)`)}
    until ss -Hltn sport = 7311 | grep -q .; do sleep 0.1; done`);
  assert.equal(await cluster.first.must(answerAt(7311)), 'machine');
  assert.equal((await cluster.first.run(`curl -s --connect-timeout 2 http://${cluster.first.ip}:7311/`)).stdout, '');
});

test('a confined process reaches no port that Docker publishes through a virtual address, and finds no hidden directory by its command', async () => {
  await cluster.first.must(`id=$(docker run -d -p 7060:7001/udp --entrypoint sleep ${busyboxImage} 600)
    systemd-run nsenter -n -t $(docker inspect -f '{{.State.Pid}}' $id) node -e ${quote(udpListener)}`);
  await waitFor('another user to reach it', async () =>
    (await cluster.first.run(`timeout 2 ${send(7060, cluster.first.ip)}`, { user: 'helper' })).stdout.includes('reached'),
  );
  assert.equal(await inApp('confined', `timeout 2 ${send(7060, '10.211.0.77')}; echo done`), 'done\n');
  const detour = ['/no/such/../../usr/bin/sleep', '600'];
  await deployer.apply([{ name: 'detour', run: { driver: 'process', command: detour } }], '--wait');
});

test('a confined process reaches no port that Docker publishes by choosing another interface', async () => {
  const index = Number(await cluster.first.read('/sys/class/net/eth0/ifindex'));
  // 50 is IP_UNICAST_IF. The container is that of the previous test.
  const script = `socket(S, AF_INET, SOCK_DGRAM, 0); setsockopt(S, 0, 50, pack("N", ${index})) or die $!;
    send(S, "?", 0, sockaddr_in(7060, inet_aton("172.17.0.1"))) or die $!; alarm 60; recv(S, $_, 512, 0); print`;
  const ask = `perl -MSocket -e ${quote(script)}`;
  assert.equal(await cluster.first.must(ask, { user: 'helper' }), 'reached', 'without confinement');
  assert.match(await inApp('confined', ask), /^Operation not permitted/);
});

/** Perl: a DNS query. */
const queryFor = (name: string): string => `pack("n6 C/a C/a x n2", 1, 256, 1, 0, 0, 0, "${name}", "mesh", 1, 1)`;

/** Sends a DNS query from 127.0.0.2 with the source 127.0.0.1, by `sendmsg` with IP_PKTINFO. */
function forgedQuery(name: string, port: number, server: string): string {
  const script = `socket(S, AF_INET, SOCK_DGRAM, 0); bind(S, sockaddr_in(${port}, inet_aton("127.0.0.2"))) or die $!;
    $to = sockaddr_in(53, inet_aton("${server}")); $query = ${queryFor(name)};
    $parts = pack("P Q", $query, length $query); $source = pack("Q i3 a4 x8", 28, 0, 8, 0, INADDR_LOOPBACK);
    $message = pack("P L x4 P Q P Q x8", $to, 16, $parts, 1, $source, 32); syscall(${process.arch === 'x64' ? 46 : 211}, fileno(S), $message, 0)`;
  return `perl -MSocket -e ${quote(script)}`;
}

/** Sends a DNS query from a port of 127.0.0.1, and prints the answer. */
function ownQuery(name: string, port: number, server: string): string {
  const script = `socket(S, AF_INET, SOCK_DGRAM, 0); bind(S, sockaddr_in(${port}, INADDR_LOOPBACK)) or die $!;
    send(S, ${queryFor(name)}, 0, sockaddr_in(53, inet_aton("${server}"))); alarm 60; recv(S, $_, 512, 0); print`;
  return `perl -MSocket -e ${quote(script)}`;
}

/** Starts a program of the machine that prints its datagrams, and returns when it listens. `answer`: its code for each of them. */
async function startReceiver(address: string, port: number, answer = ''): Promise<Running> {
  const program = `const open = () => require('dgram').createSocket({ type: '${address.includes(':') ? 'udp6' : 'udp4'}', reuseAddr: true });
    open().on('message', function (text, from) { console.log(String(text)); ${answer} }).bind(${port}, '${address}', () => console.log('up'))`;
  const receiver = cluster.first.start(`node -e ${quote(program)}`);
  await waitFor('the program to listen', () => receiver.output().includes('up'));
  return receiver;
}

test('a confined process leads no answer of DNS to a UDP port on loopback by the source of its query', async () => {
  await startReceiver('127.0.0.53', 53, 'this.send(text, from.port, from.address)');
  const other = 'const other = open(); other.bind(53, "127.0.0.55", () => other.send(text, from.port, from.address, () => other.close()))';
  await startReceiver('127.0.0.54', 53, other);
  for (const port of [7312, 61_312]) {
    const receiver = await startReceiver('127.0.0.1', port);
    assert.equal(await inApp('confined', forgedQuery('process', port, '127.0.0.54')), '');
    for (const [at, server] of ['10.211.0.1', '127.0.0.53'].entries()) {
      assert.equal(await inApp('confined', forgedQuery('process', port, server)), '');
      await cluster.first.must(forgedQuery(`helper${at}`, port, server), { user: 'helper' });
      await waitFor('the answer for another user', () => receiver.output().includes(`helper${at}`));
    }
    assert.doesNotMatch(receiver.output(), /process/);
  }
});

test('a confined process leads no answer of DNS to an IPv6 address that the machine does not have', async () => {
  const resolver = await startReceiver('::1', 53, 'console.log("from", from.address)');
  const askFrom = (source: string): string => {
    // 15 is IP_FREEBIND.
    const script = `socket(S, AF_INET6, SOCK_DGRAM, 0); setsockopt(S, 0, 15, 1);
      bind(S, pack_sockaddr_in6(0, inet_pton(AF_INET6, "${source}"))) or die $!;
      print send(S, "?", 0, pack_sockaddr_in6(53, IN6ADDR_LOOPBACK)) ? "sent" : $!`;
    return `perl -MSocket=:all -e ${quote(script)}`;
  };
  assert.equal(await inApp('confined', askFrom('::1')), 'sent');
  assert.equal(await inApp('confined', askFrom('2001:db8::1')), 'Operation not permitted');
  await cluster.first.must(askFrom('2001:db8::2'), { user: 'helper' });
  await waitFor('the query of another user', () => resolver.output().includes('from 2001:db8::2'));
});

test('a confined process leads no answer of DNS to a low port on loopback by a translated source port', async () => {
  // If two services ask from the same port, the kernel gives one of them a random port. This table chooses for it.
  await cluster.first.must(`nft 'table ip chosen { chain sources { type nat hook postrouting priority 99;
    ip daddr 127.0.0.57 udp dport 53 snat to :7313; }; }'`);
  // It answers from another address, as a resolver on all addresses may. The second answer shows where the first one went.
  const twice = `const answer = (port, then) => { const other = open();
      other.bind(port, '127.0.0.58', () => other.send('from port ' + port, from.port, from.address, then)); };
    answer(53, () => answer(54))`;
  await startReceiver('127.0.0.57', 53, twice);
  const receiver = await startReceiver('127.0.0.1', 7313);
  assert.equal(await inApp('confined', ownQuery('process', 61_315, '127.0.0.57').replace('alarm 60', 'exit')), '');
  await waitFor('the second answer', () => receiver.output().includes('from port 54'));
  assert.doesNotMatch(receiver.output(), /from port 53/);
});

test('a confined process and other programs get their answers of DNS at a port that the other has used', async () => {
  for (const server of ['10.211.0.1', '127.0.0.53'])
    for (const name of ['first', 'second']) {
      assert.match(await inApp('confined', ownQuery(name, 61_313, server)), new RegExp(name));
      assert.match(await inApp('neighbour', ownQuery(name, 61_313, server)), new RegExp(name));
      assert.match(await cluster.first.must(ownQuery(name, 61_313, server)), new RegExp(name));
    }
});

test('a late answer of DNS reaches no program that has got the port of a confined process, also after its service has ended', async () => {
  // It answers the waiting queries when it gets one for `now`.
  const late = `(this.waiting ??= []).push([text, from.port, from.address]);
    if (text.includes('now')) for (const answer of this.waiting.splice(0)) this.send(...answer)`;
  const resolver = await startReceiver('127.0.0.56', 53, late);
  // The answer for another user needs its tracked connection, also on a slow machine.
  await cluster.first.must('sysctl -w net.netfilter.nf_conntrack_udp_timeout=3600');
  const leave = (name: string): string => ownQuery(name, 61_314, '127.0.0.56').replace('alarm 60', 'exit');
  await deployer.apply([appOf('leaves')]);
  await cluster.first.must(leave('helper'), { user: 'helper' });
  await inApp('confined', leave('process'));
  await inApp('leaves', leave('process-that-ended'));
  await waitFor('the queries', () => resolver.output().includes('process-that-ended'));
  const rules = async (): Promise<number> => (await cluster.first.must('nft list ruleset')).split('ct original zone').length;
  const before = await rules();
  await deployer.ctl(['delete', 'service', 'leaves']);
  await waitFor('the rules without the service', async () => (await rules()) < before);
  const receiver = await startReceiver('127.0.0.1', 61_314);
  await cluster.first.must(forgedQuery('now', 61_314, '127.0.0.56'));
  await waitFor('the last answer', () => receiver.output().includes('now'));
  assert.doesNotMatch(receiver.output(), /process/);
  assert.match(receiver.output(), /helper/, 'without confinement');
});

test('a job without ports silences no program at its host_port', async () => {
  await startProgram(7310, 'nobody');
  await deployer.apply([{ kind: 'Job', name: 'portless', run: { driver: 'process', command: ['sleep', '600'], host_port: 7310 } }]);
  assert.equal((await deployer.ctl(['job', 'run', 'portless', '--detach'])).code, 0);
  await readyInstances(cluster, 'portless', 1);
  // The rules for this later app come after those for the job.
  await deployer.apply([appOf('after-job')], '--wait');
  for (const user of ['root', 'helper']) assert.equal(await cluster.first.must(answerAt(7310), { user }), 'machine');
});

test("no app gets a port of the cluster's programs, also where these do not listen", async () => {
  // The store listens only at the machine's address, so its port on loopback is as free as during a restart.
  assert.equal((await cluster.first.run('curl -s http://127.0.0.1:2379/')).code, 7);
  const claims = [
    containerAt('store', 2379),
    appOf('names', { host_port: 15_001 }),
    appOf('metrics', {}, { upstreams: [{ service: 'neighbour', bind: 8442 }] }),
    serviceOf('gateway', { upstreams: [{ service: 'neighbour', bind: 2379 }] }, { image: busyboxImage }),
  ];
  await deployer.apply(claims);
  for (const { name } of claims) await reasonOf(String(name), /port \d+ belongs to a program of the cluster/);
  assert.equal((await cluster.first.run('curl -s http://127.0.0.1:2379/')).code, 7);
  assert.equal(await cluster.first.must(`ss -Hltn sport = 2379 and not src ${cluster.first.ip}`), '');
  await cluster.first.must('curl -fsS http://127.0.0.1:8442/healthz', { user: 'helper' });
});

test('a program outside of the system directories needs a volume, and that needs a grant', async () => {
  await cluster.first.write('/srv/app/start', '#!/bin/sh\nexec node -e "$1"\n', 0o755);
  const command = ['/srv/app/start', shellApp];
  await deployer.apply([appOf('hidden', { command })]);
  await reasonOf('hidden', /no executable program \/srv\/app\/start among the files that the process sees/);
  assert.match((await deployer.ctl(['why', 'hidden'])).stdout, /source: \/srv\/app, target: \/srv\/app, read_only: true/);
  await needsGrant(appOf('shown', { command, volumes: [{ source: '/srv/app', target: '/srv/app', read_only: true }] }));
  assert.equal(await inApp('shown', `ls /srv /srv/app; ${allAttempts()}`), '/srv:\napp\n\n/srv/app:\nstart\ndone\n');
});

test('a confined process outlives its agent; without a packet filter, no other one starts', async () => {
  await inApp('confined', 'echo still here >/tmp/own');
  await cluster.configureAgent(cluster.first, { mesh: { packet_filter: false } });
  await deployer.apply([appOf('late')]);
  assert.equal((await reasonOf('late', /mesh\.packet_filter is false/)).reason_code, 'confinement_off');
  assert.equal(await besideApp('confined', 'cat /tmp/own'), 'still here\n');
});
