// Upgrades of two booted machines, by an operator over SSH and by dpkg, during calls to a service that runs on both.
// The tests build on each other. Their releases are the package of this checkout, with patched programs.
import assert from 'node:assert/strict';
import { after, afterEach, before, test } from 'node:test';
import type { Output } from '#testing/cluster.ts';
import { readRecord } from '#testing/records.ts';
import { waitFor } from '#testing/scratch.ts';
import { call, failures, serviceOf, steadyCalls } from '#e2e/scenarios/support.ts';
import { formatVersion as format } from '#model/store/format.ts';
import { version as base } from '#platform/version.ts';
import { type InstalledCluster, installCluster, type ApiUser } from '#e2e/machines/cluster.ts';
import { busyboxImage } from '#e2e/machines/images.ts';
import { type Machine, onAll } from '#e2e/machines/machine.ts';
import { buildVariant, trustSsh, unpackBase } from '#e2e/machines/packages.ts';

let cluster: InstalledCluster;
let one: Machine;
let two: Machine;
let operator: ApiUser;
let load: ReturnType<typeof steadyCalls>[] = [];
let containers: string[];

const host = 'web.example';
const crashing = '90.0.1';
const broken = '90.0.2';
const next = '91.0.0';
const later = '91.0.1';
const tooNew = '92.0.0';
const revertUnit = '/etc/systemd/system/photoncloud-revert.service';

/** The agent reports to systemd that it is ready, and then reacts to nothing. */
const hang = `{process.on('SIGTERM',()=>{});
  process.getBuiltinModule('child_process').execFileSync('systemd-notify',['--ready']);process.getBuiltinModule('fs').writeFileSync('/run/hangs','');
  Atomics.wait(new Int32Array(new SharedArrayBuffer(4)),0,0)}`.replaceAll('\n', '');
const crash = `throw new Error('this release is broken');`;

const upgrade = (...args: string[]): Promise<Output> => operator.ctl(['upgrade', '--ssh-user', 'root', ...args]);
const containersOf = (machine: Machine): Promise<string> =>
  machine.must("docker inspect -f '{{.Id}} {{.State.StartedAt}}' $(docker ps -aq)");
const kept = async (machine: Machine): Promise<string> =>
  (await machine.must('ls /opt/photoncloud/releases | cut -d- -f1 | xargs')).trim();
const pids = (machine: Machine): Promise<string> =>
  machine.must("systemctl show --value -p MainPID 'photoncloud-*.service' | sort");
const clusterFormat = async (): Promise<unknown> => (await readRecord(cluster, 'meta'))?.['format'];
const reportedBy = async ({ name }: Machine): Promise<unknown> =>
  (await readRecord(cluster, `liveness/${name}`))?.['version'];
const succeeds = async (machine: Machine, line: string): Promise<boolean> => (await machine.run(line)).code === 0;

function assertEnd({ code, stdout, stderr }: Output, expected: number, text: RegExp): void {
  assert.equal(code, expected, stdout + stderr);
  assert.match(stderr + stdout, text);
}

/** Of the units and the sidecar, by the kernel's view. */
async function runningVersions(machine: Machine): Promise<unknown[]> {
  const { pid = 0 } = JSON.parse(await machine.read('/var/lib/photoncloud/processes/mesh-agent.json')) as {
    pid?: number;
  };
  const { stdout } = await machine.run(
    `for pid in ${pid} $(systemctl show --value -p MainPID 'photoncloud-*.service'); do readlink /proc/$pid/exe; done`,
  );
  return [...stdout.matchAll(/releases\/([^-]+)-/g)].map(([, found]) => found);
}

const allOf = (machine: Machine, version: string): string[] => Array<string>(machine === one ? 4 : 2).fill(version);

async function assertRuns(machine: Machine, version: string): Promise<void> {
  assert.deepEqual(await runningVersions(machine), allOf(machine, version));
  assert.equal(await reportedBy(machine), version);
  await machine.must(`test ! -e ${revertUnit}; if systemctl is-active photoncloud-revert.timer; then false; fi`);
}

/** A return waits for no sidecar. */
async function returnsTo(machine: Machine, version: string): Promise<void> {
  await waitFor(`${machine.name} to return`, () =>
    succeeds(machine, `test ! -e ${revertUnit} && ! systemctl is-active photoncloud-revert`),
  );
  await waitFor('its sidecar', async () => (await runningVersions(machine)).join() === allOf(machine, version).join());
  await waitFor('its agent', () => succeeds(machine, 'busybox wget -qO- http://127.0.0.1:9101/readyz'));
  await assertRuns(machine, version);
}

before(async () => {
  cluster = await installCluster({ name: 'upgrade', machines: [{ roles: 'ingress' }, { roles: 'ingress' }] });
  one = cluster.machine(1);
  two = cluster.machine(2);
  operator = await cluster.addUser('operator');
  await one.write('/etc/sudoers.d/operator', `${operator.user} ALL=(ALL) NOPASSWD: ALL\n`, 0o440);
  await trustSsh(one, [two], { user: operator.user });
  await onAll([one, two], async (machine) => {
    await unpackBase(machine);
    await buildVariant(machine, next, format + 1, {
      agent: `if(process.getBuiltinModule('fs').existsSync('/etc/hang'))${hang}`,
    });
  });
  const service = serviceOf(
    'web',
    { mode: 'global', replicas: undefined, routes: [{ host }] },
    { image: busyboxImage },
  );
  await operator.apply([service], '--wait');
  const ingresses = [one, two].map(({ ip }) => ({ host: ip, port: 80 }));
  for (const address of ingresses)
    await waitFor('the route', async () => (await call(address, host, '/healthz')).body === 'ok\n');
  containers = await Promise.all([one, two].map(containersOf));
  load = ingresses.map((address) => steadyCalls(address, host, '/healthz'));
});
afterEach((t) => cluster?.explainFailure(t));
after(async () => {
  for (const calls of load) await calls.stop();
  await cluster?.stop();
});

test('a jump of two formats is refused by upgrade, node add and the package, and so is a release whose ctl is broken', async () => {
  const before = await Promise.all([one, two].map(pids));
  await buildVariant(one, tooNew, format + 2);
  const refusal = new RegExp(`has format ${format + 2}, but the cluster has format ${format}`);
  assertEnd(await upgrade(`/srv/${tooNew}.deb`), 2, refusal);
  assertEnd(await operator.ctl(['node', 'add', `root@${two.ip}`, '--release', `/srv/${tooNew}.deb`]), 2, refusal);
  await one.must('test ! -e /var/lib/photoncloud-exports');
  assertEnd(await one.run(`dpkg --install /srv/${tooNew}.deb`), 1, refusal);
  await buildVariant(one, broken, format, { ctl: crash });
  assertEnd(await one.run(`dpkg --install /srv/${broken}.deb`), 1, /this release is broken/);
  await one.must(`rm /srv/${tooNew}.deb /srv/${broken}.deb`);
  assert.equal(await one.must('photoncloud-ctl --version'), `${base}\n`);
  assert.deepEqual(await Promise.all([one, two].map(pids)), before);
});

test('a machine whose new agent crashes returns, and the upgrade stops there, after a backup', async () => {
  await buildVariant(one, crashing, format + 1, { agent: crash });
  const result = await upgrade(`/srv/${crashing}.deb`);
  assertEnd(
    result,
    1,
    new RegExp(`node/node-1: .*did not become ready, so this machine has rolled back to ${base}.*Stopped after 0 of 2`),
  );
  await returnsTo(one, base);
  assert.equal(await kept(two), base);
  const [, file] = /saved the store in (\S+) on node\/node-1/.exec(result.stderr) ?? [];
  assert.equal(await one.must(`grep -q services/web ${file}; stat -c %a ${file}`), '600\n');
});

test('a machine whose new agent hangs returns at its deadline, without the operator', async () => {
  await two.must('touch /etc/hang');
  const upgrading = upgrade(`/srv/${next}.deb`);
  await waitFor('the agent to hang', () => succeeds(two, 'test -e /run/hangs'));
  // The connection ends, and with it the program that has switched the machine.
  await two.must(
    "kill -KILL $(pgrep -f '^sshd: root') $(pgrep -f 'photoncloud-ctl machine [a]ctivate'); rm /run/hangs",
  );
  assertEnd(await upgrading, 1, /node\/node-2: .*Stopped after 1 of 2 machines.*upgrade --rollback/);
  await assertRuns(one, next);
  assertEnd(await upgrade('--finish'), 4, /node\/node-2 is not ready yet/);
  const early = '/run/systemd/system/photoncloud-revert.timer.d';
  await two.write(`${early}/early.conf`, '[Timer]\nOnActiveSec=1\n');
  await two.must('systemctl daemon-reload');
  await returnsTo(two, base);
  await two.must(`rm -r ${early} /etc/hang`);
  assertEnd(
    await operator.ctl(['status']),
    0,
    new RegExp(`version +${next} \\(.*node/node-1.*\\); ${base} \\(node/node-2\\); format ${format}`),
  );
  assertEnd(await upgrade('--finish'), 4, new RegExp(`node/node-2 has version "${base}"`));
});

test('a repeated upgrade continues, and keeps the format', async () => {
  const before = await pids(one);
  const result = await upgrade(`/srv/${next}.deb`);
  assertEnd(result, 0, /\[1\/1\] node\/node-2.*upgrade --finish/s);
  assert.equal(await pids(one), before);
  await assertRuns(two, next);
  assert.equal(await clusterFormat(), format);
  const [, file] = /saved the store in (\S+)/.exec(result.stderr) ?? [];
  assert.match(await one.must(`head -1 ${file}`), new RegExp(`"photoncloud_export":${format},`));
  assert.equal(await kept(one), `${base} ${next}`);
});

test('a rollback returns all machines in reverse order, and only once', async () => {
  assertEnd(await upgrade('--rollback'), 0, /\[1\/2\] node\/node-2.*\[2\/2\] node\/node-1/s);
  await onAll([one, two], (machine) => assertRuns(machine, base));
  assertEnd(await upgrade('--rollback'), 2, /keeps no older release/);
});

test('dpkg upgrades a machine before the store; after --finish, the previous release is refused', async () => {
  assertEnd(await two.run(`dpkg --install /srv/${next}.deb`), 0, new RegExp(`${next} is ready`));
  await assertRuns(two, next);
  assertEnd(await upgrade(`/srv/${next}.deb`), 0, /\[1\/1\] node\/node-1/);
  assertEnd(await operator.ctl(['status']), 0, /upgrade --finish/);
  assertEnd(await upgrade('--finish'), 0, new RegExp(`now has format ${format + 1}`));
  assert.equal(await clusterFormat(), format + 1);
  const refusal = new RegExp(`has format ${format}, but the cluster has format ${format + 1}`);
  assertEnd(await upgrade('--rollback'), 2, refusal);
  await waitFor('node-2 to see the format', () =>
    succeeds(two, `grep -q '"format":${format + 1}' /var/lib/photoncloud/state/store.json`),
  );
  assertEnd(await two.run('dpkg --install /srv/base.deb'), 1, refusal);
  await one.must(
    'systemctl stop photoncloud-chainfire; cp -a /var/lib/photoncloud-store /srv/store; systemctl start photoncloud-chainfire',
  );
  const previous =
    '/opt/photoncloud/previous/photoncloud-chainfire --data-dir /srv/store --listen-client-url https://127.0.0.1:0';
  assertEnd(
    await one.run(`chown -R root: /srv/store; ${previous}`),
    2,
    new RegExp(`the file has format ${format + 1}`),
  );
  await onAll([one, two], (machine) => assertRuns(machine, next));
});

test('meanwhile no call has failed, and no app was restarted', async () => {
  for (const calls of load) assert.deepEqual(failures(await calls.stop(), 200), []);
  assert.deepEqual(await Promise.all([one, two].map(containersOf)), containers);
});

test('a machine that loses power before its new release is ready returns at its boot, also without a store', async () => {
  await buildVariant(two, later, format + 1, { agent: hang });
  await one.must('systemctl stop photoncloud-chainfire');
  two.start(`dpkg --install /srv/${later}.deb`);
  await waitFor('the agent to hang', () => succeeds(two, 'test -e /run/hangs'));
  await two.cutPower();
  await two.boot();
  await waitFor('node-2 to return', () => succeeds(two, `test ! -e ${revertUnit}`));
  assert.equal(await two.must('photoncloud-ctl --version'), `${next}\n`);
  await one.must('systemctl start photoncloud-chainfire');
  await returnsTo(two, next);
});
