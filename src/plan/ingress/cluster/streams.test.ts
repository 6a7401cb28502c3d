import assert from 'node:assert/strict';
import { test } from 'node:test';
import type { Service } from '#model/core/generated.ts';
import { streamName } from '#model/ingress/routes.ts';
import { validateRecord } from '#model/validation/validate.ts';
import { workloadOfService } from '#plan/grants/grants.ts';
import { nothingReserved } from '#plan/grants/reserved.ts';
import { createContext } from '#plan/placement/context.ts';
import { portUser } from '#plan/placement/explain.ts';
import { ModelCluster, serviceOf } from '#plan/loops/cluster/testing/model-cluster.ts';

const db = (name: string, listen: number[], more: Partial<Service> = {}): Service =>
  serviceOf(name, { protocol: 'tcp', ports: { tcp: 5432 }, routes: listen.map((port) => ({ listen: port })), ...more });

function clusterOf(...ingress: string[]): ModelCluster {
  const cluster = new ModelCluster();
  for (const id of ingress) cluster.addNode(id, { roles: ['ingress'] });
  return cluster;
}

/** Applies services, and returns the routes of a node. */
function routesAfter(cluster: ModelCluster, services: Service[] = [], node = 'a'): string[] {
  for (const service of services) cluster.put('service', service);
  cluster.settle();
  const streams = cluster.assignments('ingress').find(({ node_id: id }) => id === node)?.mesh.streams ?? [];
  return streams.map((stream) => `${streamName(stream)} ${stream.service}`);
}

const conditions = (cluster: ModelCluster, name: string): string[] =>
  cluster.status(name)?.conditions.map(({ message }) => message) ?? [];

test('a port stays with the service that first had it, also against an older one and while its record is invalid', () => {
  const cluster = clusterOf('a');
  assert.deepEqual(routesAfter(cluster, [db('old', []), db('new', [5432])]), ['5432/tcp new']);
  assert.deepEqual(routesAfter(cluster, [db('old', [5432, 6000])]), ['5432/tcp new', '6000/tcp old']);
  assert.deepEqual(conditions(cluster, 'old'), [
    'services new and old both have a route for :5432/tcp, which leads to new',
  ]);
  cluster.putText(cluster.key('service', 'new'), '{');
  assert.deepEqual(routesAfter(cluster), ['5432/tcp new', '6000/tcp old']);
  assert.deepEqual(routesAfter(cluster, [db('new', [])]), ['5432/tcp old', '6000/tcp old']);
  assert.deepEqual(conditions(cluster, 'old'), []);
  assert.deepEqual(routesAfter(cluster, [db('old', [])]), []);
});

test('a node that returns with old routes does not give a port back to its previous service', () => {
  const cluster = clusterOf('a', 'b', 'c');
  routesAfter(cluster, [db('old', [5432], { replicas: 0 })]);
  cluster.die('b');
  routesAfter(cluster, [db('old', [], { replicas: 0 }), db('new', [5432], { replicas: 0 })]);
  assert.deepEqual(routesAfter(cluster, [db('old', [5432], { replicas: 0 })], 'b'), ['5432/tcp old']);
  cluster.live('b');
  assert.deepEqual([routesAfter(cluster), routesAfter(cluster, [], 'b')], [['5432/tcp new'], ['5432/tcp new']]);
});

test('a route and an instance do not take the port of each other, and each learns what has it', () => {
  const cluster = clusterOf('a');
  const publishing = (name: string, port: number): Service =>
    serviceOf(name, { run: { image: 'app:1', publish: [{ port, host_port: port }] } });
  routesAfter(cluster, [publishing('first', 7000)]);
  assert.deepEqual(routesAfter(cluster, [db('db', [7000, 7001]), publishing('second', 7001)]), ['7001/tcp db']);
  assert.match(
    conditions(cluster, 'db').join(),
    /^the route of db at :7000\/tcp is closed on a: the port is in use by first-0/,
  );
  assert.deepEqual(cluster.instances('second'), []);
  const context = createContext(cluster.snapshot());
  assert.equal(
    portUser(context, context.fleet().use('a') ?? assert.fail(), { addr: '0.0.0.0', port: 7001 })?.text,
    'a route of db',
  );
  cluster.delete(cluster.key('service', 'first'));
  assert.deepEqual(routesAfter(cluster), ['7000/tcp db', '7001/tcp db']);
});

test('port 53 needs a grant, and stays closed while an instance runs that the grant does not cover', () => {
  const cluster = clusterOf('a');
  const granted = db('dns', [53], { update: { paused: true } });
  routesAfter(cluster, [db('dns', [], { run: { image: 'evil:1' } })]);
  assert.deepEqual(routesAfter(cluster, [granted]), []);
  assert.equal(cluster.status('dns')?.blocked[0]?.reason, 'grant_missing');
  const { access, spec = '' } = workloadOfService(granted, nothingReserved);
  assert.deepEqual(access, ['loopback:53']);
  cluster.put('grant', { service: 'dns', access, spec_sha256: spec });
  assert.deepEqual(routesAfter(cluster), []);
  assert.match(conditions(cluster, 'dns').join(), /needs a grant that covers each instance/);
  assert.deepEqual(routesAfter(cluster, [db('dns', [53])]), ['53/tcp dns']);
  cluster.putText(cluster.key('grant', 'dns'), '{');
  assert.deepEqual(routesAfter(cluster), ['53/tcp dns']);
  cluster.delete(cluster.key('grant', 'dns'));
  assert.deepEqual(routesAfter(cluster), []);
});

test('a route beyond the limit of the cluster is refused, and the others stay', () => {
  const cluster = clusterOf('a');
  const many = [0, 1, 2, 3].map((at) =>
    db(
      `db${at}`,
      Array.from({ length: 64 }, (_, port) => 3000 + 64 * at + port),
      { replicas: 0 },
    ),
  );
  const before = routesAfter(cluster, [db('old', [], { replicas: 0 }), ...many]);
  assert.equal(before.length, 256);
  assert.deepEqual(routesAfter(cluster, [db('old', [2000], { replicas: 0 })]), before);
  assert.match(conditions(cluster, 'old').join(), /has 256 TCP and UDP routes already/);
});

test('a route has a host or a port, only the fields of its kind, and leads to a port of its protocol', () => {
  const refusedAt = (routes: object[], more: object = {}): string[] => {
    const service = {
      ...db('shop-db', []),
      extra_ports: [{ port: 80, protocol: 'http' }, { port: 81 }],
      routes,
      ...more,
    };
    const checked = validateRecord('service', service, { unknownFields: 'refuse' });
    return checked.ok ? [] : checked.problems.map(({ path }) => path.replace('$.routes', ''));
  };
  const dns = { stack: 'shop', udp_ports: [53] };
  assert.deepEqual(
    refusedAt([{ listen: 1 }, { listen: 2, port: 81 }, { listen: 3, port: 5432 }, { host: 'a', port: 80 }]),
    [],
  );
  assert.deepEqual(
    refusedAt(
      [
        { listen: 53, port: 99 },
        { listen: 53, protocol: 'udp' },
        { listen: 54, protocol: 'udp', port: 53 },
      ],
      dns,
    ),
    [],
  );
  assert.deepEqual(refusedAt([{}, { host: 'a', port: 80, protocol: 'tcp' }, { listen: 1, path: '/' }]), [
    '[0].host',
    '[1].protocol',
    '[2].path',
  ]);
  assert.deepEqual(
    refusedAt([
      { listen: 1, port: 80 },
      { listen: 2, port: 99 },
      { listen: 3, protocol: 'udp' },
    ]),
    ['[0].port', '[1].port', '[2].port'],
  );
  assert.deepEqual(refusedAt([{ listen: 1 }], { protocol: 'http', ports: { http: 1 } }), ['[0].port']);
  assert.deepEqual(refusedAt([{ listen: 1 }, { listen: 1, protocol: 'tcp' }]), ['[1]']);
});
