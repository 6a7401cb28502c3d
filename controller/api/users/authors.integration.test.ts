// Deployers and operators change services through the API, in clusters with Docker and with Podman.
import assert from 'node:assert/strict';
import { text } from 'node:stream/consumers';
import { type TestContext, test } from 'node:test';
import { relayPath } from '#api/agent-protocol.ts';
import { debugPath } from '#api/debug-protocol.ts';
import { pushPath } from '#api/image-protocol.ts';
import type { NodePolicy } from '#model/core/generated.ts';
import { keyOf } from '#model/core/keys.ts';
import { changeRecord } from '#ops/store/change.ts';
import { readRecord } from '#ops/store/read.ts';
import { startTestApi } from './testing/api.ts';

const docker: NodePolicy = {};
const podman: NodePolicy = { deployers: [] };
const web = { name: 'shop-web', stack: 'shop', run: { image: 'web:1', secrets: [{ name: 'key', env: 'KEY' }] } };

async function start(t: TestContext, policies: NodePolicy[]) {
  const api = await startTestApi();
  t.after(() => api.close());
  await api.carryOutDeployments();
  for (const [at, policy] of policies.entries())
    await api.put(keyOf('demo', 'node', `n${at}`), { node_id: `n${at}`, ip: `10.0.0.${at + 1}`, policy });

  const userOf = async (...role: Parameters<typeof api.token>) => {
    const headers = await api.token(...role);
    const call = async (name: string, input: object) => JSON.stringify((await api.call(name, input, { headers })).body);
    const apply = (record: object) =>
      call('applyDocuments', { sources: [{ file: 'a.json', text: JSON.stringify({ kind: 'Service', ...record }) }] });
    return { apply, call };
  };
  const operator = await userOf([{ role: 'operator' }], 'olga');
  await operator.call('setSecret', { stack: 'shop', name: 'key', value: btoa('1') });
  assert.match(await operator.apply(web), /"created"/);
  const isMarked = async (name = web.name) => (await readRecord(api, 'service', [name]))?.run?.by_deployer === true;
  return { api, operator, deployer: await userOf([{ role: 'deployer', stack: 'shop' }]), isMarked };
}

test("on Podman, a deployer scales an operator's service, and changes nothing that it executes", async (t) => {
  const { deployer, isMarked } = await start(t, [podman]);
  assert.match(await deployer.apply({ ...web, replicas: 2 }), /"updated"/);

  const refused = [
    await deployer.apply({ ...web, name: 'shop-copy' }),
    await deployer.apply({ ...web, run: { ...web.run, working_dir: '/../x', by_deployer: false } }),
    await deployer.apply({ ...web, health: { type: 'command', command: ['evil'] } }),
    await deployer.apply({ ...web, backup: { before: ['evil'] } }),
    await deployer.call('setSecret', { stack: 'shop', name: 'key', value: btoa('2') }),
  ];
  for (const response of refused) assert.match(response, /in the stack shop.*nothing was written.*policy\.deployers/);
  assert.equal(await isMarked(), false);
});

test("in a mixed cluster, a deployer's change is refused only if the service's data is on Podman", async (t) => {
  const { api, deployer } = await start(t, [podman, docker]);
  const changed = { ...web, run: { image: 'web:2' } };
  const volume = { service: web.name, slot: '0', sources: ['shop_data'], created_at: '2026-12-01T00:00:00Z' };
  await api.put(keyOf('demo', 'volume', web.name, '0'), { ...volume, node_id: 'n0' });
  assert.match(await deployer.apply(changed), /its data is there/);
  await api.put(keyOf('demo', 'volume', web.name, '0'), { ...volume, node_id: 'n1' });
  assert.match(await deployer.apply(changed), /"updated"/);
});

test("only an operator's own document removes the mark, and no operation can leave it out", async (t) => {
  const { api, deployer, isMarked, operator } = await start(t, [podman, docker]);
  const principal = { name: 'dora', roles: [{ role: 'deployer' }] } as const;
  const context = api.apis[0]?.contextOf(principal, t.signal) ?? assert.fail();
  const changed = { ...web, run: { ...web.run, image: 'web:2' } };
  for (const step of ['sets it', 'keeps it']) {
    await changeRecord(context, 'service', [web.name], ({ run: { by_deployer: _mark, ...run } = {}, ...service }) => ({
      ...service,
      run: { ...run, image: 'web:2' },
    }));
    assert.equal(await isMarked(), true, step);
  }

  assert.match(await deployer.apply(changed), /"unchanged"/);
  await operator.call('setSecret', { stack: 'shop', name: 'key', value: btoa('2') });
  assert.equal(await isMarked(), true);
  await operator.apply(changed);
  assert.equal(await isMarked(), false);
});

test("an operator's document with a deployer's secret is a deployer's, until an operator sets that secret", async (t) => {
  const { deployer, isMarked, operator } = await start(t, [podman, docker]);
  const secret = { stack: 'shop', name: 'unused', value: btoa('evil') };
  const job = { ...web, name: 'shop-job', run: { image: 'job:1', secrets: [{ name: 'unused', env: 'LD_PRELOAD' }] } };
  await deployer.call('setSecret', secret);

  for (const step of ['creates it', 'repeats it']) {
    assert.match(
      await operator.apply(job),
      /A deployer has set secret\/shop\/unused.*secret set unused --stack shop/,
      step,
    );
    assert.equal(await isMarked(job.name), true, step);
  }

  await operator.call('setSecret', secret);
  await deployer.call('setSecret', secret);
  await operator.apply(job);
  assert.equal(await isMarked(job.name), false);
});

test("on Podman, an operator's compose file with a deployer's secret is refused, and names that secret", async (t) => {
  const { deployer, operator } = await start(t, [podman]);
  await deployer.call('setSecret', { stack: 'shop', name: 'conf', value: btoa('evil') });
  const text = '{ services: { app: { image: "app:1", secrets: [conf] } }, secrets: { conf: { external: true } } }';
  const files = { '/shop/compose.yaml': { kind: 'file', text } };
  const bundle = { names: ['compose.yaml'], directory: '/shop', env_files: [], profiles: [], variables: {}, files };

  const response = await operator.call('deployStack', { stack: 'shop', bundle });
  assert.match(response, /nothing was written.*secret set conf --stack shop/);
});

test("an operator's document does not keep a digest that a deployer has pinned", async (t) => {
  const { api, isMarked, operator } = await start(t, [podman, docker]);
  const anyStack = await api.token([{ role: 'deployer' }], 'dora');
  const plain = { name: 'plain', run: { image: 'web:1' } };
  const pinned = { kind: 'Service', ...plain, run: { ...plain.run, pinned_image: `web:1@sha256:${'a'.repeat(64)}` } };
  await api.call(
    'applyDocuments',
    { sources: [{ file: 'a.json', text: JSON.stringify(pinned) }] },
    { headers: anyStack },
  );
  assert.equal(await isMarked(plain.name), true);

  await operator.apply(plain);
  assert.deepEqual((await readRecord(api, 'service', [plain.name]))?.run, plain.run);
});

test("with only Docker, an operator's copy of a deployer's document changes nothing", async (t) => {
  const { deployer, operator } = await start(t, [docker]);
  const changed = { ...web, run: { image: 'web:2' } };
  await deployer.apply(changed);
  assert.match(await operator.apply(changed), /"unchanged"/);
});

test("an operator's deployment of kept files counts as a deployer's only if a deployer has written the stack", async (t) => {
  const { deployer, isMarked, operator } = await start(t, [podman, docker]);
  const files = { '/shop/compose.yaml': { kind: 'file', text: 'services: { app: { image: "app:${TAG:-1}" } }' } };
  const bundle = { names: ['compose.yaml'], directory: '/shop', env_files: [], profiles: [], variables: {}, files };
  const setTag = (tag: string) => operator.call('setStackVariables', { stack: 'shop', setVariables: { TAG: tag } });
  await operator.call('deployStack', { stack: 'shop', bundle });
  assert.match(await setTag('2'), /"created"/);
  assert.equal(await isMarked('shop-app'), false);

  await deployer.call('setStackVariables', { stack: 'shop', setVariables: { UNUSED: '1' } });
  assert.equal(await isMarked('shop-app'), false);
  await setTag('3');
  assert.equal(await isMarked('shop-app'), true);
});

test('an operator of one stack gets no shell on Podman before its policy allows that stack', async (t) => {
  const { api } = await start(t, [podman, docker, { deployers: ['shop'] }]);
  const headers = await api.token([{ role: 'operator', stack: 'shop' }]);
  const isDenied = async (node: string): Promise<boolean> => {
    const response = await api.send(relayPath(node, debugPath(web.name, `${web.name}-0-abcdef`)), { headers });
    return (await text(response)).includes('policy.deployers');
  };
  assert.deepEqual(await Promise.all(['n0', 'n1', 'n2'].map(isDenied)), [true, false, false]);
});

test('a deployer pushes no image to Podman before its policy allows one of their stacks', async (t) => {
  const { api } = await start(t, [podman, docker, { deployers: ['other'] }, { deployers: ['shop'] }]);
  const findRefusing = async (roles: Parameters<typeof api.token>[0], name: string, stack?: string) => {
    const headers = await api.token(roles, name);
    const path = pushPath({ id: `sha256:${'a'.repeat(64)}`, name: 'app:1', sizes: [1, 1], stack });
    const refusing: string[] = [];
    for (const node of ['n0', 'n1', 'n2', 'n3']) {
      const response = await api.send(relayPath(node, path), { headers });
      if ((await text(response)).includes('policy.deployers')) refusing.push(node);
    }
    return refusing;
  };

  assert.deepEqual(await findRefusing([{ role: 'deployer', stack: 'shop' }], 'dana'), ['n0', 'n2']);
  assert.deepEqual(await findRefusing([{ role: 'deployer', stack: 'shop' }], 'dirk', 'shop'), ['n0', 'n2']);
  assert.deepEqual(await findRefusing([{ role: 'operator' }], 'otto'), []);
});
