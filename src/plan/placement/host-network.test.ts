// A container on the host network listens at the ports of its service, on all addresses.
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { updateSettingsOf } from '#model/apps/defaults.ts';
import type { Service } from '#model/core/generated.ts';
import { workloadOfAssignment, workloadOfService } from '#plan/grants/grants.ts';
import { ModelCluster, serviceOf } from '#plan/loops/cluster/testing/model-cluster.ts';
import { nothingReserved } from '#plan/grants/reserved.ts';

const onHost = (name: string, fields: Partial<Service> = {}): Service =>
  serviceOf(name, { ports: { http: 8123 }, run: { image: 'app:1', network: 'host' }, ...fields });

function settled(nodes: readonly string[], ...services: Service[]): ModelCluster {
  const cluster = new ModelCluster();
  for (const id of nodes) cluster.addNode(id);
  for (const service of services) {
    cluster.put('grant', { service: service.name, access: ['network'], later_revisions: true });
    cluster.put('service', service);
    cluster.settle();
  }
  return cluster;
}

test('each node runs one instance, at the ports of the service, and a new revision stops it first', () => {
  const service = onHost('home', { replicas: 3, extra_ports: [{ port: 1883 }] });
  const assignments = settled(['a', 'b'], service).assignments('home');
  assert.deepEqual(assignments.map(({ node_id: id }) => id).sort(), ['a', 'b']);
  for (const assignment of assignments) {
    assert.deepEqual(
      [assignment.app?.port, assignment.app?.container_port, assignment.extra_ports?.[0]?.app_port],
      [8123, 8123, 1883],
    );
    assert.equal(
      workloadOfAssignment(assignment, nothingReserved).spec,
      workloadOfService(service, nothingReserved).spec,
    );
  }
  assert.equal(updateSettingsOf(service).order, 'stop-first');
});

test('its port is in use at every address of the node, whichever service comes first', () => {
  const published = serviceOf('other', { mesh_mode: 'none', run: { image: 'app:1', host_port: 8123 } });
  for (const [first, second] of [
    [onHost('home'), published],
    [published, onHost('home')],
  ] as const) {
    const cluster = settled(['a'], first, second);
    assert.deepEqual([cluster.instances(first.name).length, cluster.instances(second.name).length], [1, 0]);
    assert.match(cluster.status(second.name)?.blocked[0]?.message ?? '', /port 8123 free/);
  }
});

test('without ports, several instances share a node', () => {
  assert.equal(
    settled(['a'], onHost('worker', { replicas: 2, protocol: 'tcp', ports: {} })).instances('worker').length,
    2,
  );
});

test('a node without low ports refuses it at port 80', () => {
  const cluster = settled(['a']);
  cluster.put('node', { ...cluster.node('a'), node_id: 'a', ip: '10.0.0.1', policy: { low_ports: false } });
  cluster.put('grant', { service: 'home', access: ['network'], later_revisions: true });
  cluster.put('service', onHost('home', { ports: { http: 80 } }));
  cluster.settle();
  assert.match(cluster.status('home')?.blocked[0]?.message ?? '', /port 80 \(policy.low_ports\)/);
});
