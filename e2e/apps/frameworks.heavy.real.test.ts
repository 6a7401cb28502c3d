// Projects without a compose file go to HTTPS by one command or one form: five repositories as their frameworks'
// generators write them, a directory, a Dockerfile and an image.
import assert from 'node:assert/strict';
import { mkdtempDisposable, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { after, afterEach, before, type TestContext, test } from 'node:test';
import { checkAccessible, startBrowser } from '#testing/browser.ts';
import { waitFor } from '#testing/scratch.ts';
import { extract } from './browser.ts';
import { baseDomain, type FrameworkStage, type frameworks, startFrameworkStage } from './frameworks/stage.ts';
import { userOf } from './frameworks/user.ts';

let stage: FrameworkStage;
const { ctl, openSite, visitorOf, writeDirectory } = userOf(() => stage);

before(async () => {
  stage = await startFrameworkStage();
  await ctl(['domain', 'base', 'set', baseDomain]);
});
afterEach((t) => stage?.cluster.explainFailure(t));
after(() => stage?.stop());

async function connect(name: (typeof frameworks)[number]): Promise<string> {
  const command = ['stack', 'deploy', name, '--from', stage.repositories[name].https, '--token-file', '-'];
  const output = await ctl(command, { input: stage.token });
  assert.ok(output.includes(`${name} is at https://${name}.${baseDomain}\n`));
  assert.doesNotMatch(output, /compose\.yaml/);
  return openSite(name);
}

/** Logs in to the dashboard. `openForm` takes the source of a deployment. */
async function openDashboard(t: TestContext) {
  const { ip } = stage.cluster.first;
  const browser = await startBrowser({ host: ip, address: ip });
  t.after(() => browser.close());
  const page = await browser.open(extract(await ctl(['cluster', 'dashboard', '-o', 'json']), /"url": "(.*)"/));
  const openForm = (from: string) => page.goto(new URL(`/deploy?from=${from}`, page.url()).href);
  const submit = async (): Promise<void> => {
    await checkAccessible(page);
    await page.getByRole('button', { name: 'Deploy', exact: true }).click();
    await page.getByRole('dialog').getByRole('button', { name: 'Deploy', exact: true }).click();
  };
  return { faults: browser.faults, openForm, page, submit };
}

test('plain HTML is served, and a later push without its dotfiles, compose files and symlinks that leave it', async () => {
  assert.match(await connect('html'), /Plain HTML/);

  const served = { 'about.html': 'about', 'docs/index.html': 'docs', '.well-known/security.txt': 'contact' };
  const hidden = {
    '.env': 'A=1',
    'docs/.htpasswd': 'ada',
    '.well-known/.key': 'key',
    'docs/docker-compose.yml': 'x',
    'mail.php': '<?php',
  };
  const links = { passwd: { symlink: '/etc/passwd' }, up: { symlink: '../etc' }, env: { symlink: '.env' } };
  const changes = { ...served, ...hidden, ...links, alias: { symlink: 'about.html' }, '404.html': 'not here' };
  await stage.repositories.html.push('Add pages', changes);
  const visitor = visitorOf('html');
  await waitFor('the new commit', async () => (await visitor.request('/about')).body === 'about');
  await ctl(['rollout', 'status', 'html-app', '--wait']);

  for (const [path, text] of Object.entries({ ...served, alias: 'about', docs: 'docs' }))
    assert.equal(await visitor.open(`/${path}`), text);
  for (const path of [...Object.keys(hidden), 'passwd', 'up/passwd', 'env', '.git/HEAD', 'compose.yaml', 'unknown'])
    assert.deepEqual(await visitor.request(`/${path}`), { status: '404', body: 'not here' }, path);
});

test('an image gets the port that it exposes, and a name that no registry has writes nothing', async () => {
  await ctl(['stack', 'deploy', 'image', '--image', 'caddy:2-alpine']);
  assert.match(await openSite('image'), /Caddy works/);

  assert.match(await ctl(['stack', 'deploy', 'typo', '--image', 'cady:2'], { code: 1 }), /could not read the image/);
  assert.doesNotMatch(await ctl(['stack', 'list']), /typo/);
});

test('a directory with a Dockerfile is built in the cluster, and gets the port of its base image', async () => {
  const directory = '/root/own';
  await writeDirectory(directory, {
    Dockerfile: 'FROM caddy:2-alpine\nCOPY . /usr/share/caddy\n',
    '.dockerignore': 'secret.txt\n',
    'index.html': 'my own',
    'secret.txt': 'secret',
  });
  const output = await ctl(['stack', 'deploy', 'own', '--host', 'own.example.org'], { directory });
  assert.match(output, /COPY \. \/usr\/share\/caddy.*^own is at https:\/\/own\.example\.org$/ms);

  const visitor = stage.visitor('own.example.org');
  await waitFor('the page', async () => (await visitor.request('/')).body === 'my own');
  assert.equal((await visitor.request('/secret.txt')).status, '404');
});

test("if the directory's image is lost, a problem names the command that builds it again", async () => {
  const server = stage.cluster.first;
  const image = extract(await ctl(['get', 'service', 'own-app', '-o', 'json']), /"image": "(sha256:\w+)"/);
  await ctl(['stack', 'stop', 'own', '--wait']);
  await server.must(`docker rmi --force ${image}`);
  await ctl(['stack', 'start', 'own']);

  const advice = /no running node has its image.*?photoncloud-ctl (stack deploy own[\w -]*)/s;
  const command = await waitFor('the problem', async () => {
    const { stdout } = await server.run('photoncloud-ctl problems');
    return advice.exec(stdout)?.[1];
  });
  await ctl(command.split(' '), { directory: '/root/own' });
  const visitor = stage.visitor('own.example.org');
  await waitFor('the page', async () => (await visitor.request('/')).body === 'my own');
});

test('a directory in another language is refused before anything is written', async () => {
  const directory = '/root/other';
  await writeDirectory(directory, { 'go.mod': 'module other', 'index.html': 'a template' });
  assert.match(await ctl(['stack', 'deploy', 'other'], { directory, code: 2 }), /a Go project.*needs a Dockerfile/);
});

test('in the dashboard, one form deploys a directory, and one an image', async (t) => {
  const { faults, openForm, page, submit } = await openDashboard(t);
  const deploy = async (stack: string): Promise<string> => {
    await page.getByLabel('Stack', { exact: true }).fill(stack);
    await submit();
    await page.getByRole('status').getByText('Ready', { exact: true }).waitFor();
    await page.getByRole('link', { name: `${stack}.${baseDomain}` }).waitFor();
    return openSite(stack);
  };

  await using site = await mkdtempDisposable(join(tmpdir(), 'site-'));
  const files = {
    'index.html': 'Plain HTML',
    '.gitignore': 'notes.txt',
    'notes.txt': 'private',
    '.dockerignore': '*.iso',
  };
  for (const [name, text] of Object.entries(files)) await writeFile(join(site.path, name), text);
  // More than the form may send.
  await writeFile(join(site.path, 'disk.iso'), Buffer.alloc(6 * 2 ** 20));
  await openForm('directory');
  await page.getByLabel('Directory', { exact: true }).setInputFiles(site.path);
  assert.match(await deploy('uploaded'), /Plain HTML/);
  assert.equal((await visitorOf('uploaded').request('/notes.txt')).status, '404');

  await openForm('image');
  await page.getByLabel('Image', { exact: true }).fill('caddy:2-alpine');
  assert.match(await deploy('pulled'), /Caddy works/);
  assert.deepEqual(faults, []);
});

test('Express is deployed by the form for a repository, takes its port from a variable, and exports its compose file', async (t) => {
  const { faults, openForm, page, submit } = await openDashboard(t);
  await openForm('repository');
  await page.getByLabel('Repository', { exact: true }).fill(stage.repositories.express.https);
  await page.getByLabel('Token', { exact: true }).fill(stage.token);
  await submit();
  await page.getByRole('link', { name: 'Follow the deployment' }).click();
  await page
    .getByRole('link', { name: `express.${baseDomain}` })
    .first()
    .waitFor();
  await ctl(['rollout', 'status', 'express-app', '--wait']);
  assert.match(await openSite('express'), /Welcome to Express/);
  assert.deepEqual(faults, []);

  await ctl(['env', 'set', 'express', 'PORT'], { input: '4000' });
  assert.match(await ctl(['get', 'service', 'express-app', '-o', 'json']), /"http": 4000/);
  assert.match(await openSite('express'), /Welcome to Express/);

  await ctl(['stack', 'export', 'express', '/root/express']);
  assert.match(await stage.cluster.first.must('cat /root/express/compose.yaml'), /FROM node:26 AS build/);
});

test('Django serves its page and its styles, and accepts a form over HTTPS with its migrated database', async () => {
  assert.match(await connect('django'), /The install worked successfully/);

  const visitor = visitorOf('django');
  const login = await visitor.open('/admin/login/');
  assert.match(await visitor.open(extract(login, /href="([^"]+base\.css)"/)), /DJANGO Admin styles/);
  const token = extract(login, /name="csrfmiddlewaretoken" value="(\w+)"/);
  const form = `csrfmiddlewaretoken=${token}&username=ada&password=wrong`;
  const page = await visitor.open('/admin/login/', '--data', form, '--header', `Origin: ${visitor.origin}`);
  assert.match(page, /Please enter the correct username and password/);
  assert.match(await ctl(['get', 'service', 'django-app', '-o', 'json']), /"image_volumes"/);
});

test('Vite is built, and its routes lead to its page', async () => {
  const page = await connect('vite');
  const visitor = visitorOf('vite');
  assert.match(await visitor.open(extract(page, /src="(\/assets\/[\w-]+\.js)"/)), /useState/);
  assert.equal(await visitor.open('/a/route'), page);
  for (const path of ['/package.json', '/assets/old.js']) assert.equal((await visitor.request(path)).status, '404');
});

test('Next.js is built, and serves its page and its styles', async () => {
  const page = await connect('next');
  assert.match(page, /Create Next App/);
  assert.match(await visitorOf('next').open(extract(page, /href="(\/_next\/static\/[^"]+\.css)/)), /antialiased/);
});
