// What the deployer of one stack can make the store keep.
import assert from 'node:assert/strict';
import { test, type TestContext } from 'node:test';
import { waitFor } from '#testing/scratch.ts';
import { keyOf, prefixOf } from '#model/core/keys.ts';
import type { Kind } from '#model/core/kinds.ts';
import { startTestApi } from './testing/api.ts';

const mib = 1024 ** 2;
const exceeded = /share of the stack shop/;

/** Returns a service with a file of this size. */
function serviceOf(name: string, bytes = 1, letter = 'a') {
  const run = { image: 'app:1', files: [{ path: '/a', content: letter.repeat(bytes) }] };
  return { kind: 'Service', name, stack: name.split('-')[0], protocol: 'http', ports: { http: 80 }, run };
}

function policyOf(source: string, target: string) {
  const pair = { source_service: source, target_service: target };
  return { kind: 'MTLSPolicy', policy_id: `${source}-to-${target}`, environment: 'test', ...pair, access: 'allow' };
}

async function start(t: TestContext, quota?: object) {
  const api = await startTestApi();
  t.after(() => api.close());
  if (quota) await api.put(keyOf('demo', 'quota', 'shop'), { stack: 'shop', ...quota });
  const tokens = {
    shop: await api.token([{ role: 'deployer', stack: 'shop' }], 'eve'),
    blog: await api.token([{ role: 'deployer', stack: 'blog' }], 'anna'),
    admin: await api.token([{ role: 'admin' }], 'root'),
  };
  type User = keyof typeof tokens;
  const call = async (user: User, operation: string, input: object): Promise<string> =>
    JSON.stringify((await api.call(operation, input, { headers: tokens[user] })).body);
  const apply = (user: User, ...documents: object[]): Promise<string> =>
    call(user, 'applyDocuments', { sources: [{ file: 'a.json', text: JSON.stringify(documents) }] });
  const count = async (kind: Kind): Promise<number> => (await api.store.list(prefixOf('demo', kind))).kvs.length;
  return { api, apply, call, count };
}

test('a deployer that fills the default share of the store is refused, and another stack is not', async (t) => {
  const { apply, count } = await start(t);
  let response = '';
  // With their revisions, these would take 110 MB.
  for (let at = 0; at < 40 && !exceeded.test(response); at++)
    response = await apply('shop', serviceOf(`shop-${at}`, 250_000));

  assert.match(response, /share of the stack shop, 64 MiB of records/);
  assert.match(response, /ask an operator to raise record_bytes in its quota/);
  assert.equal(await count('service'), 24);
  assert.match(await apply('blog', serviceOf('blog-web', 250_000)), /"created"/);
});

test('beyond its share, a stack can delete and make changes that do not grow, and a quota raises the share', async (t) => {
  const { apply, call } = await start(t, { record_bytes: mib });
  assert.match(await apply('admin', serviceOf('shop-a', 200_000), serviceOf('shop-b', 200_000)), /"created"/);
  await waitFor('a refusal', async () => exceeded.test(await apply('shop', serviceOf('shop-a', 210_000))));

  assert.match(await apply('shop', serviceOf('shop-a', 200_000, 'b')), /"updated"/);
  assert.match(await apply('shop', serviceOf('shop-a', 150_000)), /"updated"/);
  assert.match(await call('shop', 'restartService', { service: 'shop-a' }), /"changed":true/);
  assert.match(await call('shop', 'deleteRecords', { kind: 'service', ids: ['shop-b'] }), /"deleted"/);
  assert.match(await apply('shop', serviceOf('shop-c')), exceeded);

  await apply('admin', { kind: 'Quota', stack: 'shop', record_bytes: 2 * mib });
  await waitFor('the larger share', async () => /"created"/.test(await apply('shop', serviceOf('shop-c'))));
});

test('small records of each kind count, a file beyond the share writes nothing, and a deletion makes room', async (t) => {
  const { apply, call, count } = await start(t, { record_bytes: 10 * 4096 });
  const policies = Array.from({ length: 11 }, (_, at) => policyOf(`blog-${at}`, 'shop-web'));
  assert.match(await apply('shop', ...policies), exceeded);
  assert.equal(await count('policy'), 0);

  assert.match(await apply('shop', ...policies.slice(0, 10)), /"created"/);
  const run = { service: 'shop-job', run_id: 'a', trigger: 'operator', created_at: '2026-12-01T00:00:00Z' };
  assert.match(await apply('shop', { kind: 'JobRun', ...run }), exceeded);

  await call('shop', 'deleteRecords', { kind: 'policy', ids: ['blog-0-to-shop-web'] });
  await waitFor('room', async () => /"created"/.test(await apply('shop', policyOf('blog-10', 'shop-web'))));
});

test("a policy that repeats another stack's decision does not use that stack's share", async (t) => {
  const { apply } = await start(t);
  await apply('admin', serviceOf('blog-db'), policyOf('shop-web', 'blog-db'));
  const repeated = policyOf('shop-job', 'blog-db');
  assert.match(await apply('shop', repeated), /Give it an id of the form/);
  assert.match(await apply('shop', { ...repeated, policy_id: 'shop-job-0' }), /"created"/);
});

test('requests at the same time do not get the same room', async (t) => {
  const { apply, count } = await start(t, { record_bytes: 30 * 4096 });
  const fileOf = (request: number) => Array.from({ length: 20 }, (_, at) => policyOf(`a${request}-${at}`, 'shop-web'));
  await Promise.all(Array.from({ length: 8 }, (_, request) => apply('shop', ...fileOf(request))));
  const stored = await count('policy');
  assert.ok(stored >= 20 && stored <= 30, `${stored} policies`);
});

test('the revisions of a service that has become small still count', async (t) => {
  const { api, apply } = await start(t, { record_bytes: mib });
  const { ports, protocol, run } = serviceOf('shop-a', 120_000);
  for (let at = 0; at < 10; at++) {
    const record = { service: 'shop-a', revision: String(at).repeat(16), created_at: '2026-12-01T00:00:00Z' };
    await api.put(keyOf('demo', 'revision', 'shop-a', record.revision), { ...record, spec: { ports, protocol, run } });
  }
  await apply('admin', serviceOf('shop-a'));
  assert.match(await apply('shop', serviceOf('shop-b')), exceeded);
});

test('a scheduled job counts with the runs that the controller will keep', async (t) => {
  const { apply } = await start(t);
  const jobOf = (job: object) => {
    const { name, run, stack } = serviceOf('shop-job');
    return { kind: 'Job', name, stack, run, job, schedule: { cron: '* * * * *' } };
  };
  assert.match(await apply('shop', jobOf({ keep: 1000, parallelism: 1000 })), exceeded);
  assert.match(await apply('shop', jobOf({ keep: 1000 })), /"created"/);
});

test('runs that wait count with the parallelism of their job, even if it is raised later or with them', async (t) => {
  const { apply, count } = await start(t, { record_bytes: mib });
  const { name, run, stack } = serviceOf('shop-job');
  const jobOf = (parallelism: number) => ({ kind: 'Job', name, stack, run, job: { parallelism } });
  const fields = { kind: 'JobRun', service: name, trigger: 'operator', created_at: '2026-12-01T00:00:00Z' };
  const runs = Array.from({ length: 20 }, (_, at) => ({ ...fields, run_id: `r${at}` }));
  assert.match(await apply('shop', jobOf(1000), ...runs), exceeded);

  await apply('shop', jobOf(1), ...runs);
  assert.equal(await count('job-run'), 20);
  assert.match(await apply('shop', jobOf(1000)), exceeded);
  assert.match(await apply('shop', jobOf(100)), /"updated"/);
});

test('a run counts with its own tasks, even after its job has got a lower parallelism', async (t) => {
  const { api, apply } = await start(t, { record_bytes: mib });
  const tasks = Array.from({ length: 1000 }, (_, index) => ({ index, state: 'pending', attempts: 0 }));
  const fields = { service: 'shop-job', trigger: 'operator', created_at: '2026-12-01T00:00:00Z', tasks };
  for (const id of ['a', 'b', 'c', 'd'])
    await api.put(keyOf('demo', 'job-run', 'shop-job', id), { ...fields, run_id: id, revision: '1'.repeat(16) });
  assert.match(await apply('shop', serviceOf('shop-web')), exceeded);
});

test("a quota changes the share of a stack's secrets", async (t) => {
  const { call } = await start(t, { secret_bytes: 16_384 });
  const set = (name: string) => call('shop', 'setSecret', { stack: 'shop', name, value: 'c2VjcmV0' });
  assert.doesNotMatch(await set('a'), /"code"/);
  assert.match(await set('b'), /share of the stack shop, 16 KiB of secrets/);
});
