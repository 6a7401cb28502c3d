// A team works only in the dashboard: from the invitation that `install` prints, to the cause of a crash before a
// reboot.
// The tests continue one story. The app is judged by what its domain serves.
import assert from 'node:assert/strict';
import { after, afterEach, before, test } from 'node:test';
import type { Page, Response } from 'playwright-core';
import { mediaTypes, operationPath, sessionKeyHeader } from '#api/user-protocol.ts';
import { type Browser, checkAccessible, startBrowser } from '#testing/browser.ts';
import { act, fillIn } from '#testing/forms.ts';
import { type GitServer, startGitServer } from '#testing/git-server.ts';
import { waitFor } from '#testing/scratch.ts';
import { call } from '#e2e/scenarios/support.ts';
import { type InstalledCluster, installCluster } from '#e2e/machines/cluster.ts';
import { postgres } from '#e2e/machines/databases.ts';
import { addDatabaseImages, busyboxImage } from '#e2e/machines/images.ts';

let cluster: InstalledCluster;
let git: GitServer;
let browser: Browser;
let admin: Page;
/** The instance that crashed, and the times between which it did. */
let crash: { instance: string; fromMs: number; untilMs: number };

const domain = 'team.internal';
const cause = 'the app exited with code 3';
const complaint = 'cannot start: the theme "purple" does not exist';

/** `/` has the theme. `/cgi-bin/notes` lists the notes in the database, after it has added its query string as one. */
const program = `echo "loading the theme $THEME"
case $THEME in light | dark) ;; *) echo "cannot start: the theme \\"$THEME\\" does not exist" >&2; exit 3 ;; esac
mkdir -p /tmp/www/cgi-bin; cd /tmp/www
printf %s "$THEME" >index.html
cat >cgi-bin/notes <<'END'
#!/bin/sh
printf 'Content-Type: text/plain\\r\\n\\r\\n'
[ -n "$DATABASE_URL" ] || exec echo no database
echo notes:
psql "$DATABASE_URL" -Atq -c 'SET client_min_messages = error' -c 'CREATE TABLE IF NOT EXISTS notes (note text)' \\
  -c "INSERT INTO notes SELECT '$QUERY_STRING' WHERE '$QUERY_STRING' <> ''" -c 'TABLE notes' 2>&1
END
chmod +x cgi-bin/notes
exec httpd -f -p 8080
`;

const catalog = {
  'blueprints/notes/meta.json': JSON.stringify({ version: '1.0', description: 'Keeps short texts', logo: 'logo.svg' }),
  'blueprints/notes/logo.svg': '<svg xmlns="http://www.w3.org/2000/svg" viewBox="0 0 8 8"><circle r="8"/></svg>',
  'blueprints/notes/docker-compose.yml': `services:
  web:
    image: ${postgres(15)}
    init: true
    entrypoint: [sh, /app/start.sh]
    restart: unless-stopped
    expose: [8080]
    volumes: ['../files/app:/app:ro']
    environment: { THEME: light }
`,
  'blueprints/notes/template.toml': `[variables]
main_domain = "\${domain}"

[config]
domains = [{ serviceName = "web", port = 8080, host = "\${main_domain}" }]
mounts = [{ filePath = "app/start.sh", content = ${JSON.stringify(program)} }]
`,
};

before(async () => {
  cluster = await installCluster({ name: 'team', machines: [{ roles: 'ingress' }], hasTerminal: true });
  // These two replace the internet: a registry with the image, and a git host with a trusted certificate.
  await addDatabaseImages([cluster.first], ['postgres']);
  git = await startGitServer(cluster.net.gateway);
  await cluster.first.must('mkdir -p /etc/ssl/certs; cat >>/etc/ssl/certs/ca-certificates.crt', { input: git.caPem });
  await git.push('public', catalog);
  browser = await startBrowser({ host: cluster.first.ip, address: cluster.first.ip });
});

afterEach(async (t) => {
  await cluster?.explainFailure(t);
  assert.deepEqual(browser.faults.splice(0), []);
});

after(async () => {
  await browser?.close();
  await git?.stop();
  await cluster?.stop();
});

const button = (page: Page, name: string) => page.getByRole('button', { name, exact: true });
const field = (page: Page, name: string) => page.getByLabel(name, { exact: true });
const region = (page: Page, name: string) => page.getByRole('region', { name, exact: true });
const chart = (name: RegExp) => admin.getByRole('img', { name });
const openTab = (name: string) => admin.getByRole('navigation', { name: 'Views' }).getByRole('link', { name }).click();
const visit = (page: Page, path: string) => page.goto(new URL(path, page.url()).href);
const get = async (path: string, host = domain): Promise<string> =>
  (await call({ host: cluster.first.ip, port: 80 }, host, path)).body;

/** Follows the first link of each name. */
async function follow(page: Page, ...names: string[]): Promise<void> {
  for (const name of names) await page.getByRole('link', { name, exact: true }).first().click();
}

async function serves(path: string, body: string): Promise<void> {
  await waitFor(`${domain}${path}`, async () => {
    assert.equal(await get(path), body);
    return true;
  });
}

/** Opens an invitation in a browser without a session, and sets a password. */
async function accept(link: string, name: string): Promise<Page> {
  const page = await browser.open();
  await page.goto(link);
  await page.getByText(`You are invited as ${name}.`).waitFor();
  for (const label of ['New password', 'Repeat the password']) await field(page, label).fill('a harbour full of boats');
  await checkAccessible(page);
  await button(page, 'Save the password').click();
  await page.getByRole('heading', { name: 'Overview' }).waitFor();
  return page;
}

async function invite(fields: { Name: string; Role: string; Stack?: string }): Promise<Page> {
  await follow(admin, 'Users');
  return accept(await act(admin, 'Invite a user', fields, /\/invitation#/), fields.Name);
}

/** Calls an operation with the session of a page. */
function callAs(page: Page, operation: string, input: object): Promise<{ status: number; text: string }> {
  const headers = { 'content-type': 'application/json', accept: `${mediaTypes.lines}, application/json` };
  return page.evaluate(`(async () => {
    const headers = { ...${JSON.stringify(headers)}, '${sessionKeyHeader}': localStorage.getItem('${sessionKeyHeader}') };
    const response = await fetch('${operationPath(operation)}', { method: 'POST', headers, body: JSON.stringify(${JSON.stringify(input)}) });
    return { status: response.status, text: await response.text() };
  })()`);
}

/** Tries to change the app, and to read its secrets. Fails unless each call has this status. */
async function checkRefused(page: Page, status: number): Promise<void> {
  for (const [operation, input] of Object.entries({
    changeService: { service: 'notes-web', variables: { THEME: 'light' } },
    rollbackStack: { stack: 'notes', to: 1, restoreAllEnv: true },
    stackVariables: { stack: 'notes' },
    deleteStack: { stack: 'notes', confirm: true },
  })) {
    const response = await callAs(page, operation, input);
    assert.equal(response.status, status, `${operation}: ${response.text}`);
  }
  assert.equal((await callAs(page, 'inviteUser', { name: 'mallory', roles: [{ role: 'admin' }] })).status, 403);
}

/** Returns whether the logs and the events of the app give a user the output of its crash. */
async function readsCrash(page: Page): Promise<boolean[]> {
  const logs = await callAs(page, 'readLogs', { subjects: ['service/notes-web'], since: '1h' });
  const events = await callAs(page, 'listEvents', { subject: 'service/notes-web', since: '1h' });
  return [logs, events].map(({ text }) => text.includes('purple'));
}

/** Waits for the response to the page's next call of an operation whose input has this key or value. */
function responseOf(page: Page, operation: string, word: string): Promise<Response> {
  return page.waitForResponse(
    (response) =>
      response.url().endsWith(operationPath(operation)) &&
      response.request().postData()?.includes(`"${word}"`) === true,
  );
}

/**
 * Fails if a page that shows `text` offers an action. A button appears only once the page has asked for its
 * `operation`.
 */
async function checkNotOffered(page: Page, path: string, text: string, operation: string): Promise<void> {
  const asked = responseOf(page, 'canI', operation);
  await visit(page, path);
  assert.partialDeepStrictEqual(await (await asked).json(), { allowed: false });
  await page.getByRole('main').getByText(text).first().waitFor();
  await checkAccessible(page);
  // Every user may end the own session.
  const actions = page.locator('main button[aria-haspopup]').filter({ hasNotText: /^End$/ });
  assert.deepEqual(await actions.allInnerTexts(), [], path);
}

test('the invitation that install has printed logs the admin in, once', async () => {
  const link = /https:\S+\/invitation#\w+/.exec(cluster.installOutput)?.[0] ?? assert.fail(cluster.installOutput);
  admin = await accept(link, 'admin');
  await admin.getByText('No apps yet').waitFor();
  await checkAccessible(admin);
  const stranger = await browser.open();
  await stranger.goto(link);
  await stranger.getByRole('link', { name: 'Go to the login' }).waitFor();
  await stranger.close();
});

test('the admin adds a catalog and installs its app', async () => {
  await follow(admin, 'Deploy', 'From a catalog');
  await act(admin, 'Add a catalog', { Repository: git.httpsUrl('public') });
  await admin.getByRole('list', { name: 'apps' }).locator('canvas').waitFor();
  await follow(admin, 'notes');
  await field(admin, 'Host name').fill('notes.internal');
  await checkAccessible(admin);
  await act(admin, 'Install');
  await admin.getByRole('status').getByText('Ready', { exact: true }).waitFor();
  await admin.getByRole('link', { name: 'http://notes.internal', exact: true }).waitFor();
  assert.equal(await get('/', 'notes.internal'), 'light');
  await checkAccessible(admin);
});

test('the app gets a domain, which then serves it', async () => {
  assert.notEqual(await get('/'), 'light');
  await follow(admin, 'Open the stack', 'notes-web');
  await act(admin, 'Add a domain', { 'Host name': domain });
  await region(admin, 'Domains')
    .getByRole('link', { name: `http://${domain}`, exact: true })
    .waitFor();
  await serves('/', 'light');
  await checkAccessible(admin);
});

test('the app gets a database, and writes to it', async () => {
  assert.equal(await get('/cgi-bin/notes'), 'no database\n');
  await follow(admin, 'Databases');
  await act(admin, 'Create a database server', {
    Image: postgres(15),
    'CPU in millicores': '500',
    'Memory in MiB': '384',
  });
  await follow(admin, 'Overview', 'notes', 'notes-web');
  await act(admin, 'Create a database');
  await serves('/cgi-bin/notes', 'notes:\n');
  assert.equal(await get('/cgi-bin/notes?milk'), 'notes:\nmilk\n');
});

test('a changed environment variable reaches the app, which keeps its domain and its data', async () => {
  await openTab('Settings');
  await act(admin, 'Change', { Value: 'dark' });
  await serves('/', 'dark');
  assert.equal(await get('/cgi-bin/notes'), 'notes:\nmilk\n');
});

test('a wrong value takes the app down; its page says why, and a rollback repairs it', async () => {
  const fromMs = Date.now();
  await act(admin, 'Change', { Value: 'purple' });
  const why = region(admin, 'Why');
  await why.getByRole('group', { name: 'Last output' }).getByText(complaint).waitFor();
  const instance = (await why.getByText(/^Last output of /).innerText()).replace('Last output of ', '');
  await checkAccessible(admin);
  assert.match(await get('/'), /This site is temporarily unavailable/);
  // The last test needs both in the history. Controllers record problems in rounds, and would miss a short one.
  await openTab('Events');
  await region(admin, 'Past problems').getByText(cause).first().waitFor();
  await admin
    .getByText(/\d+ times, most recently: the app exited with code 3/)
    .first()
    .waitFor();

  await act(admin, 'Roll back');
  await visit(admin, '/stacks/notes/deployments');
  const deployment = (number: number) => admin.getByRole('listitem', { name: `Deployment ${number}` });
  assert.match(await deployment(5).innerText(), /notes-web:THEME.*by admin\b/s);
  await deployment(5)
    .getByText(/rolled back to deployment 4/)
    .waitFor();
  await serves('/', 'dark');
  assert.equal(await get('/cgi-bin/notes'), 'notes:\nmilk\n');
  crash = { instance, fromMs, untilMs: Date.now() };
  await follow(admin, 'notes-web');
  await admin.locator('.page-head').getByText('Ready', { exact: true }).waitFor();
  await why.waitFor({ state: 'detached' });
});

test('a viewer sees the app, is offered no change, and is refused by the API', async () => {
  const viewer = await invite({ Name: 'vera', Role: 'viewer' });
  await follow(viewer, 'notes', 'notes-web');
  await region(viewer, 'Domains')
    .getByRole('link', { name: `http://${domain}`, exact: true })
    .waitFor();
  await checkAccessible(viewer);
  await checkNotOffered(viewer, '/services/notes-web', 'DATABASE_URL', 'changeService');
  await checkNotOffered(viewer, '/services/notes-web/settings', 'THEME', 'changeService');
  await checkNotOffered(viewer, '/stacks/notes/deployments', 'rolled back to deployment 4', 'rollbackStack');
  await checkNotOffered(viewer, '/users', 'needs the role operator', 'inviteUser');
  await visit(viewer, '/stacks/notes/edit');
  await viewer.getByText('needs the role deployer').waitFor();
  await checkRefused(viewer, 403);
  assert.deepEqual(await readsCrash(viewer), [true, true]);
  await viewer.close();
});

test('a deployer of another stack deploys that one, and neither sees nor changes the app', async () => {
  const deployer = await invite({ Name: 'dora', Role: 'deployer', Stack: 'blog' });
  await follow(deployer, 'Deploy', 'From a file');
  const web = { image: busyboxImage, expose: [8080] };
  await field(deployer, 'Compose file').fill(JSON.stringify({ services: { web } }));
  await act(deployer, 'Deploy');
  await deployer.getByRole('status').getByText('Ready', { exact: true }).waitFor();
  await follow(deployer, 'Overview');
  await region(deployer, 'Apps').getByRole('link', { name: 'blog' }).waitFor();
  await region(deployer, 'Recent changes').getByText('by dora').waitFor();
  assert.doesNotMatch(await deployer.getByRole('main').innerText(), /notes|team\.internal/);
  await checkAccessible(deployer);
  await follow(deployer, 'blog', 'blog-web');
  await fillIn(deployer, 'Add a domain', { 'Host name': domain });
  await deployer.getByText(`the host name ${domain} is in use outside its stack`).waitFor();
  await visit(deployer, '/services/notes-web');
  await deployer.getByText('There is no valid service notes-web').waitFor();
  await visit(deployer, '/stacks/notes/deployments');
  await deployer.getByText('There is no stack notes').waitFor();
  await checkRefused(deployer, 404);
  assert.deepEqual(await readsCrash(deployer), [false, false]);
  assert.equal(
    (await callAs(deployer, 'changeService', { service: 'blog-web', domains: { [domain]: {} } })).status,
    403,
  );
  await deployer.close();
});

test('after a reboot, the admin finds when and why the app crashed, its last output and its usage', async () => {
  await follow(admin, 'Overview', 'notes', 'notes-web');
  await openTab('Usage');
  // A node records a minute when it is over.
  const memory = chart(/^Memory\. Peak [1-9]/);
  const restarts = chart(/^Restarts\. Total [1-9]/);
  await memory.waitFor();
  await restarts.waitFor();
  const rebootMs = Date.now();
  await cluster.first.reboot();
  await serves('/cgi-bin/notes', 'notes:\nmilk\n');
  assert.equal(await get('/'), 'dark');

  await visit(admin, '/');
  await region(admin, 'Recent changes').getByText('the machine has rebooted').waitFor();
  await follow(admin, 'notes', 'notes-web');
  await region(admin, 'Recent crashes').getByRole('link', { name: 'All events' }).click();
  const output = admin.getByRole('group', { name: `Last output of ${crash.instance}` });
  const event = region(admin, 'What happened').getByRole('listitem').filter({ has: output }).last();
  await event.getByText(cause).waitFor();
  await event.getByRole('group').getByText(complaint).waitFor();
  const atMs = Date.parse((await event.locator('time').getAttribute('datetime')) ?? '');
  assert.ok(atMs > crash.fromMs - 1000 && atMs < crash.untilMs, `${atMs} is outside of ${JSON.stringify(crash)}`);
  await region(admin, 'Past problems').getByText(cause).first().waitFor();
  await checkAccessible(admin);

  await event.getByRole('link', { name: 'Logs before this crash' }).click();
  for (const line of ['loading the theme purple', complaint])
    await admin.getByRole('log').getByText(line).first().waitFor();
  await checkAccessible(admin);

  await openTab('Usage');
  await field(admin, 'Time range').selectOption('custom');
  // The fields have whole minutes, so the range ends before the reboot.
  for (const [label, ms] of Object.entries({ From: rebootMs - 3_600_000, Until: rebootMs }))
    await field(admin, label).fill(new Date(ms).toLocaleString('sv').replace(' ', 'T').slice(0, 16));
  const answered = responseOf(admin, 'usageHistory', 'until');
  await button(admin, 'Show').click();
  await answered;
  await memory.getByTitle(`${crash.instance}: ${cause}`).first().waitFor({ state: 'attached' });
  await restarts.waitFor();
  await region(admin, 'Routes')
    .getByRole('row', { name: new RegExp(`^${domain}/ [1-9]`) })
    .waitFor();
  await checkAccessible(admin);
});
