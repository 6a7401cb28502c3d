// The dashboard in Chromium, on a cluster with containers and two controllers. With UPDATE=1 it writes the screenshots
// in docs/images/.
import assert from 'node:assert/strict';
import { after, afterEach, before, test } from 'node:test';
import type { Locator, Page } from 'playwright-core';
import { type Browser, checkAccessible, checkFitsPhone, startBrowser, updateScreenshot } from '#testing/browser.ts';
import { type Cluster, type ControllerHandle, leads } from '#testing/cluster.ts';
import { benchImage, ensureBenchImage } from '#testing/images.ts';
import { type DockerEngineHandle, ensureDocker } from '#testing/dockerd.ts';
import { apply, eventually, type Manifest, nodesOf, readRecord, rollOut, startScene } from '#e2e/scenarios/support.ts';
import { docker } from '#testing/docker-cli.ts';
import type { Service } from '#model/core/generated.ts';

let engine: DockerEngineHandle;
let cluster: Cluster;
let browser: Browser;
let page: Page;
/** The leader, which also serves the page. */
let serving: ControllerHandle;

const markup = '<img src=x onerror=alert(1)>';
const serve = 'exec /busybox httpd -f -p 8080 -h /www';
const images = ['web:2.4', 'api:1.8', 'api:1.9', 'db:16', 'cache:7', 'reports:3'].map(
  (name) => `localhost/shop/${name}`,
);
const composeFile = `
x-app: &app { expose: [8080], stop_grace_period: 1s, restart: always }
services:
  web: { <<: *app, image: localhost/shop/web:2.4, depends_on: [api], command: [/busybox, sh, -c, 'echo started; echo "GET /${markup}"; ${serve}'] }
  api: { <<: *app, image: localhost/shop/api:1.8, depends_on: [db, cache], deploy: { replicas: 2 } }
  db: { <<: *app, image: localhost/shop/db:16 }
  cache: { <<: *app, image: localhost/shop/cache:7 }
`;

before(async () => {
  engine = await ensureDocker();
  await ensureBenchImage(engine);
  for (const image of images) await docker(engine, 'tag', benchImage, image);
  ({ cluster } = await startScene(engine, {
    name: 'demo',
    nodes: 2,
    controllers: 2,
    firstHost: 101,
    environment: 'prod',
    caddy: false,
  }));
  await apply(
    cluster,
    { kind: 'ClusterMeta', ...(await readRecord(cluster, 'meta')), mesh_access: 'deny' },
    ...nodesOf(cluster, (node) => ({ ...node, roles: ['worker'] })),
  );
  serving = await eventually(cluster, 'a leader', async () => {
    for (const controller of cluster.controllers) if (await leads(cluster, controller)) return controller;
    return undefined;
  });
  browser = await startBrowser();
});

afterEach(() => assert.deepEqual(browser.faults, []));

after(async () => {
  await browser?.close();
  await cluster?.stop();
  await engine?.stop();
});

const region = (name: string) => page.getByRole('region', { name, exact: true });
const link = (name: string) => page.getByRole('link', { name, exact: true }).first();
const rolloutShows = (text: string) => region('Rollout').getByText(text, { exact: true }).waitFor();
/** For a page that changes meanwhile: its element could move between the press of a mouse button and the release. */
const select = (element: Locator) => element.dispatchEvent('click');
const visit = (path: string) => page.goto(serving.apiUrl + path);
const stored = async (name: string) => (await readRecord<Service>(cluster, `services/${name}`)) as Service;

async function changed(name: string, fields: Manifest, run: Manifest = {}): Promise<Manifest> {
  const service = await stored(name);
  return { ...service, ...fields, run: { ...service.run, ...run } };
}

async function confirm(label: string): Promise<void> {
  await page.getByRole('dialog').getByRole('button', { name: label, exact: true }).click();
  await page.getByRole('dialog').waitFor({ state: 'detached' });
}

test('a link logs in once and replaces a session only on request, and without a session every address shows the login', async () => {
  const { url } = await cluster.ctlJson<{ url: string }>(['dashboard']);
  const address = `${serving.apiUrl}/login${new URL(url).hash}`;
  page = await browser.open(address);
  await page.getByText('No apps yet').waitFor();
  assert.equal(page.url(), `${serving.apiUrl}/`);
  await checkAccessible(page);
  await visit(`/login${new URL((await cluster.ctlJson<{ url: string }>(['dashboard'])).url).hash}`);
  await page.getByRole('button', { name: 'Use the link' }).click();
  await page.getByText('No apps yet').waitFor();

  const other = await browser.open();
  await other.goto(address);
  await other.getByRole('alert').waitFor();
  await checkAccessible(other);
  await other.goto(`${serving.apiUrl}/services/web`);
  await other.getByRole('heading', { name: 'Log in' }).waitFor();
  await other.close();
});

test('a compose file is deployed after its difference is confirmed, and its stack shows the calls', async () => {
  await link('Deploy an app').click();
  await link('From a file').click();
  await page.getByLabel('Compose file', { exact: true }).waitFor();
  await page.getByLabel('Stack').first().fill('shop');
  await page.getByLabel('Compose file').fill(composeFile);
  await page.getByRole('button', { name: 'Deploy', exact: true }).click();
  await page.getByRole('dialog').locator('strong:text-is("api")').waitFor();
  assert.equal(await stored('shop-api'), undefined);
  await confirm('Deploy');
  await visit('/stacks/shop');
  await page.locator('.page-head').getByText('Ready', { exact: true }).waitFor();
  await select(link('Calls'));
  await page.getByRole('group', { name: 'Map of calls' }).getByRole('link', { name: 'cache' }).waitFor();
  await page.getByRole('row', { name: 'shop-web → shop-api' }).waitFor();
});

test('a refused call is shown, and its button allows it', async () => {
  const run = { image: 'localhost/shop/reports:3', stop_timeout_s: 1 };
  await rollOut(cluster, {
    name: 'stats-reports',
    stack: 'stats',
    protocol: 'http',
    ports: { http: 8080 },
    run,
    health: { type: 'none' },
    after: ['shop-db'],
  });
  const call = page.getByRole('row', { name: 'stats-reports → shop-db' });
  await call.getByText('Refused', { exact: true }).waitFor();
  await checkAccessible(page);
  await updateScreenshot(page, 'stack');
  await call.getByRole('button', { name: 'Allow' }).click();
  await page.getByRole('dialog').getByText('policy/allow-stats-reports-to-shop-db', { exact: true }).waitFor();
  await confirm('Allow');
  await call.getByText(/Mutual TLS|Within one node/).waitFor();
});

test('markup in logs, labels and addresses stays text, and a search finds a line', async () => {
  await visit('/services/shop-web/logs');
  const logs = page.getByRole('log');
  await logs.getByText('started').first().waitFor();
  await page.getByLabel('Search the logs').fill('<img');
  await logs.locator('mark').first().waitFor();
  await logs.getByText('started').first().waitFor({ state: 'detached' });
  await logs.getByText(`GET /${markup}`).first().waitFor();
  await checkAccessible(page);
  await apply(cluster, await changed('shop-web', {}, { labels: { note: markup } }));
  await select(link('Revisions'));
  await page.getByRole('list', { name: 'Revisions' }).getByText(markup).waitFor();
  await visit(`/stacks/${encodeURIComponent(markup)}`);
  await page.getByRole('heading', { name: '<img src' }).waitFor();
  assert.equal(await page.locator('img').count(), 0);
});

test('the page follows a rolling update, and says so while its controller is dead', async () => {
  await visit('/services/shop-api');
  await rolloutShows('Complete');
  // The first new instance counts as ready only after the test has ended this wait.
  await apply(
    cluster,
    await changed('shop-api', { update: { min_ready_s: 3000, deadline_s: 3600 } }, { image: 'localhost/shop/api:1.9' }),
  );
  await rolloutShows('1 of 2 ready');
  await rolloutShows('Progressing');
  await checkAccessible(page);

  await serving.kill();
  await page.getByText('No connection to the controller').waitFor();
  await rollOut(cluster, await changed('shop-api', { update: { min_ready_s: 0, auto_rollback: false } }));
  await rolloutShows('Progressing');
  serving.start();
  await rolloutShows('Complete');
  await page.getByText('No connection to the controller').waitFor({ state: 'detached' });
});

test('the overview leads to the cause of a failure and its last output, and a rollback ends it', async () => {
  await link('Overview').click();
  const lastLine = 'error: column "discount" does not exist; run the migration first';
  const command = ['/busybox', 'sh', '-c', `echo connected to db:5432; echo '${lastLine}'; exit 1`];
  await apply(cluster, await changed('shop-api', {}, { command }));
  await region('Problems').getByText(lastLine).first().waitFor();
  await region('Apps')
    .getByText(/Update blocked|Not ready/)
    .first()
    .waitFor();
  await checkAccessible(page);
  await select(region('Problems').getByRole('link', { name: 'shop-api' }).first());
  await region('Why').getByRole('group', { name: 'Last output' }).getByText(lastLine).waitFor();
  const rollBack = region('Why').getByRole('button', { name: 'Roll back' });
  await rollBack.waitFor();
  await checkAccessible(page);
  await page.emulateMedia({ colorScheme: 'dark' });
  await checkAccessible(page);
  await updateScreenshot(page, 'service');
  await page.emulateMedia({ colorScheme: 'light' });

  await select(link('Open its logs'));
  await page.getByRole('log').getByText(lastLine).first().waitFor();
  await select(rollBack);
  await page.getByRole('dialog').getByText('photoncloud-ctl rollout undo shop-api --to 2').waitFor();
  await page.getByRole('dialog').locator('del').getByText('run the migration first').waitFor();
  await checkAccessible(page);
  assert.deepEqual((await stored('shop-api')).run?.command, command);
  await confirm('Roll back');
  await page.locator('.page-head').getByText('Ready', { exact: true }).waitFor();
  await region('Why').waitFor({ state: 'detached' });
});

test('a rollback to a revision with host access asks for the grant', async () => {
  const plain = await changed('stats-reports', {});
  await apply(cluster, await changed('stats-reports', {}, { pid: 'host' }));
  await visit('/services/stats-reports/revisions');
  const granted = page.getByRole('listitem').filter({ hasText: 'Revision 2' });
  await granted.waitFor();
  await apply(cluster, plain);
  // The grant stays if an instance of that revision had started.
  await cluster.ctl(['cluster', 'grant', 'revoke', 'stats-reports', '--yes']);
  await select(granted.getByRole('button', { name: 'Roll back' }));
  await page.getByLabel('Grant this host access').check();
  await checkAccessible(page);
  assert.equal((await stored('stats-reports')).run?.pid, undefined);
  await confirm('Roll back');
  assert.equal((await stored('stats-reports')).run?.pid, 'host');
});

test('a deployer of one stack is offered only its actions, and a viewer none', async () => {
  for (const [role, state] of [
    ['deployer', 'visible'],
    ['viewer', 'detached'],
  ] as const) {
    const { token } = await cluster.ctlJson<{ token: string }>([
      'token',
      'create',
      '--role',
      role,
      '--stack',
      'shop',
      '--ttl',
      '1d',
    ]);
    const other = await browser.open();
    await other.setExtraHTTPHeaders({ authorization: `Bearer ${token}` });
    await other.goto(serving.apiUrl);
    const apps = other.getByRole('region', { name: 'Apps' }).getByRole('link');
    await apps.first().waitFor();
    assert.deepEqual(await apps.allInnerTexts(), ['shop']);
    await select(apps);
    const answered = other.waitForResponse(
      (response) => response.request().postData()?.includes('scaleServices') === true,
    );
    await select(other.getByRole('table', { name: 'services' }).getByRole('link', { name: 'shop-db' }));
    await (await answered).finished();
    await select(other.getByRole('link', { name: 'Revisions' }));
    await other.getByRole('list', { name: 'Revisions' }).waitFor();
    await other.getByRole('button', { name: 'Scale' }).waitFor({ state });
    await other.close();
  }
});

test('the overview, a stack and a service fit a phone, and the keyboard scales a service', async () => {
  for (const path of ['/', '/stacks/shop', '/services/shop-cache']) {
    await visit(path);
    await page.getByRole('table').or(region('Apps').getByRole('list')).first().waitFor();
    await checkFitsPhone(page);
  }
  await page.getByRole('button', { name: 'Scale' }).press('Enter');
  await page.getByRole('dialog').waitFor();
  await page.keyboard.press('ArrowDown');
  await page.getByRole('dialog').getByText('photoncloud-ctl scale shop-cache=0').waitFor();
  await page.keyboard.press('Enter');
  await page.getByRole('dialog').waitFor({ state: 'detached' });
  assert.equal((await stored('shop-cache')).replicas, 0);
});

test('a pasted manifest is applied, and a service and a stack are deleted after their confirmation', async () => {
  await visit('/deploy?from=file');
  await page
    .getByLabel('Compose file')
    .fill(
      `kind: Service\nname: hello\nreplicas: 0\nprotocol: http\nports: { http: 8080 }\nrun: { image: ${benchImage} }`,
    );
  await page.getByRole('button', { name: 'Apply' }).click();
  await page.getByRole('dialog').getByText('service/hello', { exact: true }).waitFor();
  await confirm('Apply');
  for (const [path, name] of [
    ['/services/hello', 'hello'],
    ['/stacks/stats', 'stats-reports'],
  ] as const) {
    await visit(path);
    await select(page.getByRole('button', { name: 'Delete' }));
    await page.getByRole('dialog').getByText(`service/${name}`, { exact: true }).waitFor();
    assert.ok(await stored(name));
    await confirm('Delete');
    assert.equal(await stored(name), undefined);
  }
});
