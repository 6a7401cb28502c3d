import assert from 'node:assert/strict';
import { test } from 'node:test';
import type { VolumeArchive } from '#api/agent-protocol.ts';
import { sha256Hex } from '#model/core/digest.ts';
import { keyOf } from '#model/core/keys.ts';
import { timestamp } from '#model/core/time.ts';
import { readRecord } from '#ops/store/read.ts';
import { MemoryAgents } from '#ops/testing/agents.ts';
import { collect, opContext, putAs, settle } from '#ops/testing/context.ts';
import { noDirectories } from '#ops/testing/directories.ts';
import { MemoryGit, putBuilder } from '#ops/testing/git.ts';
import { connectStack } from './following.ts';
import { deployGenerated, type GeneratedInput } from './generated.ts';
import { deployCommit, readCommit } from './commit.ts';
import { openRepository } from './repository.ts';

const url = 'https://git.example/shop.git';

async function bed(imagePorts: number[]) {
  const git = new MemoryGit();
  const agents = new MemoryAgents({ n1: { git, imagePorts } });
  const context = { ...opContext(), directories: noDirectories, openAgents: agents.openAgents };
  const meta = { cluster_id: 'demo', environment: 'prod', created_at: '2026-12-01T00:00:00Z' };
  await putAs(context, keyOf('demo', 'cluster'), { ...meta, base_domain: 'apps.example.org' });
  await putBuilder(context, 'n1');

  const stackRecord = () => readRecord(context, 'stack', ['shop']);
  /** Deploys an image, and returns the domains that later deployments keep. */
  const deploy = async (input: Partial<GeneratedInput> = {}) => {
    await collect(deployGenerated(context, { stack: 'shop', image: 'app:1', ...input }));
    return ((await stackRecord())?.overrides?.['shop-app']?.routes ?? []).map(({ host }) => host);
  };
  return { agents, context, deploy, git, stackRecord };
}

test('a new web app gets a name below the base domain, unless the user gives another one or none', async () => {
  assert.deepEqual(await (await bed([80])).deploy(), ['shop.apps.example.org']);
  assert.deepEqual(await (await bed([80])).deploy({ hosts: [] }), []);

  const { deploy } = await bed([80]);
  assert.deepEqual(await deploy({ hosts: [{ host: 'shop.example.org' }] }), ['shop.example.org']);
  assert.deepEqual(await deploy({ image: 'app:2' }), ['shop.example.org']);
});

test('the deployment of a directory has the start of its build, and that of an image has none', async (t) => {
  const { agents, context, deploy } = await bed([80]);
  const originOf = async (number: string) => (await readRecord(context, 'deployment', ['shop', number]))?.origin;
  await deploy();
  assert.deepEqual(await originOf('1'), { type: 'files' });

  const start = timestamp(context.clock.now());
  t.mock.method(agents, 'sendArchive', async (_node: string, { sha256 }: VolumeArchive) => {
    await context.clock.sleep(5000);
    const images = [`sha256:${sha256Hex(`shop localhost/shop-app:latest ${sha256}`)}`];
    await putAs(context, keyOf('demo', 'node', 'n1'), { ...(await readRecord(context, 'node', ['n1'])), images });
    return [];
  });
  await settle(context, deploy({ image: undefined, files: { 'index.html': { base64: '' } } }));
  assert.deepEqual(await originOf('2'), { type: 'files', started_at: start });
});

test('an image that may be a data store gets no name, but the command for it', async () => {
  assert.deepEqual(await (await bed([8080])).deploy(), []);

  const { context } = await bed([2368]);
  const events = await Array.fromAsync(deployGenerated(context, { stack: 'shop', image: 'ghost:6' }));
  assert.match(JSON.stringify(events), /To give it shop\.apps\.example\.org: photoncloud-ctl domain add shop-app"/);
});

test('a repository that has gained a compose file can no longer lose it', async () => {
  const { context, git, stackRecord } = await bed([]);
  const deploy = async (commit: string) => {
    const record = (await stackRecord()) ?? assert.fail();
    const source = record.source?.git ?? assert.fail();
    await collect(deployCommit(context, { record, git: source, remote: { url }, commit, variables: {} }));
  };
  const site = git.push(url, { 'index.html': '' });
  await collect(connectStack(context, { stack: 'shop', url }));
  await deploy(git.push(url, { 'compose.yaml': 'services: { db: { image: db } }' }));

  await assert.rejects(deploy(site), /no compose file/);
});

test('a compose file for development replaces no app, unless the stack runs it already or the user names it', async () => {
  const development = 'services: { web: { image: node, command: npm run dev, volumes: [".:/app"] } }';
  const files = { 'index.html': '', 'compose.yaml': development };
  const { context, git, stackRecord } = await bed([]);
  const source = async () => (await stackRecord())?.source?.git ?? assert.fail();
  const commit = git.push(url, files);
  await collect(connectStack(context, { stack: 'shop', url }));
  const repository = await openRepository(context, { stack: 'shop', remote: { url } });
  const { app } = await readCommit(repository, await source(), commit, {});
  assert.match(app?.warnings?.join() ?? '', /compose\.yaml is not used.*-f compose\.yaml/);

  await collect(connectStack(context, { stack: 'shop', url, files: ['compose.yaml'] }));
  const record = (await stackRecord()) ?? assert.fail();
  const plain = git.push(url, { 'compose.yaml': 'services: { web: { image: web } }' });
  await collect(deployCommit(context, { record, git: await source(), remote: { url }, commit: plain, variables: {} }));
  git.push(url, files);
  await collect(connectStack(context, { stack: 'shop', url, files: [] }));
  assert.equal((await source()).generates, undefined);
});

test('a repository that is connected again without a host name loses the one below the base domain', async () => {
  const { context, deploy, git, stackRecord } = await bed([80]);
  await deploy({ hosts: [{ host: 'shop.apps.example.org' }, { host: 'shop.example.org' }] });
  git.push(url, { 'index.html': '' });
  await collect(connectStack(context, { stack: 'shop', url, routes: [], prune: true }));

  assert.deepEqual((await stackRecord())?.overrides?.['shop-app']?.routes, [{ host: 'shop.example.org' }]);
});

test('a commit that has lost its compose file is refused, and so is the connection of an unknown language', async () => {
  const { context, git, stackRecord } = await bed([]);
  git.push(url, { 'go.mod': '' });
  await assert.rejects(collect(connectStack(context, { stack: 'shop', url })), /needs a Dockerfile/);
  assert.equal(await stackRecord(), undefined);

  git.push(url, { 'compose.yaml': 'services: { web: { image: web } }' });
  await collect(connectStack(context, { stack: 'shop', url }));
  const commit = git.push(url, { 'index.html': '' });
  const repository = await openRepository(context, { stack: 'shop', remote: { url } });
  const read = async () => readCommit(repository, (await stackRecord())?.source?.git ?? assert.fail(), commit, {});
  await assert.rejects(read(), /no compose file/);

  await collect(connectStack(context, { stack: 'shop', url }));
  assert.equal((await read()).app?.description, 'a static site');
});

test('a generated app that gets a repository does not gain its compose file for development, unless a profile asks', async () => {
  const generatesWith = async (profiles: string[]) => {
    const { context, deploy, git, stackRecord } = await bed([80]);
    await deploy();
    git.push(url, { Dockerfile: 'FROM app', 'compose.yaml': 'services: { db: { image: postgres } }' });
    await collect(connectStack(context, { stack: 'shop', url, profiles, prune: true }));
    return (await stackRecord())?.source?.git?.generates;
  };
  assert.equal(await generatesWith([]), true);
  assert.equal(await generatesWith(['all']), undefined);
});

test('Django in a repository gets a volume unless its settings have only a database server', async () => {
  const hasVolume = async (settings: string): Promise<boolean> => {
    const { context, git } = await bed([]);
    const commit = git.push(url, {
      'manage.py': "setdefault('DJANGO_SETTINGS_MODULE', 'shop.settings')",
      'requirements.txt': 'psycopg',
      'shop/settings.py': settings,
    });
    const repository = await openRepository(context, { stack: 'shop', remote: { url } });
    return /VOLUME/.test((await repository.readApp({ commit }))?.app.dockerfile ?? assert.fail());
  };
  const server = 'DATABASES = {"default": {"ENGINE": "django.db.backends.postgresql"}}';
  assert.equal(await hasVolume(server), false);
  for (const more of ['FALLBACK = "sqlite:///db.sqlite3"', 'MEDIA_ROOT = "/data/media"', 'from .local import *'])
    assert.equal(await hasVolume(`${server}\n${more}`), true, more);
});
