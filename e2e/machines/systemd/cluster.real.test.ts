// Processes as units of systemd, and an existing unit, on an installed cluster. The tests build on each other.
import assert from 'node:assert/strict';
import { after, afterEach, before, test } from 'node:test';
import { waitFor } from '#testing/scratch.ts';
import { type InstalledCluster, installCluster, type ApiUser } from '#e2e/machines/cluster.ts';
import type { Machine } from '#e2e/machines/machine.ts';
import { hasControllers } from '#e2e/machines/systems.ts';
import {
  call,
  failures,
  instances,
  type Manifest,
  readyInstances,
  serviceOf,
  steadyCalls,
} from '#e2e/scenarios/support.ts';

let cluster: InstalledCluster;
let machine: Machine;
let deployer: ApiUser;

const server = `const { env } = process;
  const file = () => require('fs').readFileSync(env.CREDENTIALS_DIRECTORY + '/token', 'utf8');
  process.on('SIGTERM', () => { console.log('stopping ' + env.VERSION); process.exit(); });
  require('http').createServer((_, response) => response.end([env.VERSION, env.TOKEN, file()].join(' ')))
    .listen(env.PORT, env.HOST, () => console.log('started ' + env.VERSION))`;

function web(version: string): Manifest {
  const secrets = [{ name: 'token' }, { name: 'token', env: 'TOKEN' }];
  const run = {
    driver: 'process',
    image: undefined,
    command: ['node', '-e', server],
    env: { VERSION: version },
    secrets,
  };
  const resources = hasControllers ? { memory_bytes: 2 ** 28 } : {};
  return serviceOf('web', { routes: [{ host: 'web.example' }], resources }, { ...run, stop_timeout_s: 60 });
}

const existing = (name: string, unit: string, port: number, fields: Manifest = {}): Manifest => ({
  ...serviceOf(name, { routes: [{ host: `${name}.example` }], ...fields }),
  run: { driver: 'process', unit, host_port: port },
});

const answers = (host: string, body: string) =>
  waitFor(
    `${host} to answer ${body}`,
    async () => (await call({ host: machine.ip, port: 80 }, `${host}.example`, '/healthz')).body === body,
  );
const mainPid = async (units: string): Promise<string> =>
  (await machine.must(`systemctl show --value -p MainPID '${units}'`)).trim();
const logsHave = (name: string, text: RegExp) =>
  waitFor(`the line ${text}`, async () => text.test((await cluster.admin.ctl(['logs', name])).stdout));
const usesMemory = (row: RegExp) =>
  waitFor(`top to show ${row}`, async () => !hasControllers || row.test((await cluster.admin.ctl(['top'])).stdout));
const instanceOf = async (service: string): Promise<string> =>
  (await readyInstances(cluster, service, 1))[0]?.instance_id ?? '';
const webUnits = 'photoncloud-app-web-*';

before(async () => {
  cluster = await installCluster({ name: 'systemd', machines: [{ roles: 'ingress' }] });
  machine = cluster.first;
  deployer = await cluster.addUser('deployer');
  assert.equal((await deployer.ctl(['secret', 'create', 'token', '--from-file', '-'], 'swordfish')).code, 0);
  await machine.write('/srv/wiki/healthz', 'wiki');
  const unit =
    'User=daemon\nExecStartPre=/bin/echo starting the wiki\nExecStart=/bin/busybox httpd -f -vv -p 127.0.0.1:3000 -h /srv/wiki';
  await machine.write('/etc/systemd/system/wiki.service', `[Service]\n${unit}\n`);
});
afterEach((t) => cluster?.explainFailure(t));
after(() => cluster?.stop());

test("a deployer's process runs as a unit, with its secrets, logs, usage and a shell", async () => {
  await deployer.apply([web('one')], '--wait');
  await answers('web', 'one swordfish swordfish');
  assert.match(await mainPid(webUnits), /^[1-9]\d*$/);
  assert.doesNotMatch(await machine.must(`systemctl show '${webUnits}'`), /swordfish/);
  await logsHave('web', /started one/);
  assert.doesNotMatch(await machine.journal(), /started one/, 'apps have a journal of their own');
  await usesMemory(/^web .* [\d.]+ MiB +\d+% of 256 MiB/m);
  const shell = await cluster.admin.ctl([
    'debug',
    await instanceOf('web'),
    '--',
    'sh',
    '-c',
    'echo $TOKEN; curl -s http://$HOST:$PORT/',
  ]);
  assert.equal(shell.stdout, 'swordfish\none swordfish swordfish', shell.stderr);
});

test('a job reports its exit code and its last line', async () => {
  await deployer.apply([
    {
      kind: 'Job',
      name: 'task',
      run: { driver: 'process', command: ['sh', '-c', 'printf done >/dev/stderr; exit 3'] },
    },
  ]);
  const { stdout, stderr } = await deployer.ctl(['job', 'run', 'task']);
  assert.match(stdout + stderr, /code 3/);
  assert.equal((await deployer.ctl(['logs', '--run', 'task'])).stdout, 'done\n');
});

test('an existing unit needs a grant, and continues if it runs', async () => {
  await machine.must('systemctl start wiki');
  const pid = await mainPid('wiki');
  const refused = await deployer.tryApply([existing('wiki', 'wiki.service', 3000)], '--allow-host-access');
  assert.equal(refused.code, 2);
  assert.match(refused.stdout + refused.stderr, /unit.wiki\.service/);
  await cluster.admin.apply([existing('wiki', 'wiki.service', 3000)], '--allow-host-access', '--wait');
  await answers('wiki', 'wiki');
  assert.equal(await mainPid('wiki'), pid);
  await logsHave('wiki', /\/healthz/);
  assert.doesNotMatch(
    (await cluster.admin.ctl(['logs', 'wiki'])).stdout,
    /starting the wiki/,
    'earlier lines stay private',
  );
  await usesMemory(/^wiki .* [\d.]+ [KM]iB /m);
  assert.match(
    (await cluster.admin.ctl(['exec', '--debug', await instanceOf('wiki'), '--', 'id'])).stderr,
    /existing unit/,
  );
});

test('a unit that is missing, an alias, or controlled by another service is refused', async () => {
  await machine.must('ln -s photoncloud-agent.service /etc/systemd/system/harmless.service; systemctl daemon-reload');
  const services = [
    existing('missing', 'missing.service', 3001),
    existing('second', 'wiki.service', 3002),
    existing('alias', 'harmless.service', 3003),
  ];
  const pids = () => Promise.all(['wiki', 'photoncloud-agent'].map(mainPid));
  const running = await pids();
  await cluster.admin.apply(services, '--allow-host-access');
  for (const [name, text] of Object.entries({
    missing: /no such unit/,
    second: /controls it/,
    alias: /alias of photoncloud-agent/,
  })) {
    await waitFor(`the reason of ${name}`, async () =>
      (await instances(cluster, name)).some(({ reason = '' }) => text.test(reason)),
    );
    assert.equal((await cluster.admin.ctl(['delete', 'service', name, '--wait'])).code, 0);
  }
  assert.deepEqual(await pids(), running);
});

test('an update fails no request, and keeps the output of the previous instance', async () => {
  const previous = await instanceOf('web');
  const calls = steadyCalls({ host: machine.ip, port: 80 }, 'web.example');
  await deployer.apply([web('two')], '--wait');
  await readyInstances(cluster, 'web', 1);
  await calls.more(5);
  assert.deepEqual(failures(await calls.stop(), 200), []);
  await answers('web', 'two swordfish swordfish');
  await logsHave(previous, /started one\n.*stopping one/);
  const pid = await mainPid('wiki');
  await cluster.admin.apply([existing('wiki', 'wiki.service', 3000, { restart: 1 })], '--allow-host-access', '--wait');
  await answers('wiki', 'wiki');
  assert.notEqual(await mainPid('wiki'), pid);
});

test('both continue through a restart of the agent and of systemd, and start again after a crash', async () => {
  const pids = () => Promise.all([webUnits, 'wiki'].map(mainPid));
  const running = await pids();
  const calls = ['web', 'wiki'].map((name) =>
    steadyCalls({ host: machine.ip, port: 80 }, `${name}.example`, '/healthz'),
  );
  await machine.must('systemctl daemon-reexec; systemctl restart systemd-journald@photoncloud photoncloud-agent');
  await Promise.all(calls.map((call) => call.more(5)));
  assert.deepEqual(await Promise.all(calls.map(async (call) => failures(await call.stop(), 200))), [[], []]);
  assert.deepEqual(await pids(), running);
  assert.doesNotMatch(
    await machine.must('journalctl -q _PID=1'),
    /unknown escape/,
    'systemd reads the unit as it has saved it',
  );
  await machine.must(`kill -9 ${running.join(' ')}`);
  for (const name of ['web', 'wiki'])
    await waitFor('the restart', async () => (await instances(cluster, name))[0]?.restarts === 1);
  await answers('web', 'two swordfish swordfish');
  await answers('wiki', 'wiki');
  await logsHave('web', /started two\n(.*stopping two\n)?.*started two/);
});

test('the agent stops both at a shutdown, and starts them after the boot', async () => {
  const before = await Promise.all(['web', 'wiki'].map(instanceOf));
  await machine.reboot();
  await answers('web', 'two swordfish swordfish');
  await answers('wiki', 'wiki');
  assert.deepEqual(await Promise.all(['web', 'wiki'].map(instanceOf)), before);
  assert.match(await mainPid(webUnits), /^[1-9]\d*$/);
  await logsHave('web', /stopping two\n.*started two\n$/);
  assert.doesNotMatch(await machine.journal(), /Stopping photoncloud-app-/, 'systemd had to stop none');
});

test('with process.systemd = false, new processes are detached; a deletion stops units of both kinds', async () => {
  await cluster.configureAgent(machine, { process: { systemd: false } });
  await deployer.apply([{ ...web('plain'), name: 'plain', routes: [] }], '--wait');
  assert.equal(await mainPid('photoncloud-app-plain-*'), '');
  await logsHave('web', /started two/);
  for (const name of ['web', 'wiki'])
    assert.equal((await cluster.admin.ctl(['delete', 'service', name, '--wait'])).code, 0);
  assert.deepEqual([await mainPid(webUnits), await mainPid('wiki')], ['', '0']);
});

test('uninstall --purge leaves no unit, no rule and no output of an app', async () => {
  await cluster.configureAgent(machine, { process: { systemd: true } });
  await deployer.apply([web('three')], '--wait');
  await logsHave('web', /started three/);
  assert.match(await mainPid(webUnits), /^[1-9]\d*$/);
  await machine.must('photoncloud-ctl node uninstall --purge --yes');
  const left =
    "systemctl list-units --all --no-legend 'photoncloud-*'; nft list tables; journalctl -q --namespace=photoncloud; :";
  assert.doesNotMatch(await machine.must(left), /photoncloud|started/);
});
