import assert from 'node:assert/strict';
import { test } from 'node:test';
import type { Service } from '#model/core/generated.ts';
import { internalCa } from '#model/secrets/secrets.ts';
import { ModelCluster, serviceOf } from '#plan/loops/cluster/testing/model-cluster.ts';

function serving(...routes: NonNullable<Service['routes']>): ModelCluster {
  const cluster = new ModelCluster();
  for (const id of ['n1', 'n2', 'n3']) cluster.addNode(id, { roles: ['ingress'] });
  cluster.put('service', serviceOf('web', { routes }));
  return cluster;
}

function httpsOf(cluster: ModelCluster) {
  cluster.settle();
  return cluster.tables.ingress.get('n1')?.record.https;
}

const hostsOf = (cluster: ModelCluster) => httpsOf(cluster)?.hosts.map(({ host, tls }) => `${host} ${tls}`);

test('by default only the names that the ACME server can certify have HTTPS', () => {
  const hosts = ['shop.com', '*.shop.com', 'shop.internal', '10.0.0.1', 'intranet', 'localhost'];
  const cluster = serving(...hosts.map((host) => ({ host })), { host: 'plain.com', tls: 'off' });
  assert.deepEqual(hostsOf(cluster), ['shop.com acme']);
  cluster.put('cluster', {
    ...(cluster.tables.meta?.record ?? assert.fail()),
    acme: { directory: 'https://ca.internal/dir' },
  });
  assert.deepEqual(hostsOf(cluster), ['intranet acme', 'shop.com acme', 'shop.internal acme']);
});

test('the version of the internal CA changes with each external CA that signs, and with no other CA', () => {
  const cluster = serving({ host: 'shop.internal', tls: 'internal' });
  const at = '2026-12-01T00:00:00Z';
  const versions = [{ version: 'a'.repeat(16), created_at: at, created_by: 'anna' }];
  cluster.put('secret', { ...internalCa, versions }, internalCa.scope, internalCa.name);
  const versionWith = (id: string, external: { external_issuer?: string } = {}) => {
    const facts = { ca_id: id, fingerprint_sha256: '0'.repeat(64), not_after: at, since: at };
    cluster.put('ca', { authorities: [{ ...facts, ...external, role: 'issuing', state: 'signing' }] });
    return httpsOf(cluster)?.internal_ca;
  };
  assert.deepEqual([versionWith('one'), versionWith('two')], ['a'.repeat(16), 'a'.repeat(16)]);
  const external = ['three', 'four'].map((id) => versionWith(id, { external_issuer: 'CN=Example' }));
  assert.equal(new Set(['a'.repeat(16), ...external]).size, 3);
  cluster.putText(cluster.key('secret', internalCa.scope, internalCa.name), '{}');
  assert.equal(httpsOf(cluster)?.internal_ca, external[1]);
});

test('a lost node stays a peer, and a node with an unverified address is none', () => {
  const cluster = serving({ host: 'shop.com' });
  cluster.put('node', { ...(cluster.node('n3') ?? assert.fail()), joined_from: '192.0.2.1' });
  cluster.settle();
  cluster.die('n2');
  assert.deepEqual(httpsOf(cluster)?.peers, [cluster.node('n2')?.ip]);
});

test('a newer service cannot turn off HTTPS of a host, and its status says so', () => {
  const cluster = serving({ host: 'shop.com' });
  cluster.put('service', serviceOf('blog', { routes: [{ host: 'shop.com', path: '/blog', tls: 'off' }] }));
  assert.deepEqual(hostsOf(cluster), ['shop.com acme']);
  assert.equal(cluster.tables.statuses.get('blog')?.record.conditions[0]?.type, 'tls_conflict');
});

test('the host of a broken service keeps HTTPS', () => {
  const cluster = serving({ host: 'shop.internal', tls: 'acme' });
  cluster.settle();
  cluster.put('service', { name: 'web' } as Service);
  assert.deepEqual(hostsOf(cluster), ['shop.internal acme']);
});

test("a table has the current version of a route's secret, and only of the route's stack", () => {
  const cluster = serving();
  const putSecret = (scope: string, version: string): void => {
    const versions = [{ version: version.repeat(16), created_at: '2026-12-01T00:00:00Z', created_by: 'anna' }];
    cluster.put('secret', { scope, name: 'cert', versions }, scope, 'cert');
  };
  const versions = () => {
    cluster.settle();
    return cluster.tables.ingress.get('n1')?.record.secrets?.map(({ version }) => version[0]);
  };
  cluster.put('service', serviceOf('web', { routes: [{ host: 'shop.com', tls: 'secret', tls_secret: 'cert' }] }));
  putSecret('other', '1');
  assert.equal(versions(), undefined);
  assert.equal(cluster.status('web')?.conditions[0]?.type, 'secret_missing');
  putSecret('_', '2');
  assert.deepEqual(versions(), ['2']);
  cluster.putText(cluster.key('secret', '_', 'cert'), '{}');
  assert.deepEqual(versions(), ['2']);
  putSecret('_', '3');
  cluster.put('service', { name: 'web' } as Service);
  assert.deepEqual(versions(), ['3']);
  cluster.put('service', serviceOf('web', { routes: [{ host: 'shop.com' }] }));
  assert.equal(versions(), undefined);
});

test('a rehearsal changes no table and has no host name, but a preview is served', () => {
  const cluster = serving({ host: 'shop.com' });
  cluster.settle();
  const before = cluster.tables.ingress.get('n1');
  const addClone = (stack: string, more: { pull_request?: number } = {}): void => {
    cluster.put('stack', { stack, clone: { of: 'shop', is_disposable: true, ...more } }, stack);
    cluster.put('service', serviceOf(`${stack}-web`, { stack, routes: [{ host: `${stack}.shop.com` }] }));
    cluster.settle();
  };

  addClone('shop-rehearsal');
  assert.deepEqual(cluster.tables.ingress.get('n1'), before);
  assert.equal(cluster.tables.statuses.get('shop-rehearsal-web')?.record.hosts, undefined);

  addClone('shop-pr-1', { pull_request: 1 });
  assert.deepEqual(hostsOf(cluster), ['shop-pr-1.shop.com acme', 'shop.com acme']);
});
