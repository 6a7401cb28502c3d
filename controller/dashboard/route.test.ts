import assert from 'node:assert/strict';
import { buffer, text } from 'node:stream/consumers';
import { after, before, test } from 'node:test';
import { startTestApi, type TestApi } from '#controller/api/users/testing/api.ts';

let api: TestApi;
before(async () => {
  api = await startTestApi();
});
after(() => api.close());

test('each address of a view gets the page, with a policy that allows nothing inline and no other host', async () => {
  for (const path of ['/', '/login?error=x', '/services/web/logs']) {
    const response = await api.send(path);
    assert.match(await text(response), /^<!doctype html>/);
    assert.equal(response.headers['cache-control'], 'no-store');
    const policy = String(response.headers['content-security-policy']);
    assert.match(policy, /^default-src 'none';.*frame-ancestors 'none'/);
    // The logos of a catalog arrive through the API, and are drawn from data URLs.
    assert.doesNotMatch(policy.replace("img-src 'self' data:;", ''), /unsafe|\*|:/);
  }
});

test('an unknown file or path of the API gets an error instead of the page', async () => {
  for (const path of ['/v1', '/v1/nothing', '/assets/main.js', '/assets/constructor', '/assets/..%2f..%2fpackage.json'])
    assert.equal((await api.send(path)).resume().statusCode, 404, path);
});

test('the first page is at most 200 KB gzipped', async (t) => {
  const paths = [...(await text(await api.send('/'))).matchAll(/(?:href|src)="(.+?)"/g)].map(([, path = '']) => path);
  assert.ok(paths.length >= 3);
  let bytes = 0;
  for (const path of ['/', ...paths]) {
    const response = await api.send(path, { headers: { 'accept-encoding': 'gzip, br' } });
    assert.deepEqual([response.statusCode, response.headers['content-encoding']], [200, 'gzip'], path);
    bytes += (await buffer(response)).length;
  }
  t.diagnostic(`${bytes} bytes`);
  assert.ok(bytes <= 200_000, `${bytes} bytes`);
});
