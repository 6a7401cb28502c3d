import assert from 'node:assert/strict';
import { test } from 'node:test';
import type { Service } from '#model/core/generated.ts';
import { ModelCluster, serviceOf } from '#plan/loops/cluster/testing/model-cluster.ts';
import { askWhy } from '#plan/explain/testing/ask.ts';

const member = (stack: string, name: string | number, more: Partial<Service> = {}): Service =>
  serviceOf(`${stack}-${name}`, { stack, replicas: 1, ...more });
const numbers = (count: number): number[] => [...Array(count).keys()];
const extraPorts = (count: number): Pick<Service, 'extra_ports'> => ({
  extra_ports: numbers(count).map((at) => ({ port: 9000 + at })),
});

function change(cluster: ModelCluster, ...services: Service[]): ModelCluster {
  for (const service of services) cluster.put('service', service);
  cluster.settle();
  return cluster;
}

/** One node with 1,000 ports, of which a stack gets 256. */
function smallCluster(): ModelCluster {
  const cluster = new ModelCluster();
  cluster.addNode('a', { port_range: { from: 20_000, to: 20_999 }, roles: ['ingress'] });
  return cluster;
}

const messagesOf = (cluster: ModelCluster, name: string): string =>
  [...(cluster.status(name)?.conditions ?? []), ...(cluster.status(name)?.blocked ?? [])]
    .map(({ message }) => message)
    .join('\n');

test("a stack gets only its share of a node's ports, another one still starts, and a quota raises the share", () => {
  const cluster = change(smallCluster(), member('greedy', 'a', { replicas: 20, ...extraPorts(31) }));
  change(cluster, member('shop', 'web', extraPorts(31)));
  assert.deepEqual([cluster.instances('greedy-a').length, cluster.instances('shop-web').length], [3, 1]);
  assert.match(messagesOf(cluster, 'greedy-a'), /the share of the stack greedy, 256 ports on a node/);
  assert.match(askWhy(cluster, { kind: 'service', ids: ['greedy-a'] })?.blocked[0]?.advice ?? '', /ports_per_node/);

  cluster.put('quota', { stack: 'greedy', ports_per_node: 400 }, 'greedy');
  assert.equal(change(cluster).instances('greedy-a').length, 6);
});

test('the services outside of stacks together get half of the ports', () => {
  const services = numbers(10).map((at) => serviceOf(`own-${at}`, { replicas: 1, ...extraPorts(31) }));
  const cluster = change(smallCluster(), ...services);
  assert.equal(services.flatMap(({ name }) => cluster.instances(name)).length, 7);
});

test('beyond a lower share, instances stay and are updated, but do not grow', () => {
  const web = member('shop', 'web', { replicas: 3, ...extraPorts(4) });
  const cluster = change(smallCluster(), web);
  cluster.put('quota', { stack: 'shop', ports_per_node: 5, services_per_node: 0 }, 'shop');
  const ids = (): string[] => cluster.instances('shop-web').map(({ instance_id: id }) => id);
  const first = ids();

  change(cluster, { ...web, run: { ...web.run, env: { VERSION: '2' } } });
  const second = ids();
  assert.deepEqual([second.length, second.filter((id) => first.includes(id))], [3, []]);

  change(cluster, { ...web, ...extraPorts(31), update: { max_unavailable: 0 } });
  assert.ok(cluster.instances('shop-web').every(({ extra_ports: ports }) => ports?.length === 4));
  assert.match(messagesOf(cluster, 'shop-web'), /the share of the stack shop/);
});

test('new upstreams of running instances get no ports beyond the share, until it is raised', () => {
  const services = numbers(6).map((at) => member('greedy', at));
  const cluster = change(smallCluster(), ...services);
  const upstreams = numbers(64).map((at) => ({ service: `other-${at}` }));
  change(cluster, ...services.map((service) => ({ ...service, upstreams })));
  const binds = (): number =>
    services.flatMap(({ name }) => cluster.instances(name)).flatMap((instance) => instance.local_ports?.upstreams ?? [])
      .length;
  assert.equal(binds(), 256 - 6 * 3);
  assert.match(messagesOf(cluster, 'greedy-5'), /each of its upstreams on a would exceed the share/);

  cluster.put('quota', { stack: 'greedy', ports_per_node: 500 }, 'greedy');
  change(cluster);
  assert.deepEqual([binds(), messagesOf(cluster, 'greedy-5')], [6 * 64, '']);
});

test('a stack gets bridges for 128 services on a node, and deleting one makes room for the next', () => {
  const cluster = new ModelCluster();
  cluster.addNode('a');
  const services = numbers(129).map((at) => member('greedy', at));
  change(cluster, ...services, member('shop', 'web'));
  const waiting = (): string[] => services.map(({ name }) => name).filter((name) => !cluster.instances(name).length);
  const [last = '', ...others] = waiting();
  assert.deepEqual([others, cluster.instances('shop-web').length], [[], 1]);
  assert.match(messagesOf(cluster, last), /128 services on a node/);

  cluster.delete(cluster.key('service', 'greedy-0'));
  change(cluster);
  assert.deepEqual(waiting(), ['greedy-0']);
});

test('a stack gets only its share of the TCP routes and of the .local names, and keeps those that it has', () => {
  const routed = (at: number): Service =>
    member('greedy', `port-${at}`, {
      replicas: 0,
      protocol: 'tcp',
      ports: { tcp: 80 },
      routes: [{ listen: 3000 + at }],
    });
  const named = (at: number): Service =>
    member('greedy', `name-${at}`, { replicas: 0, routes: [{ host: `n${at}.local` }] });
  const services = [...numbers(66).map(routed), ...numbers(35).map(named)];
  const cluster = change(smallCluster(), ...services);
  const beyond = (text: string): number =>
    services.filter(({ name }) => messagesOf(cluster, name).includes(`the stack greedy, ${text}`)).length;
  assert.deepEqual([beyond('64 TCP and UDP routes'), beyond('32 .local names')], [2, 3]);

  cluster.put('quota', { stack: 'greedy', port_routes: 1, local_names: 35 }, 'greedy');
  change(cluster);
  assert.deepEqual([beyond('1 TCP and UDP routes'), beyond('35 .local names')], [2, 0]);
});

const listening = (stack: string, name: string, ports: number[]): Service =>
  member(stack, name, {
    replicas: 0,
    protocol: 'tcp',
    ports: { tcp: 80 },
    routes: ports.map((listen) => ({ listen })),
  });

test("a TCP route beyond its stack's share does not keep the port from another stack", () => {
  const cluster = smallCluster();
  cluster.put('quota', { stack: 'greedy', port_routes: 1 }, 'greedy');
  change(cluster, listening('greedy', 'a', [3000, 3001]));
  change(cluster, listening('shop', 'db', [3001]));
  const streams = cluster.assignments('ingress').flatMap(({ mesh }) => mesh.streams ?? []);
  assert.deepEqual(
    streams.map(({ listen, service }) => `${listen} ${service}`),
    ['3000 greedy-a', '3001 shop-db'],
  );
});

test('what a service keeps while it cannot be planned still counts for the shares of its stack', () => {
  const withRoutes = (name: string, listen: number): Service =>
    member('greedy', name, {
      replicas: 0,
      routes: [{ host: `${name}.local` }, { listen, port: 9000 }],
      ...extraPorts(1),
    });
  const cluster = smallCluster();
  cluster.put('quota', { stack: 'greedy', port_routes: 1, local_names: 1 }, 'greedy');
  change(cluster, withRoutes('a', 3000));
  change(cluster, { ...withRoutes('a', 3000), placement: { constraints: ['= nothing('] } });
  assert.ok(cluster.snapshot().tables.invalid.has(cluster.key('service', 'greedy-a')));

  change(cluster, withRoutes('b', 3001));

  const pools = ['1 TCP and UDP routes', '1 .local names'];
  assert.deepEqual(
    pools.filter((pool) => messagesOf(cluster, 'greedy-b').includes(`the stack greedy, ${pool}`)),
    pools,
  );
});
