import assert from 'node:assert/strict';
import { test } from 'node:test';
import type { Run } from '#model/core/generated.ts';
import { hostAccessOf } from '#plan/grants/host-access.ts';
import { ModelCluster, serviceOf } from '#plan/loops/cluster/testing/model-cluster.ts';

function nodesFor(run: Run, plainNodes: string[]): { nodes: string[]; blocked: string | undefined } {
  const cluster = new ModelCluster();
  cluster.addNode('remapped', { has_userns_remap: true });
  for (const id of plainNodes) cluster.addNode(id);
  const service = serviceOf('app', { replicas: 2, run: { image: 'app:1', ...run } });
  cluster.put('service', service);
  cluster.grant('app', ...hostAccessOf(run));
  cluster.settle();

  const nodes = cluster.instances('app').map(({ node_id: node }) => node);
  return { nodes: nodes.sort(), blocked: cluster.status('app')?.blocked[0]?.message };
}

test('a container that needs rights or namespaces of the host avoids a node with userns-remap', () => {
  assert.deepEqual(nodesFor({}, ['plain']).nodes, ['plain', 'remapped']);
  for (const run of [{ privileged: true }, { pid: 'host' }, { ipc: 'host' }] as const)
    assert.deepEqual(nodesFor(run, ['plain']).nodes, ['plain', 'plain']);
  assert.deepEqual(nodesFor({ network: 'host' }, ['plain', 'plain-2']).nodes, ['plain', 'plain-2']);
});

test('without another node it waits, and names the setting', () => {
  const { blocked, nodes } = nodesFor({ network: 'host' }, []);
  assert.deepEqual(nodes, []);
  assert.match(blocked ?? '', /allow run.network: host \(Docker there has userns-remap\)/);
});
