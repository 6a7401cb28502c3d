// A disk, and processes of the database and of the store, hang on three machines, while clients write. Each case prints
// the longest gap for writes.
import assert from 'node:assert/strict';
import { once } from 'node:events';
import { createServer } from 'node:http';
import type { AddressInfo } from 'node:net';
import { text } from 'node:stream/consumers';
import { after, afterEach, before, test, type TestContext } from 'node:test';
import type { Disk } from '#testing/disk.ts';
import { waitFor } from '#testing/scratch.ts';
import { maxGapS, openShop, operatorOn, type Shop } from '#e2e/machines/availability.ts';
import { containerOf } from '#e2e/machines/databases.ts';
import { machinesWith } from '#e2e/machines/floating-address.ts';
import { type Machine, onAll } from '#e2e/machines/machine.ts';
import { bootFromOwnDisk } from '#e2e/machines/own-disk.ts';
import { quote } from '#install/ssh/shell.ts';
import { installPorts } from '#model/install/installation.ts';
import type { Alert } from '#plan/explain/problems/alerts.ts';
import type { ClusterProblem } from '#plan/explain/problems/problem.ts';

let shop: Shop;
const disks = new Map<Machine, Disk>();
const agentReadiness = `127.0.0.1:${installPorts.agentHealth}/readyz`;
const alerts: Alert['firing'] = [];
const receiver = createServer((request, response) => {
  void text(request).then((body) => {
    alerts.push(...(JSON.parse(body) as Alert).firing);
    response.end();
  });
});

before(async () => {
  shop = await openShop('availability-hangs', async ({ machines }) => {
    await onAll(machines, async (machine) => disks.set(machine, await bootFromOwnDisk(machine)));
    await onAll(machines, (machine) => waitFor('its agent', () => machine.must(`curl -fsS ${agentReadiness}`)));
  });
  const { admin, net } = shop.cluster;
  await once(receiver.listen(0, net.gateway), 'listening');
  const url = `http://${net.gateway}:${(receiver.address() as AddressInfo).port}/`;
  assert.equal((await admin.ctl(['cluster', 'alert', 'add', 'ops', '--delay=0s'], url)).code, 0);
});
afterEach((t) => shop?.cluster.explainFailure(t));
after(async () => {
  receiver.close();
  for (const disk of disks.values()) await disk.remove();
  await shop?.stop();
});

const inMember = (machine: Machine, script: string): Promise<string> =>
  machine.must(`docker exec ${containerOf('main')} sh -ec ${quote(script)}`);
const stopPostmaster = (machine: Machine): Promise<string> =>
  inMember(machine, 'kill -STOP $(head -n 1 $PGDATA/postmaster.pid)');
const stopCommand = (name: string): string => `kill -STOP $(grep -lx ${name} /proc/[0-9]*/comm | cut -d/ -f3)`;
const signalStore = (machine: Machine, signal: string): Promise<string> =>
  machine.must(`systemctl kill --signal=${signal} photoncloud-etcd`);

async function primaryMachine(): Promise<Machine> {
  const node = await operatorOn(shop.cluster.first).redundant();
  return shop.cluster.machines.find(({ name }) => name === node) ?? assert.fail();
}

/** Waits until `problems` lists this one, and an alert has a problem of its subject. Returns the exit code. */
async function reported(
  subject: string,
  reason: string,
  pattern: RegExp,
  askedOn = shop.cluster.first,
): Promise<number | null> {
  const { code, severity } = await waitFor(`the problem ${reason}`, async () => {
    const { code, stdout } = await askedOn.run('photoncloud-ctl problems -o json');
    const found = (JSON.parse(stdout) as ClusterProblem[]).find(
      (problem) => problem.subject === subject && problem.reason === reason && pattern.test(problem.message),
    );
    return { code, severity: found?.severity ?? assert.fail(stdout) };
  });
  await waitFor('its alert', () => alerts.some((alert) => alert.subject === subject && alert.severity === severity));
  return code;
}

/** Waits until the primary's calls lead to another machine, without asking the store. */
async function failedOverFrom(primary: Machine): Promise<void> {
  const others = shop.cluster.machines.filter((machine) => machine !== primary);
  const isPrimary = async (machine: Machine): Promise<boolean> =>
    (await inMember(machine, 'psql -XAt -U postgres -c "SELECT pg_is_in_recovery()"')).trim() === 'f';
  await waitFor('a new primary', async () => (await Promise.all(others.map(isPrimary))).includes(true));
  await shop.writer.writesAgain();
}

/** Runs a hang on the primary's machine. Afterwards, writes must work, none may be lost, and redundancy must return. */
async function survive(t: TestContext, hang: (primary: Machine) => Promise<unknown>): Promise<void> {
  const { cluster, writer } = shop;
  const primary = await primaryMachine();
  const from = writer.acknowledged.length - 1;
  alerts.length = 0;

  await hang(primary);
  await writer.writesAgain();
  await shop.healed();

  const gapS = maxGapS(writer.acknowledged.slice(from).map(({ atMs }) => atMs));
  process.stderr.write(`${t.name}: the longest gap for writes was ${gapS.toFixed(1)} s\n`);
  await operatorOn(cluster.first).assertNoWriteIsLost(writer);
}

/** Moves the floating address to a machine, by stopping the Caddys of the others meanwhile. */
async function moveAddressTo(holder: Machine): Promise<void> {
  const { address, cluster, writer } = shop;
  const others = cluster.machines.filter((machine) => machine !== holder);
  const signal = (name: string): Promise<unknown> =>
    onAll(others, (machine) => machine.run(`kill -${name} $(pgrep -x caddy)`));
  await waitFor('the move of the address', async () => {
    const holders = await machinesWith(address, cluster.machines);
    if (holders.length === 1 && holders[0] === holder) return true;
    await signal('STOP');
    return false;
  });
  await signal('CONT');
  await Promise.all([shop.healed(), writer.writesAgain()]);
}

test('the disk of the machine with the floating address and the primary hangs: others take over both', async (t) => {
  await moveAddressTo(await primaryMachine());
  await survive(t, async (primary) => {
    const others = shop.cluster.machines.filter((machine) => machine !== primary);
    const disk = disks.get(primary) ?? assert.fail();
    assert.deepEqual(await machinesWith(shop.address, others), []);
    await disk.freeze();
    try {
      await failedOverFrom(primary);
      await waitFor('the move of the address', async () => (await machinesWith(shop.address, others)).length === 1);
      await reported('store', 'store_member_down', new RegExp(`at ${primary.ip} `), others[0]);
      await shop.writer.writesAgain();
    } finally {
      await disk.thaw();
    }
  });
});

test("the primary's postmaster hangs: that is critical, and a standby takes over", (t) =>
  survive(t, async (primary) => {
    await stopPostmaster(primary);
    assert.equal(await reported('service/main', 'no_writable_primary', /no writable primary/), 1);
    await failedOverFrom(primary);
  }));

test("the store's leader hangs: that is a problem with an alert, and the cluster can be changed", (t) =>
  survive(t, async () => {
    const { admin, first, machines } = shop.cluster;
    const members = await operatorOn(first).ctl('cluster', 'control-plane', 'list');
    const leader = machines.find(({ name }) => new RegExp(`${name} .* leader`).test(members)) ?? assert.fail(members);
    await signalStore(leader, 'STOP');
    try {
      await reported('store', 'store_member_down', new RegExp(`at ${leader.ip} `));
      await waitFor('a change', () => operatorOn(first).ctl('scale', 'shop=4', '--wait=60s'));
    } finally {
      await signalStore(leader, 'CONT');
    }
    await waitFor('its end', async () => !(await admin.ctl(['problems'])).stdout.includes('store_member_down'));
  }));

test("the primary's etcd hangs after each restart: that is a problem with an alert", (t) =>
  survive(t, async (primary) => {
    const loop = `touch /tmp/hang; while [ -e /tmp/hang ]; do ${stopCommand('etcd')}; sleep 0.2; done`;
    await primary.must(`docker exec --detach ${containerOf('main')} sh -c ${quote(loop)}`);
    await reported('service/main', 'health_warning', /etcd of slot \d is down/);
    await inMember(primary, 'rm /tmp/hang');
  }));

test("the primary's Patroni hangs: it is restarted", (t) =>
  survive(t, async (primary) => {
    await inMember(primary, stopCommand('patroni'));
    await waitFor('its restart', () =>
      primary.must(`docker logs ${containerOf('main')} 2>&1 | grep 'restarting Patroni'`),
    );
  }));

test("the primary's container is paused: a standby takes over", (t) =>
  survive(t, async (primary) => {
    await primary.must(`docker pause ${containerOf('main')}`);
    await failedOverFrom(primary);
    await primary.must(`docker unpause ${containerOf('main')}`);
  }));

test("the primary's postmaster hangs while the whole store does: a standby takes over", (t) =>
  survive(t, async (primary) => {
    const { machines } = shop.cluster;
    await onAll(machines, (machine) => signalStore(machine, 'STOP'));
    await stopPostmaster(primary);
    await failedOverFrom(primary);
    await onAll(machines, (machine) => signalStore(machine, 'CONT'));
  }));
