// Operators share the defaults of the cluster, and deployers try to get more, through the API with its real roles.
import assert from 'node:assert/strict';
import { type TestContext, test } from 'node:test';
import type { ComposeBundle } from '#compose/bundle.ts';
import { asPhotonError } from '#model/core/errors.ts';
import { keyOf } from '#model/core/keys.ts';
import { encodeVariables, variablesSecret } from '#model/secrets/secrets.ts';
import { defaultSecret, inheritedName, inheritedSecret } from '#model/stacks/defaults.ts';
import { withSecrets } from '#ops/core/secret-values.ts';
import { changeStackRecord } from '#ops/stacks/record.ts';
import { readRecord } from '#ops/store/read.ts';
import type { Verdict } from '#ops/testing/deployments.ts';
import type { RoleBinding } from '#plan/access/principal.ts';
import { startTestApi } from './testing/api.ts';

function bundleOf(keys = 'env_file: .env'): ComposeBundle {
  const text = `services: { web: { image: "localhost/web:1", ${keys} } }`;
  const files = { '/app/compose.yaml': { kind: 'file', text } } as const;
  return { names: ['compose.yaml'], directory: '/app', env_files: [], profiles: [], variables: {}, files };
}

/** Starts a cluster with the defaults SHARED and PRIVATE. The stack shop inherits the first one. */
async function start(t: TestContext, verdict?: Verdict) {
  const api = await startTestApi();
  t.after(() => api.close());
  await api.carryOutDeployments(verdict);
  await api.put(keyOf('demo', 'node', 'a'), { node_id: 'a', ip: '10.0.0.1' });

  const userOf = async (name: string, role: RoleBinding) => {
    const headers = await api.token([role], name);
    return {
      call: async (operation: string, input: object) =>
        JSON.stringify((await api.call(operation, input, { headers })).body),
      context: api.apis[0]?.contextOf({ name, roles: [role] }, t.signal) ?? assert.fail(),
    };
  };
  const operator = await userOf('olga', { role: 'operator' });
  await operator.call('setDefaults', { values: { SHARED: 'swordfish', PRIVATE: 'sesame' } });
  await operator.call('shareDefaults', { stack: 'shop', names: ['SHARED'] });
  return { api, operator, userOf, deployer: await userOf('dora', { role: 'deployer', stack: 'shop' }) };
}

const isDenied = (thrown: unknown): boolean => asPhotonError(thrown).code.endsWith('_denied');

test('a deployer gets the defaults of its stack, and neither the store nor a viewer has a value', async (t) => {
  const { api, deployer, userOf } = await start(t);
  assert.match(await deployer.call('deployStack', { stack: 'shop', bundle: bundleOf() }), /"created"/);
  assert.match(await deployer.call('stackVariables', { stack: 'shop' }), /"variables":\{"SHARED":"swordfish"\}/);

  const viewer = await userOf('vera', { role: 'viewer' });
  assert.match(await viewer.call('listDefaults', {}), /"name":"SHARED".*"stacks":\["shop"\]/);
  assert.match(await viewer.call('readStackVariables', { stack: 'shop' }), /needs the role deployer/);
  assert.doesNotMatch(JSON.stringify(await api.store.list('')), /swordfish|sesame/);
});

test('no deployer gets, guesses or changes a default that no operator has shared', async (t) => {
  const { api, deployer, operator, userOf } = await start(t);
  await operator.call('shareDefaults', { stack: 'blog', names: ['PRIVATE'] });
  await assert.rejects(
    withSecrets(deployer.context, (secrets) => secrets.read(inheritedSecret('blog'))),
    isDenied,
  );
  await operator.call('unshareDefaults', { stack: 'blog', names: ['PRIVATE'] });

  for (const { call, context } of [deployer, await userOf('dave', { role: 'deployer' })]) {
    const names = ['PRIVATE'];
    const document = JSON.stringify({ kind: 'Stack', stack: 'shop', inherits: names });
    assert.match(await call('applyDocuments', { sources: [{ file: 'a.json', text: document }] }), /only an operator/);
    for (const [operation, input] of Object.entries({
      readDefaults: { names },
      deleteDefaults: { names },
      setDefaults: { values: { SHARED: 'evil' } },
      shareDefaults: { stack: 'shop', names },
    }))
      assert.match(await call(operation, input), /needs the role operator/, operation);

    const guess = { ...defaultSecret('PRIVATE'), value: Buffer.from('sesame') };
    await withSecrets(context, async (secrets) => {
      await assert.rejects(secrets.read(guess), isDenied);
      await assert.rejects(secrets.versionsOf([guess]), isDenied);
      await assert.rejects(secrets.stage(guess), isDenied);
      await assert.rejects(secrets.put(guess), isDenied);
    });
    for (const stack of ['shop', 'new'])
      await assert.rejects(
        changeStackRecord(context, stack, (record) => ({ ...record, inherits: names })),
        isDenied,
      );

    const bundle = bundleOf('env_file: .env, environment: { A: "${PRIVATE}" }');
    await call('deployStack', { stack: 'shop', bundle });
    assert.match(await call('stackVariables', { stack: 'shop' }), /"variables":\{"A":"","SHARED":"swordfish"\}/);
  }
  assert.deepEqual((await readRecord(api, 'stack', ['shop']))?.inherits, ['SHARED']);
});

test('a new stack with the name of a deleted one inherits nothing', async (t) => {
  const { deployer } = await start(t);
  await deployer.call('deployStack', { stack: 'shop', bundle: bundleOf() });
  assert.match(await deployer.call('deleteStack', { stack: 'shop', confirm: true }), /"deleted"/);
  assert.match(await deployer.call('deployStack', { stack: 'shop', bundle: bundleOf() }), /"created"/);
  assert.match(await deployer.call('stackVariables', { stack: 'shop' }), /"variables":\{\}/);
});

test("a default counts as an operator's, and a deployer can't pass a value off as one", async (t) => {
  const { api, deployer, operator } = await start(t);
  const isMarked = async () => (await readRecord(api, 'service', ['shop-web']))?.run?.by_deployer === true;
  const forged = { [inheritedName('LD_PRELOAD')]: 'evil', [inheritedName('SHARED')]: 'evil' };
  assert.match(await deployer.call('setStackVariables', { stack: 'shop', setVariables: forged }), /is invalid/);
  const { version } = await withSecrets(deployer.context, (secrets) =>
    secrets.put({ ...variablesSecret('shop'), value: encodeVariables(forged) }),
  );
  await changeStackRecord(deployer.context, 'shop', (record) => ({ ...record, variables: { version, names: ['A'] } }));

  await operator.call('deployStack', { stack: 'shop', bundle: bundleOf() });
  assert.match(await operator.call('stackVariables', { stack: 'shop' }), /"variables":\{"SHARED":"swordfish"\}/);
  assert.equal(await isMarked(), false);

  await deployer.call('setStackVariables', { stack: 'shop', setVariables: { SHARED: 'own' } });
  await operator.call('deployStack', { stack: 'shop', bundle: bundleOf() });
  assert.equal(await isMarked(), true);
});

test('after an automatic rollback, the stack runs with the previous value, and is outdated', async (t) => {
  const { deployer, operator } = await start(t, ({ deployment, type }) =>
    deployment.number === 2 && type === 'verifying'
      ? { state: 'rolling_back', failure: { message: 'crash' } }
      : undefined,
  );
  await deployer.call('deployStack', { stack: 'shop', bundle: bundleOf() });
  await operator.call('setDefaults', { values: { SHARED: 'wrong' } });
  await operator.call('deployDefaults', { stack: 'shop' });
  assert.match(await deployer.call('stackHistory', { stack: 'shop' }), /"state":"rolled back"/);
  assert.match(await deployer.call('stackVariables', { stack: 'shop' }), /"SHARED":"swordfish"/);
  assert.match(await operator.call('listDefaults', {}), /"outdated":\["shop"\]/);
});

test('a changed default reaches a service with host access only with a new grant', async (t) => {
  const { deployer, operator } = await start(t);
  const confirming = async (operation: string, input: object): Promise<string> => {
    const [, id] = /"id":"(\w+)"/.exec((await operator.call(operation, input)).split('grant_needed')[1] ?? '') ?? [];
    return operator.call(operation, { ...input, confirmed: [id ?? assert.fail('no grant was needed')] });
  };
  const bundle = bundleOf('env_file: .env, cap_add: [NET_ADMIN]');
  assert.match(await confirming('deployStack', { stack: 'shop', bundle }), /"created"/);

  assert.equal(await operator.call('setDefaults', { values: { SHARED: 'rotated' } }), '{"outdated":["shop"]}');
  assert.match(await deployer.call('deployDefaults', { stack: 'shop' }), /grant_needed/);
  assert.match(await confirming('deployDefaults', { stack: 'shop' }), /"created"/);
  assert.match(await operator.call('listDefaults', {}), /"outdated":\[\]/);
});
