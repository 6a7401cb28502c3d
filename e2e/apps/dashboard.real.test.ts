// The dashboard with the four real apps on one server. What a page says is compared with what the app's domain serves,
// and with the server's own Docker and disk.
// With UPDATE=1 it writes the pictures of the overview and of an app in docs/images. With PAGES='/volumes
// /stacks/gitea#Stop', it saves these pages and those of its steps in .work/pages; after a # is a button to select.
import assert from 'node:assert/strict';
import { after, afterEach, before, test } from 'node:test';
import { generateX25519Identity, identityToRecipient } from 'age-encryption';
import type { Page } from 'playwright-core';
import {
  type Browser as Chromium,
  checkAccessible,
  checkFitsPhone,
  savePictures,
  startBrowser,
  updateScreenshot,
} from '#testing/browser.ts';
import { act, fillIn, submit } from '#testing/forms.ts';
import { waitFor } from '#testing/scratch.ts';
import { s3Keys } from '#testing/servers/s3.ts';
import { s3Host } from '#e2e/machines/internet.ts';
import { Browser, extract } from './browser.ts';
import { type Project, type Stage, startStage } from './stage.ts';
import { wordpress } from './wordpress.ts';

const names = ['gitea', 'miniflux', 'node-red', 'wordpress'] as const;
type Name = (typeof names)[number];

let stage: Stage;
let projects: Record<Name, Project>;
let chromium: Chromium;
let page: Page;
let recoveryKey: string;

before(async () => {
  stage = await startStage(wordpress, { hasS3: true });
  recoveryKey = extract(await stage.server.must('photoncloud-ctl cluster recovery-key'), /(AGE-SECRET-KEY-1\w+)/);
  projects = {
    gitea: await stage.addProject('gitea'),
    miniflux: await stage.addProject('miniflux'),
    'node-red': await stage.addProject('node-red'),
    wordpress: stage,
  };
  const { ip } = stage.server;
  chromium = await startBrowser({ host: ip, address: ip });
  const { url } = JSON.parse(await stage.server.must('photoncloud-ctl cluster dashboard -o json')) as { url: string };
  page = await chromium.open(url);
});

afterEach(async (t) => {
  await stage?.cluster.explainFailure(t);
  assert.deepEqual(chromium.faults.splice(0), []);
});

after(async () => {
  await chromium?.close();
  await stage?.stop();
});

const visit = (path: string, on = page) => on.goto(new URL(path, page.url()).href);
const region = (name: string, on = page) => on.getByRole('region', { name, exact: true });
const card = (name: string, on = page) => region('Apps', on).getByRole('listitem', { name, exact: true });
const step = (title: string) => region('Set up the cluster').getByRole('link', { name: title });
const deployment = (number: number) => page.getByRole('listitem', { name: `Deployment ${number}`, exact: true });
const hasState = (state: string) => page.locator('.page-head').getByText(state, { exact: true }).waitFor();
const statusOf = async (name: Name) => (await new Browser(projects[name].laptop).request('/', '--location')).status;
const serves = (name: Name) => waitFor(`the first page of ${name}`, async () => (await statusOf(name)) === '200');

async function containersOf(name: Name): Promise<string[]> {
  const services = Object.keys(projects[name].compose.services).map((service) => `${name}-${service}`);
  const commands = services.map((service) => `docker ps --quiet --filter label=photoncloud.service=${service}`);
  return (await stage.server.must(commands.join('; '))).match(/\S+/g) ?? [];
}

/** Checks the page with axe, and saves its pictures if any are requested. */
async function look(name: string): Promise<void> {
  if (process.env['PAGES'] !== undefined) await savePictures(page, name);
  await checkAccessible(page);
}

test('a new cluster shows five steps that are left to do', async () => {
  await region('Set up the cluster').getByText('0 of 5 done').waitFor();
  await page.getByText('No apps yet').waitFor();
  await step('Recovery key').getByText('Check that you have it').waitFor();
  await look('new cluster');
});

test('the overview shows each app once, with its state, its URL and its deployment, and that it has no backup', async () => {
  for (const name of names) {
    const flags = name === 'node-red' ? ['--allow-host-access'] : [];
    await projects[name].ctl('stack', 'deploy', name, '-f', 'compose.yaml', '--detach', ...flags);
  }
  for (const name of names) {
    for (const text of ['Ready', 'Succeeded', 'Not backed up']) await card(name).getByText(text).waitFor();
    await card(name).locator(`a[href="https://${projects[name].laptop.domain}"]`).waitFor();
    await serves(name);
  }
  assert.equal(await region('Apps').getByRole('listitem').count(), names.length);
  await step('First app is done').waitFor();
  await look('without backups');
});

test("the overview shows the machine's CPU and memory, and its disk as df does", async () => {
  for (const resource of ['CPU', 'Memory']) await page.getByRole('meter', { name: `${resource} of ` }).waitFor();
  await waitFor('the share of df', async () => {
    const shown = Number(await page.getByRole('meter', { name: 'Disk of ' }).getAttribute('aria-valuenow'));
    const actual = Number(extract(await stage.server.must('df --output=pcent /var/lib/docker'), /(\d+)%/));
    assert.ok(Math.abs(shown - actual) <= 1, `the page shows ${shown}%, and df ${actual}%`);
    return true;
  });
});

test('Stop ends the containers of an app, and Start serves it again', async () => {
  await card('miniflux').click({ position: { x: 8, y: 8 } });
  await fillIn(page, 'Stop', {});
  await look('stop');
  await submit(page, 'Stop');
  await hasState('Stopped');
  assert.deepEqual(await containersOf('miniflux'), []);
  assert.equal(await statusOf('miniflux'), '503');
  await look('stopped');

  await act(page, 'Start');
  await hasState('Ready');
  await serves('miniflux');
});

test('an app with one stopped service is partly stopped, and Start repairs it', async () => {
  const visitor = new Browser(stage.laptop);
  await wordpress.setUp?.(visitor);
  for (let count = 0; count < 20; count++) await visitor.open('/');
  await stage.ctl('stack', 'stop', 'wordpress', 'db');
  await visit('/stacks/wordpress');
  await hasState('Partly stopped');
  assert.equal(await statusOf('wordpress'), '500');

  await act(page, 'Start');
  await hasState('Ready');
  await serves('wordpress');
});

test('a deployment that fails shows its cause, and the app stays ready', async () => {
  await stage.server.must("sed -i 's/gitea:1.25.4/gitea:typo/' /root/gitea/compose.yaml");
  await assert.rejects(projects.gitea.ctl('stack', 'deploy', 'gitea'), /could not pull/);
  await visit('/');
  await card('gitea')
    .getByText(/^(Failed|Rolled back)$/)
    .waitFor();
  await card('gitea').getByText('Ready').waitFor();
  await look('failed deployment');
  await visit('/stacks/gitea/deployments');
  await deployment(2)
    .getByText(/could not pull \S+:typo/)
    .waitFor();
});

test('Redeploy replaces all containers, also with host access, and shows its log while it runs', async () => {
  const cases = [
    { name: 'gitea', number: 3, line: 'Starting Gitea' },
    { name: 'node-red', number: 2, line: 'Welcome to Node-RED' },
    { name: 'miniflux', number: 2, line: 'Starting HTTP server' },
  ] as const;
  for (const { line, name, number } of cases) {
    const previous = await containersOf(name);
    await visit(`/stacks/${name}`);
    await fillIn(page, 'Redeploy', {});
    if (name === 'gitea') await look('redeploy');
    await submit(page, 'Redeploy');
    await deployment(number).getByRole('log').getByText(line).first().waitFor();
    await deployment(number).getByText('Succeeded', { exact: true }).waitFor();
    await deployment(number)
      .getByText(/took \d+/)
      .waitFor();
    if (name === 'gitea') await look('deployment log');

    await serves(name);
    const current = await containersOf(name);
    assert.equal(current.length, previous.length);
    assert.deepEqual(new Set(current).intersection(new Set(previous)), new Set());
  }
});

test('a redeployment that pulls changes nothing without a newer image, and the command redeploys too', async () => {
  const previous = await containersOf('gitea');
  await visit('/stacks/gitea');
  await fillIn(page, 'Redeploy', {});
  await page.getByLabel('Pull newer images').check();
  await submit(page, 'Redeploy', 'No tag names a newer image');
  assert.deepEqual(await containersOf('gitea'), previous);

  await projects.gitea.ctl('stack', 'redeploy', 'gitea');
  assert.notDeepEqual(await containersOf('gitea'), previous);
  assert.equal(await statusOf('gitea'), '200');
});

test('an app counts as saved once all its services are, and its page lists only its own data', async () => {
  const input = `${s3Keys.access_key_id}\n${s3Keys.secret_access_key}\n`;
  await stage.server.must(`photoncloud-ctl backup target add far https://${s3Host}/backups`, { input });
  await visit('/');
  await step('Backup target is done').waitFor();
  for (const name of names) await card(name).getByText('Saved').waitFor();

  await visit('/stacks/wordpress/data');
  for (const volume of ['wordpress_db', 'wordpress_html']) await region('Volumes').getByText(volume).waitFor();
  for (const name of ['wordpress-db', 'wordpress-web'])
    await region('Backups').getByRole('row', { name }).getByRole('button', { name: 'Restore', exact: true }).waitFor();
  assert.doesNotMatch(await page.getByRole('main').innerText(), /gitea|miniflux/);
  await look('data');
});

test("an app's page shows its domain with its certificate, and counts its requests and errors", async () => {
  await visit('/stacks/wordpress');
  await region('Domains').getByRole('listitem', { name: 'blog.example.org' }).getByText('Certificate valid').waitFor();
  await page.getByRole('img', { name: /^Requests\. Total [1-9]/ }).waitFor();
  await page.getByRole('img', { name: /^Errors\. Total [1-9]/ }).waitFor();
  await look('app');
  await updateScreenshot(page, 'app');
  await checkFitsPhone(page);
  await page.setViewportSize({ width: 1280, height: 800 });
});

test('only the current recovery key completes its step, and it is in no request', async () => {
  const recipient = await identityToRecipient(recoveryKey);
  await waitFor('the controller to use the key', async () =>
    (await stage.server.must('photoncloud-ctl get controllers -o json')).includes(recipient),
  );
  const otherKey = await generateX25519Identity();
  const bodies: string[] = [];
  page.on('request', (request) => bodies.push(request.postData() ?? ''));

  await visit('/');
  await step('Recovery key is left to do').click();
  await fillIn(page, 'Check the key', { 'Recovery key': otherKey });
  const dialog = page.getByRole('dialog');
  await dialog.getByRole('button', { name: 'Check the key' }).click();
  await dialog.getByText('is not the recovery key').waitFor();
  await look('recovery key');
  await dialog.getByLabel('Recovery key').fill(recoveryKey);
  await submit(page, 'Check the key', 'This is the current recovery key');
  assert.doesNotMatch(bodies.join(), /AGE-SECRET/i);
  await visit('/');
  await step('Recovery key is done').waitFor();

  const check = (input: string) => stage.server.must('photoncloud-ctl cluster check-recovery-key 2>&1', { input });
  assert.match(await check(recoveryKey), /is the current recovery key/);
  await assert.rejects(check(otherKey), /is not the recovery key/);
});

test('a viewer of one stack sees only that app, no steps and no actions', async () => {
  const create = 'photoncloud-ctl user token create --role viewer --stack miniflux --ttl 1d -o json';
  const { token } = JSON.parse(await stage.server.must(create)) as { token: string };
  const viewer = await chromium.open();
  await viewer.setExtraHTTPHeaders({ authorization: `Bearer ${token}` });
  await visit('/', viewer);
  await card('miniflux', viewer).getByText('Saved').waitFor();
  await viewer.getByRole('meter', { name: 'Memory of ' }).waitFor();
  assert.doesNotMatch(
    await viewer.getByRole('main').innerText(),
    /gitea|wordpress|node-red|Set up|could not be loaded/,
  );

  await visit('/stacks/miniflux', viewer);
  await viewer.getByRole('img', { name: /^Requests\. Total [1-9]/ }).waitFor();
  await region('Domains', viewer).getByText('Certificate valid').waitFor();
  assert.deepEqual(await viewer.getByRole('main').getByRole('button').allInnerTexts(), []);
  assert.equal(await viewer.getByRole('alert').count(), 0);
  await viewer.close();
});

test('the steps stay hidden until they are shown again, and the overview fits a phone', async () => {
  await visit('/');
  await region('Set up the cluster').getByRole('button', { name: 'Hide' }).click();
  await visit('/');
  await page.getByRole('meter', { name: 'CPU of ' }).waitFor();
  const show = region('Set up the cluster').getByRole('button', { name: 'Show' });
  await show.waitFor();
  assert.equal(await region('Set up the cluster').getByRole('link').count(), 0);
  await look('overview');
  await updateScreenshot(page, 'overview');
  await checkFitsPhone(page);
  await page.setViewportSize({ width: 1280, height: 800 });
  await show.click();
  await step('First app is done').waitFor();
});

test('a service outside of a stack has its rollout and its local backup on its card, and stops, starts and redeploys', async () => {
  const manifest = {
    kind: 'Service',
    name: 'single',
    protocol: 'http',
    ports: { http: 3000 },
    run: { image: 'gitea/gitea:1.25.4', volumes: [{ source: 'single', target: '/data' }] },
    backup: { target: 'near' },
  };
  await stage.server.must('mkdir /srv/backups; photoncloud-ctl backup target add near /srv/backups');
  await stage.server.must('photoncloud-ctl apply -f -', { input: JSON.stringify(manifest) });
  await visit('/');
  for (const text of ['Ready', 'Succeeded', 'Local only']) await card('single').getByText(text).waitFor();
  const container = async () =>
    (await stage.server.must('docker ps --quiet --filter label=photoncloud.service=single')).trim();

  await card('single').getByRole('link').click();
  await act(page, 'Stop');
  await hasState('Stopped');
  assert.equal(await container(), '');
  await look('single stopped');
  await act(page, 'Start');
  await hasState('Ready');

  const previous = await container();
  await act(page, 'Redeploy');
  await waitFor('another container', async () => !['', previous].includes(await container()));
});

test('a failed run of a cron job does not show its app as failed, and a database server has no Redeploy', async () => {
  const report = { image: 'postgres:17', entrypoint: ['false'], 'x-photoncloud': { schedule: { cron: '0 3 1 1 *' } } };
  const { miniflux } = projects;
  await stage.server.write(`${miniflux.projectDir}/report.yaml`, JSON.stringify({ services: { report } }));
  await miniflux.ctl('stack', 'deploy', 'miniflux', '-f', 'compose.yaml', '-f', 'report.yaml');
  await assert.rejects(miniflux.ctl('job', 'run', 'miniflux-report'), /failed/);
  await miniflux.ctl('db', 'create', 'postgres:17', 'main', '--stack', 'data');
  await visit('/');
  await card('miniflux').getByText('Job failed').waitFor();
  await look('problems');

  await visit('/stacks/data');
  await page.getByRole('button', { name: 'Stop' }).waitFor();
  assert.equal(await page.getByRole('button', { name: 'Redeploy' }).count(), 0);
});

for (const address of process.env['PAGES']?.match(/\S+/g) ?? []) {
  void test(`the page ${address} is accessible`, async () => {
    const [path = '', button] = address.split('#');
    await visit(path);
    await page.locator('h1').waitFor();
    if (button) await fillIn(page, decodeURIComponent(button), {});
    await look(address);
  });
}
