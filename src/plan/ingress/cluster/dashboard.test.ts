import assert from 'node:assert/strict';
import { test } from 'node:test';
import { proxyKey } from '#model/secrets/secrets.ts';
import { ModelCluster, serviceOf } from '#plan/loops/cluster/testing/model-cluster.ts';

const host = 'cloud.shop.com';

/** Three ingress nodes, of which n1 and n2 are control-plane machines. */
function serving() {
  const cluster = new ModelCluster();
  for (const id of ['n1', 'n2', 'n3']) cluster.addNode(id, { roles: ['ingress'] });
  const ipOf = (id: string): string => cluster.node(id)?.ip ?? '';
  const putController = (id: string, members: string[]): void => {
    const endpoints = members.map((member) => `https://${ipOf(member)}:2379`);
    cluster.put(
      'controller',
      {
        controller_id: id,
        api: [`https://${ipOf(id)}:7443`],
        master_key_ids: [],
        node_addresses: [],
        ca_ids: [],
        endpoints,
        version: '1',
      },
      id,
    );
  };
  for (const id of ['n1', 'n2']) putController(id, ['n1', 'n2']);
  cluster.put('cluster', { ...(cluster.tables.meta?.record ?? assert.fail()), dashboard_host: host });
  const tableOf = (id: string) => {
    cluster.settle();
    return cluster.tables.ingress.get(id)?.record;
  };
  return { cluster, ipOf, putController, tableOf };
}

test('only a node with the verified address of a controller serves the dashboard, and gets its challenges', () => {
  const { cluster, ipOf, tableOf } = serving();
  assert.deepEqual(tableOf('n1')?.dashboard, { host, ip: ipOf('n1'), port: 7443, peers: [ipOf('n2')] });
  assert.deepEqual(tableOf('n1')?.https?.hosts, [{ host, tls: 'acme' }]);
  assert.doesNotMatch(JSON.stringify(tableOf('n3')), /cloud/);
  cluster.put('node', { ...(cluster.node('n2') ?? assert.fail()), joined_from: '192.0.2.1' });
  assert.equal(tableOf('n2')?.dashboard, undefined);
  assert.deepEqual(tableOf('n1')?.dashboard?.peers, []);
});

test('the route stays while a controller is stopped, and ends when its machine has left the store', () => {
  const { cluster, putController, tableOf } = serving();
  const before = tableOf('n2');
  cluster.delete(cluster.key('controller', 'n2'));
  assert.deepEqual(tableOf('n2'), before);
  putController('n1', ['n1']);
  assert.doesNotMatch(JSON.stringify(tableOf('n2')), /cloud/);
});

test("no service gets the dashboard's host name, or a wildcard that matches it", () => {
  const { cluster, tableOf } = serving();
  cluster.put(
    'service',
    serviceOf('web', { routes: [{ host, path: '/login' }, { host: '*.shop.com' }, { host: 'www.shop.com' }] }),
  );
  for (const id of ['n1', 'n3'])
    assert.deepEqual(
      tableOf(id)?.routes.map((route) => route.host),
      ['www.shop.com'],
    );
  assert.doesNotMatch(JSON.stringify(tableOf('n3')), /cloud/);
  assert.equal(cluster.status('web')?.conditions[0]?.reason, 'host_reserved');
});

test('only the tables with the dashboard have the version of the proxy key, and follow its replacement', () => {
  const { cluster, tableOf } = serving();
  assert.deepEqual(tableOf('n1')?.secrets, [{ ...proxyKey, version: '0'.repeat(16) }]);
  for (const version of ['a'.repeat(16), 'b'.repeat(16)]) {
    const versions = [{ version, created_at: '2026-01-01T00:00:00Z', created_by: 'controller' }];
    cluster.put('secret', { ...proxyKey, versions }, proxyKey.scope, proxyKey.name);
    assert.deepEqual([tableOf('n1')?.secrets, tableOf('n3')?.secrets], [[{ ...proxyKey, version }], undefined]);
  }
});
