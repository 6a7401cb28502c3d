// `node replace` in a control plane of three machines with a floating address, by following the printed advice.
// The tests build on each other.
import assert from 'node:assert/strict';
import { after, afterEach, before, test } from 'node:test';
import { setTimings } from '#testing/cluster.ts';
import { readRecord, revokeLease } from '#testing/records.ts';
import { waitFor } from '#testing/scratch.ts';
import { serviceOf } from '#e2e/scenarios/support.ts';
import { type InstalledCluster, installCluster } from '#e2e/machines/cluster.ts';
import { machinesWith, setFloatingAddress, settledHolder } from '#e2e/machines/floating-address.ts';
import { busyboxImage } from '#e2e/machines/images.ts';
import type { Machine } from '#e2e/machines/machine.ts';
import { trustSsh } from '#e2e/machines/packages.ts';
import { etcdProgram } from '#e2e/machines/systems.ts';

let cluster: InstalledCluster;
let first: Machine;
let old: Machine;
let spare: Machine;

/** Runs a command on the first machine, and returns all that it has printed. */
async function run(command: string, expectedCode: number): Promise<string> {
  const { code, stdout, stderr } = await first.run(`PHOTONCLOUD_TIMEOUT=300s ${command}`);
  assert.equal(code, expectedCode, stdout + stderr);
  return stdout + stderr;
}

const ctl = (line: string, expectedCode = 0): Promise<string> => run(`photoncloud-ctl ${line}`, expectedCode);

/** Waits until a command advises to replace the machine with this name, and returns that advice. */
function adviceOf(line: string, name: string): Promise<string> {
  return waitFor(`the advice of ${line}`, async () => {
    const { stdout, stderr } = await first.run(`photoncloud-ctl ${line}`);
    return new RegExp(`photoncloud-ctl node replace ${name} HOST`).exec(stdout + stderr)?.[0];
  });
}

/** Waits until the cluster has noticed that the daemons of a member have stopped. */
async function awaitSilence({ ip }: Machine): Promise<void> {
  await revokeLease(cluster, 'liveness/node-3');
  await waitFor('its controller to expire', async () =>
    new RegExp(`${ip} .* unreachable +missing`).test(await ctl('cluster control-plane list')),
  );
}

async function reinstall(machine: Machine): Promise<void> {
  await machine.reinstall();
  await first.must(`ssh-keygen -R ${machine.ip}`);
  await trustSsh(first, [machine]);
}

before(async () => {
  const roles = 'ingress';
  const machines = [{ roles }, { roles }, { roles: 'ingress,builder', labels: 'zone=b' }, { joins: false }] as const;
  cluster = await installCluster({ name: 'replace', machines });
  first = cluster.machine(1);
  old = cluster.machine(3);
  spare = cluster.machine(4);
  await trustSsh(first, cluster.machines.slice(1));
  await ctl(`cluster control-plane add node-2 node-3 --etcd ${etcdProgram}`);
  assert.equal((await setFloatingAddress(cluster.admin, cluster.net.address(100))).code, 0);
  await settledHolder(cluster.admin, 2);
  const notes = serviceOf(
    'notes',
    { placement: { constraints: ['zone==b'] } },
    { image: busyboxImage, volumes: [{ source: 'notes', target: '/data' }] },
  );
  await cluster.admin.apply([notes], '--wait=300s');
});
afterEach((t) => cluster?.explainFailure(t));
after(() => cluster?.stop());

test('a member that is alive is neither replaced nor deleted, even if only its SSH server responds', async () => {
  assert.match(await ctl(`node replace node-3 root@${spare.ip}`, 4), /is alive.*its agent.*its member of the store/);
  for (const line of ['node delete node-3 --force', 'node leave node-3'])
    assert.match(await ctl(line, 2), new RegExp(`would stay behind.*control-plane delete ${old.ip}`, 's'));

  await old.must('systemctl stop photoncloud-agent photoncloud-controller photoncloud-etcd');
  await awaitSilence(old);
  assert.match(await ctl('node replace node-3', 4), /is alive. Still responding: its SSH server/);
});

test('the advised command replaces a dead member, and continues after a kill and after a failure', async () => {
  const certificate = await readRecord(cluster, 'mtls/certs/nodes/node-3');
  await old.cutPower();
  await adviceOf('node delete node-3 --force', 'node-3');
  const advice = await adviceOf('problems', old.ip);
  const command = advice.replace('HOST', `root@${spare.ip}`);

  assert.match(await run(advice.replace('HOST', `nobody@${spare.ip}`), 1), /could not connect/);
  assert.match(await ctl('cluster control-plane list'), new RegExp(`${old.ip} +node-3`));

  await first.must(`${command} >/tmp/replace.log 2>&1 &
    until grep -q 'updating its controller' /tmp/replace.log; do kill -0 $!; sleep 0.1; done; kill -KILL $!`);
  await spare.must('systemd-run --unit=etcd --service-type=exec sleep infinity');
  // The node id continues what the address has begun.
  assert.match(
    await ctl(`node replace node-3 root@${spare.ip}`, 1),
    /etcd.service uses the ports.*run the same command again/s,
  );
  await spare.must('systemctl stop etcd');
  const printed = await run(command, 0);
  assert.match(printed, /node\/node-3 is active on \S+, and in the control plane\nthe data of notes\/0 was on/);
  assert.match(printed, /accepts the old key of node\/node-3 again/);

  const members = await ctl('cluster control-plane list');
  assert.match(members, new RegExp(`${spare.ip} +node-3 +etcd .* running.*survives the loss of 1 machine`, 's'));
  assert.ok(!members.includes(old.ip), members);
  const { ip, roles, labels } = (await readRecord(cluster, 'nodes/node-3')) ?? {};
  assert.deepEqual({ ip, roles, labels }, { ip: spare.ip, roles: ['ingress', 'builder'], labels: { zone: 'b' } });
  assert.ok(await readRecord(cluster, `mtls/revoked/${String(certificate?.['fingerprint_sha256'])}`));
  await settledHolder(cluster.admin, 2);
  assert.ok(!JSON.stringify(await readRecord(cluster, 'ingress/node-1')).includes(`"${old.ip}"`));
  assert.ok(!(await first.read('/etc/photoncloud/controller.toml')).includes(`${old.ip}:`));
});

test('a service whose data was on the dead machine does not start empty on the new one', async () => {
  await waitFor('the problem', async () =>
    (await first.run('photoncloud-ctl problems -o json')).stdout.includes('copy_missing'),
  );
  assert.equal(await spare.must('docker ps --quiet --filter label=photoncloud.service=notes'), '');
});

test('if the old machine returns, the new one keeps the node, and the old one can lose its keys', async () => {
  await old.boot();
  await old.waitFor('its agent to notice', () =>
    old.must("journalctl -b -u photoncloud-agent | grep 'an operator deleted this node'"),
  );
  await waitFor('its controller', async () => (await ctl('get controller -o json')).includes(`${old.ip}:`));
  assert.equal((await readRecord(cluster, 'nodes/node-3'))?.['ip'], spare.ip);
  await waitFor('it to leave the floating address', async () => (await old.run('pgrep -x keepalived')).code === 1);
  assert.equal((await machinesWith(cluster.net.address(100), cluster.machines)).length, 1);

  assert.match(await ctl(`cluster control-plane delete ${old.ip}`), /survives the loss of 1 machine/);
  await old.must('test ! -e /etc/photoncloud/ca; photoncloud-ctl node uninstall --yes; docker volume inspect notes');
  assert.match(await ctl('status'), /node-3 +active +active +alive/);
  await old.cutPower();
});

test('a member that was reinstalled replaces itself, at the same address', async () => {
  await reinstall(spare);
  await awaitSilence(spare);

  await ctl(`node replace node-3 root@${spare.ip} --yes`);
  assert.match(await ctl('cluster control-plane list'), /node-3 +etcd .* running.*survives the loss of 1 machine/s);
});

test('the advice for a failed node, without a new machine, removes it everywhere', async () => {
  await spare.cutPower();
  await awaitSilence(spare);
  // A new leader waits for two leases before it counts a node as lost.
  await setTimings(cluster.admin.ctl, { lease_s: 30, node_grace_s: 5 });

  const advice = await adviceOf('why node/node-3', 'node-3');
  assert.match(
    await run(advice.replace(' HOST', ''), 0),
    /removed from the control plane and the cluster.*the store stops if one more member fails/s,
  );

  assert.equal(await readRecord(cluster, 'nodes/node-3'), undefined);
  assert.equal((await ctl('cluster control-plane list')).match(/ etcd /g)?.length, 2);
  await settledHolder(cluster.admin, 1);
});

test('the successor of an ordinary node gets no keys, even if the control plane lacks a member', async () => {
  await reinstall(old);
  await ctl(`node add root@${old.ip} --node worker --labels disk=ssd --yes`);
  await old.cutPower();
  await revokeLease(cluster, 'liveness/worker');
  await reinstall(spare);

  assert.match(await ctl(`node replace worker root@${spare.ip} --yes`), /removed from the cluster/);
  const { ip, labels } = (await readRecord(cluster, 'nodes/worker')) ?? {};
  assert.deepEqual({ ip, labels }, { ip: spare.ip, labels: { disk: 'ssd' } });
  await spare.must('test ! -e /etc/photoncloud/ca');
});
