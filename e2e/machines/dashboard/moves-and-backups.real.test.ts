// The dashboard shows and starts moves, backups and restores of real data.
import assert from 'node:assert/strict';
import { after, afterEach, before, test } from 'node:test';
import type { Page } from 'playwright-core';
import { type Browser, checkAccessible, checkFitsPhone, startBrowser } from '#testing/browser.ts';
import { patienceMs, waitFor } from '#testing/scratch.ts';
import { readyInstances } from '#e2e/scenarios/support.ts';
import { type InstalledCluster, installCluster } from '#e2e/machines/cluster.ts';
import { busyboxImage } from '#e2e/machines/images.ts';
import { chosenSystem } from '#e2e/machines/systems.ts';

let cluster: InstalledCluster;
let browser: Browser;
let page: Page;

const file = '/var/lib/docker/volumes/notes/_data/note';

const table = (name: string) => page.getByRole('table', { name, exact: true });
const readableRow = (kept: number) =>
  table('backups')
    .getByRole('row')
    .filter({ has: page.getByRole('cell', { name: String(kept), exact: true }) })
    .getByText('Readable', { exact: true });
const ctl = (command: string) => cluster.first.must(`photoncloud-ctl ${command}`);

/** `result`: the message with which the dialog stays open. */
async function act(label: string, beforeConfirming?: () => Promise<void>, result?: RegExp): Promise<void> {
  await page.getByRole('button', { name: label, exact: true }).click();
  await checkAccessible(page);
  await beforeConfirming?.();
  await page.getByRole('dialog').getByRole('button', { name: label, exact: true }).click();
  if (result) {
    await page.getByRole('dialog').getByText(result).waitFor();
    await page.getByRole('dialog').getByRole('button', { name: 'Close', exact: true }).click();
  }
  await page.getByRole('dialog').waitFor({ state: 'detached' });
}

before(async () => {
  cluster = await installCluster({ name: 'dashboard', machines: [{}, {}, {}] });
  for (const node of ['node-2', 'node-3']) await ctl(`node cordon ${node}`);
  const run = {
    image: busyboxImage,
    init: true,
    command: ['sleep', '3600'],
    volumes: [{ source: 'notes', target: '/data' }],
  };
  await cluster.admin.apply([{ name: 'notes', run }], `--wait=${patienceMs / 1000}s`);
  await ctl('node uncordon node-3');
  await cluster.first.must(`echo first >${file}; head -c 20M /dev/urandom >${file}.large`);
  browser = await startBrowser({ host: cluster.first.ip, address: cluster.first.ip });
  page = await browser.open((JSON.parse(await ctl('cluster dashboard -o json')) as { url: string }).url);
  await page.getByRole('link', { name: 'Volumes' }).click();
});

afterEach(async (t) => {
  await cluster?.explainFailure(t);
  assert.deepEqual(browser.faults.splice(0), []);
});

after(async () => {
  await browser?.close();
  await cluster?.stop();
});

test('a move shows its progress and can be cancelled; another one goes to the node that its dialog showed, and leaves a copy to delete', async () => {
  await ctl('volume move notes --to node-3 --bandwidth 10K --detach');
  await page.getByRole('meter', { name: 'Progress of the move of notes/0' }).waitFor();
  await act('Cancel move');
  await table('moves').getByText('Cancelled', { exact: true }).waitFor();
  await act('Move', async () => {
    await ctl('node uncordon node-2');
    await page.getByRole('dialog').getByRole('option', { name: 'node-2' }).waitFor({ state: 'attached' });
  });
  await table('moves').getByText('Succeeded', { exact: true }).waitFor();
  assert.equal((await readyInstances(cluster, 'notes', 1))[0]?.node_id, 'node-3');
  await table('volumes').getByRole('row').filter({ hasText: 'node-1' }).getByText('Outdated').waitFor();
  await act('Delete');
  await table('volumes').getByText('Outdated').waitFor({ state: 'detached' });
  await cluster.first.must(`test ! -e ${file}`);
});

test('a backup shows that it is readable, and a restore returns the data of the backup that its dialog showed', async () => {
  const node = cluster.machine(3);
  await page.getByText('No backups yet').waitFor();
  await node.must('mkdir /srv/backups');
  await ctl('backup target add disk /srv/backups');
  await cluster.admin.apply([{ ...(JSON.parse(await ctl('get service notes -o json')) as object), backup: {} }]);
  // The first backup starts by itself.
  await readableRow(1).waitFor();
  await act('Back up', undefined, /A backup of notes\/0 is requested/);
  await readableRow(2).waitFor();
  await waitFor('both ages', async () => (await table('volumes').locator('time').count()) === 2);
  const backUpAgain = async (): Promise<void> => {
    await node.must(`echo second >${file}`);
    await ctl('backup run notes');
    await readableRow(3).waitFor();
  };
  await act('Restore', backUpAgain, /The restore of notes\/0 from the backup of .+ has started/);
  await waitFor(
    'the restore',
    async () => (await table('moves').getByText('Succeeded', { exact: true }).count()) === 2,
  );
  assert.equal((await node.must(`cat ${file}`)).trim(), 'first');
  await checkAccessible(page);
  await checkFitsPhone(page);
});

test('a deleted file returns by its button, and the dialog shows the result', async () => {
  const node = cluster.machine(3);
  await node.must(`rm ${file}`);
  const fillIn = () => page.getByRole('dialog').getByLabel('Path').fill('/data/note');
  await act('Restore a file', fillIn, /\/data\/note in notes is restored from the backup of/);
  assert.match(await node.must(`cat ${file}`), /^(first|second)$/m);
});

const skip = chosenSystem() === 'debian-12' && 'its restic cannot repair';

test('the advice on a damaged backup leads to its deletion, and earlier backups stay', { skip }, async () => {
  const node = cluster.machine(3);
  const snapshots = async (): Promise<string[]> =>
    (await node.must("find /srv/backups -path '*/notes/0/snapshots/*' -printf '%f\\n'")).trim().split('\n');
  await node.must(`head -c 1M /dev/urandom >${file}.lost`);
  const id = /saved (\w{8})/.exec(await ctl('backup run notes'))?.[1] ?? assert.fail('no id');
  // Without the file, no later backup repairs this one.
  await node.must(`pack=$(find /srv/backups -path '*/notes/0/data/*' -size +500k -newer ${file}.lost); rm ${file}.lost
    dd if=/dev/zero of=$pack bs=1 seek=100000 count=16 conv=notrunc status=none`);
  assert.notEqual((await cluster.first.run(`photoncloud-ctl backup verify notes ${id}`)).code, 0);

  await page.goto(new URL('/', page.url()).href);
  const advice = page.getByRole('link', { name: 'delete the damaged backups of notes/0' });
  await advice.click();
  await page.getByText(`notes/0 has 1 damaged backup (${id})`).waitFor();
  const intact = (await snapshots()).filter((name) => !name.startsWith(id));
  await act('Delete');
  await page.getByText('The cluster has accepted it').waitFor();

  await waitFor('the end of the problem', async () => !(await ctl('problems -o json')).includes('backups_damaged'));
  const left = await snapshots();
  assert.ok(!left.some((name) => name.startsWith(id)), left.join());
  // The next backup may have displaced one.
  assert.ok(
    left.some((name) => intact.includes(name)),
    left.join(),
  );
});
