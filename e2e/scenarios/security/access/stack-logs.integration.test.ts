// Which output of previous instances a user of a stack can read: a controller's API on a store in memory, and an
// agent's on real files.
import assert from 'node:assert/strict';
import { text } from 'node:stream/consumers';
import { test } from 'node:test';
import { operationPath } from '#api/user-protocol.ts';
import { startTestApi } from '#controller/api/users/testing/api.ts';
import { serveArchivedLogs } from '#testing/archived-logs.ts';
import { keyOf } from '#model/core/keys.ts';
import { serviceOf } from '#plan/loops/cluster/testing/model-cluster.ts';

/** Each instance has one line, which is its key here. The name `shop-eu-web` has moved from `shop` to `shop-eu`. */
const instances = {
  deleted: { service: 'shop-old', instanceId: 'shop-old-0-aaaaaa', stack: 'shop' },
  before: { service: 'shop-eu-web', instanceId: 'shop-eu-web-0-bbbbbb', stack: 'shop' },
  after: { service: 'shop-eu-web', instanceId: 'shop-eu-web-0-cccccc', stack: 'shop-eu' },
  plain: { service: 'shop-tool', instanceId: 'shop-tool-0-dddddd' },
};

test('a search of a stack has its deleted services, and nothing of another stack that had or has their names', async (t) => {
  const api = await startTestApi();
  const stop = await serveArchivedLogs(
    api,
    Object.entries(instances).map(([name, instance]) => ({ ...instance, lines: [`line:${name}`] })),
  );
  t.after(() => stop().then(() => api.close()));
  await api.put(keyOf('demo', 'service', 'shop-eu-web'), serviceOf('shop-eu-web', { stack: 'shop-eu' }));
  type Headers = Record<string, string>;
  const read = async (path: string, request: Parameters<typeof api.send>[1]): Promise<string[]> =>
    ((await text(await api.send(path, request))).match(/(?<=line:)\w+/g) ?? []).sort();
  const run = (operation: 'readLastOutput' | 'readLogs', body: object, headers: Headers) =>
    read(operationPath(operation), { method: 'POST', body, headers: { ...headers, accept: 'application/x-ndjson' } });
  const search = (subject: string, headers: Headers) => run('readLogs', { subjects: [subject], grep: 'line' }, headers);

  const ofCluster = await api.token([{ role: 'viewer' }]);
  assert.deepEqual(await search('stack/shop', ofCluster), ['before', 'deleted']);
  assert.deepEqual(await search('service/shop-tool', ofCluster), ['plain']);
  for (const [stack, own] of Object.entries({ shop: ['before', 'deleted'], 'shop-eu': ['after'] })) {
    const headers = await api.token([{ role: 'viewer', stack }]);
    assert.deepEqual(await search(`stack/${stack}`, headers), own);
    const attempts = [() => search('stack/shop', headers), () => search('stack/shop-eu', headers)];
    for (const { instanceId: id, service } of Object.values(instances)) {
      attempts.push(
        () => search(`service/${service}`, headers),
        () => search(id, headers),
        () => run('readLastOutput', { instances: [{ service, instance_id: id, node_id: 'n' }] }, headers),
      );
      for (const query of ['', 'stack=', 'stack=shop', 'stack=shop-eu'].flatMap((query) => [
        query,
        `${query}&archived=true`,
      ]))
        attempts.push(() => read(`/v1/nodes/n/logs/${service}/${id}?${query}`, { headers }));
    }
    const seen = new Set<string>();
    for (const attempt of attempts) for (const name of await attempt()) seen.add(name);
    assert.deepEqual([...seen].sort(), own);
  }
});
