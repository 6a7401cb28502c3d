// No change of build arguments succeeds with the previous image.
import assert from 'node:assert/strict';
import { chmodSync } from 'node:fs';
import { join } from 'node:path';
import { test, type TestContext } from 'node:test';
import { expect } from '#cli/testing/users.ts';
import { stackProject } from '#cli/testing/stack-project.ts';
import { sha256Hex } from '#model/core/digest.ts';
import { keyOf } from '#model/core/keys.ts';
import { deployCommit } from '#ops/stacks/commit.ts';
import { readVariables } from '#ops/stacks/record.ts';
import { collect, putAs, settle } from '#ops/testing/context.ts';
import { noDirectories } from '#ops/testing/directories.ts';
import { MemoryGit, putBuilder } from '#ops/testing/git.ts';
import { waitFor } from '#testing/scratch.ts';

const compose = `services:
  web: { build: { context: ., args: { API: "\${API:-one}" } }, environment: { COLOR: "\${COLOR:-red}" } }`;
const input = (value: string) => ({ input: value });

/** The id of its image is the hash of its build arguments. */
const docker = `#!/bin/sh
case $1 in
  build) for flag; do case $flag in --build-arg=*) printf %s "$flag" | sha256sum | cut -c1-64 >"$0.id";; esac; done;;
  info) echo '{}';;
  image) echo "[{\\"Id\\": \\"sha256:$(cat "$0.id")\\"}]";;
esac`;
const idOf = (api: string): string => `sha256:${sha256Hex(`--build-arg=API=${api}`)}`;

async function builtLocally(t: TestContext) {
  const shop = await stackProject(t);
  shop.write({ 'compose.yaml': compose, 'bin/docker': docker });
  chmodSync(join(shop.root, 'shop/bin/docker'), 0o755);
  await putBuilder(shop.context, 'a');
  shop.agents.nodes['a'] = { images: ['one', 'two'].map(idOf) };
  await putAs(shop.context, keyOf('demo', 'node', 'a'), { node_id: 'a', ip: '10.0.0.1', ...shop.agents.nodes['a'] });
  const env = { PATH: `${shop.root}/shop/bin:/usr/bin:/bin` };
  const deploy = (...flags: string[]) => expect(shop.stack(['deploy', '-f', shop.file, ...flags], { env }), 0);
  await deploy('--build');
  return { ...shop, deploy, image: async () => (await shop.service()).run?.image };
}

test('stack deploy builds without --build if a build argument has changed, and only then', async (t) => {
  const { deploy, image, write } = await builtLocally(t);
  write({ '.env': 'COLOR=blue' });
  assert.doesNotMatch(await deploy(), /building/);
  assert.equal(await image(), idOf('one'));

  write({ '.env': 'API=two' });
  assert.match(await deploy(), /build\.args have changed[^]*building localhost\/shop-web/);
  assert.equal(await image(), idOf('two'));
  assert.doesNotMatch(await deploy(), /building/);
});

test('only a deployment that builds on this machine has the start of its build', async (t) => {
  const { context, deploy, write } = await builtLocally(t);
  write({ '.env': 'COLOR=blue' });
  await deploy();
  const history = await context.ops.stackHistory({ stack: 'shop' });
  assert.deepEqual(
    history.map(({ origin }) => origin.started_at !== undefined),
    [false, true],
  );
});

test('set-env of a build argument names the command that builds, and no edit deploys the previous image', async (t) => {
  const { deploy, image, stack } = await builtLocally(t);
  assert.doesNotMatch(await expect(stack(['env set', 'COLOR'], input('blue')), 0), /not deployed/);
  await expect(stack(['env set', 'API'], input('two')), 0, /stored, but not deployed: .* stack deploy shop --build/);
  const env = { EDITOR: 'sed -i s/red/green/' };
  await expect(stack(['edit'], { env }), 2, /build arguments of localhost\/shop-web:latest have changed/);
  assert.equal(await image(), idOf('one'));

  await deploy();
  assert.equal(await image(), idOf('two'));
});

async function following(t: TestContext) {
  const shop = await stackProject(t);
  const git = new MemoryGit();
  const url = 'https://git.example/shop.git';
  shop.agents.nodes['a'] = { git };
  await putBuilder(shop.context, 'a');
  const commit = git.push(url, { 'compose.yaml': compose });
  const images = [`sha256:${sha256Hex(`shop localhost/shop-web:latest ${commit}`)}`];
  const node = { node_id: 'a', ip: '10.0.0.1', api_port: 9102, roles: ['builder'], images };
  await putAs(shop.context, keyOf('demo', 'node', 'a'), node);
  const source = { url, ref: 'main', request: 'a'.repeat(16) };
  await putAs(shop.context, keyOf('demo', 'stack', 'shop'), { stack: 'shop', source: { git: source } });

  const builds = t.mock.method(shop.agents, 'builds');
  /** Deploys the commit as the controller does for a request, and returns what the builder was asked. */
  const attempt = async (): Promise<string> => {
    const record = (await shop.record()) ?? assert.fail();
    const given = {
      record,
      git: source,
      remote: { url },
      commit,
      variables: await readVariables(shop.context, record),
    };
    await settle(shop.context, collect(deployCommit({ ...shop.context, directories: noDirectories }, given)));
    return JSON.stringify(builds.mock.calls.findLast((call) => call.arguments[2].type === 'build')?.arguments[2]);
  };
  assert.match(await attempt(), /API=one/);
  return { ...shop, attempt, request: async () => (await shop.record())?.source?.git?.request };
}

test('set-env and unset-env of a build argument ask the controller for a build of the commit', async (t) => {
  const { attempt, request, stack } = await following(t);
  const requests = [await request()];
  await expect(stack(['env set', 'COLOR'], input('blue')), 0);
  assert.equal(await request(), requests[0]);

  await expect(stack(['env set', 'API'], input('two')), 0, /the cluster builds the latest commit again/);
  requests.push(await request());
  assert.match(await attempt(), /API=two/);

  await expect(stack(['env unset', 'API']), 0, /builds the latest commit again/);
  requests.push(await request());
  // The build without the variable is still under way.
  await expect(stack(['env set', 'API'], input('two')), 0, /builds the latest commit again/);
  assert.equal(new Set([...requests, await request()]).size, 4);
});

test('set-env --wait fails if the requested build does', async (t) => {
  const { context, request, stack } = await following(t);
  const before = await request();
  const running = stack(['env set', 'API', '--wait'], input('two'));
  await waitFor('the request for a build', async () => (await request()) !== before);
  const failed = { commit: 'a'.repeat(40), since: '2026-12-01T00:00:00Z', state: 'failed', message: 'no compiler' };
  const status = { stack: 'shop', attempt: { ...failed, request: await request() } };
  await putAs(context, keyOf('demo', 'stack-status', 'shop'), status);
  await expect(settle(context, running), 1, /has failed: no compiler/);
});

test('a paused stack stores a build argument, and names the command that builds', async (t) => {
  const { request, stack } = await following(t);
  const before = await request();
  await expect(stack(['pause']), 0);
  await expect(stack(['env set', 'API'], input('two')), 0, /stored, but not deployed: .* stack resume shop/);
  assert.equal(await request(), before);
});
