import assert from 'node:assert/strict';
import { test } from 'node:test';
import type { MTLSPolicy, Service } from '#model/core/generated.ts';
import { maxRecordBytes } from '#model/validation/validate.ts';
import { planAddresses } from '#plan/network/names/plan.ts';
import { planCallTargets } from '#plan/network/sidecars/call-targets.ts';
import { prefixOf } from '#model/core/keys.ts';
import { describeUsers, userKinds, usersIn } from '#plan/secrets/consumers.ts';
import { clusterId, ModelCluster, serviceOf } from '#plan/loops/cluster/testing/model-cluster.ts';

function withIngress(): ModelCluster {
  const cluster = new ModelCluster();
  cluster.addNode('a', { roles: ['worker', 'ingress'] });
  return cluster;
}

/** Writes a service of the stack that its name starts with. */
function deploy(cluster: ModelCluster, name: string, routes: NonNullable<Service['routes']>): void {
  const [stack = '', rest] = name.split('-');
  cluster.put('service', serviceOf(name, { routes, ...(rest !== undefined && { stack }) }));
  cluster.settle();
}

const routesOf = (cluster: ModelCluster) => cluster.tables.ingress.get('a')?.record.routes ?? [];
const served = (cluster: ModelCluster): string[] =>
  routesOf(cluster).map(({ host, path, service }) => `${host}${path} ${service}`);
const reasonsOf = (cluster: ModelCluster, service: string) =>
  cluster.status(service)?.conditions.map(({ reason }) => reason);

for (const [owned, claimed] of [
  ['shop.example', { host: 'shop.example' }],
  ['shop.example', { host: 'shop.example', path: '/login' }],
  ['shop.example', { host: '*.example' }],
  ['*.example', { host: 'shop.example' }],
] as const)
  for (const rival of ['evil-web', 'plain'])
    test(`the older service ${rival} gets no route for ${Object.values(claimed).join('')} while another stack has ${owned}`, () => {
      const cluster = withIngress();
      deploy(cluster, rival, []);
      deploy(cluster, 'shop-web', [{ host: owned }]);
      deploy(cluster, rival, [claimed, { host: 'a.b.example' }]);
      // Now the owner has the later write.
      deploy(cluster, 'shop-web', [{ host: owned, sticky: true }]);
      assert.deepEqual(served(cluster), [`a.b.example/ ${rival}`, `${owned}/ shop-web`]);
      assert.deepEqual(reasonsOf(cluster, rival), ['host_taken']);
      deploy(cluster, 'shop-web', []);
      assert.deepEqual(
        [routesOf(cluster).map(({ service }) => service), reasonsOf(cluster, rival)],
        [[rival, rival], []],
      );
    });

test('no stack gets the wildcard of the base domain, so a later app gets its name, and keeps it without a base domain', () => {
  const cluster = withIngress();
  const meta = cluster.tables.meta?.record ?? assert.fail();
  cluster.put('cluster', { ...meta, base_domain: 'apps.example' });
  deploy(cluster, 'evil-web', [{ host: '*.apps.example' }]);
  assert.deepEqual([served(cluster), reasonsOf(cluster, 'evil-web')], [[], ['host_reserved']]);

  deploy(cluster, 'shop-web', [{ host: 'shop.apps.example' }]);
  assert.deepEqual(served(cluster), ['shop.apps.example/ shop-web']);
  cluster.put('cluster', meta);
  cluster.settle();
  assert.deepEqual(served(cluster), ['shop.apps.example/ shop-web']);
});

test('a stack keeps its host name without an ingress node, with an invalid record, and when another service takes the route', () => {
  const cluster = new ModelCluster();
  cluster.addNode('b');
  const routes = [{ host: 'shop.example' }];
  deploy(cluster, 'shop-web', routes);
  deploy(cluster, 'evil-web', routes);
  cluster.putText(cluster.key('service', 'shop-web'), 'not JSON');
  cluster.settle();
  cluster.delete(cluster.key('service', 'shop-web'));
  deploy(cluster, 'shop-next', routes);
  cluster.addNode('a', { roles: ['ingress'] });
  cluster.settle();
  assert.deepEqual(served(cluster), ['shop.example/ shop-next']);
});

test('a service that joins a stack keeps its host name', () => {
  const cluster = withIngress();
  const routes = [{ host: 'shop.example' }];
  cluster.put('service', serviceOf('shop-web', { routes }));
  deploy(cluster, 'evil-web', routes);
  deploy(cluster, 'shop-web', routes);
  assert.deepEqual(served(cluster), ['shop.example/ shop-web']);
});

test('forward_auth gets a port only while the service may call its target, and invalid records remove no protection', () => {
  const cluster = withIngress();
  const meta = cluster.tables.meta?.record ?? assert.fail();
  const proxies = { trusted_proxies: ['10.0.0.0/8'] };
  cluster.put('cluster', { ...meta, mesh_access: 'deny', ingress: proxies });
  deploy(cluster, 'web', [{ host: 'x.example', allow: ['10.0.0.0/8'], forward_auth: { service: 'login' } }]);
  deploy(cluster, 'login', []);
  const admitsIngress = (): boolean | undefined => {
    for (const action of planCallTargets(cluster.tables)) cluster.apply(action);
    assert.deepEqual(planCallTargets(cluster.tables), []);
    return cluster.tables.targets.get('login')?.record.spec?.has_routes;
  };
  assert.equal(admitsIngress(), undefined);
  const called = () => cluster.assignments('ingress')[0]?.mesh.upstreams?.map(({ service }) => service);
  assert.deepEqual(
    [routesOf(cluster)[0]?.auth_addr, called(), reasonsOf(cluster, 'web')],
    [undefined, ['web'], ['auth_refused']],
  );

  const policy: MTLSPolicy = {
    policy_id: 'p',
    environment: 'test',
    source_service: 'web',
    target_service: 'login',
    access: 'allow',
  };
  cluster.put('policy', policy, 'p');
  cluster.settle();
  assert.deepEqual([called(), reasonsOf(cluster, 'web')], [['login', 'web'], []]);
  const table = cluster.tables.ingress.get('a')?.record;
  assert.ok(table?.routes[0]?.auth_addr);
  assert.deepEqual([table.proxies, admitsIngress()], [proxies, true]);

  for (const key of [cluster.key('service', 'web'), cluster.key('policy', 'p'), cluster.key('cluster')]) {
    const text = cluster.store.get(key)?.value ?? '';
    cluster.putText(key, 'not JSON');
    cluster.settle();
    assert.deepEqual(cluster.tables.ingress.get('a')?.record, table, key);
    cluster.putText(key, text);
  }
  cluster.put('policy', { ...policy, access: 'deny' }, 'p');
  cluster.put('cluster', meta);
  cluster.settle();
  assert.deepEqual(
    [routesOf(cluster)[0]?.auth_addr, cluster.tables.ingress.get('a')?.record.proxies],
    [undefined, undefined],
  );
  assert.equal(admitsIngress(), undefined);
});

test('a route with basic_auth keeps the stack of its secret while its service is invalid', () => {
  const cluster = withIngress();
  deploy(cluster, 'shop-web', [{ host: 'x.example', basic_auth: 'users' }]);
  cluster.putText(cluster.key('service', 'shop-web'), 'not JSON');
  cluster.settle();
  assert.partialDeepStrictEqual(routesOf(cluster), [{ basic_auth: 'users', stack: 'shop' }]);
});

test('a route is marked as gRPC by the protocol of its own port', () => {
  const cluster = withIngress();
  const routes = [{ host: 'a.example' }, { host: 'b.example', port: 81 }, { host: 'c.example', port: 82 }];
  const extra = [{ port: 81, protocol: 'http' } as const, { port: 82, protocol: 'grpc' } as const];
  cluster.put('service', serviceOf('api', { protocol: 'grpc', ports: { grpc: 80 }, extra_ports: extra, routes }));
  cluster.settle();
  assert.deepEqual(
    routesOf(cluster).map(({ grpc }) => grpc),
    [true, undefined, true],
  );
});

test('routes that are too large for the table cost only their own stack, even if another stack is larger', () => {
  const cluster = withIngress();
  const deployLarge = (stack: string, count: number): void => {
    for (let at = 10; at < 10 + count; at++) {
      const routes = ['/a', '/b'].map((path) => ({
        host: `${stack}${at}.example`,
        path,
        unavailable_page: 'a'.repeat(16_000),
      }));
      cluster.put('service', serviceOf(`${stack}-${at}`, { stack, routes, replicas: 0 }));
    }
  };
  deployLarge('blog', 25);
  cluster.settle();
  deployLarge('evil', 20);
  cluster.settle();
  deploy(cluster, 'shop-web', [{ host: 'shop.example' }]);
  assert.ok(JSON.stringify(cluster.tables.ingress.get('a')?.record).length < maxRecordBytes);
  const countOf = (stack: string): number =>
    routesOf(cluster).filter(({ service }) => service.startsWith(stack)).length;
  assert.deepEqual([countOf('evil'), countOf('blog'), countOf('shop')], [2 * 7, 2 * 25, 1]);
  assert.deepEqual([reasonsOf(cluster, 'evil-10'), reasonsOf(cluster, 'evil-29')], [[], ['routes_too_large']]);
});

const largeRoutes = (host: string, count: number): NonNullable<Service['routes']> =>
  Array.from({ length: count }, (_, at) => ({ host, path: `/${at}`, unavailable_page: 'a'.repeat(10_000) }));

/** Returns a cluster that has space for two more of `largeRoutes`. */
function almostFull(): ModelCluster {
  const cluster = withIngress();
  for (let at = 0; at < 33; at++)
    cluster.put(
      'service',
      serviceOf(`blog-${at}`, { stack: 'blog', routes: largeRoutes(`blog${at}.example`, 3), replicas: 0 }),
    );
  return cluster;
}

test('a service whose routes grow beyond the limit keeps those that it had, with their certificate, their passwords and their space', () => {
  const cluster = almostFull();
  for (const name of ['users', 'certificate', 'other']) {
    const versions = [{ version: '1'.repeat(16), created_at: '2026-01-01T00:00:00.000Z', created_by: 'anna' }];
    cluster.put('secret', { scope: 'shop', name, versions }, 'shop', name);
  }
  const host = 'shop.example';
  const routes = [{ host, basic_auth: 'users' }, ...largeRoutes(host, 2)];
  deploy(
    cluster,
    'shop-web',
    routes.map((route) => ({ ...route, tls: 'secret', tls_secret: 'certificate' })),
  );
  const table = cluster.tables.ingress.get('a')?.record;
  assert.deepEqual([table?.routes.length, table?.secrets?.length], [99 + 3, 2]);
  deploy(cluster, 'shop-web', [{ host, basic_auth: 'other' }, ...largeRoutes(host, 3)]);
  deploy(cluster, 'wiki-web', largeRoutes('wiki.example', 2));
  assert.deepEqual(cluster.tables.ingress.get('a')?.record, {
    ...table,
    revision: (table?.revision ?? 0) + 1,
    routes: table?.routes.map((route) => (route.host === host ? { ...route, closed: true } : route)),
  });
  assert.deepEqual(
    [reasonsOf(cluster, 'shop-web'), reasonsOf(cluster, 'wiki-web')],
    [['routes_too_large'], ['routes_too_large']],
  );
  const stored = [...cluster.store].map(([key, value]) => ({ key, ...value, lease: '0' }));
  const ordered = userKinds.flatMap((kind) => stored.filter(({ key }) => key.startsWith(prefixOf(clusterId, kind))));
  for (const name of ['users', 'certificate'])
    assert.match(
      describeUsers(usersIn(clusterId, ordered, { scope: 'shop', names: [name] })),
      /^the published routes of service\/shop-web$/,
    );
  cluster.delete(cluster.key('service', 'blog-0'));
  cluster.settle();
  assert.deepEqual([routesOf(cluster).length, reasonsOf(cluster, 'shop-web')], [96 + 4 + 2, []]);
});

test('a service whose routes grow beyond the limit keeps no host that it has released, and no path that another service gets', () => {
  const cluster = almostFull();
  deploy(cluster, 'shop-web', [
    { host: 'shop.example' },
    { host: 'shop.example', path: '/api' },
    { host: 'old.example' },
  ]);
  deploy(cluster, 'shop-web', largeRoutes('shop.example', 3));
  deploy(cluster, 'shop-api', [{ host: 'shop.example', path: '/api' }]);
  assert.deepEqual(
    served(cluster).filter((route) => !route.startsWith('blog')),
    ['shop.example/api shop-api', 'shop.example/ shop-web'],
  );
});

type Routes = NonNullable<Service['routes']>;
const shop = { host: 'www.shop.example' };
const admin = { host: 'www.shop.example', path: '/admin' };
const wildcard = { host: '*.shop.example' };
const office = { allow: ['10.0.0.0/8'] };
for (const [change, before, after, closed] of [
  ['a new allow', [shop], [{ ...shop, ...office }], [shop]],
  ['another allow', [{ ...shop, ...office }], [{ ...shop, allow: ['10.1.0.0/16'] }], [shop]],
  ['a new basic_auth', [shop], [{ ...shop, basic_auth: 'users' }], [shop]],
  ['a new forward_auth', [shop], [{ ...shop, forward_auth: { service: 'shop-login' } }], [shop]],
  ['a new protected path', [shop], [shop, { ...admin, ...office }], [shop]],
  ['a new protected host below a wildcard', [wildcard], [wildcard, { ...shop, ...office }], [wildcard]],
  ['the removal of a path', [{ ...shop, ...office }, admin], [{ ...shop, ...office }], [admin]],
  ['the removal of an access rule', [{ ...shop, ...office }], [shop], []],
] satisfies [string, Routes, Routes, Routes][])
  test(`${change} that does not fit leaves no route more open than its record, and closes no other`, () => {
    const cluster = almostFull();
    const other = { host: 'other.example' };
    const closedRoutes = () => routesOf(cluster).flatMap((route) => (route.closed ? route.host + route.path : []));
    const expected = closed.map(({ host, path = '/' }: Routes[number]) => `${host}${path}`);
    deploy(cluster, 'shop-web', [...before, other]);
    deploy(cluster, 'shop-web', [...after, other, ...largeRoutes(other.host, 3)]);
    assert.deepEqual([reasonsOf(cluster, 'shop-web'), closedRoutes()], [['routes_too_large'], expected]);

    cluster.putText(cluster.key('service', 'shop-web'), 'not JSON');
    cluster.settle();
    assert.deepEqual(closedRoutes(), expected);

    deploy(cluster, 'shop-web', [...after, other]);
    assert.deepEqual(closedRoutes(), []);
  });

test('one stack can have 3,000 routes without options, whose host and service have 40 characters together', () => {
  const cluster = withIngress();
  for (let at = 10; at < 60; at++) {
    const routes = Array.from({ length: 60 }, (_, index) => ({ host: `customer-${at}-${10 + index}.example.com` }));
    cluster.put('service', serviceOf(`shop-tenant-${at}`, { stack: 'shop', routes, replicas: 0 }));
  }
  cluster.settle();
  assert.equal(routesOf(cluster).length, 3000);
  assert.ok(JSON.stringify(cluster.tables.ingress.get('a')?.record).length < maxRecordBytes);
});

/** Returns whether a stack with 13 KiB of routes still gets them. */
function hasSpaceForSmallStack(cluster: ModelCluster): boolean {
  deploy(cluster, 'shop-web', [{ host: 'shop.example', unavailable_page: 'a'.repeat(13_000) }]);
  return served(cluster).includes('shop.example/ shop-web');
}

test('a large stack takes no space of small ones by adding services while its others keep their routes', () => {
  const cluster = almostFull();
  const put = (at: number, count: number) =>
    cluster.put(
      'service',
      serviceOf(`blog-${at}`, { stack: 'blog', routes: largeRoutes(`blog${at}.example`, count), replicas: 0 }),
    );
  cluster.settle();
  for (let at = 0; at < 33; at++) put(at, 4);
  for (let at = 33; at < 61; at++) {
    put(at, 1);
    cluster.settle();
    put(at, 2);
  }
  assert.ok(hasSpaceForSmallStack(cluster));
});

test('a large stack takes no space of small ones by adding certificates to its routes', () => {
  const cluster = withIngress();
  for (const more of [{}, { tls: 'secret', tls_secret: 'a'.repeat(30) }] as const) {
    for (let at = 10; at < 65; at++) {
      const routes = Array.from({ length: 60 }, (_, index) => ({ host: `blog-${at}-${index}.example`, ...more }));
      cluster.put('service', serviceOf(`blog-${at}`, { stack: 'blog', routes, replicas: 0 }));
    }
    cluster.settle();
  }
  assert.ok(hasSpaceForSmallStack(cluster));
});

test('forward_auth may ask a service on a common network, also while the record of that service is invalid', () => {
  const cluster = withIngress();
  cluster.put('cluster', { ...(cluster.tables.meta?.record ?? assert.fail()), mesh_access: 'deny' });
  deploy(cluster, 'shop-login', []);
  for (const name of ['shop-web', 'blog-web'])
    deploy(cluster, name, [{ host: `${name}.example`, forward_auth: { service: 'shop-login' } }]);
  const reasons = () => [reasonsOf(cluster, 'shop-web'), reasonsOf(cluster, 'blog-web')];
  assert.deepEqual(reasons(), [[], ['auth_refused']]);
  for (const action of planAddresses(cluster.snapshot())) cluster.apply(action);
  cluster.putText(cluster.key('service', 'shop-login'), 'not JSON');
  cluster.settle();
  assert.deepEqual(reasons(), [[], ['auth_refused']]);
});

test('a route keeps its port while the main port of a previous instance is another one', () => {
  const cluster = withIngress();
  const portAfter = (port: number, more: Partial<Service>) => {
    cluster.put('service', serviceOf('shop-web', { stack: 'shop', ports: { http: port }, ...more }));
    cluster.settle();
    return routesOf(cluster)[0]?.port;
  };
  const routes = [{ host: 'shop.example' }];
  assert.equal(portAfter(8080, { routes: [{ host: 'shop.example', port: 9000 }] }), 9000);
  assert.equal(portAfter(9000, { routes, update: { paused: true } }), 9000);
  assert.equal(portAfter(9000, { routes }), undefined);
});

test('a route to the main port still reaches the previous instance while an update changes that port', () => {
  const cluster = withIngress();
  const service = serviceOf('shop-web', { stack: 'shop', routes: [{ host: 'shop.example' }] });
  cluster.put('service', service);
  cluster.settle();
  cluster.put('service', { ...service, ports: { http: 3000 }, update: { paused: true } });
  cluster.settle();
  assert.deepEqual([served(cluster), routesOf(cluster)[0]?.port], [['shop.example/ shop-web'], undefined]);
});
