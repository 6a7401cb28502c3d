// Deployments with the real permissions and the real vault. A deployer writes some of their records by hand.
import assert from 'node:assert/strict';
import { type TestContext, test } from 'node:test';
import { startTestApi } from '#controller/api/people/testing/api.ts';
import type { Deployment, Service } from '#model/core/generated.ts';
import { keyOf } from '#model/core/keys.ts';
import { follow } from '#ops/core/stream.ts';
import {
  changeService,
  createDatabaseServer,
  deleteRecords,
  deployStack,
  putRecord,
  rollbackStack,
  scaleServices,
  setSecret,
  setStackVariables,
} from '#ops/index.ts';
import { readStackState, readVariables } from '#ops/stacks/record.ts';
import { changeRecord } from '#ops/store/change.ts';
import { readRecord } from '#ops/store/read.ts';
import { carryOutDeployments, type Verdict } from '#ops/testing/deployments.ts';
import type { Person } from '#plan/access/person.ts';
import { textsOf } from '#plan/stacks/deployment-records.ts';
import { serviceOf } from '#plan/stacks/testing/plans.ts';

const stack = 'shop';
const waitsIn =
  (step: string): Verdict =>
  ({ type }) =>
    type === step ? 'waits' : undefined;
const fails: Verdict = ({ type }) =>
  type === 'verifying' ? { state: 'rolling_back', failure: { message: 'it crashes' } } : undefined;

/** Returns the files of the service `web`, which uses the variable `MODE`. */
function bundleOf(image: string, web: object = {}, top: object = {}) {
  const text = JSON.stringify({ services: { web: { image, environment: { MODE: '${MODE:-}' }, ...web } }, ...top });
  const files = { '/shop/compose.yaml': { kind: 'file' as const, text } };
  return { names: ['compose.yaml'], directory: '/shop', env_files: [], profiles: [], variables: {}, files };
}

/** Starts a cluster in which an operator has deployed `web:1`. The controller works only during `carryOut`. */
async function start(t: TestContext) {
  const api = await startTestApi();
  t.after(() => api.close());
  await api.put(keyOf('demo', 'node', 'n1'), { node_id: 'n1', ip: '10.0.0.1' });

  const contextOf = (person: Person) => {
    const { parse: _inWorker, ...context } = api.apis[0]?.contextOf(person, t.signal) ?? assert.fail();
    return context;
  };
  const userOf = (person: Person) => {
    const context = contextOf(person);
    return {
      context,
      deploy: (...files: Parameters<typeof bundleOf>) =>
        run(deployStack(context, { stack, bundle: bundleOf(...files), keepImages: true, prune: true })),
      set: (setVariables: Record<string, string>) => run(setStackVariables(context, { stack, setVariables })),
    };
  };
  const run = (operation: AsyncGenerator) => follow(operation, () => undefined);
  const operator = userOf({ name: 'olga', roles: [{ role: 'operator' }] });
  const deployer = userOf({ name: 'dora', roles: [{ role: 'deployer', stack }] });
  const carryOut = (verdict?: Verdict) =>
    carryOutDeployments({ ...operator.context, store: api.store }, stack, { contextOf, verdict });
  const state = () => readStackState(api as never, stack);

  const putAsDeployer = (kind: string, id: string, record: object) =>
    putRecord(deployer.context, { kind, id, force: true, sources: [{ file: 'a.json', text: JSON.stringify(record) }] });
  /** Writes a copy of the first deployment with these fields, in the name of the deployer. */
  async function forge(fields: Partial<Deployment>): Promise<void> {
    const { status: _status, ...first } = (await state()).history.at(-1) ?? assert.fail();
    const author = { created_by: 'dora', roles: [{ role: 'deployer', stack }] };
    const record = { ...first, ...author, ...fields };
    const [written] = await putAsDeployer('deployment', `shop/${record.number}`, record);
    if (written?.error) throw new Error(written.error.message);
  }
  /** Also makes it the second deployment of the stack, and the current one. */
  async function forgeNext(fields: Partial<Deployment>): Promise<void> {
    await forge({ number: 2, previous: { deployment: 1, settings: '{}' }, ...fields });
    await putAsDeployer('stack', stack, { ...(await state()).record, deployment: 2 });
  }

  await operator.deploy('web:1');
  await carryOut();
  const web = async (): Promise<Service> => (await readRecord(api, 'service', ['shop-web'])) ?? assert.fail();
  const variables = async () => readVariables(operator.context, (await state()).record);
  /** Returns the current version of the secret with the environment variables of `web`. */
  const environment = async () =>
    (await readRecord(api, 'secret', [stack, 'compose.env.shop-web']))?.versions[0] ?? assert.fail();
  return { api, carryOut, deployer, environment, forge, forgeNext, operator, putAsDeployer, state, variables, web };
}

test("files that a deployer has put into the history count as a deployer's, even after an operator's copy", async (t) => {
  for (const isCopied of [false, true]) {
    const { carryOut, deployer, forge, operator, web } = await start(t);
    await forge({});
    if (isCopied) {
      await scaleServices(operator.context, { replicas: { 'shop-web': 2 } });
      await carryOut();
      await deleteRecords(deployer.context, { kind: 'deployment', ids: ['shop/1'], force: true });
    }

    await operator.set({ MODE: 'fast' });
    await carryOut();
    assert.equal((await web()).run?.by_deployer, true);
  }
});

test('a deployer cannot hide as the author of a deployment without roles', async (t) => {
  const { forge } = await start(t);
  await assert.rejects(forge({ roles: [] }), /it has no role/);
});
test("a deployment with another stack's service pulls no image", async (t) => {
  const { api, carryOut, forgeNext, state } = await start(t);
  await api.put(keyOf('demo', 'service', 'bank-web'), serviceOf('bank-web', { stack: 'bank' }));
  await forgeNext({
    services: textsOf([serviceOf('bank-web', { stack: 'bank', run: { image: 'private.example/bank:2' } })]),
  });

  await carryOut(waitsIn('rolling_out'));
  const { failure, state: outcome } = (await state()).history[0]?.status ?? assert.fail();
  assert.equal(outcome, 'failed');
  assert.match(failure?.message ?? '', /you may not write service\/bank-web/);
});
test("an operator's deployment shows no service of another stack that a deployer has listed", async (t) => {
  const { api, carryOut, forgeNext, operator, state } = await start(t);
  await api.put(keyOf('demo', 'service', 'bank-web'), serviceOf('bank-web', { stack: 'bank' }));
  await forgeNext({ services: textsOf([serviceOf('bank-web', { stack: 'bank' })]) });

  await operator.deploy('web:2');
  await carryOut(waitsIn('verifying'));
  assert.deepEqual(Object.keys((await state()).history[0]?.status?.baseline?.services ?? {}), ['shop-web']);
});
test('a rollback keeps the new version of a secret that was rotated before it', async (t) => {
  const { carryOut, operator, web } = await start(t);
  const rotate = (value: string) => setSecret(operator.context, { stack, name: 'key', value: btoa(value) });
  const keyOfWeb = async () => (await web()).run?.secrets?.find(({ name }) => name === 'key')?.version;
  await rotate('leaked');
  await operator.deploy('web:1', { secrets: ['key'] }, { secrets: { key: { external: true } } });
  await carryOut();

  await operator.set({ MODE: 'fatal' });
  await carryOut((step) => fails(step) ?? waitsIn('rolling_back')(step));
  await rotate('new');
  const rotated = await keyOfWeb();
  await carryOut();
  assert.equal(await keyOfWeb(), rotated);
});

test("a deployer's command that an operator's deployment keeps remains a deployer's", async (t) => {
  const { carryOut, deployer, operator, web } = await start(t);
  await deployer.deploy('web:2');
  await carryOut();
  await operator.deploy('web:3');
  await carryOut(waitsIn('rolling_out'));
  const backup = { before: ['evil'] };
  await changeRecord(deployer.context, 'service', ['shop-web'], (service) => ({ ...service, backup }));

  await carryOut();
  assert.partialDeepStrictEqual(await web(), { backup, run: { image: 'web:3', by_deployer: true } });
});

test("a database that a deployer has put into the stack's record marks the service of an operator's file", async (t) => {
  const { carryOut, operator, putAsDeployer, state, web } = await start(t);
  await createDatabaseServer(operator.context, { stack, name: 'db', image: 'postgres:17', resources: {} });
  const overrides = { 'shop-web': { databases: [{ server: 'shop-db', env: 'BASH_ENV' }] } };
  await putAsDeployer('stack', stack, { ...(await state()).record, overrides });

  await operator.deploy('web:2');
  await carryOut();
  assert.partialDeepStrictEqual((await web()).run, { secrets: [{ env: 'BASH_ENV' }], by_deployer: true });
});

test('a database that an operator has attached leaves the service unmarked, even after a deployer has scaled it', async (t) => {
  const { carryOut, deployer, operator, web } = await start(t);
  await createDatabaseServer(operator.context, { stack, name: 'db', image: 'postgres:17', resources: {} });
  const databases = { DATABASE_URL: { server: 'shop-db' } };
  await follow(changeService(operator.context, { service: 'shop-web', databases }), () => undefined);
  await carryOut();
  await scaleServices(deployer.context, { replicas: { 'shop-web': 2 } });
  await carryOut();

  await operator.deploy('web:2');
  await carryOut();
  const { by_deployer: isMarked, image } = (await web()).run ?? {};
  assert.deepEqual([image, isMarked], ['web:2', undefined]);
});

test("a database that a deployer has put into a service's record marks it before an operator's change applies it", async (t) => {
  const { api, carryOut, forgeNext, operator } = await start(t);
  await createDatabaseServer(operator.context, { stack, name: 'db', image: 'postgres:17', resources: {} });
  const read = async () => (await readRecord(api, 'service', ['shop-api'])) ?? assert.fail();
  const change = (input: object) =>
    follow(changeService(operator.context, { service: 'shop-api', ...input }), () => undefined);
  await api.put(keyOf('demo', 'service', 'shop-api'), serviceOf('shop-api', { stack }));
  await change({ databases: { DATABASE_URL: { server: 'shop-db' } } });
  const databases = [{ server: 'shop-db', env: 'BASH_ENV' }];
  await forgeNext({ services: textsOf([{ ...(await read()), databases }]) });
  await carryOut();

  await change({ variables: { MODE: 'fast' } });
  assert.partialDeepStrictEqual((await read()).run, { secrets: [{ env: 'BASH_ENV' }], by_deployer: true });
});

test("an operator's file that keeps a deployer's built image counts as the deployer's", async (t) => {
  const { api, carryOut, operator, putAsDeployer, state, web } = await start(t);
  await api.put(keyOf('demo', 'node', 'podman'), { node_id: 'podman', ip: '10.0.0.2', policy: { deployers: [] } });
  const image = `sha256:${'e'.repeat(64)}`;
  const metadata = { 'photoncloud.built_as': 'web:1' };
  await putAsDeployer('service', 'shop-web', { ...(await web()), metadata, run: { image } });

  await operator.deploy('web:1', { build: '.' });
  await carryOut();
  assert.partialDeepStrictEqual((await web()).run, { image, by_deployer: true });
  // A later rollback can restore that image.
  assert.equal((await state()).record.by_deployer, true);
});

test("a rollback to a deployer's image marks the service, even if an operator has removed the mark meanwhile", async (t) => {
  const { api, carryOut, deployer, operator, web } = await start(t);
  await api.put(keyOf('demo', 'node', 'podman'), { node_id: 'podman', ip: '10.0.0.2', policy: { deployers: [] } });
  await deployer.deploy('web:${TAG:-2}');
  await carryOut();
  await operator.set({ TAG: '3' });
  await carryOut(waitsIn('verifying'));
  const { by_deployer: _mark, ...run } = (await web()).run ?? {};
  await api.put(keyOf('demo', 'service', 'shop-web'), { ...(await web()), run });

  await carryOut(fails);
  assert.partialDeepStrictEqual((await web()).run, { image: 'web:2', by_deployer: true });
});

test("the automatic rollback of an operator's deployment restores each secret with the mark that it had", async (t) => {
  for (const author of ['deployer', 'operator'] as const) {
    const { carryOut, environment, ...users } = await start(t);
    await users[author].deploy('web:1', { environment: { MODE: 'previous' } });
    await carryOut();
    const { version } = await environment();

    await users.operator.deploy('web:1', { environment: { MODE: 'fatal' } });
    await carryOut(fails);
    const restored = await environment();
    assert.deepEqual([restored.version, restored.by_deployer === true], [version, author === 'deployer']);
  }
});

test("a secret of a deployer's files keeps its mark until an operator deploys its value from an own file", async (t) => {
  const { carryOut, deployer, environment, operator } = await start(t);
  const web = { environment: { LD_PRELOAD: '/evil.so' } };
  await deployer.deploy('web:2', web);
  await carryOut();
  const { version } = await environment();
  await operator.deploy('web:3');
  await carryOut();

  await follow(rollbackStack(operator.context, { stack }), () => undefined);
  await carryOut();
  assert.partialDeepStrictEqual(await environment(), { version, by_deployer: true });

  await operator.set({ UNUSED: 'value' });
  await carryOut();
  assert.partialDeepStrictEqual(await environment(), { version, by_deployer: true });

  await operator.deploy('web:2', web);
  assert.equal((await environment()).by_deployer, undefined);
});

test("an operator's rollback does not vouch for the variables in a deployer's deployment", async (t) => {
  const { carryOut, deployer, forge, operator, state } = await start(t);
  await deployer.set({ MODE: 'evil' });
  const { history, record } = await state();
  const { status: _status, roles: _roles, ...queued } = history[0] ?? assert.fail();
  const variables = { ...record.variables, of_operators: ['MODE'] };
  await forge({ ...queued, previous: { deployment: 1, settings: JSON.stringify({ variables }) } });

  await operator.set({ MODE: 'good' });
  await carryOut(fails);
  assert.partialDeepStrictEqual((await state()).record, { deployment: 1, variables: record.variables });
  assert.equal((await state()).record.variables?.of_operators, undefined);
});

test('a rollback keeps the variables and the backup settings that were set during its deployment', async (t) => {
  const { carryOut, operator, state, variables } = await start(t);
  await operator.set({ MODE: 'fatal' });
  await carryOut(waitsIn('verifying'));
  const backup = { schedule: '0 3 * * *' };
  await operator.set({ TOKEN: 'for later' });
  await changeRecord(operator.context, 'stack', [stack], (record) => ({ ...record, backup }));

  await carryOut(fails);
  assert.deepEqual(await variables(), { TOKEN: 'for later' });
  assert.partialDeepStrictEqual((await state()).record, { deployment: 1, backup });
});

test('a deployment that has not begun fails if a secret is rotated, and succeeds if it is repeated', async (t) => {
  const { carryOut, operator, state, web } = await start(t);
  const rotate = (value: string) => setSecret(operator.context, { stack, name: 'key', value: btoa(value) });
  const deploy = (image: string) =>
    operator.deploy(image, { secrets: ['key'] }, { secrets: { key: { external: true } } });
  await rotate('leaked');
  await deploy('web:1');
  await carryOut();

  await deploy('web:2');
  await rotate('new');
  const rotated = await web();
  await carryOut();
  assert.deepEqual(await web(), rotated);
  assert.equal((await state()).history[0]?.status?.failure?.message, 'a user has changed the secret key meanwhile');

  await deploy('web:2');
  await carryOut();
  assert.partialDeepStrictEqual((await web()).run, { image: 'web:2', secrets: rotated.run?.secrets });
});

test('a deployment that has not begun fails if a user changes its service, and succeeds if it is repeated', async (t) => {
  for (const change of [{ stopped: true }, { replicas: 5 }, { run: { image: 'web:3' } }]) {
    const { carryOut, operator, state, web } = await start(t);
    await operator.deploy('web:2');
    await changeRecord(operator.context, 'service', ['shop-web'], (service) => ({ ...service, ...change }));
    const changed = await web();
    await carryOut();
    assert.deepEqual(await web(), changed);
    assert.equal((await state()).history[0]?.status?.failure?.message, 'a user has changed shop-web meanwhile');

    await operator.deploy('web:2');
    await carryOut();
    assert.equal((await web()).run?.image, 'web:2');
  }
});

test('a queued deployment replaces what the previous one writes or restores, but not what a user changes', async (t) => {
  for (const [step, isStopped] of [
    ['rolling_out', false],
    ['rolling_back', false],
    ['verifying', true],
  ] as const) {
    const { carryOut, operator, web } = await start(t);
    await operator.deploy('web:2');
    await carryOut((next) => waitsIn(step)(next) ?? fails(next));
    await operator.deploy('web:3');
    if (isStopped)
      await changeRecord(operator.context, 'service', ['shop-web'], (service) => ({ ...service, stopped: true }));

    await carryOut();
    assert.equal((await web()).run?.image, isStopped ? 'web:2' : 'web:3');
  }
});

test("a queued deployment does not take a user's change for that of an earlier rollback", async (t) => {
  for (const change of [{ stopped: true }, { replicas: 0 }, { run: { image: 'web:4' } }]) {
    const { carryOut, operator, state, web } = await start(t);
    await operator.deploy('web:2');
    await carryOut((next) => waitsIn('rolling_back')(next) ?? fails(next));
    await operator.deploy('web:3');
    await carryOut(waitsIn('begin'));
    await changeRecord(operator.context, 'service', ['shop-web'], (service) => ({ ...service, ...change }));
    const changed = await web();

    await carryOut();
    const [queued, earlier] = (await state()).history;
    assert.equal(earlier?.status?.state, 'rolled_back');
    assert.equal(queued?.status?.failure?.message, 'a user has changed shop-web meanwhile');
    assert.deepEqual(await web(), changed);
  }
});

test('a queued deployment starts a service that an earlier rollback has stopped again', async (t) => {
  const { carryOut, operator, state, web } = await start(t);
  await changeRecord(operator.context, 'service', ['shop-web'], (service) => ({ ...service, stopped: true }));
  await operator.deploy('web:2');
  await carryOut((next) => waitsIn('rolling_back')(next) ?? fails(next));
  await operator.deploy('web:3');

  await carryOut();
  assert.equal((await state()).history[1]?.status?.state, 'rolled_back');
  assert.deepEqual([(await web()).run?.image, (await web()).stopped], ['web:3', undefined]);
});
