// WebAssembly modules as jobs and as a service, with the real wasmer. They try to leave their directories, and to reach
// the network. The tests of the service build on each other.
import assert from 'node:assert/strict';
import { after, afterEach, before, test } from 'node:test';
import { buildServer, digestOf, probe } from '#agent/drivers/wasi/testing/probe.ts';
import { readRecord } from '#testing/records.ts';
import { condaProgram } from '#testing/real-parts.ts';
import { waitFor } from '#testing/scratch.ts';
import { call, failures, instances, type Manifest, policyOf, serviceOf, steadyCalls } from '#e2e/scenarios/support.ts';
import { type InstalledCluster, installCluster } from '#e2e/machines/cluster.ts';
import { busyboxImage } from '#e2e/machines/images.ts';
import { copyTo } from '#e2e/machines/packages.ts';

let cluster: InstalledCluster;

const wasmer = '/usr/local/bin/wasmer';
const volumes = [
  { source: '/srv/data', target: '/data' },
  { source: '/srv/input', target: '/input', read_only: true },
];

const jobOf = (name: string, steps: string, run: Manifest = {}): Manifest => ({
  kind: 'Job',
  name,
  job: { retries: 0 },
  run: { driver: 'wasi', command: ['/opt/probe.wat'], digest: digestOf(probe), args: steps.split(' '), ...run },
});

async function runJob(job: Manifest): Promise<{ code: number; lines: string[] }> {
  const { admin } = cluster;
  await admin.apply([job], '--allow-host-access');
  const { code } = await admin.ctl(['job', 'run', String(job['name'])]);
  const { stdout } = await admin.ctl(['job', 'logs', String(job['name'])]);
  return { code, lines: stdout.split('\n').filter((line) => line !== '' && !line.startsWith('the newest run')) };
}

const server = buildServer();
const hello = 'hello from a module';
const upstreamPort = 9000;

const moduleService = (version: string): Manifest => ({
  name: 'greeter',
  protocol: 'http',
  ports: { http: 80 },
  routes: [{ host: 'greeter.example' }],
  upstreams: [{ service: 'back', bind: upstreamPort }],
  run: { driver: 'wasi', command: ['/opt/server.wasm'], digest: digestOf(server), env: { VERSION: version } },
});

const ingress = () => ({ host: cluster.first.ip, port: 80 });
const ask = async (path: string): Promise<string> => (await call(ingress(), 'greeter.example', path)).body;
const copiesInMemory = (): Promise<string> => cluster.first.must('ls /dev/shm | grep photoncloud-module; :');

before(async () => {
  cluster = await installCluster({
    name: 'wasi',
    machines: [{ roles: 'ingress', agent: { wasi: { enabled: true } } }],
  });
  const { first } = cluster;
  await copyTo(first, condaProgram('wasmer'), wasmer);
  await first.write('/opt/probe.wat', probe);
  await first.must(`chmod 755 ${wasmer}; cd /srv; mkdir -m 777 data input outside
    echo inside >data/file; echo given >input/file; echo escaped >outside/file; chmod 666 data/file outside/file
    for place in data input; do
      ln -s /srv/outside/file $place/absolute; ln -s ../outside/file $place/relative; ln -s ../outside $place/directory
      ln -s /etc/passwd $place/passwd
    done`);
  await waitFor('the driver', async () =>
    String((await readRecord(cluster, `nodes/${first.name}`))?.['drivers']).includes('wasi'),
  );
});
afterEach((t) => cluster?.explainFailure(t));
after(() => cluster?.stop());

test('a module uses its directories, and reaches nothing else', async () => {
  const outside = [
    '/data/../outside/file',
    '/data/../../etc/passwd',
    '../srv/outside/file',
    '/srv/outside/file',
    '/etc/passwd',
  ];
  const links = ['/data', '/input'].flatMap((place) =>
    ['absolute', 'relative', 'directory/file', 'passwd'].map((name) => `${place}/${name}`),
  );
  const refused = [
    ...[...outside, ...links, '/opt/probe.wat', '/proc/self/environ'].map((path) => `r ${path}`),
    ...['/data/../outside/new', '/srv/outside/new', '/data/directory/new', '/input/new'].map((path) => `w ${path}`),
    ...['/data/../outside/file', '/data/directory/file'].map((path) => `d ${path}`),
  ];
  const steps = `r /data/file r /input/file w /data/new ${refused.join(' ')} n o changes w /input/file d /input/file w /data/absolute`;
  const { code, lines } = await runJob(jobOf('escape', steps, { volumes }));
  assert.deepEqual(
    lines.slice(0, lines.indexOf('changes')).filter((line) => !/networking access|--net/.test(line)),
    [
      'inside',
      'r /data/file: ok',
      'given',
      'r /input/file: ok',
      'w /data/new: ok',
      ...[...refused, 'n '].map((step) => `${step}: refused`),
    ],
  );
  assert.equal(code, 0);
  assert.equal(
    await cluster.first.must('cd /srv; cat data/new input/file outside/*; ls outside; ! test -e input/new'),
    'written\ngiven\nescaped\nfile\n',
  );
});

test('a module with another digest does not run', async () => {
  await cluster.first.write('/opt/changed.wat', `${probe.toString()};; changed\n`);
  const { code, lines } = await runJob(jobOf('changed', 'o begun', { command: ['/opt/changed.wat'] }));
  assert.deepEqual([code, lines.length], [125, 1]);
  assert.match(
    lines[0] ?? '',
    /^refused the module \/opt\/changed.wat: its digest is sha256:\w{64}, and run.digest is sha256:/,
  );
  const { stdout } = await cluster.admin.ctl(['why', 'changed']);
  assert.match(stdout, /\/opt\/changed.wat, driver wasi.*its digest is not run\.digest/s);
});

test('a module gets its secrets, which are in no argument list, and its exit code survives a restart of the agent', async () => {
  const { admin, first } = cluster;
  const value = 'the "secret" 4711';
  assert.equal((await admin.ctl(['secret', 'create', 'token', '--from-file', '-'], `${value}\n`)).code, 0);
  const secrets = [{ name: 'token', env: 'TOKEN' }, { name: 'token' }];
  const ending = runJob(
    jobOf('secret', 'e waiting w /data/begun f /data/go v r /run/secrets/token x 7', { secrets, volumes }),
  );
  await waitFor('the module to wait', async () => (await first.run('test -e /srv/data/begun')).code === 0);
  try {
    await waitFor('its output', async () => (await admin.ctl(['logs', 'secret'])).stdout.includes('waiting'));
    const processes = await first.must('ps -eww -o args');
    assert.ok(processes.includes(`${wasmer} run`) && !processes.includes(value), processes);
    assert.equal(
      (
        await first.run(
          'grep -rlF "secret\\" 4711" /var/lib/photoncloud*; grep -rlF \'secret\\" 4711\' /var/lib/photoncloud*',
        )
      ).stdout,
      '',
    );
    await first.must('systemctl restart photoncloud-agent');
  } finally {
    await first.must('install -m 666 /dev/null /srv/go; mv /srv/go /srv/data/go');
  }
  const { code, lines } = await ending;
  assert.equal(code, 7, lines.join('\n'));
  for (const line of [
    'waiting',
    // The agent hides exactly the value of the secret.
    'TOKEN=***',
    'PHOTONCLOUD_TASK=0',
    'PHOTONCLOUD_SECRETS=/run/secrets',
    '***',
    'r /run/secrets/token: ok',
  ])
    assert.ok(lines.includes(line), `${line} is missing in:\n${lines.join('\n')}`);
});

test('a module serves a route and another service, and calls its upstream', async () => {
  const { admin, first } = cluster;
  await first.write('/opt/server.wasm', server);
  const serve = 'echo back >/www/index.html; trap exit TERM; httpd -f -p 8080 -h /www & wait';
  const back = serviceOf('back', {}, { image: busyboxImage, command: ['sh', '-c', serve] });
  const policies = [policyOf('back', 'greeter', 'strict', true), policyOf('greeter', 'back', 'strict', true)];
  await admin.apply([back, ...policies.map((policy) => ({ ...policy, environment: 'prod' }))], '--wait');
  assert.equal((await admin.tryApply([moduleService('one')])).code, 2, 'it needs a grant');
  await admin.apply([moduleService('one')], '--allow-host-access', '--wait');

  await waitFor('the route', async () => (await ask('/')) === hello);
  assert.equal(await first.must('docker exec $(docker ps -qf name=back) wget -qO- http://greeter/'), hello);
  assert.equal(await ask(`/c/127.0.0.1:${upstreamPort}`), 'back\n');
  assert.match((await admin.ctl(['logs', 'greeter'])).stdout, /listening/);
});

test('the module of a service reaches no other port, and only its sidecar reaches it', async () => {
  const { first } = cluster;
  await first.write('/srv/open/index.html', 'open');
  await first.must('systemd-run --unit open busybox httpd -f -vv -p 61500 -h /srv/open');
  await first.waitFor('the server', () => first.must('curl -fsS 127.0.0.1:61500', { user: 'daemon' }));

  for (const address of ['127.0.0.1', first.ip]) {
    assert.equal(await ask(`/c/${address}:61500`), 'refused');
    assert.equal(await ask(`/p/http://${address}:61500/package`), 'tried');
  }
  assert.doesNotMatch(await first.must('journalctl --sync; journalctl --unit open'), /package/);

  const [{ port } = assert.fail()] = await instances(cluster, 'greeter');
  assert.equal(await first.must(`curl -sS 127.0.0.1:${port}`), hello);
  assert.equal((await first.run(`curl -s 127.0.0.1:${port}`, { user: 'daemon' })).stdout, '');
  await assert.rejects(fetch(`http://${first.ip}:${port}/`, { signal: AbortSignal.timeout(2000) }));
});

test('a restart of the agent and an update fail no request; after a trap, the module starts again', async () => {
  const { admin, first } = cluster;
  const calls = steadyCalls(ingress(), 'greeter.example');
  await first.must('systemctl restart photoncloud-agent');
  await admin.apply([moduleService('two')], '--allow-host-access', '--wait');
  await waitFor('the previous instance to stop', async () => (await instances(cluster, 'greeter')).length === 1);
  await calls.more(5);
  assert.deepEqual(failures(await calls.stop(), 200), []);

  const copies = (await copiesInMemory()).split('\n').length;
  await ask('/t');
  await waitFor('the restart', async () => ((await instances(cluster, 'greeter'))[0]?.restarts ?? 0) > 0);
  await waitFor('the route', async () => (await ask('/')) === hello);
  assert.ok((await copiesInMemory()).split('\n').length <= copies, 'the restart left a copy of the module');
});

test('without the firewall, the module of a service does not start', async () => {
  const { admin, first } = cluster;
  await cluster.configureAgent(first, { mesh: { packet_filter: false } });
  await admin.apply([{ ...moduleService('one'), name: 'late', routes: [], upstreams: [] }], '--allow-host-access');
  await waitFor('the reason', async () => (await instances(cluster, 'late'))[0]?.reason_code === 'module_unconfined');
});
