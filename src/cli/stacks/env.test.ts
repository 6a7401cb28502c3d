// Imports of .env files, values from files, and a stack whose files have no .env.
import assert from 'node:assert/strict';
import { readFileSync, rmSync } from 'node:fs';
import { join } from 'node:path';
import { test } from 'node:test';
import { collect } from '#ops/testing/context.ts';
import type { TestContext } from '#cli/testing/context.ts';
import { stackProject } from '#cli/testing/stack-project.ts';
import { expect, run } from '#cli/testing/users.ts';

const web = (envFile = '.env', tag = 1) => ({
  'compose.yaml': `services: { web: { image: "localhost/web:${tag}", env_file: "${envFile}" } }`,
});

async function environment({ ops }: TestContext): Promise<Record<string, string> | undefined> {
  return (await collect(ops.stackVariables({ stack: 'shop' }))).result[0]?.variables;
}

test('without .env, a service gets the variables of the stack: none, imported ones, restored ones, and none again', async (t) => {
  const { context, deploy, root, stack } = await stackProject(t);
  assert.match(await deploy(web()), /there is no \.env, .* env import stack\/shop FILE/);
  await expect(stack(['export', join(root, 'empty')]), 0);
  assert.equal(readFileSync(join(root, 'empty/.env'), 'utf8'), '');

  await expect(stack(['env import', '-'], { input: 'A=swordfish\nexport log.level="${A}\\n"\nEMPTY=' }), 0);
  assert.deepEqual(await environment(context), { A: 'swordfish', 'log.level': 'swordfish\n', EMPTY: '' });
  assert.equal((await context.ops.stackHistory({ stack: 'shop' })).length, 2);
  assert.doesNotMatch(JSON.stringify(await context.store.list('')), /swordfish/);

  await deploy(web('.env', 2));
  await expect(stack(['env set', 'B'], { input: 'b' }), 0);
  await expect(stack(['rollout undo', '--to', '2']), 0, /keeps the later change of B/);
  assert.equal((await environment(context))?.['B'], 'b');
  await expect(stack(['env unset', 'A', 'B', 'log.level', 'EMPTY']), 0);
  assert.deepEqual(await environment(context), {});
});

test('a missing .env of another directory is replaced too, and exported; no other missing file is', async (t) => {
  const { context, deploy, file, root, stack, write } = await stackProject(t);
  await expect(stack(['env set', 'A'], { input: '1' }), 0);
  await deploy(web('api/.env'));
  assert.deepEqual(await environment(context), { A: '1' });
  await expect(stack(['export', join(root, 'out')]), 0);
  assert.equal(readFileSync(join(root, 'out/api/.env'), 'utf8'), "A='1'\n");

  write({ '.env': Buffer.from([0xff, 0xfe]) });
  for (const name of ['prod.env', `${root}/.env`, '.env']) {
    write(web(name));
    await expect(stack(['deploy', '-f', file]), 2, /there is no text file/);
  }
});

test('a clone without the .env of the running services is refused until its variables are imported', async (t) => {
  const { context, deploy, file, root, stack } = await stackProject(t);
  await deploy({ ...web(), '.env': 'A=1' });
  rmSync(join(root, 'shop/.env'));
  await expect(stack(['deploy', '-f', file]), 2, /would lose A of \.env[^]*env import/);

  await expect(stack(['env import', '-'], { input: 'A=2' }), 0);
  await deploy(web());
  assert.deepEqual(await environment(context), { A: '2' });
});

test('another clone is refused even if the stack has some variables; a line that the user removes is no loss', async (t) => {
  const { deploy, root, stack, write } = await stackProject(t);
  const files = { 'compose.yaml': 'services: { web: { image: localhost/web, env_file: [.env, api/.env] } }' };
  await deploy({ ...files, '.env': 'TAG=1\nPASSWORD=1\nOLD=1' });
  await deploy({ '.env': 'TAG=1\nPASSWORD=1' });
  await expect(stack(['env set', 'TAG'], { input: '2' }), 0);

  write({ '../clone/compose.yaml': files['compose.yaml'] });
  await expect(stack(['deploy', '-f', join(root, 'clone/compose.yaml')]), 2, /would lose PASSWORD of \.env/);
});

test('a file with a mistake changes nothing, and the error has its line, but none of its text', async (t) => {
  const { record, root, stack } = await stackProject(t);
  const lines = ['B=hunter2$word', 'B="hunter2', 'hunter2 is it', '2hunter2=', 'B="hunter2"x', 'B=${hunter2'];
  for (const line of lines)
    assert.doesNotMatch(await expect(stack(['env import', '-'], { input: `A=1\n${line}\n` }), 2, /line 2/), /hunter2/);
  await expect(stack(['env import', '-'], { input: '# nothing' }), 2, /has no variable/);
  await expect(stack(['env import', join(root, 'none')]), 2, /can't be read/);
  assert.equal(await record(), undefined);
});

test('a file for one service overrides its environment', async (t) => {
  const { context, deploy, record, root } = await stackProject(t);
  await deploy({ ...web(), '.env': 'A=1', 'web.env': 'A=2\nB=3' });
  await expect(run(context, ['env', 'import', 'shop-web', join(root, 'shop/web.env')]), 0);
  assert.deepEqual(await environment(context), { A: '2', B: '3' });
  assert.deepEqual((await record())?.variables?.names, ['shop-web:A', 'shop-web:B']);
});

test('a value keeps its final line break if it comes from a file, or has several lines', async (t) => {
  const { context, deploy, root, stack } = await stackProject(t);
  await deploy({ ...web(), token: 'line\n' });
  await expect(stack(['env set', 'FILE', '--from-file', join(root, 'shop/token')]), 0);
  await expect(stack(['env set', 'KEY'], { input: 'one\ntwo\n' }), 0);
  await expect(stack(['env set', 'ECHO'], { input: 'line\n' }), 0);
  await expect(stack(['env set', 'BINARY'], { input: Buffer.from([0xff]) }), 2, /not UTF-8/);
  assert.deepEqual(await environment(context), { FILE: 'line\n', KEY: 'one\ntwo\n', ECHO: 'line' });
});
