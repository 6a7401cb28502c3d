import assert from 'node:assert/strict';
import { test } from 'node:test';
import type { Node } from '#model/core/generated.ts';
import { timestamp } from '#model/core/time.ts';
import { ModelCluster, serviceOf } from '#plan/loops/cluster/testing/model-cluster.ts';
import { type RebootStep, stopsStore } from './impact.ts';
import { nextOfReboot } from './next.ts';
import { planReboot, type RebootRequest } from './plan.ts';
import type { Reboot } from './record.ts';

const step: RebootStep = { node_id: 'a', boot_id: 'boot', down: [], stops_store: false };

function boot(cluster: ModelCluster, id: string, bootId = 'boot', version = '1.1.0'): void {
  cluster.put('liveness', { session: 's', agent_uid: 'u', machine_id: `machine-${id}`, boot_id: bootId, version }, id);
}

function change(cluster: ModelCluster, id: string, fields: Partial<Node>): void {
  cluster.put('node', { ...(cluster.node(id) ?? assert.fail()), ...fields });
}

function mark(cluster: ModelCluster, id: string, phase: Reboot['phase'], more: Partial<Reboot> = {}): void {
  const reboot: Reboot = { boot_id: 'boot', phase, intent: 'active', requested_at: timestamp(cluster.nowMs), ...more };
  change(cluster, id, { reboot, ...(phase !== 'returned' && { intent: 'draining', leave_data: true }) });
}

/** All instances are on the node `a`. */
function clusterOf(): ModelCluster {
  const cluster = new ModelCluster();
  cluster.addNode('a', { roles: ['big'] });
  cluster.put('service', serviceOf('web'));
  cluster.put('service', serviceOf('only', { placement: { roles: ['big'] } }));
  cluster.put('service', serviceOf('db', { run: { image: 'app:1', volumes: [{ source: 'db', target: '/data' }] } }));
  cluster.settle();
  for (const id of ['b', 'c']) cluster.addNode(id);
  cluster.put('service', serviceOf('each', { mode: 'global' }));
  for (const id of ['a', 'b', 'c']) boot(cluster, id);
  cluster.settle();
  return cluster;
}

function plan(cluster: ModelCluster, ids: string, more: Partial<RebootRequest> = {}) {
  const nodes = ids.split('').map((id) => cluster.node(id) ?? assert.fail());
  return planReboot(cluster.snapshot(), { nodes, isAll: false, systems: undefined, voters: [], machine: undefined, ...more });
}

test('services with data or without another node are down, and the reboot is ordered only if the operator has accepted them', () => {
  const cluster = clusterOf();
  const [planned = step] = plan(cluster, 'a').steps;
  assert.deepEqual(planned, { ...step, down: ['db', 'only'] });
  assert.deepEqual(nextOfReboot(cluster.tables, planned, false).act, { drain: { web: 1, only: 1, db: 1, each: 3 } });
  mark(cluster, 'a', 'draining');
  for (const action of cluster.plan().actions) cluster.apply(action);
  assert.equal(nextOfReboot(cluster.tables, planned, true).act, undefined);
  cluster.settle();
  assert.notEqual(cluster.instances('web')[0]?.node_id, 'a');
  assert.ok('order' in (nextOfReboot(cluster.tables, planned, true).act ?? {}));
  assert.partialDeepStrictEqual(nextOfReboot(cluster.tables, { ...step, down: ['db'] }, true), { state: 'failed' });
});

test('the controller restores the intent once the new boot has reported, and the step ends when the services are ready', () => {
  for (const intent of ['active', 'cordoned', 'draining'] as const) {
    const cluster = clusterOf();
    mark(cluster, 'a', 'ordered', { intent, ready: { db: 1 } });
    cluster.put('node-report', { last_heartbeat: timestamp(cluster.nowMs) }, 'a');
    cluster.settle();
    boot(cluster, 'a', 'next');
    cluster.settle();
    assert.equal(cluster.node('a')?.reboot?.phase, 'ordered');
    cluster.becomesReady = ({ service }) => service !== 'db';
    cluster.put('instance', { ...(cluster.instances('db')[0] ?? assert.fail()), state: 'unhealthy' });
    cluster.put('node-report', { last_heartbeat: timestamp(cluster.nowMs) }, 'a');
    cluster.settle();
    assert.deepEqual(
      [cluster.node('a')?.intent ?? 'active', cluster.node('a')?.state],
      [intent, intent === 'draining' ? intent : 'active'],
    );
    assert.equal(nextOfReboot(cluster.tables, step, true).text, 'returned; waiting for db');
    cluster.becomesReady = () => true;
    cluster.settle();
    assert.equal(nextOfReboot(cluster.tables, step, true).state, 'done');
  }
});

test('a repeated step does nothing in a later boot, and no step begins beside another reboot', () => {
  const cluster = clusterOf();
  assert.deepEqual(nextOfReboot(cluster.tables, { ...step, boot_id: 'previous' }, false), { state: 'done', text: 'rebooted' });
  assert.equal(nextOfReboot(cluster.tables, step, true).state, 'failed');
  mark(cluster, 'b', 'ordered');
  assert.equal(nextOfReboot(cluster.tables, step, false).act, undefined);
  assert.throws(() => plan(cluster, 'a'), { code: 'conflict' });
});

test('an interrupted run continues with its machines, but a later run reboots them again', () => {
  const cluster = clusterOf();
  mark(cluster, 'c', 'returned', { boot_id: 'previous' });
  mark(cluster, 'b', 'ordered');
  const boots = (): string[] => plan(cluster, 'abc').steps.map((one) => `${one.node_id} ${one.boot_id}`);
  assert.deepEqual(boots(), ['c previous', 'b boot', 'a boot']);
  cluster.pass(86_400);
  assert.deepEqual(boots(), ['b boot', 'a boot', 'c boot']);
});

test('an old agent, a lost one, a policy and an unknown system refuse the run', () => {
  const cluster = clusterOf();
  assert.throws(() => plan(cluster, 'a', { systems: new Map([['a', { unknown: 'no answer', next: '' }]]) }), { code: 'conflict' });
  change(cluster, 'a', { policy: { reboot: false } });
  assert.throws(() => plan(cluster, 'a'), { code: 'policy_refused' });
  boot(cluster, 'b', 'boot', '1.0.0');
  assert.throws(() => plan(cluster, 'abc', { isAll: true }), { code: 'unsupported' });
  cluster.die('c');
  assert.throws(() => plan(cluster, 'c'), { code: 'conflict' });
});

test('a reboot stops the store if the healthy other members are no majority', () => {
  const node = { node_id: 'a', ip: '10.0.0.0' };
  const stops = (...health: boolean[]): boolean =>
    stopsStore(
      health.map((isHealthy, at) => ({ hosts: [`10.0.0.${at}`], isHealthy })),
      node,
    );
  assert.deepEqual([stops(true), stops(true, true), stops(true, true, false)], [true, true, true]);
  assert.deepEqual(
    [stops(), stops(true, true, true), stops(false, true, true), stops(true, true, true, true, false)],
    [false, false, false, false],
  );
});
