// WordPress on a single server goes through two years in steps, with two long shutdowns. After its deployment, the user
// only looks: requests, backups and root's CLI must work at each step.
import assert from 'node:assert/strict';
import { after, afterEach, before, test } from 'node:test';
import { dayMs } from '#model/core/time.ts';
import { waitFor } from '#testing/scratch.ts';
import { bootWithClock, prepareClock, setClock } from '#e2e/machines/clock.ts';
import { createNote, notesIn } from './app.ts';
import { Browser } from './browser.ts';
import { type Stage, startStage } from './stage.ts';
import { wordpress } from './wordpress.ts';

/** Certificates of nodes and services last 90 days, and that of root 365. */
const steps = [
  { days: 61, isOff: false },
  { days: 80, isOff: false },
  { days: 95, isOff: true },
  { days: 61, isOff: false },
  { days: 380, isOff: true },
  { days: 61, isOff: false },
];

let stage: Stage;
let elapsedDays = 0;
const notes: string[] = [];

before(async () => {
  stage = await startStage(wordpress, { prepare: prepareClock });
  await stage.ctl('stack', 'deploy', wordpress.name);
  await wordpress.setUp?.(new Browser(stage.laptop));
  await stage.server.must('mkdir /srv/backups');
  await stage.ctl('backup', 'target', 'add', 'local', '/srv/backups');
  await untilBackedUp();
});
afterEach((t) => stage?.cluster.explainFailure(t));
after(() => stage?.stop());

/** Waits until both services have a backup from today, by the server's clock. */
async function untilBackedUp(): Promise<void> {
  const yesterdayMs = Date.now() + (elapsedDays - 1) * dayMs;
  for (const service of ['wordpress-web', 'wordpress-db'])
    await waitFor(`a backup of ${service}`, async () => {
      const listed = await stage.server.must(`sleep 2; photoncloud-ctl get backup ${service}/0 -o json`);
      const { snapshots = [] } = JSON.parse(listed) as { snapshots?: { at: string }[] };
      return snapshots.some(({ at }) => Date.parse(at) > yesterdayMs);
    });
}

async function writeAndRead(): Promise<void> {
  const browser = new Browser(stage.laptop);
  await waitFor('the site', async () => (await browser.request(...wordpress.page)).status === '200');

  const note = createNote('later');
  await (await wordpress.logIn(browser)).write(note);
  notes.push(note);
  assert.deepEqual(notesIn(await browser.open(...wordpress.page)), notes.toSorted());
}

for (const [at, { days, isOff }] of steps.entries())
  test(`step ${at + 1}: after ${days} days ${isOff ? 'off' : 'on'}, requests, backups and the CLI work`, async () => {
    const { server } = stage;
    elapsedDays += days;
    await (isOff ? bootWithClock : setClock)(server, elapsedDays * dayMs);

    await server.waitFor('valid certificates', () => server.must('photoncloud-ctl doctor cert --timeout 5s'));
    await writeAndRead();
    await untilBackedUp();
  });
