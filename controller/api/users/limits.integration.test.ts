// What a user with the least role can make a controller spend.
import assert from 'node:assert/strict';
import { once } from 'node:events';
import { after, before, describe, test } from 'node:test';
import { mediaTypes, operationPath } from '#api/user-protocol.ts';
import { AgentRelay } from './relay.ts';
import { waitFor } from '#testing/scratch.ts';
import { memoryDisk } from '#loop/testing/kills.ts';
import { poisonRecords } from '#loop/testing/poison.ts';
import { systemClock } from '#platform/time/clock.ts';
import { runWithin } from '#platform/time/time-limit.ts';
import { PhotonError } from '#model/core/errors.ts';
import { clusterPrefix, keyOf, prefixOf } from '#model/core/keys.ts';
import { previewChanges } from '#ops/write/preview.ts';
import * as ops from '#ops/index.ts';
import { readSnapshot } from '#ops/store/snapshot.ts';
import { collect, opContext, putAs } from '#ops/testing/context.ts';
import { createAuthorities } from '#pki/ca/authority.ts';
import type { Store } from '#platform/ports.ts';
import { silentLog } from '#platform/silent-log.ts';
import { Credentials } from '#store/access/credentials.ts';
import { overriding } from '#store/overriding.ts';
import { Computations } from './computations.ts';
import { doublingBundle } from './testing/doubling.ts';
import { startTestApi, type TestApi } from './testing/api.ts';

const ofShop = [{ role: 'viewer' as const, stack: 'shop' }];
const web = { name: 'shop-web', stack: 'shop', protocol: 'http', ports: { http: 80 }, run: { image: 'web:1' } };
const source = { file: 'web.json', text: JSON.stringify({ kind: 'Service', ...web }) };

function stackOf(text: string, names = ['a.yaml']) {
  const files = { '/a.yaml': { kind: 'file' as const, text } };
  return { stack: 'shop', bundle: { names, directory: '/', env_files: [], profiles: [], variables: {}, files } };
}

describe('a viewer of a stack', () => {
  let api: TestApi;
  before(async () => (api = await startTestApi()));
  after(() => api.close());

  test('is refused a compose file that takes minutes, and others continue', async () => {
    const names = Array.from({ length: 1000 }, () => 'a.yaml');
    const bomb = stackOf(`services: {a: {image: a}}\nx-a: [${'a,'.repeat(50_000)}]`, names);
    const { body, status } = await api.call('diffStack', bomb, { headers: await api.token(ofShop, 'slow') });
    assert.deepEqual([status, /could not process this input/.test(JSON.stringify(body))], [413, true]);
    const headers = await api.token(ofShop, 'other');
    assert.equal((await api.call('diffDocuments', { sources: [source] }, { headers })).status, 200);
  });

  test('is refused a compose file whose records are far larger than the file', async () => {
    const headers = await api.token(ofShop, 'extending');
    const others = Array.from({ length: 200 }, (_, at) => `b${at}: {extends: a}`);
    const text = `services: {a: {image: a, command: [${'a'.repeat(100_000)}]}, ${others.join(', ')}}`;
    const { body, status } = await api.call('convertBundle', stackOf(text), { headers });
    assert.deepEqual([status, /could not process this input/.test(JSON.stringify(body))], [413, true]);
  });

  test('is refused a file with thousands of records, and aliases of a large text', async () => {
    const headers = await api.token(ofShop, 'many');
    const quotas = Array.from({ length: 5001 }, (_, at) => ({ kind: 'Quota', stack: `a${at}` }));
    const many = await api.call(
      'diffDocuments',
      { sources: [{ file: 'a.json', text: JSON.stringify(quotas) }] },
      { headers },
    );
    assert.match(JSON.stringify(many.body), /5001 records/);
    const text = `x-a: &a ${'a'.repeat(100_000)}\nx-b: [${'*a,'.repeat(1000)}]\nservices: {a: {image: a}}`;
    assert.equal((await api.call('convertBundle', stackOf(text), { headers })).status, 400);
  });

  test('keeps only some large inputs in memory, and gets the room back', async () => {
    const headers = await api.token(ofShop, 'large');
    await api.put(keyOf('demo', 'service', web.name), web);
    const body = `{"kind":"service"}${' '.repeat(8_000_000)}`;
    const request = { method: 'POST', body, headers: { ...headers, accept: mediaTypes.lines } };
    const open = [];
    while (open.length < 4) open.push(await api.send(operationPath('watchRecords'), request));
    for (const response of open) await once(response, 'data');
    const statusOf = async () => (await api.call('whoAmI', `{}${' '.repeat(1_560_000)}`, { headers })).status;
    // The refusal can close the connection while the client still sends.
    assert.equal(await statusOf().catch(() => 429), 429);
    for (const response of open) response.on('error', () => undefined).destroy();
    await waitFor('room for another input', async () => (await statusOf().catch(() => 429)) === 200);
  });
});

test('a viewer whose open requests have read too much is refused further reads until they end, and others are not', async (t) => {
  const api = await startTestApi();
  t.after(() => api.close());
  // The store in memory shares this text among all copies.
  const value = 'x'.repeat(1_000_000);
  for (let at = 0; at < 100; at++)
    await api.store.transact([], [{ type: 'put', key: keyOf('demo', 'instance', 'other', `other-${at}`), value }]);
  await api.put(keyOf('demo', 'service', web.name), web);
  const eve = await api.token([{ role: 'viewer' }], 'eve');
  const anna = await api.token([{ role: 'viewer' }], 'anna');
  const statusOf = async (headers: typeof eve) =>
    (await api.call('listRecords', { kind: 'quota' }, { headers })).status;

  const body = { targets: [{ service: web.name, modRevision: 1 }], timeoutMs: 600_000 };
  const open = [];
  while ((await statusOf(eve)) === 200 && open.length < 50) {
    const request = { method: 'POST', body, headers: { ...eve, accept: mediaTypes.lines } };
    open.push(await api.send(operationPath('waitServices'), request));
  }
  const statuses = [await statusOf(eve), await statusOf(anna)];
  for (const response of open) response.on('error', () => undefined).destroy();
  assert.deepEqual(statuses, [429, 200]);
  await waitFor('room for another read', async () => (await statusOf(eve)) === 200);
});

test('a user whose large input was in progress at two kills is refused such input, and others are not', async () => {
  const start = memoryDisk(systemClock);
  const large = { sources: [{ ...source, text: source.text + ' '.repeat(70_000) }] };
  for (let kill = 0; kill < 2; kill++) {
    const api = await startTestApi(1, silentLog, await start());
    const list = api.store.list.bind(api.store);
    // The end of the request does not reach the disk.
    api.store.list = async (prefix, options) => {
      if (prefix === prefixOf('demo', 'quota')) await start();
      return list(prefix, options);
    };
    await api.call('diffDocuments', large, { headers: await api.token(ofShop, 'eve') });
    await api.close();
  }
  const api = await startTestApi(1, silentLog, await start());
  const statusOf = async (user: string, input: object) =>
    (await api.call('diffDocuments', input, { headers: await api.token(ofShop, user) })).status;
  const statuses = [
    await statusOf('eve', large),
    await statusOf('eve', { sources: [source] }),
    await statusOf('anna', large),
  ];
  await api.close();
  assert.deepEqual(statuses, [413, 200, 200]);
});

test('a stored record on which a check of a change hangs fails only that request', async (t) => {
  t.after(poisonRecords());
  const api = await startTestApi();
  t.after(() => api.close());
  await api.put(keyOf('demo', 'service', web.name), { ...web, run: { ...web.run, env: { HANG_IN: 'decide' } } });
  const { status } = await api.call('diffDocuments', { sources: [source] }, { headers: await api.token(ofShop) });
  assert.equal(status, 413);
});

test('the check of a certificate against the roots of a viewer is a limited step', async () => {
  const { certPem } = createAuthorities({ clusterId: 'demo', now: Date.now() }).root;
  const compute = async <T>(work: () => T) =>
    runWithin(20, work, () => {
      throw new PhotonError('too_large', 'takes too long');
    });
  const input = { certificate: certPem, roots: certPem.repeat(5000) };
  await assert.rejects(collect(ops.verifyCertificate({ ...opContext(), compute }, input)), { code: 'too_large' });
});

test('an input that keeps the worker busy does not block the controller, and the next user follows it', async (t) => {
  const { clock, signal } = opContext();
  const computations = new Computations({ clock }, 600);
  t.after(() => computations.close());
  const parse = (principal: string, text: string) =>
    computations.parse(principal, signal, 'documents', [[{ file: 'a', text }], { clusterId: 'demo' }]);
  const order: unknown[] = [];
  // The parser compares each key of a map with all earlier ones.
  const slow = parse('eve', Array.from({ length: 100_000 }, (_, at) => `a${at}: 0`).join('\n')).catch(
    ({ code }: PhotonError) => order.push(code),
  );
  const next = parse('anna', '[').catch(({ code }: PhotonError) => order.push(code));
  await computations.run('ben', signal, () => order.push('controller'));
  await Promise.all([slow, next]);
  assert.deepEqual(order, ['controller', 'too_large', 'invalid_record']);
});

test('a compose file with variables that double exhausts only the worker, and the next input gets a new one', async (t) => {
  const { clock, signal } = opContext();
  const computations = new Computations({ clock }, 600_000);
  t.after(() => computations.close());
  const convert = (bundle: object) => computations.parse('eve', signal, 'compose', [bundle, {}]);
  await assert.rejects(convert(doublingBundle), { code: 'too_large', message: /within its limit of memory/ });
  assert.partialDeepStrictEqual(await convert(stackOf('services: {a: {image: a}}').bundle), {
    services: [{ name: 'a' }],
  });
});

test('the worker parses all documents and compose files, and each pass of a preview is a limited step', async () => {
  const root = opContext();
  await putAs(root, keyOf('demo', 'cluster'), {
    cluster_id: 'demo',
    environment: 'test',
    created_at: '2026-12-01T00:00:00Z',
  });
  const refuse = () => Promise.reject(new PhotonError('too_large', 'takes too long'));
  const allowing = (steps: number) => ({
    ...root,
    compute: async <T>(work: () => T) => (steps-- > 0 ? work() : refuse()),
  });
  const withoutWorker = { ...root, parse: refuse };
  const input = { sources: [source] };
  for (const attempt of [
    () => ops.applyDocuments(withoutWorker, input),
    () => ops.putRecord(withoutWorker, { ...input, kind: 'service' }),
    () => ops.writeEdit(withoutWorker, { kind: 'service', id: web.name, source }),
    () => ops.convertBundle(withoutWorker, stackOf('services: {a: {image: a}}')).next(),
    () => ops.diffDocuments(allowing(1), input),
  ])
    await assert.rejects(attempt, { code: 'too_large' });
});

test('previews and summaries of one user read the whole cluster one at a time, and let others run between its records', async () => {
  const root = opContext();
  await putAs(root, keyOf('demo', 'cluster'), {
    cluster_id: 'demo',
    environment: 'test',
    created_at: '2026-12-01T00:00:00Z',
  });
  const computations = new Computations(root);
  const seen = { open: 0, most: 0, pauses: 0 };
  const list: Store['list'] = async (prefix, options) => {
    if (prefix !== clusterPrefix('demo')) return root.store.list(prefix, options);
    seen.most = Math.max(seen.most, ++seen.open);
    for (let turn = 0; turn < 20; turn++) await new Promise(setImmediate);
    seen.open--;
    return root.store.list(prefix, options);
  };
  const context: typeof root = {
    ...root,
    store: overriding(root.store, { list }),
    giveWay: async () => void seen.pauses++,
    holdCluster: (work) => computations.hold('eve', root.signal, work),
  };
  const preview = () => ops.diffDocuments(context, { sources: [source] });
  await Promise.all([
    preview(),
    preview(),
    ops.listProblems(context),
    ops.listProblems(context),
    readSnapshot(context),
  ]);
  assert.equal(seen.most, 1);
  seen.pauses = 0;
  await previewChanges(context, []);
  assert.ok(seen.pauses >= 2);
});

test('a user that logs in all the time is refused until time has passed, and others are not', async () => {
  const context = opContext();
  const credentials = new Credentials(context);
  const logIn = (user: string) => credentials.create({ type: 'session', user, roles: ofShop, sources: [] });
  for (let count = 0; count < 200; count++) await logIn('eve');
  await assert.rejects(logIn('eve'), { code: 'too_many_requests' });
  await logIn('anna');
  await context.clock.advance(10_000);
  await logIn('eve');
});

test("the relay's certificate for a user stays during a request, and ends some minutes after the last one", async (t) => {
  const context = opContext();
  const relay = new AgentRelay({ ...context, log: silentLog });
  t.after(() => relay.close());
  const listedLater = async (): Promise<number> => {
    await context.clock.advance(601_000);
    return (await context.store.list(prefixOf('demo', 'client-certificate'))).kvs.length;
  };
  const principal = 'anna';
  const request = new AbortController();
  const first = await relay.identityOf(principal, AbortSignal.abort());
  assert.equal(await relay.identityOf(principal, request.signal), first);
  assert.equal(await listedLater(), 1);
  request.abort();
  assert.equal(await listedLater(), 0);
  assert.notEqual(await relay.identityOf(principal, request.signal), first);
});
