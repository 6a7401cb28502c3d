import assert from 'node:assert/strict';
import { randomUUID } from 'node:crypto';
import { once } from 'node:events';
import type { IncomingMessage } from 'node:http';
import { createInterface } from 'node:readline';
import { text } from 'node:stream/consumers';
import { after, before, test } from 'node:test';
import type { ClientIdentity } from '#api/clients/register.ts';
import { type ApiError, changesPath, mediaTypes, nextCursorHeader, operationPath } from '#api/user-protocol.ts';
import { paths } from '#api/protocol.ts';
import { keyOf, prefixOf, secretsPrefix } from '#model/core/keys.ts';
import { startTestApi, type TestApi } from './testing/api.ts';

let api: TestApi;
let certificate: ClientIdentity;

before(async () => {
  api = await startTestApi(2);
  certificate = await api.certificate('operator', 'anna');
});
after(() => api.close());

const service = (name: string) => ({ name, protocol: 'http', ports: { http: 8080 }, run: { image: 'web:1' } });
const sourcesOf = (name: string) => [{ file: 'web.json', text: JSON.stringify({ kind: 'Service', ...service(name) }) }];
const putService = (name: string) => api.put(keyOf('demo', 'service', name), service(name));
const idsIn = (body: unknown): string[] => (body as { id: string }[]).map(({ id }) => id);

/** The next event of a stream. */
function eventsOf(response: IncomingMessage): () => Promise<Record<string, string>> {
  const lines = createInterface(response.on('error', () => undefined))[Symbol.asyncIterator]();
  return async () => {
    const event: Record<string, string> = {};
    while (event['data'] === undefined) {
      const [, name = '', value = ''] = /^(event|id|data): (.*)/.exec(String((await lines.next()).value)) ?? [];
      if (name) event[name] = value;
    }
    return event;
  };
}

test('an operation runs for a user, and the audit log has the name', async () => {
  const applied = await api.call('applyDocuments', { sources: sourcesOf('web') }, { certificate });
  assert.deepEqual([applied.status, idsIn(applied.body)], [200, ['web']]);
  const { body } = await api.call('listAudit', {}, { certificate, controller: 1 });
  assert.ok(
    (body as { actor: string; subject: string }[]).some(
      ({ actor, subject }) => actor === 'anna' && subject === 'service/web',
    ),
  );
});

test('errors have the form of RFC 9457, with code, path and advice', async () => {
  const viewer = await api.token([{ role: 'viewer' }]);
  const cases = [
    [await api.call('listStacks', {}), 401, 'api_denied'],
    [await api.call('cordonNode', { node: 'a' }, { headers: viewer }), 403, 'api_denied'],
    [await api.call('cordonNode', { node: 'a' }, { certificate }), 404, 'not_found'],
    [await api.call('noSuchOperation', {}, { certificate }), 404, 'not_found'],
    [await api.call('listStacks', '{', { certificate }), 400, 'invalid_argument'],
    [
      await api.call('listStacks', '{}', { certificate, headers: { 'content-type': 'text/plain' } }),
      415,
      'invalid_argument',
    ],
  ] as const;
  for (const [{ body, headers, status }, expected, code] of cases) {
    const error = body as ApiError;
    assert.deepEqual(
      [status, error.status, error.code, error.type],
      [expected, expected, code, `urn:photoncloud:error:${code}`],
    );
    assert.ok(headers['content-type']?.startsWith(mediaTypes.error));
  }
  assert.match((cases[0][0].body as ApiError).advice ?? '', /login/);
});

test('a token reaches secrets only through operations', async () => {
  const ask = async (request: object) =>
    (await api.send(paths.secrets, { method: 'POST', body: { action: 'public-key' }, ...request })).resume().statusCode;
  assert.deepEqual(
    [await ask({ certificate }), await ask({ headers: await api.token([{ role: 'operator' }]) })],
    [200, 401],
  );
});

test('all pages of a list show one revision, from any controller', async () => {
  for (const name of ['page-a', 'page-b', 'page-c']) await putService(name);
  const input = { kind: 'service', ids: ['page-0', 'page-a', 'page-b', 'page-c'] };
  const first = await api.call('listRecords', input, { certificate, query: '?limit=2' });
  await putService('page-0');
  const query = `?limit=2&cursor=${String(first.headers[nextCursorHeader])}`;
  const second = await api.call('listRecords', input, { certificate, query, controller: 1 });
  assert.deepEqual(
    [idsIn(first.body), idsIn(second.body), second.headers[nextCursorHeader]],
    [['page-a', 'page-b'], ['page-c'], undefined],
  );
  await api.store.compact((await putService('page-0')).revision);
  assert.equal((await api.call('listRecords', input, { certificate, query })).status, 409);
});

test('a request with an idempotency key runs once, and another controller repeats its result', async () => {
  const headers = { 'idempotency-key': randomUUID() };
  const apply = (name: string, controller: number) =>
    api.call('applyDocuments', { sources: sourcesOf(name) }, { certificate, headers, controller });
  const first = await apply('once', 0);
  await api.store.transact([], [{ type: 'delete', key: keyOf('demo', 'service', 'once') }]);
  assert.deepEqual((await apply('once', 1)).body, first.body);
  assert.equal((await api.store.get(keyOf('demo', 'service', 'once'))).kv, undefined);
  assert.equal((await apply('other', 1)).status, 400);
});

test('a client of another release learns that its operation is gone, and that its work continues', async () => {
  const error = (await api.call('waitDrained', { node: 'a' }, { certificate })).body as ApiError;
  assert.deepEqual([error.code, error.path], ['not_found', '/v1/operations/wait-drained']);
  assert.match(error.advice ?? '', /same release as the controllers.*continues/);
});

test('a failed request may be repeated with its key, and a secret result is not kept', async () => {
  const headers = { 'idempotency-key': randomUUID() };
  assert.equal((await api.call('restartService', { service: 'late' }, { certificate, headers })).status, 404);
  await putService('late');
  assert.equal((await api.call('restartService', { service: 'late' }, { certificate, headers })).status, 200);
  const secret = { certificate, headers: { 'idempotency-key': randomUUID() } };
  const input = { ttlMs: 60_000, uses: 1 };
  const { token } = (await api.call('createToken', input, secret)).body as { token: string };
  assert.equal((await api.call('createToken', input, secret)).status, 409);
  assert.ok(token.length > 0 && !JSON.stringify(await api.store.list(secretsPrefix('demo'))).includes(token));
});

test("other roles give a user no further room for idempotency keys, and not the result of that user's key", async () => {
  const key = { 'idempotency-key': randomUUID() };
  const apply = async (role: 'deployer' | 'operator') => {
    const headers = { ...key, ...(await api.token([{ role }], 'cleo')) };
    return (await api.call('applyDocuments', { sources: sourcesOf('of-cleo') }, { headers })).status;
  };
  const kept = async () => (await api.store.list(prefixOf('demo', 'api-request'))).kvs.length;
  const others = await kept();
  assert.deepEqual([await apply('operator'), await apply('deployer'), await kept()], [200, 400, others + 1]);
});

test('progress arrives in lines, and a revoked certificate ends them', async () => {
  const own = await api.certificate('operator', 'ben');
  const request = { method: 'POST', certificate: own, headers: { accept: mediaTypes.lines } };
  assert.match(
    await text(await api.send(operationPath('listStacks'), { ...request, body: {} })),
    /^\{"result":\[\]\}\n$/,
  );
  await putService('watched');
  const response = await api.send(operationPath('watchRecords'), {
    ...request,
    body: { kind: 'service', ids: ['watched'] },
  });
  assert.match(String((await once(response, 'data'))[0]), /^\{"progress":\{"type":"present"/);
  await own.close();
  await assert.rejects(once(response, 'close'), /aborted/);
});

test('the stream of changes resumes at another controller, and starts with a reset if it cannot', async (t) => {
  const open = async (controller: number, seen?: string) => {
    const headers = seen === undefined ? {} : { 'last-event-id': seen };
    const response = await api.send(`${changesPath}?kinds=service`, { certificate, controller, headers });
    t.after(() => response.destroy());
    return eventsOf(response);
  };
  const first = await open(0);
  assert.equal((await first())['event'], 'reset');
  const { revision } = await putService('seen');
  assert.deepEqual(await first(), {
    event: 'changes',
    id: String(revision),
    data: '[{"type":"changed","kind":"service","id":"seen"}]',
  });
  await putService('missed');
  // The first controller still has the event, and the second one asks the store.
  for (const controller of [0, 1]) {
    const resumed = await open(controller, String(revision));
    assert.equal((await resumed())['data'], '[]');
    assert.match((await resumed())['data'] ?? '', /"missed"/);
  }
  assert.equal((await (await open(1, '999999'))())['event'], 'reset');
});
