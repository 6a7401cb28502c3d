// Wrong clocks and long shutdowns. node-1 has the CA and the route, and the app runs on node-2, so each request needs
// the certificates of both machines. The user anna has installed the cluster with sudo.
import assert from 'node:assert/strict';
import { after, afterEach, before, test } from 'node:test';
import { dayMs } from '#model/core/time.ts';
import { waitFor } from '#testing/scratch.ts';
import { bootWithClock, prepareClock, setClock } from '#e2e/machines/clock.ts';
import { type InstalledCluster, installCluster } from '#e2e/machines/cluster.ts';
import { busyboxImage } from '#e2e/machines/images.ts';
import { type Machine, onAll } from '#e2e/machines/machine.ts';
import { trustSsh } from '#e2e/machines/packages.ts';
import { call, serviceOf } from '#e2e/scenarios/support.ts';

const hourMs = 3_600_000;

let cluster: InstalledCluster;
let first: Machine;
let worker: Machine;

before(async () => {
  cluster = await installCluster({
    name: 'clocks',
    machines: [{ roles: 'ingress' }, { joins: false }],
    hasDefaultTimings: true,
    prepare: async (machine) => {
      await prepareClock(machine);
      await setClock(machine, 2 * hourMs);
    },
  });
  first = cluster.first;
  worker = cluster.machine(2);
  await first.must('useradd --create-home anna; SUDO_USER=anna photoncloud-ctl install');

  await prepareClock(worker);
  await setClock(worker, 2 * hourMs);
  await trustSsh(first, [worker]);
  await first.must(`photoncloud-ctl node add root@${worker.ip} --labels runs=apps --yes`);
  await deploy('web');
});
afterEach((t) => cluster?.explainFailure(t));
after(() => cluster?.stop());

async function deploy(name: string): Promise<void> {
  const fields = { routes: [{ host: `${name}.example` }], placement: { constraints: ['runs==apps'] } };
  await cluster.admin.apply([serviceOf(name, fields, { image: busyboxImage })], '--wait');
}

const setClocks = (offsetMs: number): Promise<void> => onAll([first, worker], (machine) => setClock(machine, offsetMs));

/** Waits until `doctor cert` has no failure on these machines, and the CLI works for root and for anna. */
async function untilCertified(...machines: Machine[]): Promise<void> {
  for (const machine of machines)
    await machine.waitFor('valid certificates', () => machine.must('photoncloud-ctl doctor cert --timeout 5s'));
  await first.waitFor("anna's CLI", () => first.must('photoncloud-ctl get node --timeout 5s', { user: 'anna' }));
}

/** Waits until the cluster is whole. A connection that is still open could hide a certificate, so it deploys again. */
async function untilWhole(service: string): Promise<void> {
  await untilCertified(first, worker);
  await deploy(service);
  for (const host of ['web.example', `${service}.example`])
    await waitFor(host, async () => (await call({ host: first.ip, port: 80 }, host, '/healthz')).body === 'ok\n');
  assert.doesNotMatch(await first.must('photoncloud-ctl cluster cert list'), /not_yet_valid|expired/);
}

const nodeCertificates = (): Promise<string> =>
  first.must("photoncloud-ctl cluster cert list | awk '/^node/ { print $NF }'");

async function untilAllRenewed(previous: string): Promise<void> {
  await first.waitFor('new certificates of both nodes', async () => {
    const current = (await nodeCertificates()).trim().split('\n');
    return current.length === 2 && current.every((fingerprint) => !previous.includes(fingerprint));
  });
}

test('a cluster that was installed two hours ahead works once the clocks are right', async () => {
  await setClocks(0);
  await untilWhole('after-install');
});

test('after the clocks were 70 days ahead and all certificates were renewed, the cluster works again', async () => {
  const previous = await nodeCertificates();
  await setClocks(70 * dayMs);
  await untilAllRenewed(previous);
  await setClocks(0);
  await untilWhole('after-jump');
});

test('machines that boot a year back work once their clocks are right', async () => {
  const previous = await nodeCertificates();
  await onAll([first, worker], (machine) => bootWithClock(machine, -365 * dayMs));
  await untilAllRenewed(previous);
  await setClocks(0);
  await untilWhole('after-boot');
});

test('after 400 days off, the machine with the CA renews itself, and the advice brings the other one back', async () => {
  await onAll([first, worker], (machine) => bootWithClock(machine, 400 * dayMs));
  await untilCertified(first);

  const advice = await first.waitFor('the problem of the worker', async () => {
    const { stdout } = await first.run('photoncloud-ctl problems');
    return /photoncloud-ctl node add HOST --node node-2 --replace/.exec(stdout)?.[0];
  });
  await first.must(advice.replace('HOST', `root@${worker.ip}`));
  await untilWhole('after-shutdown');
});

test('revoked certificates are not renewed, even after they have expired', async () => {
  await first.must('photoncloud-ctl cluster store credentials --name anna --revoke');
  await first.run('photoncloud-ctl cluster cert revoke node/node-1 --no-reissue --reason stolen --timeout 10s');
  const previous = await first.must('ls /var/lib/photoncloud/identity; cat ~anna/.config/photoncloud/prod.crt');

  await bootWithClock(first, 800 * dayMs);
  for (const line of ['did not renew the certificate of operator-anna', 'is revoked, and was already replaced'])
    await first.waitFor(line, async () => (await first.journal(2000)).includes(line));
  assert.equal(await first.must('ls /var/lib/photoncloud/identity; cat ~anna/.config/photoncloud/prod.crt'), previous);
});
