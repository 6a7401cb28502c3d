// The generated Dockerfile for each package manager but npm and pip is built from a directory, and its app is visited.
import assert from 'node:assert/strict';
import { after, afterEach, before, test } from 'node:test';
import { djangoWithPipenv, fastApiWithUv, flaskWithPoetry, nodeProject } from './frameworks/projects.ts';
import { baseDomain, type FrameworkStage, startFrameworkStage } from './frameworks/stage.ts';
import { userOf } from './frameworks/user.ts';

let stage: FrameworkStage;
const { ctl, openSite, visitorOf, writeDirectory } = userOf(() => stage);

before(async () => {
  stage = await startFrameworkStage();
  await ctl(['domain', 'base', 'set', baseDomain]);
});
afterEach((t) => stage?.cluster.explainFailure(t));
after(() => stage?.stop());

/** Deploys the files as a directory, and returns the first page. */
async function deploy(stack: string, files: Record<string, string>): Promise<string> {
  const directory = `/root/${stack}`;
  await writeDirectory(directory, files);
  await ctl(['stack', 'deploy', stack], { directory });
  return openSite(stack);
}

test('Yarn 1 builds a server, whose .env and compose file are for development', async () => {
  const page = await deploy('yarn-classic', {
    ...nodeProject(stage, 'yarn-classic', 'yarn'),
    '.env': 'HOST=localhost\n',
    'compose.yaml': 'services: { app: { image: node, command: yarn dev, volumes: [".:/app"] } }',
  });
  assert.equal(page, 'built in 1m');
});

for (const manager of ['pnpm', 'yarn', 'bun'])
  test(`${manager} installs, builds and starts a server`, async () => {
    assert.equal(await deploy(manager, nodeProject(stage, manager, manager)), 'built in 1m');
  });

test('uv installs FastAPI', async () => {
  assert.equal(await deploy('uv', await fastApiWithUv(stage)), '"FastAPI"');
});

test('Poetry installs Flask, which starts after the process release', async () => {
  assert.equal(await deploy('poetry', await flaskWithPoetry(stage)), 'released');
});

test('Pipenv installs Django, whose own WhiteNoise gets the static files', async () => {
  assert.match(await deploy('pipenv', await djangoWithPipenv(stage)), /The install worked successfully/);
  assert.match(await visitorOf('pipenv').open('/static/admin/css/base.css'), /DJANGO Admin styles/);
});
