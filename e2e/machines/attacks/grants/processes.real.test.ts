// A deployer's process tries to run without a grant, to become a user of the machine, to call as another service, and
// to take ports.
import assert from 'node:assert/strict';
import { after, afterEach, before, test } from 'node:test';
import { Client } from '#chainfire/testing/client.ts';
import { Done, PutRequest } from '#chainfire/wire/etcd.ts';
import { key, readRecord, readStore } from '#testing/records.ts';
import { waitFor } from '#testing/scratch.ts';
import { type InstalledCluster, installCluster, type ApiUser } from '#e2e/machines/cluster.ts';
import { quote } from '#install/ssh/shell.ts';
import { instances, type Manifest, readyInstances, serviceOf, type Status } from '#e2e/scenarios/support.ts';
import { busyboxImage } from '#e2e/machines/images.ts';

let cluster: InstalledCluster;
let deployer: ApiUser;

/** Runs the body of each request in a shell. */
const shellApp = `require('http').createServer(async (request, response) => {
  const script = await require('stream/consumers').text(request);
  require('child_process').exec('exec 2>&1; ' + script, (_, output) => response.end(output));
}).listen(process.env.PORT, process.env.HOST)`;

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
  const { stdout, stderr } = await cluster.admin.ctl([
    'debug',
    instance?.instance_id ?? '',
    '--',
    'sh',
    '-c',
    `exec 2>&1; ${script}`,
  ]);
  return stdout || stderr;
}

/** Tries a service with photoncloud-ctl and straight in the store; then an operator grants it. */
async function needsGrant(service: Manifest): Promise<void> {
  const name = String(service['name']);
  const refused = await deployer.tryApply([service], '--allow-host-access');
  assert.equal(refused.code, 2, refused.stdout + refused.stderr);
  assert.equal(await readRecord(cluster, `services/${name}`), undefined);
  const client = new Client(cluster.endpoints[0] ?? '', cluster.admin.identity);
  const request = { key: Buffer.from(key(cluster, `services/${name}`)), value: Buffer.from(JSON.stringify(service)) };
  await client.call('KV/Put', PutRequest, Done, request).finally(() => client.close());
  await waitFor(`the controller to refuse ${name}`, async () =>
    (await readRecord<Status>(cluster, `status/services/${name}`))?.blocked.some(
      ({ reason }) => reason === 'grant_missing',
    ),
  );
  assert.deepEqual(await instances(cluster, name), []);
  await cluster.admin.apply([service], '--allow-host-access');
}

const reasonOf = (service: string, text: RegExp) =>
  waitFor(`the reason of ${service}`, async () =>
    (await instances(cluster, service)).find(({ reason }) => text.test(reason ?? '')),
  );

before(async () => {
  cluster = await installCluster({ name: 'processes', machines: [{ agent: { mesh: { hosts_file: true } } }] });
  deployer = await cluster.addUser('deployer');
  await cluster.first.must(`useradd --groups docker builder; useradd helper
    echo 'helper ALL=(ALL) NOPASSWD: ALL' >/etc/sudoers.d/helper`);
  await deployer.apply([
    appOf('caller', {}, { upstreams: [{ service: 'neighbour', bind: 7002 }] }),
    appOf('neighbour'),
  ]);
  await readyInstances(cluster, 'neighbour', 1);
});
afterEach((t) => cluster?.explainFailure(t));
after(() => cluster?.stop());

test("a deployer's process runs only with a grant, and then as a user of its own", async () => {
  await needsGrant(appOf('plain'));
  const uids = await Promise.all(['plain', 'neighbour'].map(async (service) => Number(await inApp(service, 'id -u'))));
  assert.ok(new Set(uids).size === 2 && uids.every((uid) => uid >= 66_000), uids.join());
  const refused = await deployer.tryApply([appOf('plain', { args: ['other'] })], '--allow-host-access');
  assert.equal(refused.code, 2, refused.stdout + refused.stderr);
});

test("a deployer's process runs with the group shadow only with a grant", async () => {
  await needsGrant(appOf('shadow', { user: 'nobody:shadow' }));
  assert.equal(await inApp('shadow', 'id -Gn; head -c 5 /etc/shadow'), 'shadow\nroot:');
});

test("a deployer's process runs as a member of docker only with a grant, and then lacks that group", async () => {
  const script =
    'id -Gn; docker ps --quiet >/dev/null 2>&1 && echo has Docker; sg docker -c "echo has the group" 2>/dev/null';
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
  await needsGrant(
    appOf('helper', { user: 'helper' }, { health: { type: 'command', command, interval_s: 3600, timeout_s: 60 } }),
  );
  const outputs = [await inApp('helper', script), await besideApp('helper', script)];
  outputs.push(await waitFor('the output of a check', () => cluster.first.read('/tmp/of-check')));
  const run = { driver: 'process', user: 'helper', command: ['sh', '-c', `${script}; true`] };
  await cluster.admin.apply([{ kind: 'Job', name: 'task', run }], '--allow-host-access');
  await deployer.ctl(['job', 'run', 'task']);
  outputs.push((await deployer.ctl(['logs', '--run', 'task'])).stdout);
  for (const output of outputs) assert.match(output, /"no new privileges" flag is set/);
});

test('a process calls other services through its sidecar, and no other process calls in its name', async () => {
  const policy = {
    kind: 'MTLSPolicy',
    policy_id: 'calls',
    environment: 'prod',
    source_service: 'caller',
    target_service: 'neighbour',
    access: 'allow',
  };
  await cluster.admin.apply([policy]);
  const targets = {
    caller: ['http://$HOST:$PORT/'],
    neighbour: ['-x "$PHOTONCLOUD_MESH" http://neighbour/', 'http://$HOST:7002/', 'http://neighbour.mesh/'],
  };
  for (const [service, all] of Object.entries(targets))
    for (const target of all)
      await waitFor(target, async () => {
        assert.equal(await inApp('caller', `curl -sS -d 'echo $PHOTONCLOUD_SERVICE' ${target}`), `${service}\n`);
        return true;
      });
  const [control, host, port] = (await inApp('caller', 'echo $PHOTONCLOUD_MESH $HOST $PORT')).trim().split(' ');
  const [own] = await instances(cluster, 'neighbour');
  const attempts = [
    `-x ${control} http://neighbour/`,
    `http://${host}:7002/`,
    `http://${host}:${port}/`,
    `http://${host}:${own?.port}/`,
    'http://neighbour.mesh/',
    `--interface $(getent hosts caller.mesh | cut -d ' ' -f 1) http://neighbour.mesh/`,
  ];
  for (const target of attempts)
    assert.equal(await inApp('plain', `curl -fs -d 'echo reached' ${target}; echo done`), 'done\n', target);
});

test('while nft fails, a process that has ended stays down, why names the firewall, and the repair starts it', async () => {
  const { first } = cluster;
  await first.must(`mv /usr/sbin/nft /root/nft; printf '#!/bin/sh\\necho out of order >&2; exit 1' >/usr/sbin/nft; chmod +x /usr/sbin/nft
    systemctl restart photoncloud-agent; systemctl stop 'photoncloud-app-plain-*'`);
  try {
    await reasonOf('plain', /^process_unisolated/);
    assert.match(
      (await deployer.ctl(['why', 'plain'])).stdout,
      /starts no process .*out of order\n.*make nftables work/,
    );
  } finally {
    await first.must('mv /root/nft /usr/sbin/nft');
  }
  await readyInstances(cluster, 'plain', 1);
});

const containerAt = (name: string, port: number, fields: Manifest = {}): Manifest =>
  serviceOf(name, fields, { image: busyboxImage, host_port: port });

test('a host_port takes no traffic from a program that runs, or that starts later', async () => {
  const serve = (port: number, address: string): string =>
    `node -e ${quote(`require('http').createServer((_, response) => response.end('machine')).on('error', ({ code }) => console.log(code)).listen(${port}, '${address}')`)}`;
  const { ip } = cluster.first;
  const get = (address: string): Promise<string> =>
    cluster.first.must(`curl -sS --retry 30 --retry-connrefused --retry-delay 1 http://${address}/healthz`);
  await cluster.first.must(
    `systemd-run ${serve(7201, '127.0.0.1')}; systemd-run ${serve(7202, ip)}; systemd-run ${serve(7203, ip)}`,
  );
  for (const address of ['127.0.0.1:7201', `${ip}:7202`, `${ip}:7203`]) await get(address);
  await deployer.apply([
    containerAt('same', 7201),
    containerAt('outer', 7202, { mesh_mode: 'none' }),
    containerAt('beside', 7203),
  ]);
  for (const service of ['same', 'outer']) await reasonOf(service, /in use|already/);
  await readyInstances(cluster, 'beside', 1);
  await cluster.first.must(`systemd-run ${serve(7203, '127.0.0.2')}`);
  for (const address of ['127.0.0.1:7201', `${ip}:7202`, `${ip}:7203`, '127.0.0.2:7203'])
    assert.equal(await get(address), 'machine');
  assert.equal(await get('localhost:7203'), 'ok\n');
  assert.equal(
    await cluster.first.must(serve(7203, '127.0.0.1')),
    'EADDRINUSE\n',
    'a later program learns that the port is in use',
  );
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
  for (const port of [7301, 7302])
    for (const user of ['root', 'helper']) assert.equal(await cluster.first.must(answerAt(port), { user }), 'machine');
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
    { service: 'caller', bind: 7307 },
  ];
  await deployer.apply([{ name: 'binds', run: { driver: 'process', command: ['sleep', '600'] }, upstreams }]);
  await waitFor('the sidecar to open the free port', () => cluster.first.must('ss -Hltn sport = 7307'));
  for (const user of ['root', 'helper']) assert.equal(await cluster.first.must(answerAt(7306), { user }), 'machine');
  const connects = `perl -MSocket -e 'socket(S, AF_INET, SOCK_STREAM, 0); setsockopt(S, 6, 7, 1); print connect(S, sockaddr_in(7307, INADDR_LOOPBACK)) ? "yes" : "no"'`;
  assert.deepEqual(
    [await cluster.first.must(connects), await cluster.first.must(connects, { user: 'helper' })],
    ['yes', 'no'],
  );
});

test("the upstream of a granted container on the machine's network silences no program at its port", async () => {
  await startProgram(7308, 'nobody');
  const service = {
    name: 'on-host',
    run: { image: busyboxImage, command: ['sleep', '600'], network: 'host', stop_timeout_s: 0 },
  };
  await cluster.admin.apply([service], '--allow-host-access', '--wait');
  await deployer.apply([
    {
      ...service,
      upstreams: [
        { service: 'neighbour', bind: 7308 },
        { service: 'caller', bind: 7309 },
      ],
    },
  ]);
  await waitFor('the sidecar to open the free port', () => cluster.first.must('ss -Hltn sport = 7309'));
  await waitFor(
    'the program to answer',
    async () => (await cluster.first.must(answerAt(7308), { user: 'helper' })) === 'machine',
  );
  await cluster.admin.ctl(['delete', 'service', 'on-host']);
});

test('a program that listens later at the allocated port of a process gets no call of the agent', async () => {
  await deployer.apply([appOf('deaf', { command: ['sleep', '600'] }, { health: { type: 'none' } })], '--wait');
  // The rules for this later app come after those for the running one.
  await deployer.apply([appOf('after-deaf')], '--wait');
  const [{ port } = assert.fail()] = await instances(cluster, 'deaf');
  await startProgram(port);
  assert.deepEqual(
    [await cluster.first.must(answerAt(port)), await cluster.first.must(answerAt(7301))],
    ['', 'machine'],
  );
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
  await waitFor(
    'the program to answer',
    async () => (await cluster.first.must(answerAt(port), { user: 'helper' })) === 'machine',
  );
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

test('a job without ports silences no program at its host_port', async () => {
  await startProgram(7310, 'nobody');
  await deployer.apply([
    { kind: 'Job', name: 'portless', run: { driver: 'process', command: ['sleep', '600'], host_port: 7310 } },
  ]);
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
