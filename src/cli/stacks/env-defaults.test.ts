// The defaults of the cluster: which value wins, and what a change does to the stacks that inherit it.
import assert from 'node:assert/strict';
import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { type TestContext as Test, test } from 'node:test';
import { defaultSecret } from '#model/stacks/defaults.ts';
import { collect } from '#ops/testing/context.ts';
import { vaultOf } from '#ops/testing/secrets.ts';
import { stackProject } from '#cli/testing/stack-project.ts';
import { expect, run } from '#cli/testing/users.ts';

const web = (keys: string, rest = '', tag = 1) => ({
  'compose.yaml': `services: { web: { image: "localhost/web:${tag}", ${keys} } }\n${rest}`,
});

/** Returns the stack `shop`, which inherits these defaults. */
async function heirOf(t: Test, values: Record<string, string>) {
  const project = await stackProject(t);
  const { ops } = project.context;
  await ops.setDefaults({ values });
  await ops.shareDefaults({ stack: 'shop', names: Object.keys(values) });
  return {
    ...project,
    command: (args: string, input = '') => run(project.context, ['env', 'default', ...args.split(' ')], { input }),
    environment: async (stack = 'shop') => (await collect(ops.stackVariables({ stack }))).result[0]?.variables,
  };
}

test('each value of the stack wins over a default, and an export has those that were used', async (t) => {
  const names = ['CLUSTER', 'SHELL', 'DOT', 'OTHER', 'INLINE', 'LEFT'];
  const { environment, file, root, stack, write } = await heirOf(
    t,
    Object.fromEntries(names.map((name) => [name, 'default'])),
  );
  await expect(stack(['env set', 'CLUSTER'], { input: 'own' }), 0);
  write({
    ...web('env_file: [other.env, .env], environment: { INLINE: own, A: "${SHELL} ${DOT} ${CLUSTER} ${LEFT:-no}" }'),
    '.env': 'DOT=own\nB=${DOT} ${LEFT}',
    'other.env': 'OTHER=own\nC=${OTHER}',
  });
  await expect(stack(['deploy', '-f', file], { env: { SHELL: 'own' } }), 0, /Gets LEFT, SHELL from the defaults/);
  const own = { CLUSTER: 'own', DOT: 'own', OTHER: 'own', INLINE: 'own', C: 'own' };
  // As with Docker Compose, env_file passes on nothing of the shell.
  const inherited = { A: 'own own own default', B: 'own default', LEFT: 'default', SHELL: 'default' };
  assert.deepEqual(await environment(), { ...own, ...inherited });

  await expect(stack(['export', join(root, 'out')]), 0);
  const exported = readFileSync(join(root, 'out/.env'), 'utf8');
  assert.match(exported, /^LEFT='default'$[^]*^B=\$\{DOT\} \$\{LEFT\}$/m);
  assert.doesNotMatch(exported, /_default|INLINE|DOT='/);
});

test('a default replaces an external secret until the stack has its own', async (t) => {
  const { context, deploy, service } = await heirOf(t, { 'tls.key': 'one\ntwo\n' });
  const files = web('secrets: [key]', 'secrets: { key: { external: true, name: tls.key } }');
  await deploy(files);
  const { name, target = '' } = (await service()).run?.secrets?.[0] ?? assert.fail('no secret');
  const { value } = await vaultOf(context).read({ scope: 'shop', name }, undefined, 'anna');
  assert.deepEqual([target, String(value)], ['/run/secrets/key', 'one\ntwo\n']);

  await expect(run(context, ['secret', 'create', 'tls.key', '--stack', 'shop', '--generate']), 0);
  await deploy(files);
  assert.equal((await service()).run?.secrets?.[0]?.name, 'tls.key');
});

test('env_file passes on no default that is a secret, and none to another image than that of the app', async (t) => {
  const { context, deploy } = await heirOf(t, { SMTP: 'default', KEY: 'file', TOKEN: 'file' });
  const secrets = 'secrets: { key: { external: true, name: KEY }, token: { environment: TOKEN } }';
  const deployWith = (db: string) =>
    deploy({
      'compose.yaml': `services:
        web: { image: localhost/web, env_file: .env, environment: [SMTP], secrets: [key, token] }
        worker: { image: localhost/web, env_file: .env }
        db: { image: localhost/db, ${db} }\n${secrets}`,
    });
  const names = async () => {
    const { result } = await collect(context.ops.stackVariables({ stack: 'shop' }));
    return result.map(({ service, variables }) => `${service} ${Object.keys(variables).join()}`).sort();
  };
  await deployWith('command: [run]');
  assert.deepEqual(await names(), ['shop-db ', 'shop-web SMTP', 'shop-worker SMTP']);

  assert.match(await deployWith('env_file: .env'), /does not get SMTP from the defaults/);
  assert.deepEqual(await names(), ['shop-db ', 'shop-web SMTP', 'shop-worker ']);
});

test('an imported line without a value gets the default, even in an export', async (t) => {
  const { deploy, environment, root, stack } = await heirOf(t, { A: 'default' });
  await deploy(web('env_file: .env, environment: { C: "${A:?}" }'));
  await expect(stack(['env import', '-'], { input: 'A=\nB=' }), 0);
  assert.deepEqual(await environment(), { A: 'default', B: '', C: 'default' });

  await expect(stack(['export', join(root, 'out')]), 0);
  assert.match(readFileSync(join(root, 'out/.env'), 'utf8'), /^A='default'$/m);
});

test('a change deploys each stack that inherits it; after a refusal, the others keep the old value and are named', async (t) => {
  const { command, context, deploy, environment, file } = await heirOf(t, { A: '1' });
  await deploy(web('environment: { A: "${A:?}" }'));
  await expect(command('share blog A'), 0, /did not exist until now/);
  await expect(run(context, ['stack', 'deploy', 'blog', '-f', file]), 0);
  const both = async () => [await environment('blog'), await environment()];

  await expect(command('set A', '2'), 0);
  assert.deepEqual(await both(), [{ A: '2' }, { A: '2' }]);
  assert.doesNotMatch(await expect(command('list'), 0, /^A .* blog,shop$/m), /Not yet/);

  await expect(command('import -', 'A=\nB=1'), 2, /env default deploy blog shop/);
  assert.deepEqual(await both(), [{ A: '2' }, { A: '2' }]);
  await context.ops.setDefaults({ values: { A: '3' } });
  await expect(command('list'), 0, /Not yet deployed .* blog shop/);
  await expect(command('deploy --detach'), 0);
  assert.deepEqual(await both(), [{ A: '3' }, { A: '3' }]);
});

test('an unused default restarts nothing and says so, and a scaling does not make its stack outdated', async (t) => {
  const { command, context, deploy, service } = await heirOf(t, { A: '1' });
  await deploy(web('command: [run]'));
  const before = await service();
  await expect(command('set A', '2'), 0, /No service gets the cluster's default for A/);
  assert.deepEqual(await service(), before);
  await expect(run(context, ['scale', 'shop-web=2']), 0);
  assert.deepEqual((await context.ops.listDefaults()).outdated, []);
});

test('a rollback keeps the current default, and restores none that is no longer shared', async (t) => {
  const { command, deploy, environment, stack } = await heirOf(t, { A: 'leaked' });
  for (const tag of [1, 2]) await deploy(web('env_file: .env', '', tag));
  await expect(command('set A', 'rotated'), 0);
  await expect(stack(['diff', '1']), 0, /default A of the cluster/);
  await expect(stack(['rollout undo', '--to', '1']), 0, /keeps the later change of A in the defaults/);
  assert.deepEqual(await environment(), { A: 'rotated' });

  await expect(command('unset A'), 4, /is shared with shop/);
  await expect(command('unshare shop A'), 0);
  await expect(stack(['rollout undo', '--to', '2']), 0);
  assert.deepEqual(await environment(), {});
  await expect(command('unset A'), 0);
  await expect(command('share shop A'), 1, /no default of that name/);
});

test('a missing default stops a deployment instead of becoming an empty text', async (t) => {
  const { command, context, file, stack, write } = await heirOf(t, { A: '1' });
  await vaultOf(context).delete(defaultSecret('A'), 'anna');
  write(web('environment: { A: "${A}" }'));
  await expect(stack(['deploy', '-f', file]), 1, /the default A that it inherits is missing/);
  await expect(command('unshare shop A'), 0);
});

test('a default in a command gets the warning that viewers can read it', async (t) => {
  const { deploy } = await heirOf(t, { DSN: '1' });
  assert.match(await deploy(web('command: ["${DSN}"]')), /every reader of the store sees the value of DSN/);
});

test('an empty value in .env gets the default, even in an export; the own value of the stack still wins', async (t) => {
  const { deploy, environment, root, stack } = await heirOf(t, { A: 'default', B: 'default' });
  await expect(stack(['env set', 'B'], { input: 'own' }), 0);
  const files = { ...web('env_file: .env, environment: { C: "${A:?}" }'), '.env': 'A=\nB=\nURL=${A}@host' };
  assert.match(await deploy(files), /Gets A from the defaults/);
  assert.deepEqual(await environment(), { A: 'default', B: 'own', C: 'default', URL: 'default@host' });

  await expect(stack(['export', join(root, 'out')]), 0);
  assert.match(readFileSync(join(root, 'out/.env'), 'utf8'), /^A=$[^]*^A='default'$/m);
});

test('a redeployment takes a changed default, and still replaces the instances of all services', async (t) => {
  const { context, deploy, environment, service, stack } = await heirOf(t, { A: '1' });
  await deploy({
    'compose.yaml': 'services: { app: { image: localhost/app, env_file: .env }, web: { image: localhost/web } }',
  });
  await expect(run(context, ['scale', 'shop-web=2']), 0);
  await context.ops.setDefaults({ values: { A: '2' } });
  await expect(stack(['redeploy', '--detach']), 0, /Gets A from the defaults/);

  const { replicas, restart } = await service();
  assert.deepEqual([await environment(), replicas, restart], [{ A: '2' }, 2, 1]);
  assert.deepEqual((await context.ops.listDefaults()).outdated, []);
  assert.doesNotMatch(await deploy({}), /restart/);
  assert.equal((await service()).restart, 1);
});

test('the deletion of a stack says that its inheritance ends', async (t) => {
  const { deploy, stack } = await heirOf(t, { SMTP: '1' });
  await deploy(web('env_file: .env'));
  await expect(stack(['delete', '--yes']), 0, /no longer inherits SMTP/);
});
