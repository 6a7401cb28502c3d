import assert from 'node:assert/strict';
import { rm } from 'node:fs/promises';
import { join } from 'node:path';
import { json, text } from 'node:stream/consumers';
import { after, before, test } from 'node:test';
import { Validator } from '@seriousme/openapi-schema-validator';
import { build } from 'esbuild';
import { generate } from 'openapi-typescript-codegen';
import { startTestApi, type TestApi } from '#controller/api/users/testing/api.ts';
import { ownDirectory } from '#testing/owned.ts';
import { keyOf } from '#model/core/keys.ts';
import type { OpenApi } from './document.ts';

let api: TestApi;
let document: OpenApi;
before(async () => {
  api = await startTestApi();
  document = (await json(await api.send('/v1/openapi.json'))) as OpenApi;
});
after(() => api.close());

test('a foreign validator accepts the document, and resolves its references', async () => {
  const validator = new Validator();
  assert.deepEqual(await validator.validate(structuredClone(document)), { valid: true });
  assert.equal(validator.version, '3.1');
  validator.resolveRefs();
});

test('the document has exactly the routes for users, each with an id of its own', () => {
  const routes = Object.entries(document.paths).flatMap(([path, methods]) =>
    Object.entries(methods).map(([method, { operationId }]) => ({
      operationId,
      line: `${method.toUpperCase()} ${path}`,
    })),
  );
  assert.equal(new Set(routes.map(({ operationId }) => operationId)).size, routes.length);
  // One route for each method passes all requests on to agents.
  const described = new Set(
    routes.map(({ line }) => line.replace(/\{node\}.*/, ':node/*').replace(/\{(\w+)\}/, ':$1')),
  );
  const served = api.apis[0]?.routes.filter((line) => line.includes(' /v1/')) ?? [];
  assert.deepEqual(described, new Set(served));
});

test('the page has each operation and the target of each link, and may load nothing', async () => {
  const response = await api.send('/v1/docs');
  assert.match(String(response.headers['content-security-policy']), /^default-src 'none'; .*style-src 'sha256-[^']+'$/);
  const page = await text(response);
  const ids = new Set([...page.matchAll(/ id="([^"]+)"/g)].map(([, id]) => `#${id}`));
  const links = [...page.matchAll(/ (?:href|src)="([^"]+)"/g)].map(([, target = '']) => target);
  assert.deepEqual(
    links.filter((target) => !ids.has(target)),
    ['openapi.json'],
  );
  for (const path of Object.keys(document.paths)) assert.ok(page.includes(` ${path}</code>`), path);
});

test('input that does not fit its schema is refused with its path, and without its value', async () => {
  const certificate = await api.certificate('admin');
  const cases: [name: string, input: unknown, path: string, detail: RegExp][] = [
    ['rolloutStatus', { service: 'web', servce: 1 }, '$.servce', /not a field of the input; did you mean service/],
    ['rolloutStatus', {}, '$.service', /is missing; it must be a string/],
    ['rolloutStatus', [], '$', /must be an object/],
    ['rolloutStatus', { service: '' }, '$.service', /at least 1 character/],
    ['waitGone', { services: ['web', 'web/0'], timeoutMs: 1 }, '$.services[1]', /must match/],
    ['waitGone', { services: [], timeoutMs: -1 }, '$.timeoutMs', /between 0 and/],
    ['scaleServices', { replicas: { web: 1e21 } }, '$.replicas.web', /between 0 and/],
    ['scaleServices', { replicas: { 'a/b': 1 } }, '$.replicas["a/b"]', /the name must match/],
    ['setSecret', { name: 'pin', value: 4711 }, '$.value', /^must be a string$/],
  ];
  for (const [name, input, path, detail] of cases) {
    const { body, status } = await api.call(name, input, { certificate });
    const error = body as Record<string, string>;
    assert.deepEqual([status, error['code'], error['path']], [400, 'invalid_argument', path]);
    assert.match(error['detail'] ?? '', detail);
  }
  const deep = `{"kind":"service","id":"web","source":{"file":"a","text":""},"base":${'{"a":'.repeat(50_000)}1${'}'.repeat(50_001)}`;
  const { body } = await api.call('writeEdit', deep, {
    certificate,
    headers: { 'idempotency-key': crypto.randomUUID() },
  });
  assert.match(JSON.stringify(body), /"status":400.*nested too deeply/);
  assert.equal((await api.call('scaleServices', '{"replicas":{"__proto__":1}}', { certificate })).status, 400);
});

test('a client that a foreign tool generates from the document deploys a stack', async (t) => {
  const output = await ownDirectory('run', 'client');
  t.after(() => rm(output, { recursive: true }));
  await generate({ input: structuredClone(document), output, useOptions: true, exportModels: false });
  const outfile = join(output, 'client.mjs');
  await build({ entryPoints: [join(output, 'index.ts')], bundle: true, format: 'esm', outfile });
  const client = await import(outfile);
  client.OpenAPI.BASE = '';
  // `fetch` takes no root.
  const token = await api.token([{ role: 'deployer' }]);
  t.mock.method(
    globalThis,
    'fetch',
    async (path: string, { body, headers, method }: { body: string; headers: Headers; method: string }) => {
      const response = await api.send(path, { body, method, headers: { ...Object.fromEntries(headers), ...token } });
      return new Response(await text(response), {
        status: response.statusCode ?? 0,
        headers: response.headers as Record<string, string>,
      });
    },
  );

  const files = { '/shop/compose.yaml': { kind: 'file', text: 'services: { web: { image: "web:1" } }' } };
  const bundle = { names: ['compose.yaml'], directory: '/shop', env_files: [], profiles: [], variables: {}, files };
  const stacks = client.StacksService;
  const [written] = await stacks.deployStack({
    requestBody: { stack: 'shop', bundle },
    idempotencyKey: crypto.randomUUID(),
  });
  assert.deepEqual([written.id, written.action], ['shop/1', 'created']);
  assert.ok((await api.store.get(keyOf('demo', 'deployment', 'shop', '1'))).kv);
  assert.equal((await stacks.listStacks({ requestBody: {}, limit: 1 }))[0].stack, 'shop');
  await assert.rejects(stacks.stackStatus({ requestBody: { stack: 'other' } }), { status: 404 });
});
