// WebAssembly modules as jobs, with the real wasmer. They try to leave their directories.
import assert from 'node:assert/strict';
import { after, afterEach, before, test } from 'node:test';
import { digestOf, probe } from '#agent/drivers/wasi/testing/probe.ts';
import { readRecord } from '#testing/records.ts';
import { condaProgram } from '#testing/real-parts.ts';
import { waitFor } from '#testing/scratch.ts';
import type { Manifest } from '#e2e/scenarios/support.ts';
import { type InstalledCluster, installCluster } from '#e2e/machines/cluster.ts';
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

before(async () => {
  cluster = await installCluster({ name: 'wasi', machines: [{ agent: { wasi: { enabled: true } } }] });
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
