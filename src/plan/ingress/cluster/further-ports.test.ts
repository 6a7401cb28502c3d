import assert from 'node:assert/strict';
import { test } from 'node:test';
import type { Service } from '#model/core/generated.ts';
import { streamName } from '#model/ingress/routes.ts';
import { workloadOfService } from '#plan/grants/grants.ts';
import { nothingReserved } from '#plan/grants/reserved.ts';
import { ModelCluster, serviceOf } from '#plan/loops/cluster/testing/model-cluster.ts';

const routes: NonNullable<Service['routes']> = [
  { host: 'main.example' },
  { host: 'further.example', port: 9000 },
  { listen: 2222, port: 22 },
  { listen: 5353, protocol: 'udp', port: 5353 },
];
const allOpen = ['further.example', 'main.example', '2222/tcp', '5353/udp'];

const confined = serviceOf('shop-web', { stack: 'shop', replicas: 1, udp_ports: [5353] });
const privileged = { ...confined, run: { ...confined.run, privileged: true } };
/** The previous instance keeps running, as it does beside a revision that never becomes ready. */
const stuck = { ...confined, routes, update: { paused: true } };

/** Returns a cluster that runs a service with a grant for this access. */
function running(service: Service, ...access: string[]): ModelCluster {
  const cluster = new ModelCluster();
  const { spec = '' } = workloadOfService(service, nothingReserved);
  cluster.addNode('a', { roles: ['worker', 'ingress'] });
  cluster.put('grant', { service: service.name, access: ['privileged', ...access], spec_sha256: spec });
  openAfter(cluster, service);
  assert.equal(cluster.instances(service.name)[0]?.state, 'ready');
  return cluster;
}

/** Applies a service, and returns the routes that serve requests. */
function openAfter(cluster: ModelCluster, service: Service): string[] {
  cluster.put('service', service);
  cluster.settle();
  const hosts = cluster.tables.ingress.get('a')?.record.routes.flatMap(({ closed, host }) => (closed ? [] : host));
  const streams = cluster.assignments('ingress')[0]?.mesh.streams?.map(streamName);
  return [...(hosts ?? []), ...(streams ?? [])];
}

test('the routes of a confined revision reach no further port of the granted instance that still runs', () => {
  const cluster = running(privileged);
  assert.deepEqual(openAfter(cluster, stuck), ['main.example']);
  // Nor does a route to the port that the confined revision declares.
  assert.deepEqual(openAfter(cluster, { ...stuck, ports: { http: 9000 }, routes: [{ host: 'new.example' }] }), []);
  assert.deepEqual(openAfter(cluster, { ...confined, routes }), allOpen);
});

test('the ports that a grant lists stay open during a rollout to a confined revision', () => {
  const cluster = running({ ...privileged, routes }, 'port:22', 'port:9000', 'port:5353/udp');
  assert.deepEqual(openAfter(cluster, stuck), allOpen);
});

test('the routes of a granted record stay open with a grant of release 2.0.0, and while the grant is invalid', () => {
  const service = { ...privileged, routes };
  const cluster = running(service);
  assert.deepEqual(openAfter(cluster, service), allOpen);
  cluster.putText(cluster.key('grant', service.name), '{');
  assert.deepEqual(openAfter(cluster, service), allOpen);
});
