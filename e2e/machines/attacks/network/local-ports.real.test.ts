// Users, processes and containers of an ingress node attack the local ports of the agent, the sidecar and Caddy, and
// the DNS server.
import assert from 'node:assert/strict';
import { execFileSync } from 'node:child_process';
import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { after, afterEach, before, test } from 'node:test';
import { createScratch, patienceMs, waitFor } from '#testing/scratch.ts';
import { type InstalledCluster, installCluster, type ApiUser } from '#e2e/machines/cluster.ts';
import { busyboxImage } from '#e2e/machines/images.ts';
import { quote } from '#install/ssh/shell.ts';
import type { Machine } from '#e2e/machines/machine.ts';
import { readyInstances, serviceOf } from '#e2e/scenarios/support.ts';

const image = 'localhost/attacker:1';
const dataDir = '/var/lib/photoncloud';
const caddyUid = 65_900;
const nobody = 65_534;
/** A program of the machine listens there, on loopback only. */
const secretPort = 7777;

/** Answers with the path as it arrived. Its health check leads to the machine's loopback port. */
const echo = `require('http').createServer((request, response) => {
  if (request.url === '/moved') response.writeHead(302, { location: 'http://127.0.0.1:${secretPort}/' });
  response.end('app got ' + request.url);
}).listen(process.env.PORT, process.env.HOST)`;

/** The machine's resolver, which knows every name, and its loopback port, which prints each request. */
const ofMachine = `const answer = (query) => {
  const end = query.indexOf(0, 12) + 5;
  const record = [0xc0, 12, 0, 1, 0, 1, 0, 0, 0, 1, 0, 4, 192, 0, 2, 1];
  return Buffer.from([...query.subarray(0, 2), 0x81, 0x80, 0, 1, 0, 1, 0, 0, 0, 0, ...query.subarray(12, end), ...record]);
};
const udp = require('dgram').createSocket('udp4');
udp.on('message', (query, from) => udp.send(answer(query), from.port, from.address)).bind(53, '127.0.0.1');
require('net').createServer((socket) => socket.on('error', () => {}).on('data', (part) => {
  const text = answer(part.subarray(2));
  socket.write(Buffer.from([0, text.length, ...text]));
})).listen(53, '127.0.0.1');
for (const host of ['127.0.0.1', '::1'])
  require('http').createServer((request, response) => (console.log('got', request.url), response.end('secret'))).listen(${secretPort}, host);`;

let cluster: InstalledCluster;
let node: Machine;
let deployer: ApiUser;
let machineOutput: () => string;

async function installLoad(): Promise<void> {
  const scratch = await createScratch('dns-load');
  try {
    const program = join(scratch.dir, 'dns-load');
    execFileSync('musl-gcc', ['-static', '-o', program, join(import.meta.dirname, 'dns-load.c')]);
    await node.write('/opt/load/dns-load', readFileSync(program), 0o755);
  } finally {
    await scratch.close();
  }
  await node.must(`docker build -t ${image} -f - /opt/load`, { input: `FROM ${busyboxImage}\nCOPY dns-load /bin/\n` });
}

before(async () => {
  cluster = await installCluster({ name: 'local-ports', machines: [{ roles: 'ingress' }] });
  node = cluster.first;
  [deployer] = await Promise.all([cluster.addUser('deployer'), installLoad()]);
  await node.must('echo nameserver 127.0.0.1 >/etc/resolv.conf');
  const programs = node.start(`node -e ${quote(ofMachine)}`);
  machineOutput = () => programs.output();
  const pages = 'mkdir /tmp/www; cd /tmp/www; for page in public admin healthz; do echo $page >$page; done';
  const asProcess = { driver: 'process', command: [(await node.must('command -v node')).trim(), '-e', echo] };
  const http = { protocol: 'http', ports: { http: 8080 } };
  await deployer.apply([
    serviceOf(
      'shop',
      { routes: [{ host: 'shop.example', path: '/public' }], extra_ports: [{ port: 9300, protocol: 'http' }] },
      { image, command: ['sh', '-c', `${pages}; httpd -p 9300; exec httpd -f -p 8080`] },
    ),
    serviceOf('evil', { upstreams: [{ service: 'shop' }] }, { image, extra_hosts: { machine: 'host-gateway' } }),
    {
      name: 'echo',
      ...http,
      run: asProcess,
      health: { type: 'http', path: '/moved' },
      routes: [{ host: 'echo.example', path: '/public' }],
    },
    { name: 'tool', ...http, run: asProcess },
  ]);
  for (const service of ['shop', 'evil', 'echo', 'tool']) await readyInstances(cluster, service, 1);
  await waitFor('the route', async () => (await routed('shop', '/public')) === 'public\n 200');
});
afterEach((t) => cluster?.explainFailure(t));
after(() => cluster?.stop());

const asUser = (uid: number): string => `setpriv --reuid=${uid} --regid=${uid} --clear-groups`;

/** The body and the status; `refused` if there is no connection. */
async function curl(uid: number, args: string): Promise<string> {
  const { code, stdout } = await node.run(
    `${asUser(uid)} curl -sg --path-as-is -m ${patienceMs / 1000} -w ' %{http_code}' ${args}`,
  );
  return code === 7 ? 'refused' : stdout;
}

const routed = (service: string, path: string, port = 80): Promise<string> =>
  curl(nobody, `-H 'Host: ${service}.example' --request-target ${quote(path)} http://127.0.0.1:${port}`);

const configOf = (service: string): Promise<string> => node.read(`${dataDir}/mtls-agent.d/${service}.toml`);

/** The addresses where the sidecar accepts calls in the name of a service. */
async function localPortsOf(service: string): Promise<string[]> {
  return [...(await configOf(service)).matchAll(/^(?:control_addr|bind) = "(.*)"/gm)].map(
    ([, address = '']) => address,
  );
}

async function portOfRoute(service: string): Promise<string> {
  return (
    new RegExp(`service = "${service}"\nbind = "(.*)"`).exec(await configOf('ingress'))?.[1] ??
    assert.fail(`no port for ${service}`)
  );
}

async function uidOf(service: string): Promise<number> {
  const address = /^app_addr = "(.*)"/m.exec(await configOf(service))?.[1];
  return Number(/uid:(\d+)/.exec(await node.must(`ss -Hltne src ${address}`))?.[1]);
}

/** Starts a command line with the user and the cgroup of a service's process. */
async function asProcessOf(service: string): Promise<string> {
  const uid = await uidOf(service);
  const cgroup = `$(findmnt -nfo TARGET -t cgroup2)$(sed -n 's/^0:://p' /proc/$(pgrep -o -u ${uid})/cgroup)`;
  return `echo $$ >${cgroup}/cgroup.procs && ${asUser(uid)}`;
}

const inContainer = (service: string): string => `docker exec $(docker ps -q -f name=${service})`;

async function assertIngressClosed(...uids: number[]): Promise<void> {
  const ports = await localPortsOf('ingress');
  assert.ok(ports.length > 0);
  for (const uid of uids)
    for (const address of ports)
      for (const host of ['127.0.0.1', '0.0.0.0', '[::ffff:127.0.0.1]', '127.0.0.2', '[::1]', node.ip])
        assert.equal(
          await curl(uid, `-x http://${address.replace('127.0.0.1', host)} http://shop/admin`),
          'refused',
          `${uid} at ${host}`,
        );
}

test('only Caddy calls as ingress: no other user, and no process of a service', async () => {
  await assertIngressClosed(nobody, await uidOf('tool'));
  assert.equal(await curl(caddyUid, `http://${await portOfRoute('shop')}/admin`), 'admin\n 200');
});

test("with Caddy's user, ingress reaches only the ports that have a route", async () => {
  assert.deepEqual(await localPortsOf('ingress'), [await portOfRoute('echo'), await portOfRoute('shop')]);
  for (const other of ['http://shop:9300/admin', 'http://tool/admin'])
    assert.equal(await curl(caddyUid, `-x http://${await portOfRoute('echo')} ${other}`), `app got ${other} 200`);
  assert.match(
    await curl(
      caddyUid,
      `-H 'Host: shop' http://$(busybox nslookup -type=a shop 10.211.0.1 | sed -n 's/^Address: //p'):9300/`,
    ),
    /belongs to no service/,
  );
});

test('no other user reaches the admin sockets of Caddy and the sidecar, or the control port of a service', async () => {
  const tool = await uidOf('tool');
  const echoing = await uidOf('echo');
  const sockets = [
    `${dataDir}/caddy/admin.sock -H 'Host;' http://x/config/`,
    `${dataDir}/mesh/admin.sock http://x/services`,
  ];
  for (const socket of sockets) {
    assert.match(await curl(0, `--unix-socket ${socket}`), / 200$/);
    for (const uid of [nobody, tool]) assert.equal(await curl(uid, `--unix-socket ${socket}`), 'refused');
  }
  assert.equal(await curl(caddyUid, `--unix-socket ${sockets[1]}`), 'refused');
  const [control] = await localPortsOf('echo');
  assert.notEqual(await curl(echoing, `-x http://${control} http://shop/`), 'refused');
  for (const address of [control, ...(await localPortsOf('evil'))])
    for (const uid of [nobody, tool, caddyUid])
      assert.equal(await curl(uid, `-x http://${address} http://shop/`), 'refused');
});

test('a path that leaves its route reaches no app, in any spelling', async () => {
  const inside = [
    '/public',
    '/public/',
    '/public?to=/../a',
    '/public/a%2Fb',
    '/public/a..b/..c',
    '/public/{env.HOME}?{env.HOME}',
  ];
  for (const path of inside) assert.equal(decodeURI(await routed('echo', path)), decodeURI(`app got ${path} 200`));
  const parents = ['..', '%2e%2e', '.%2E', '..;', '..;a=b', '%252e%252e', '%25%32%65.', '.%09.', '..%00', '..%20'];
  const outside = [
    ...parents.map((parent) => `/public/${parent}/admin`),
    ...['%2f', '%5c', '\\', '%252f'].flatMap((slash) => [
      `/public/..${slash}admin`,
      `/public/a${slash}..${slash}..${slash}admin`,
    ]),
    '/admin',
    '/publicity',
    '/admin/../public',
    '/admin/..%2fpublic',
    '//public/admin',
    '/public%2fadmin',
    'http://echo.example/admin',
  ];
  for (const path of outside)
    assert.match(await routed('echo', path), /^(no such route\n 404|the path may lead .*\n 400)$/, path);
});

test('a deployer cannot put placeholders or wildcards of Caddy into a route', async () => {
  const routes = [
    { host: '{env.HOME}' },
    ...['/{env.HOME}', '/{file./etc/shadow}', '/*'].map((path) => ({ host: 'a.example', path })),
  ];
  for (const route of routes) {
    const { code, stderr } = await deployer.tryApply([serviceOf('more', { routes: [route] }, { image })]);
    assert.deepEqual([code, /routes\[0\]/.test(stderr)], [2, true], stderr);
  }
});

test('a container reaches no loopback port of the machine', async () => {
  // As with some versions of Docker.
  await node.must('sysctl -w net.ipv4.conf.all.route_localnet=1');
  const [control = '', upstream = ''] = await localPortsOf('evil');
  const gateway = control.split(':')[0] ?? '';
  const request = async (to: string, line: string): Promise<string> => {
    const text = `${line} HTTP/1.1\r\nhost: 127.0.0.1:${secretPort}\r\nconnection: close\r\n\r\n`;
    return (
      await node.run(`${inContainer('evil').replace('exec', 'exec -i')} nc -w 2 ${to.replace(':', ' ')}`, {
        input: text,
      })
    ).stdout;
  };
  for (const host of [gateway, 'machine', node.ip, '10.211.0.1', '10.211.9.9', '0.0.0.0'])
    await request(`${host}:${secretPort}`, 'GET /');
  for (const to of [control, upstream])
    for (const host of ['127.0.0.1', 'localhost', '[::1]', '2130706433'])
      for (const line of [`GET http://${host}:${secretPort}/`, `CONNECT ${host}:${secretPort}`, 'GET /'])
        assert.match(await request(to, line), /^HTTP\/1\.1 [45]/, line);
  // What a container can send with NET_RAW: packets for 127.0.0.1, to its gateway.
  await node.must(`net="nsenter -n -t $(docker inspect -f '{{.State.Pid}}' $(docker ps -q -f name=evil))"
    $net sysctl -w net.ipv4.conf.all.route_localnet=1
    $net ip address del 127.0.0.1/8 dev lo
    $net ip route add 127.0.0.1 via ${gateway}`);
  await request(`127.0.0.1:${secretPort}`, 'GET /');
  // The health check of `echo` has been redirected there all the time.
  assert.equal(await curl(0, `http://127.0.0.1:${secretPort}/control`), 'secret 200');
  await waitFor('the request of root', () => machineOutput().includes('/control'));
  assert.equal(machineOutput(), 'got /control\n');
});

test('while a container and a process flood the DNS server, other services lose no lookup', async () => {
  const names = 'shop outside.example';
  const program = '/opt/load/dns-load';
  const askers = [`${inContainer('shop')} dns-load ask`, `${await asProcessOf('echo')} ${program} ask-on-host`];
  const floods = [`${inContainer('evil')} dns-load`, `${await asProcessOf('tool')} ${program}`].map((command) =>
    node.start(`${command} flood ${names}`),
  );
  const sidecar = /pid=(\d+)/.exec(await node.must('ss -Hlunp src 10.211.0.1'))?.[1];
  const lookUp = async (whenSent?: () => Promise<unknown>): Promise<void> => {
    const runs = askers.map((asker) => node.start(`${asker} ${patienceMs / 1000} ${names}`));
    await waitFor('the queries', () => runs.every((run) => run.output().includes('sent')));
    await whenSent?.();
    for (const { ended } of runs) assert.equal((await ended).stdout, 'sent\nlost 0 of 100\n');
  };
  const dropped = async (): Promise<number> =>
    [...(await node.must('ss -Hlunm')).matchAll(/,d(\d+)\)/g)].reduce((sum, [, count]) => sum + Number(count), 0);
  try {
    // On a busy machine, the sidecar reads nothing for a while.
    await node.must(`kill -STOP ${sidecar}`);
    const before = await dropped();
    await waitFor('the floods to overflow a buffer', async () => (await dropped()) > before + 2000);
    await lookUp(() => node.must(`kill -CONT ${sidecar}`));
    for (let round = 0; round < 5; round++) await lookUp();
  } finally {
    await node.must(`kill -CONT ${sidecar}; kill $(pgrep -x dns-load)`);
    await Promise.all(floods.map(({ ended }) => ended));
  }
});

test('the ports of ingress stay closed while the agent is stopped, and after a boot without Docker', async () => {
  await node.must('systemctl stop photoncloud-agent');
  await assertIngressClosed(nobody);
  await node.must('systemctl mask docker.service docker.socket');
  await node.reboot();
  await waitFor('the route', async () => (await routed('echo', '/public')) === 'app got /public 200');
  await assertIngressClosed(nobody);
});

test('with an external Caddy, only its user reaches the ports of ingress and its admin API', async () => {
  const uid = Number(await node.must('id -u caddy'));
  await node.must('systemd-run --uid=caddy caddy run');
  await cluster.configureAgent(node, { caddy: { mode: 'external', user: 'caddy', listen: [':8081'] } });
  await waitFor('the route', async () => (await routed('echo', '/public', 8081)) === 'app got /public 200');
  await assertIngressClosed(nobody, caddyUid);
  assert.match(await curl(uid, 'http://127.0.0.1:2019/config/'), / 200$/);
  for (const other of [nobody, await uidOf('echo')])
    assert.equal(await curl(other, 'http://127.0.0.1:2019/config/'), 'refused');
});
