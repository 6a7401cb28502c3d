// `node reboot` under load. The command runs on the third machine, which is the ingress; the first has the store and
// the controller.
import assert from 'node:assert/strict';
import { after, afterEach, before, test, type TestContext } from 'node:test';
import { checkAccessible, startBrowser } from '#testing/browser.ts';
import { readRecord } from '#testing/records.ts';
import { waitFor } from '#testing/scratch.ts';
import { call, failures, serviceOf, steadyCalls } from '#e2e/scenarios/support.ts';
import { exitCodes } from '#model/core/errors.ts';
import type { Node } from '#model/core/generated.ts';
import { type InstalledCluster, installCluster } from '#e2e/machines/cluster.ts';
import { busyboxImage } from '#e2e/machines/images.ts';
import type { Machine } from '#e2e/machines/machine.ts';
import type { Running } from '#e2e/machines/shell.ts';
import { containerOf, directoryOf, holderOf, mustCtl, nodeWithData, startOn } from '#e2e/machines/moving.ts';
import type { RollingReboot } from '#model/core/generated.ts';

let cluster: InstalledCluster;
let one: Machine;
let two: Machine;
let three: Machine;

const ingress = (): { host: string; port: number } => ({ host: three.ip, port: 80 });
const nodeOf = async ({ name }: Machine): Promise<Node> =>
  (await readRecord(cluster, `nodes/${name}`)) as unknown as Node;
const bootsOf = async (machine: Machine): Promise<number> =>
  (await machine.journal()).split('has ordered a reboot').length - 1;
/** `env`: the variables that choose the API instead of the store. */
const reboot = (flags: string, env = ''): Running =>
  three.start(`echo $$ >/tmp/pid; ${env} PHOTONCLOUD_TIMEOUT=300s exec photoncloud-ctl node reboot ${flags}`);

/** Fails at once if the command ends first. */
function during(command: Running, step: Promise<unknown>): Promise<unknown> {
  return Promise.race([step, command.ended.then(() => assert.fail(`the command has ended:\n${command.output()}`))]);
}

async function ends(t: TestContext, command: Running, code: number): Promise<string> {
  assert.equal((await command.ended).code, code, command.output());
  t.diagnostic(command.output());
  return command.output();
}

/** Returns a function that ends the load, and asserts that no request has failed. */
function load(t: TestContext): () => Promise<void> {
  const callers = [1, 2, 3].map(() => steadyCalls(ingress(), 'web.example', '/healthz'));
  t.after(() => Promise.all(callers.map((calls) => calls.stop())));
  return async () => {
    await Promise.all(callers.map((calls) => calls.more(10)));
    const samples = (await Promise.all(callers.map((calls) => calls.stop()))).flat();
    t.diagnostic(`${samples.length} requests`);
    assert.deepEqual(failures(samples, 200), []);
  };
}

before(async () => {
  cluster = await installCluster({
    name: 'reboot',
    machines: [{ labels: 'app=web' }, { labels: 'app=web' }, { roles: 'ingress' }],
  });
  one = cluster.machine(1);
  two = cluster.machine(2);
  three = cluster.machine(3);
  const input =
    await one.must(`photoncloud-ctl cluster store credentials --name anna --role operator --out /tmp/anna >&2
    tar -c -C /tmp/anna . | base64`);
  await three.must('mkdir -p ~/.config/photoncloud; base64 -d | tar -x -C ~/.config/photoncloud', { input });
  await startOn(cluster, two, holderOf('files'));
  await two.must(`echo kept >${directoryOf('files')}/file`);
  // One instance, so that a reboot without a drain would fail requests.
  const web = serviceOf(
    'web',
    { placement: { constraints: ['app==web'] }, routes: [{ host: 'web.example' }] },
    { image: busyboxImage },
  );
  await cluster.admin.apply([web], '--wait');
  await waitFor('the route', async () => (await call(ingress(), 'web.example', '/healthz')).body === 'ok\n');
});
afterEach((t) => cluster?.explainFailure(t));
after(() => cluster?.stop());

test('a reboot names what is down meanwhile, and changes nothing without a confirmation', async (t) => {
  const output = await ends(t, reboot('--all'), exitCodes.invalid);
  assert.match(output, /in this order: node-2, node-1, node-3\n/);
  assert.match(output, /while node-2 reboots, these services are down.*: files\n/);
  assert.match(output, /while node-1 reboots, the store has no quorum/);
  assert.match(output, /while node-3 reboots, its routes do not respond.*\nwhile node-3 reboots, this command ends/);
  assert.equal((await nodeOf(two)).intent, undefined);
});

test('two machines reboot under load, one with the store; a run stops at a machine that stays off, and continues when repeated', async (t) => {
  const assertNoFailure = load(t);
  const both = 'node-1 node-2 --yes';
  const firstOff = one.untilOff();
  const secondOff = two.untilOff();
  const interrupted = reboot(both);
  await during(interrupted, secondOff);
  await three.must('kill -INT $(cat /tmp/pid)');
  await ends(t, interrupted, exitCodes.interrupted);
  assert.match(
    await ends(t, reboot(`${both} --wait 5s`), exitCodes.timedOut),
    /if the machine does not return, check its console/,
  );
  assert.match(await mustCtl(cluster, 'why', 'node/node-2'), /its reboot is ordered/);
  assert.match((await cluster.admin.ctl(['problems'])).stdout, /the rolling reboot has stopped at node-2/);
  assert.equal((await nodeOf(one)).intent, undefined);

  await two.boot();
  await waitFor(
    'the end of the drain, without the command',
    async () => (await nodeOf(two)).reboot?.phase === 'returned',
  );
  await mustCtl(cluster, 'node', 'cordon', 'node-1');
  const continued = reboot(both);
  await during(continued, firstOff);
  assert.equal(await two.must(`docker exec ${await containerOf(two, 'files')} cat /data/file`), 'kept\n');
  await one.boot();
  assert.match(await ends(t, continued, exitCodes.done), /node-2 has rebooted already.*node-1 +rebooted\n/s);
  await assertNoFailure();

  const nodes = await Promise.all([one, two].map(nodeOf));
  assert.deepEqual(
    nodes.map((node) => [node.intent, node.leave_data, node.reboot]),
    [
      ['cordoned', undefined, undefined],
      [undefined, undefined, undefined],
    ],
  );
  assert.deepEqual([await bootsOf(one), await bootsOf(two), await nodeWithData(cluster, 'files')], [1, 1, 'node-2']);
  assert.match(await mustCtl(cluster, 'user', 'audit', 'list', '--subject', 'reboot'), /anna/);
});

test('through the API, --if-required reboots only the machine of the controller that runs the command, and once', async (t) => {
  await three.write('/tmp/ca.pem', await mustCtl(cluster, 'cluster', 'cert', 'root'));
  const as = async (role: string): Promise<string> => {
    const token = /photoncloud_token_\S+/.exec(
      await mustCtl(cluster, 'user', 'token', 'create', '--role', role, '--ttl', '1h'),
    )?.[0];
    return `PHOTONCLOUD_URL=https://${one.ip}:8443 PHOTONCLOUD_CA_FILE=/tmp/ca.pem PHOTONCLOUD_TOKEN=${token}`;
  };
  await one.must('touch /run/reboot-required');
  const flags = '--all --if-required --yes';
  assert.match((await reboot(flags, await as('deployer')).ended).stderr, /operator/);
  const assertNoFailure = load(t);
  const off = one.untilOff();
  const command = reboot(flags, await as('operator'));
  await during(command, off);
  await one.boot();
  assert.match(
    await ends(t, command, exitCodes.done),
    /node-2 is skipped: it needs no reboot.*waiting for a controller.*node-1 +rebooted\n/s,
  );
  await assertNoFailure();
  assert.equal(await bootsOf(one), 2);
});

test('the dashboard shows a pending reboot, and reboots the machine', async (t) => {
  await two.must('touch /run/reboot-required');
  await mustCtl(cluster, 'node', 'uncordon', 'node-1');
  const browser = await startBrowser({ host: one.ip, address: one.ip });
  t.after(() => browser.close());
  const page = await browser.open(
    (JSON.parse(await mustCtl(cluster, 'cluster', 'dashboard', '-o', 'json')) as { url: string }).url,
  );
  await page.getByRole('link', { name: 'Nodes', exact: true }).click();
  await page.getByRole('link', { name: 'node-2', exact: true }).click();
  await page.getByText('needs a reboot').waitFor();
  await page.getByRole('button', { name: 'Reboot', exact: true }).click();
  const dialog = page.getByRole('dialog');
  await dialog.getByText('these services are down').waitFor();
  await checkAccessible(page);
  const off = two.untilOff();
  await dialog.getByRole('button', { name: 'Reboot', exact: true }).click();
  await dialog.getByText('node-2: rebooting', { exact: true }).waitFor();
  await off;
  await two.boot();
  await dialog.getByText('node-2 has rebooted').waitFor();
  assert.deepEqual(browser.faults, []);
});

test('a run that includes the machine of the controller completes after its command is killed', async (t) => {
  const assertNoFailure = load(t);
  const before = [await bootsOf(one), await bootsOf(two)];
  const firstOff = one.untilOff();
  const secondOff = two.untilOff();
  const killed = reboot('node-1 node-2 --yes');
  await during(killed, secondOff);
  await three.must('kill -KILL $(cat /tmp/pid)');
  await two.boot();
  await firstOff;
  await one.boot();
  await waitFor(
    'the end of the run',
    async () => (await readRecord<RollingReboot>(cluster, 'reboot'))?.outcome === 'done',
  );
  assert.match(await ends(t, reboot('--follow'), exitCodes.done), /node-1 +rebooted\n/);
  await assertNoFailure();
  assert.deepEqual(
    [await bootsOf(one), await bootsOf(two)],
    before.map((boots) => boots + 1),
  );
});
