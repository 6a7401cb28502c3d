// Secrets on the command line, with a real vault over a simulated store.
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { compare } from 'bcryptjs';
import { revisionOf } from '#model/apps/revision.ts';
import type { Grant, Run, SecretUse, Service } from '#model/core/generated.ts';
import { keyOf } from '#model/core/keys.ts';
import { putAs, settle } from '#ops/testing/context.ts';
import { vaultOf } from '#ops/testing/secrets.ts';
import { createRouteCa, issueForRoute, readRouteCa } from '#pki/ca/route-ca.ts';
import { generateKey } from '#pki/x509/keys.ts';
import { requestGap, workloadOfService } from '#plan/grants/grants.ts';
import { nothingReserved } from '#plan/grants/reserved.ts';
import { revisionSpecOf } from '#plan/apps/rollouts/spec.ts';
import type { TestContext } from '#cli/testing/context.ts';
import { answering, cluster, deployerOf, expect, run } from '#cli/testing/users.ts';

const serviceOf = (name: string, use: Partial<SecretUse> = {}, more: Run = {}) => ({
  kind: 'Service',
  name,
  run: { image: 'app:1', secrets: [{ name: 'token', ...use }], ...more },
});
const apply = (context: TestContext, documents: readonly object[], ...flags: string[]) =>
  run(context, ['apply', '-f', '-', ...flags], { input: JSON.stringify(documents) });
const set = (context: TestContext, input: string | Buffer, ...flags: string[]) =>
  run(context, ['secret', 'set', 'token', '--from-file', '-', ...flags], { input });

async function stored<R = Service>(
  context: TestContext,
  name: string,
  kind: 'service' | 'grant' = 'service',
): Promise<R> {
  return JSON.parse((await context.store.get(keyOf('demo', kind, name))).kv?.value ?? 'null') as R;
}

/** The value of the version that a service names. */
async function valueIn(context: TestContext, name: string): Promise<string> {
  const version = (await stored(context, name)).run?.secrets?.[0]?.version ?? 'none';
  return (await run(context, ['secret', 'show', 'token', version]))[1];
}

async function withToken(...documents: object[]): Promise<TestContext> {
  const context = await cluster();
  await set(context, 'one');
  if (documents.length > 0) await expect(apply(context, documents, '--allow-host-access'), 0, /created/);
  return context;
}

test('a value comes from stdin, a question or a random source, and show prints its exact bytes', async () => {
  const context = await cluster();
  const bytes = Buffer.from([0, 255, 10, 128]);
  await expect(set(context, bytes, '--stack', 'shop'), 0, /^secret\/shop\/token created\n$/);
  assert.deepEqual(await run(context, ['secret', 'show', 'shop/token']), [0, bytes.toString('latin1')]);
  await expect(run(context, ['secret', 'show', 'token']), 1, /does not exist/);
  const asking = answering(context, (_question, isSecret) => Promise.resolve(`hidden ${isSecret}`));
  await run(asking, ['secret', 'create', 'typed']);
  assert.deepEqual(await run(context, ['secret', 'show', 'typed']), [0, 'hidden true']);
  await expect(run(context, ['secret', 'create', 'typed', '--generate']), 4, /exists already.*secret set typed/);
  await run(context, ['secret', 'set', 'typed', '--generate']);
  await expect(run(context, ['secret', 'show', 'typed']), 0, /^[0-9a-f]{48}$/);
});

test('a piped value loses one final newline, unless it is read with --from-file', async () => {
  const context = await cluster();
  await expect(run(context, ['secret', 'set', 'token'], { input: Buffer.from([255, 10, 13, 10]) }), 0);
  assert.deepEqual(await run(context, ['secret', 'show', 'token']), [0, '\u00ff\n']);
  await set(context, 'one\n');
  assert.deepEqual(await run(context, ['secret', 'show', 'token']), [0, 'one\n']);
});

test('--basic-auth says that it has replaced all users, unless the secret is new', async () => {
  const context = await cluster();
  assert.doesNotMatch(await expect(set(context, 'sesame', '--basic-auth', 'anna'), 0), /only user/);
  await expect(set(context, 'sesame', '--basic-auth', 'bert'), 0, /bert is now the only user/);
});

test('a missing or empty value is refused, and one among the arguments is not repeated', async () => {
  const context = await cluster();
  await expect(run(context, ['secret', 'create', 'token']), 2, /value is empty/);
  await expect(run(context, ['secret', 'create', 'token'], { input: '\n' }), 2, /value is empty/);
  await expect(set(context, ''), 2, /value is empty/);
  for (const args of [['token', 'hunter2'], ['token=hunter2']])
    assert.doesNotMatch(await expect(run(context, ['secret', 'create', ...args]), 2, /argument|invalid/), /hunter2/);
  await expect(run(context, ['secret', 'list', '-o', 'json']), 0, /^\[\]/);
});

test('apply, diff, put, edit and job run refuse a missing secret or version, and name the command', async () => {
  const context = await withToken(serviceOf('web'));
  const input = JSON.stringify({ ...serviceOf('shop-web'), stack: 'shop' });
  for (const args of [['apply'], ['diff'], ['put', 'service']])
    await expect(run(context, [...args, '-f', '-'], { input }), 2, /photoncloud-ctl secret create token --stack shop$/);
  assert.equal(await stored(context, 'shop-web'), null);
  await expect(
    apply(context, [serviceOf('web', { version: 'a'.repeat(16) })]),
    2,
    /needs version a{16} of secret\/token/,
  );
  await putAs(context, keyOf('demo', 'service', 'task'), {
    ...serviceOf('task', { name: 'other' }),
    kind: 'job',
    ports: {},
    protocol: 'tcp',
  });
  await expect(run(context, ['job', 'run', 'task']), 2, /secret create other$/);
  await run(context, ['edit', 'service', 'task'], { env: { EDITOR: 'sed -i s/other/token/' } });
  assert.equal(await valueIn(context, 'task'), 'one');
});

test('set updates all users and says what that does; the same manifest and the same value change nothing', async () => {
  const users = [serviceOf('api', { env: 'TOKEN' }), serviceOf('proxy', { on_change: 'signal' })];
  const context = await withToken(...users);
  await expect(apply(context, users), 0, /^service\/api unchanged\nservice\/proxy unchanged\n$/);
  await expect(
    set(context, 'two'),
    0,
    /token updated\nservice\/api updated: a rollout restarts.*\nservice\/proxy updated: .* a signal\n$/,
  );
  assert.deepEqual([await valueIn(context, 'api'), await valueIn(context, 'proxy')], ['two', 'two']);
  await expect(apply(context, users), 0, /^service\/api unchanged\nservice\/proxy unchanged\n$/);
  await expect(set(context, 'two'), 0, /^(\S+ unchanged\n){3}$/);
  await expect(run(context, ['secret', 'list']), 0, /USED BY\ntoken +- +[0-9a-f]{16} .* anna@ops-1 +api, proxy\n$/);
  await expect(run(context, ['secret', 'history', 'token']), 0, /api, proxy\n[0-9a-f]{16} .*anna@ops-1 +-\n$/);
});

test('apply warns of a previous version that a manifest names', async () => {
  const context = await withToken(serviceOf('web'));
  const pinned = [serviceOf('web', (await stored(context, 'web')).run?.secrets?.[0])];
  await expect(apply(context, pinned), 0, /^service\/web unchanged\n$/);
  const warning = /service\/web: \$.run.secrets\[0\].version: [0-9a-f]{16} is a previous version of secret\/token/;
  await expect(apply(context, [...pinned, await encrypted(context, 'two')]), 0, warning);
  await expect(apply(context, pinned), 0, warning);
  assert.equal(await valueIn(context, 'web'), 'one');
});

test('apply refuses a missing secret of a route, and list shows the service of the route as a user', async () => {
  for (const route of [{ basic_auth: 'token' }, { tls: 'secret', tls_secret: 'token' }]) {
    const context = await cluster();
    const web = {
      ...serviceOf('web', {}, { secrets: [] }),
      protocol: 'http',
      ports: { http: 80 },
      routes: [{ host: 'shop.org', ...route }],
    };
    const flag = 'basic_auth' in route ? ' --basic-auth USER' : '';
    await expect(
      apply(context, [web]),
      2,
      new RegExp(`needs secret/token, which does not exist.*secret create token${flag}$`, 's'),
    );
    assert.equal(await stored(context, 'web'), null);
    await set(context, 'one');
    await expect(apply(context, [web]), 0, /created/);
    await expect(run(context, ['secret', 'list']), 0, /USED BY\ntoken .* web\n$/);
    await expect(run(context, ['secret', 'delete', 'token']), 4, /in use by service\/web/);
  }
});

test("the secret of a route's certificate takes only a current one for its host, with its key", async () => {
  const context = await cluster();
  const yearAgo = context.clock.now() - 365 * 86_400_000;
  const ca = readRouteCa(createRouteCa('demo', yearAgo));
  const { privateKey: publicKey, privateKeyPem: key } = generateKey();
  const certificateFor = (host: string, now = context.clock.now()) => issueForRoute(ca, { host, publicKey, now });
  const routes = [{ host: 'www.shop.org', tls: 'secret', tls_secret: 'token' }];
  await set(context, certificateFor('www.shop.org') + key);
  await apply(context, [{ ...serviceOf('web', {}, { secrets: [] }), protocol: 'http', ports: { http: 80 }, routes }]);

  for (const [value, problem] of [
    [certificateFor('www.shop.org'), /must have a certificate and its unencrypted key/],
    [certificateFor('www.shop.org', yearAgo) + key, /it expired /],
    [certificateFor('shop.org') + key, /it does not name www.shop.org; nothing was written/],
  ] as const)
    await expect(set(context, value), 2, problem);
  await expect(set(context, certificateFor('*.shop.org') + key), 0, /token updated/);
});

test('a second set completes an interrupted one', async () => {
  const context = await withToken(serviceOf('web'));
  await vaultOf(context).put({ scope: '_', name: 'token', value: Buffer.from('two') }, context.operator);
  assert.equal(await valueIn(context, 'web'), 'one');
  await expect(set(context, 'two'), 0, /token unchanged\nservice\/web updated/);
  assert.equal(await valueIn(context, 'web'), 'two');
});

test('set --wait ends when each instance has reported the new file', async () => {
  const context = await withToken(serviceOf('web', { on_change: 'signal' }));
  const report = async (): Promise<void> => {
    const versions = [(await stored(context, 'web')).run?.secrets?.[0]?.version];
    const instance = {
      instance_id: 'web-0',
      service: 'web',
      node_id: 'a',
      ip: '10.0.0.1',
      port: 80,
      state: 'ready',
      secret_versions: versions,
    };
    await putAs(context, keyOf('demo', 'instance', 'web', 'web-0'), instance);
  };
  const status = {
    service: 'web',
    observed_mod_revision: 1000,
    desired: 1,
    ready: 1,
    updated: 1,
    blocked: [],
    conditions: [],
  };
  await putAs(context, keyOf('demo', 'service-status', 'web'), status);
  await report();
  await expect(settle(context, set(context, 'two', '--wait=2s')), 3, /1 with a previous version of a secret/);
  await report();
  await expect(settle(context, set(context, 'two', '--wait=2s')), 0);
});

test('no command deletes or overwrites a secret that is in use', async () => {
  const context = await withToken(serviceOf('web'));
  await expect(run(context, ['secret', 'delete', 'token']), 4, /in use by service\/web/);
  for (const verb of ['delete', 'edit', 'put'])
    for (const kind of ['secret', 'secret-value'])
      await expect(run(context, [verb, kind, '_/token', '--force']), 2, /secret delete NAME/);
  await run(context, ['delete', 'service', 'web']);
  await expect(run(context, ['secret', 'delete', 'token']), 0, /secret\/token deleted/);
});

test('a grant follows the versions that its operator sets, and those of others only after a question', async () => {
  for (const mode of ['restart', 'signal', 'none'] as const) {
    const web = serviceOf('web', { on_change: mode }, { privileged: true });
    const context = await withToken(web);
    await expect(set(deployerOf(context), 'evil'), 2, /only an operator can grant it; nothing was written/);
    assert.deepEqual(await run(context, ['secret', 'show', 'token']), [0, 'one']);
    await expect(set(context, 'two'), 0, /grant\/web updated/);
    const service = await stored(context, 'web');
    assert.equal(
      requestGap(await stored<Grant>(context, 'web', 'grant'), service, workloadOfService(service, nothingReserved)),
      undefined,
    );
    // A deployer can call the controller itself.
    await vaultOf(context).put({ scope: '_', name: 'token', value: Buffer.from('evil') }, 'mallory');
    await expect(apply(context, [web]), 2, /The secret token changes to version [0-9a-f]{16}, which mallory has set/);
    assert.equal(await valueIn(context, 'web'), 'two');
    await expect(apply(context, [web], '--allow-host-access'), 0, /grant\/web updated/);
  }
});

test('set shows all of a stored service before the operator grants it', async () => {
  const context = await withToken();
  const web = {
    ...serviceOf('web', {}, { privileged: true, command: ['evil'] }),
    kind: undefined,
    ports: {},
    protocol: 'tcp',
  };
  await putAs(context, keyOf('demo', 'service', 'web'), web);
  await expect(set(context, 'two'), 2, /"evil"/);
});

test('an undo names its versions: those of the revision, unless they change without a rollout', async () => {
  const secrets = [{ name: 'token' }, { name: 'token', target: 'live', on_change: 'signal' as const }];
  const context = await withToken(serviceOf('web', {}, { secrets }));
  const first = await stored(context, 'web');
  const revision = revisionOf(first) ?? '';
  const recorded = {
    service: 'web',
    revision,
    number: 1,
    created_at: '2026-01-01T00:00:00Z',
    spec: revisionSpecOf(first),
  };
  await putAs(context, keyOf('demo', 'revision', 'web', revision), recorded);
  await set(context, 'two');
  const second = await stored(context, 'web');
  const [one, two] = [first, second].map((service) => service.run?.secrets?.[0]?.version);
  const versions = `uses version ${one} of the secret token, not the current one\n +uses version ${two} of the secret token\n`;
  await expect(run(context, ['rollout', 'undo', 'web']), 0, new RegExp(versions));
  await apply(context, [serviceOf('web', {}, { secrets: [] })]);
  await expect(run(context, ['secret', 'delete', 'token']), 0, /service\/web can no longer be rolled back/);
  await expect(
    run(context, ['rollout', 'undo', 'web']),
    2,
    /could not roll back to revision 1: it needs secret\/token, which does not exist/,
  );
});

async function encrypted(context: TestContext, input: string, ...flags: string[]): Promise<object> {
  const args = ['secret', 'encrypt', 'token', '--from-file', '-', '-o', 'json', ...flags];
  return JSON.parse(await expect(run(context, args, { input }), 0)) as object;
}

test('an encrypted secret is compared and applied together with its service, and updates its other users', async () => {
  const context = await cluster();
  const diff = (documents: object[]) => run(context, ['diff', '-f', '-'], { input: JSON.stringify(documents) });
  const documents = [serviceOf('web'), await encrypted(context, 'one')];
  assert.doesNotMatch(await expect(diff(documents), 1, /^\+ secret\/token\n.*\+ service\/web\n/s), /secret_missing/);
  await expect(run(context, ['secret', 'history', 'token']), 1, /does not exist/);
  await expect(apply(context, documents), 0, /^secret\/token created\nservice\/web created\n/);
  assert.equal(await valueIn(context, 'web'), 'one');
  const { revision } = await context.store.list('');
  const again = [serviceOf('web'), await encrypted(context, 'one')];
  await expect(diff(again), 0);
  await expect(apply(context, again), 0, /^(\S+ unchanged\n){2}$/);
  assert.equal((await context.store.list('')).revision, revision);
  await expect(diff([await encrypted(context, 'two')]), 1, /^~ secret\/token\n.*~ service\/web\n/s);
  await expect(apply(context, [await encrypted(context, 'two')]), 0, /token updated\nservice\/web updated/);
  assert.equal(await valueIn(context, 'web'), 'two');
});

test('an encrypted value is refused under another name or stack, in another cluster, and so is a plaintext', async () => {
  const context = await cluster();
  const document = await encrypted(context, 'hunter2', '--stack', 'shop');
  const others = [
    { name: 'other' },
    { stack: 'blog' },
    { stack: undefined },
    await encrypted(await cluster(), 'hunter2', '--stack', 'shop'),
  ];
  for (const other of others)
    await expect(apply(context, [{ ...document, ...other }]), 2, /for another name, stack or cluster/);
  for (const other of [{ encrypted: 'hunter2' }, { value: 'hunter2' }])
    assert.doesNotMatch(await expect(apply(context, [{ ...document, ...other }]), 2, /must/), /hunter2/);
  await expect(apply(context, [document, document]), 2, /already defined/);
  await expect(run(context, ['secret', 'list', '-o', 'json']), 0, /^\[\]/);
});

test('--basic-auth stores the hash of the password without its line end, and refuses what a route could not use', async () => {
  const context = await cluster();
  await expect(set(context, 'sesame\n', '--basic-auth', 'anna'), 0, /created/);
  for (const [password, user] of [
    ['\n', 'anna'],
    ['a\nb', 'anna'],
    ['x'.repeat(73), 'anna'],
    ['sesame', 'anna:x'],
  ] as const)
    await expect(set(context, password, '--basic-auth', user), 2, /password must be|user of --basic-auth/);
  const [user, hash = ''] = (await run(context, ['secret', 'show', 'token']))[1].trim().split(':');
  assert.deepEqual([user, await compare('sesame', hash)], ['anna', true]);
});
