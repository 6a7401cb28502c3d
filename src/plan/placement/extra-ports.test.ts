// Extra ports of services: each instance gets its own on the node, for its app and for its sidecar.
import assert from 'node:assert/strict';
import { test } from 'node:test';
import type { Assignment, Service } from '#model/core/generated.ts';
import { planAddresses } from '#plan/network/names/plan.ts';
import { ModelCluster, serviceOf } from '#plan/loops/cluster/testing/model-cluster.ts';

const extra: Partial<Service> = { extra_ports: [{ port: 9443 }, { port: 5432, protocol: 'tcp' }] };
const fixed = (port: number): Partial<Service> => ({ extra_ports: [{ port: 9443, host_port: port }] });

function clusterOf(...nodes: string[]): ModelCluster {
  const cluster = new ModelCluster();
  for (const id of nodes) cluster.addNode(id);
  return cluster;
}

const portsOf = ({ app, extra_ports: more = [], mesh }: Assignment): (number | undefined)[] => [
  app?.port,
  mesh.bind?.port,
  ...more.flatMap(({ app_port, mesh_port }) => [app_port, mesh_port]),
];

test('each instance has ports of its own, which its record shows to callers', () => {
  const cluster = clusterOf('a');
  cluster.put('service', serviceOf('web', { replicas: 2, ...extra }));
  cluster.settle();
  const ports = cluster.assignments('web').flatMap(portsOf);
  assert.equal(new Set(ports).size, 12);
  assert.ok(!ports.includes(undefined));
  for (const { instance_id: id, extra_ports: known } of cluster.instances('web'))
    assert.deepEqual(
      known,
      cluster.assignments('web').find((assignment) => assignment.instance_id === id)?.extra_ports,
    );
  assert.deepEqual(
    cluster.instances('web')[0]?.extra_ports?.map(({ port, protocol }) => [port, protocol]),
    [
      [5432, 'tcp'],
      [9443, 'tcp'],
    ],
  );
});

test('a fixed extra port is used once on a node, and the message names it and its user', () => {
  const cluster = clusterOf('a');
  cluster.put('service', serviceOf('web', fixed(8443)));
  cluster.settle();
  cluster.put('service', serviceOf('shop', fixed(8443)));
  cluster.settle();
  assert.deepEqual(cluster.instances('shop'), []);
  assert.match(cluster.status('shop')?.blocked[0]?.message ?? '', /port 8443 free/);
  cluster.put('node', { ...cluster.node('a'), node_id: 'a', ip: '10.0.0.1', policy: { low_ports: false } });
  cluster.put('service', serviceOf('mail', fixed(25)));
  cluster.settle();
  assert.match(cluster.status('mail')?.blocked[0]?.message ?? '', /port 25 \(policy.low_ports\)/);
});

test('no other port of the instance gets the number of its fixed one', () => {
  const portsWith = (more: Partial<Service>): (number | undefined)[] => {
    const cluster = clusterOf('a');
    cluster.put('service', serviceOf('web', more));
    cluster.settle();
    return cluster.assignments('web').flatMap(portsOf);
  };
  for (const port of portsWith(extra)) {
    const ports = portsWith({ extra_ports: [{ port: 80 }, { port: 9443, host_port: port ?? 0 }] });
    assert.equal(new Set(ports).size, 6, `${port} is in ${ports.join()}`);
  }
});

test('a service gets and loses extra ports with new instances, one after another if a port is fixed', () => {
  const cluster = clusterOf('a');
  cluster.put('service', serviceOf('web'));
  cluster.settle();
  const [first] = cluster.instances('web');
  cluster.put('service', serviceOf('web', fixed(8443)));
  cluster.settle();
  const [second] = cluster.instances('web');
  assert.notEqual(second?.instance_id, first?.instance_id);
  assert.equal(second?.extra_ports?.[0]?.app_port, 8443);
  cluster.put('service', serviceOf('web', { ...fixed(8443), restart: 1 }));
  cluster.settle();
  assert.deepEqual([cluster.status('web')?.ready, cluster.instances('web').length], [1, 1]);
  cluster.put('service', serviceOf('web'));
  cluster.settle();
  assert.equal(cluster.instances('web')[0]?.extra_ports, undefined);
});

test('a registered app listens at the extra ports as written, and its sidecar gets ports for them', () => {
  const cluster = clusterOf('a');
  const db = { name: 'db', ports: { tcp: 5432 }, protocol: 'tcp' } as const;
  cluster.grant('db', 'loopback:9187');
  cluster.put('service', db);
  cluster.put('instance', {
    instance_id: 'db-a',
    service: 'db',
    node_id: 'a',
    ip: '10.0.0.1',
    port: 5432,
    state: 'starting',
  });
  cluster.settle();
  assert.equal(cluster.assignments('db')[0]?.extra_ports, undefined);
  cluster.put('service', { ...db, extra_ports: [{ port: 9187, protocol: 'http' }] });
  cluster.settle();
  const [{ mesh_port: meshPort, ...port } = {}] = cluster.assignments('db')[0]?.extra_ports ?? [];
  assert.deepEqual(port, { port: 9187, protocol: 'http', app_port: 9187 });
  assert.notEqual(meshPort, undefined);
  assert.deepEqual(cluster.instances('db')[0]?.extra_ports, cluster.assignments('db')[0]?.extra_ports);
});

test('a registered app loses its mesh port with its sidecar', () => {
  const cluster = clusterOf('a');
  const db = { name: 'db', ports: { tcp: 5432 }, protocol: 'tcp' } as const;
  cluster.grant('db', 'loopback:5432');
  cluster.put('instance', {
    instance_id: 'db-a',
    service: 'db',
    node_id: 'a',
    ip: '10.0.0.1',
    port: 5432,
    state: 'starting',
  });
  const hasMeshPort = (['agent', 'none'] as const).map((mode) => {
    cluster.put('service', { ...db, mesh_mode: mode });
    cluster.settle();
    return cluster.instances('db')[0]?.mesh_port !== undefined;
  });
  assert.deepEqual(hasMeshPort, [true, false]);
});

test('a called extra port has its own local port', () => {
  const cluster = clusterOf('a');
  const upstreams = [{ service: 'back', port: 9443 }, { service: 'back', port: 5432, bind: 5432 }, { service: 'back' }];
  cluster.put('service', serviceOf('web', { upstreams }));
  cluster.settle();
  const binds = cluster.assignments('web')[0]?.mesh.upstreams ?? [];
  assert.deepEqual(
    binds.map(({ bind: _, ...called }) => called),
    upstreams.map(({ bind: _, ...called }) => called),
  );
  assert.equal(new Set(binds.map(({ bind }) => bind)).size, 3);
  assert.equal(binds[1]?.bind, 5432);
});

test('a route leads to the port that it names', () => {
  const cluster = clusterOf('a');
  cluster.put('node', { node_id: 'a', ip: '10.0.0.1', roles: ['ingress'] });
  const routes = [{ host: 'a.example' }, { host: 'b.example', port: 9443 }];
  cluster.put('service', serviceOf('web', { extra_ports: [{ port: 9443, protocol: 'http' }], routes }));
  cluster.settle();
  const table = [...cluster.tables.ingress.values()].flatMap(({ record }) => record.routes);
  const [assignment] = cluster.assignments('ingress');
  const bindOf = (port?: number): string =>
    `127.0.0.1:${assignment?.mesh.upstreams?.find((upstream) => upstream.port === port)?.bind}`;
  assert.deepEqual(
    table.map(({ host, port, upstream_addr: to }) => [host, port, to]),
    [
      ['a.example', undefined, bindOf()],
      ['b.example', 9443, bindOf(9443)],
    ],
  );
  assert.notEqual(bindOf(), bindOf(9443));
  assert.deepEqual(cluster.plan().actions, []);
});

test('each extra port has a virtual address, which is released with it', () => {
  const cluster = clusterOf('a');
  const settle = (): string[] => {
    for (const action of planAddresses(cluster.snapshot())) assert.ok(cluster.apply(action));
    assert.deepEqual(planAddresses(cluster.snapshot()), []);
    const records = [...cluster.tables.addresses.values()].map(({ record }) => record);
    const used = records.filter((record) => record.released_at === undefined);
    assert.equal(new Set(used.map(({ address }) => address)).size, used.length);
    return used.map(({ port = 0, service }) => `${service} ${port}`).sort();
  };
  cluster.put('service', serviceOf('web', extra));
  assert.deepEqual(settle(), ['web 0', 'web 5432', 'web 9443']);
  cluster.put('service', serviceOf('web'));
  assert.deepEqual(settle(), ['web 0']);
});

test('an instance without ports is marked, also while its service gets some', () => {
  const cluster = clusterOf('a');
  const marks = (): unknown[] => cluster.instances('web').map(({ has_no_port: isMarked }) => isMarked);
  cluster.put('service', { name: 'web', ports: {}, protocol: 'tcp', run: { image: 'app:1' } });
  cluster.settle();
  assert.deepEqual(marks(), [true]);
  cluster.put('service', serviceOf('web', { update: { paused: true } }));
  cluster.settle();
  assert.deepEqual(marks(), [true]);
  cluster.put('service', serviceOf('web'));
  cluster.settle();
  assert.deepEqual(marks(), [undefined]);
});

test('an instance without ports gets no calls when it joins a stack, but a successor', () => {
  const cluster = clusterOf('a');
  const service: Service = { name: 's-web', ports: {}, protocol: 'tcp', run: { image: 'app:1' } };
  cluster.put('service', service);
  cluster.settle();
  const [first] = cluster.instances('s-web');
  cluster.put('service', { ...service, stack: 's' });
  cluster.settle();
  const found = cluster
    .instances('s-web')
    .map(({ has_no_port: isMarked, instance_id: id }) => [isMarked, id === first?.instance_id]);
  assert.deepEqual(found, [[undefined, false]]);
});
