import assert from 'node:assert/strict';
import { test } from 'node:test';
import type { Node, OsUpdate } from '#model/core/generated.ts';
import { timestamp } from '#model/core/time.ts';
import { ModelCluster, serviceOf } from '#plan/loops/cluster/testing/model-cluster.ts';
import { type RebootStep, stopsStore } from './impact.ts';
import { nextOfReboot } from './node-step.ts';
import { planReboot, type RebootRequest } from './order.ts';
import type { Reboot } from './record.ts';
import type { RollingReboot } from '#model/core/generated.ts';
import { withIntent } from '#plan/nodes/intent.ts';
import { askProblems, askWhy } from '#plan/explain/testing/ask.ts';

const step: RebootStep = { node_id: 'a', boot_id: 'boot', down: [], stops_store: false };

function boot(cluster: ModelCluster, id: string, bootId = 'boot'): void {
  cluster.put(
    'liveness',
    { session: 's', agent_uid: 'u', machine_id: `machine-${id}`, boot_id: bootId, version: '2.0.0' },
    id,
  );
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
  return planReboot(cluster.snapshot(), {
    nodes,
    isAll: false,
    isUpdate: false,
    systems: undefined,
    voters: [],
    machine: undefined,
    ...more,
  });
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
  assert.deepEqual(nextOfReboot(cluster.tables, { ...step, boot_id: 'previous' }, false), {
    state: 'done',
    text: 'rebooted',
  });
  assert.equal(nextOfReboot(cluster.tables, step, true).state, 'cancelled');
  mark(cluster, 'b', 'ordered');
  assert.equal(nextOfReboot(cluster.tables, step, false).act, undefined);
  assert.throws(() => plan(cluster, 'a'), { code: 'conflict' });
});

test('a run that has stopped continues with its machines, but a later run reboots them again', () => {
  const cluster = clusterOf();
  mark(cluster, 'c', 'returned', { boot_id: 'previous' });
  mark(cluster, 'b', 'ordered');
  const boots = (): string[] => plan(cluster, 'abc').steps.map((step) => `${step.node_id} ${step.boot_id}`);
  assert.deepEqual(boots(), ['c previous', 'b boot', 'a boot']);
  cluster.pass(86_400);
  assert.deepEqual(boots(), ['b boot', 'a boot', 'c boot']);
});

test('a lost agent, a policy and an unknown system refuse the run', () => {
  const cluster = clusterOf();
  assert.throws(() => plan(cluster, 'a', { systems: new Map([['a', { unknown: 'no response', next: '' }]]) }), {
    code: 'conflict',
  });
  change(cluster, 'a', { policy: { reboot: false } });
  assert.throws(() => plan(cluster, 'a'), { code: 'policy_refused' });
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

function start(cluster: ModelCluster, ids: string, more: Partial<RollingReboot> = {}): () => RollingReboot {
  cluster.put('reboot', {
    steps: more.steps ?? plan(cluster, ids).steps,
    timeout_s: 600,
    done: 0,
    since: timestamp(cluster.nowMs),
    ...more,
  });
  cluster.settle();
  return () => cluster.tables.reboot?.record ?? assert.fail();
}

function confirmQuorum(cluster: ModelCluster): void {
  cluster.quorumWithout = cluster.plan().quorumWithout?.node_id;
  cluster.settle();
}

function comeBack(cluster: ModelCluster, id: string): void {
  boot(cluster, id, 'next');
  cluster.put('node-report', { last_heartbeat: timestamp(cluster.nowMs) }, id);
  cluster.settle();
}

const phases = (cluster: ModelCluster): string =>
  ['a', 'b'].map((id) => cluster.node(id)?.reboot?.phase ?? '-').join(' ');

function problemsOf(cluster: ModelCluster): string[] {
  return askProblems(cluster).flatMap(({ message, reason, subject }) =>
    ['reboot_stopped', 'os_update_stopped'].includes(reason) ? `${subject}: ${message}` : [],
  );
}

test('the controller reboots one machine after another, each only once the store has a quorum without it', () => {
  const cluster = clusterOf();
  change(cluster, 'b', { intent: 'cordoned' });
  const run = start(cluster, 'ab');
  assert.deepEqual(
    [phases(cluster), run().message],
    ['draining -', 'drained; checking that the store has a quorum without it'],
  );
  assert.throws(() => plan(cluster, 'a'), /node\/b has not ended/);
  confirmQuorum(cluster);
  assert.equal(phases(cluster), 'ordered -');
  comeBack(cluster, 'a');
  assert.deepEqual([phases(cluster), run().done], ['- draining', 1]);
  confirmQuorum(cluster);
  comeBack(cluster, 'b');
  assert.deepEqual(
    [phases(cluster), run().outcome, cluster.node('a')?.intent, cluster.node('b')?.intent],
    ['- -', 'done', undefined, 'cordoned'],
  );
  assert.deepEqual(cluster.plan().actions, []);
});

test('a machine that stays off stops the run, why and problems show that, and the next run skips the machines that are done', () => {
  const cluster = clusterOf();
  const run = start(cluster, 'abc');
  confirmQuorum(cluster);
  comeBack(cluster, 'a');
  confirmQuorum(cluster);
  cluster.pass(600);
  cluster.settle();
  comeBack(cluster, 'b');
  assert.deepEqual([run().outcome, cluster.node('c')?.intent], ['timed_out', undefined]);
  assert.deepEqual(problemsOf(cluster), [
    'node/b: the rolling reboot has stopped at b: timed out after 10m: rebooting',
  ]);
  const answer = askWhy(cluster, { kind: 'node', ids: ['c'] });
  assert.equal(answer?.blocked[0]?.reason, 'reboot_stopped');
  start(cluster, 'abc');
  assert.deepEqual([run().done, cluster.node('c')?.reboot?.phase, problemsOf(cluster)], [2, 'draining', []]);
});

test('a refusal of the agent, a cancellation and an uncordon restore the intent, and no further machine reboots', () => {
  const refuse = (cluster: ModelCluster): void => {
    const details = { problem: 'no', requested_at: cluster.node('a')?.reboot?.requested_at ?? '' };
    const condition = {
      type: 'reboot_refused',
      reason: 'reboot_refused',
      message: 'refused',
      details,
      since: timestamp(cluster.nowMs),
    };
    change(cluster, 'a', { conditions: [condition, ...(cluster.node('a')?.conditions ?? [])] });
  };
  const cancel = (cluster: ModelCluster): void =>
    cluster.put('reboot', { ...(cluster.tables.reboot?.record ?? assert.fail()), cancelled: true });
  const uncordon = (cluster: ModelCluster): void =>
    cluster.put('node', withIntent(cluster.node('a') ?? assert.fail(), 'active'));
  for (const [end, outcome, problems] of [
    [refuse, 'failed', 1],
    [cancel, 'cancelled', 0],
    [uncordon, 'cancelled', 0],
  ] as const) {
    const cluster = clusterOf();
    const run = start(cluster, 'ab');
    confirmQuorum(cluster);
    end(cluster);
    cluster.settle();
    assert.deepEqual([run().outcome, phases(cluster), cluster.node('a')?.intent], [outcome, '- -', undefined]);
    assert.equal(problemsOf(cluster).length, problems);
  }
});

test('a cancellation after a timeout withdraws the order', () => {
  const cluster = clusterOf();
  const run = start(cluster, 'ab');
  confirmQuorum(cluster);
  cluster.pass(600);
  cluster.settle();
  assert.deepEqual([run().outcome, phases(cluster)], ['timed_out', 'ordered -']);
  cluster.put('reboot', { ...run(), cancelled: true });
  cluster.settle();
  assert.deepEqual([phases(cluster), cluster.node('a')?.intent], ['- -', undefined]);
});

function startUpdate(cluster: ModelCluster, ids: string): () => RollingReboot {
  for (const id of ids) change(cluster, id, { os_update: cluster.node(id)?.os_update ?? { updater: 'apt' } });
  return start(cluster, '', { steps: plan(cluster, ids, { isUpdate: true }).steps });
}

/** Reports a state of the update that the node's record orders. */
function report(
  cluster: ModelCluster,
  id: string,
  state: NonNullable<OsUpdate['state']>,
  message: string = state,
): void {
  const update = cluster.node(id)?.reboot?.update ?? assert.fail();
  change(cluster, id, { os_update: { updater: 'apt', update, state, message } });
  cluster.settle();
}

test('a node is drained only if it has updates, and reboots only if they need that', () => {
  const cluster = clusterOf();
  const run = startUpdate(cluster, 'abc');
  assert.deepEqual([phases(cluster), cluster.node('a')?.intent], ['checking -', undefined]);
  report(cluster, 'a', 'done', 'nothing to update');
  report(cluster, 'b', 'available');
  assert.equal(phases(cluster), '- draining');
  confirmQuorum(cluster);
  report(cluster, 'b', 'installed');
  assert.equal(phases(cluster), '- updating');
  report(cluster, 'b', 'done', 'no reboot needed');
  assert.deepEqual([phases(cluster), cluster.node('b')?.intent], ['- -', undefined]);
  report(cluster, 'c', 'available');
  confirmQuorum(cluster);
  report(cluster, 'c', 'needs_reboot');
  confirmQuorum(cluster);
  assert.equal(cluster.node('c')?.reboot?.phase, 'ordered');
  boot(cluster, 'c', 'next');
  cluster.put(
    'node-report',
    { last_heartbeat: timestamp(cluster.nowMs), os_update: cluster.node('c')?.os_update ?? assert.fail() },
    'c',
  );
  cluster.settle();
  assert.deepEqual([cluster.node('c')?.reboot?.phase, run().outcome], ['returned', undefined]);
  report(cluster, 'c', 'done', 'rebooted');
  assert.deepEqual(
    [run().outcome, ...run().steps.map(({ result }) => result)],
    ['done', 'nothing to update', 'no reboot needed', 'rebooted'],
  );
});

test('a failed update stops the run and ends the drain, and the next run does not take its result for its own', () => {
  const cluster = clusterOf();
  const run = startUpdate(cluster, 'ab');
  report(cluster, 'a', 'available');
  confirmQuorum(cluster);
  report(cluster, 'a', 'failed', 'it has fallen back');
  assert.deepEqual([run().outcome, phases(cluster), cluster.node('a')?.intent], ['failed', '- -', undefined]);
  assert.deepEqual(problemsOf(cluster), ['node/a: the rolling OS update has stopped at a: it has fallen back']);
  cluster.pass(1);
  startUpdate(cluster, 'ab');
  assert.deepEqual([run().outcome, phases(cluster)], [undefined, 'checking -']);
});

test('a reboot never counts as an update, and interrupts none', () => {
  const cluster = clusterOf();
  mark(cluster, 'b', 'returned', { boot_id: 'previous' });
  const run = startUpdate(cluster, 'ab');
  boot(cluster, 'b', 'next');
  report(cluster, 'a', 'done');
  assert.deepEqual([phases(cluster), run().done], ['- checking', 1]);
  report(cluster, 'b', 'available');
  confirmQuorum(cluster);
  cluster.pass(600);
  cluster.settle();
  assert.deepEqual([run().outcome, phases(cluster)], ['timed_out', '- updating']);
  assert.throws(() => plan(cluster, 'b'), /the update of node\/b has not ended/);
  startUpdate(cluster, 'b');
  report(cluster, 'b', 'done');
  assert.equal(run().outcome, 'done');
});

test('a node without an updater is refused by name and skipped by --all, unless no node has one', () => {
  const cluster = clusterOf();
  const all = { isUpdate: true, isAll: true };
  assert.throws(() => plan(cluster, 'ab', all), /names no updater/);
  change(cluster, 'a', { os_update: { updater: 'apt' } });
  assert.throws(() => plan(cluster, 'ab', { isUpdate: true }), /names no updater/);
  assert.deepEqual(plan(cluster, 'ab', all).notes, ['b is skipped: its node-agent.toml names no updater']);
});

test('after a run has stopped at an installed update, the next run checks that node for a fix, and still waits for its services', () => {
  for (const state of ['installed', 'done'] as const) {
    const cluster = clusterOf();
    const run = startUpdate(cluster, 'ab');
    report(cluster, 'a', 'available');
    confirmQuorum(cluster);
    cluster.becomesReady = ({ service }) => service !== 'db';
    cluster.put('instance', { ...(cluster.instances('db')[0] ?? assert.fail()), state: 'unhealthy' });
    report(cluster, 'a', state);
    cluster.pass(600);
    cluster.settle();
    assert.equal(run().outcome, 'timed_out');
    startUpdate(cluster, 'ab');
    assert.deepEqual([phases(cluster), cluster.node('a')?.intent], ['checking -', undefined]);
    report(cluster, 'a', 'done');
    assert.match(run().message ?? '', /waiting for db/);
  }
});
