import assert from 'node:assert/strict';
import { test } from 'node:test';
import type { ClusterMeta, Node, OsUpdate, RollingReboot } from '#model/core/generated.ts';
import { timestamp } from '#model/core/time.ts';
import { askProblems } from '#plan/explain/testing/ask.ts';
import { ModelCluster } from '#plan/loops/cluster/testing/model-cluster.ts';
import { planReboot } from './order.ts';
import { isWindowDue, planWindow, postponeWindow, type WindowFacts } from './window.ts';

const dayS = 86_400;
const windowS = 1800;
const key = '9d1b7e40c3a85f12';

const metaOf = (cluster: ModelCluster): ClusterMeta => cluster.tables.meta?.record ?? assert.fail();
const runOf = (cluster: ModelCluster): RollingReboot | undefined => cluster.tables.reboot?.record;

function change(cluster: ModelCluster, id: string, fields: Partial<Node>): void {
  cluster.put('node', { ...(cluster.node(id) ?? assert.fail()), ...fields });
}

/** Returns the nodes `a` and `b` at midnight. A window opens at each further midnight. */
function clusterOf(durationS = windowS): ModelCluster {
  const cluster = new ModelCluster();
  for (const id of ['a', 'b']) cluster.addNode(id, { os_update: { updater: 'apt' } });
  const window = { cron: '@daily', time_zone: 'UTC', duration_s: durationS, since: timestamp(cluster.nowMs) };
  cluster.put('cluster', { ...metaOf(cluster), maintenance_window: window });
  cluster.settle();
  return cluster;
}

/** Lets time pass, and does what the controller does then. Returns whether that has written anything. */
function after(cluster: ModelCluster, seconds: number, facts: Partial<WindowFacts> = {}): boolean {
  cluster.pass(seconds);
  const snapshot = cluster.snapshot();
  const allFacts = { hasCriticalProblem: false, voters: [], ...facts };
  const { meta, run } = isWindowDue(snapshot) ? planWindow(snapshot, allFacts) : {};
  if (meta) cluster.put('cluster', meta);
  if (run) cluster.put('reboot', run);
  cluster.settle();
  return meta !== undefined || run !== undefined;
}

/** Reports a state of the update that the node's record orders. The store has a quorum without the node. */
function report(cluster: ModelCluster, id: string, state: NonNullable<OsUpdate['state']>): void {
  const update = cluster.node(id)?.reboot?.update ?? assert.fail(`${id} has no order`);
  change(cluster, id, { os_update: { updater: 'apt', update, state, message: state } });
  cluster.quorumWithout = id;
  cluster.settle();
}

function problemsOf(cluster: ModelCluster): string {
  const problems = askProblems(cluster).filter(({ reason }) => reason.startsWith('maintenance_'));
  return problems.map(({ message }) => message).join('\n');
}

/** Seals the cluster, with controllers on these nodes. */
function seal(cluster: ModelCluster, keysByNode: Record<string, string[]>): void {
  cluster.put('master-keys', { current: key, sealed: [key] });
  for (const [id, keys] of Object.entries(keysByNode)) {
    const unused = { ca_ids: [], endpoints: [], node_addresses: [], version: '2.1.0' };
    const api = [`https://${cluster.node(id)?.ip}:8443`];
    cluster.put('controller', { controller_id: id, api, master_key_ids: keys, ...unused }, id);
  }
}

test('a window starts one run when it opens, which updates one machine after another', () => {
  const cluster = clusterOf();
  assert.equal(after(cluster, dayS - 60), false);
  after(cluster, 60);
  assert.partialDeepStrictEqual(cluster.node('a')?.reboot, { phase: 'checking', unattended: 'may_restart' });
  assert.equal(after(cluster, 5), false);
  assert.equal(cluster.node('b')?.reboot, undefined);

  report(cluster, 'a', 'done');
  after(cluster, 5);
  report(cluster, 'b', 'done');
  assert.deepEqual([runOf(cluster)?.outcome, after(cluster, 5), after(cluster, windowS)], ['done', false, false]);
  assert.equal(problemsOf(cluster), '');

  after(cluster, dayS - windowS);
  assert.equal(cluster.node('a')?.reboot?.phase, 'checking');
});

test('neither a run nor a further machine begins during a critical problem', () => {
  const cluster = clusterOf();
  const critical = { hasCriticalProblem: true };
  after(cluster, dayS, critical);
  assert.deepEqual([runOf(cluster), after(cluster, 5, critical)], [undefined, false]);
  assert.match(problemsOf(cluster), /has not started its updates: the cluster had a critical problem/);

  after(cluster, 5);
  assert.equal(problemsOf(cluster), '');
  report(cluster, 'a', 'done');
  after(cluster, 5, critical);
  assert.equal(cluster.node('b')?.reboot, undefined);
  after(cluster, 5);
  assert.equal(cluster.node('b')?.reboot?.phase, 'checking');
});

test('the wait for the end of a critical problem does not count against the hour of the next machine', () => {
  for (const waitS of [3500, 7200]) {
    const cluster = clusterOf(4 * 3600);
    after(cluster, dayS);
    report(cluster, 'a', 'done');
    after(cluster, waitS, { hasCriticalProblem: true });
    after(cluster, 5);
    report(cluster, 'b', 'available');
    after(cluster, 600);
    assert.deepEqual([runOf(cluster)?.outcome, cluster.node('b')?.reboot?.phase], [undefined, 'updating']);
  }
});

test('a window that has ended starts nothing, and is a problem until the machines are updated', () => {
  const cluster = clusterOf();
  after(cluster, dayS, { hasCriticalProblem: true });
  after(cluster, windowS);
  assert.match(problemsOf(cluster), /critical problem/);

  after(cluster, 3 * dayS);
  assert.deepEqual([runOf(cluster), after(cluster, 5)], [undefined, false]);
  assert.match(problemsOf(cluster), /no controller was leading/);

  for (const id of ['a', 'b'])
    change(cluster, id, { os_update: { updater: 'apt', update: timestamp(cluster.nowMs), state: 'done' } });
  assert.equal(problemsOf(cluster), '');
});

test('at the end of the window, the current machine finishes, and the next one does not begin', () => {
  const cluster = clusterOf();
  after(cluster, dayS);
  report(cluster, 'a', 'available');
  after(cluster, windowS);
  assert.equal(cluster.node('a')?.reboot?.phase, 'updating');

  report(cluster, 'a', 'done');
  after(cluster, 5);
  assert.deepEqual([runOf(cluster)?.done, cluster.node('b')?.reboot], [1, undefined]);
  assert.match(problemsOf(cluster), /stopped at b: the window ended before/);
});

test("a window that waits between two machines gives way to an operator's reboot, and starts again afterwards", () => {
  const cluster = clusterOf();
  const nodes = [cluster.node('a') ?? assert.fail()];
  const request = { nodes, isAll: false, isUpdate: false, systems: undefined, voters: [], machine: undefined };
  after(cluster, dayS);
  assert.throws(() => planReboot(cluster.snapshot(), request), /the update of node\/a has not ended/);
  assert.equal(postponeWindow(cluster.tables), undefined);

  report(cluster, 'a', 'done');
  after(cluster, 5, { hasCriticalProblem: true });
  const { steps } = planReboot(cluster.snapshot(), request);
  const run = { steps, timeout_s: 600, done: 0, since: timestamp(cluster.nowMs) };
  cluster.put('cluster', postponeWindow(cluster.tables) ?? assert.fail());
  cluster.put('reboot', run);
  assert.equal(after(cluster, 5), false);
  assert.match(problemsOf(cluster), /another reboot or update had not ended/);

  cluster.put('reboot', { ...run, cancelled: true });
  cluster.settle();
  after(cluster, 5);
  assert.deepEqual([runOf(cluster)?.steps.map(({ node_id: id }) => id), problemsOf(cluster)], [['a', 'b'], '']);
});

test('a run that times out leaves no node drained, and stays a problem', () => {
  const cluster = clusterOf();
  after(cluster, dayS);
  report(cluster, 'a', 'available');
  after(cluster, 3600);
  assert.deepEqual([runOf(cluster)?.outcome, cluster.node('a')?.intent], ['timed_out', undefined]);
  cluster.pass(5 * dayS);
  assert.match(problemsOf(cluster), /stopped at a: timed out/);
});

test('after the window is removed, no further machine begins', () => {
  const cluster = clusterOf();
  after(cluster, dayS);
  const { maintenance_window: _window, ...meta } = metaOf(cluster);
  cluster.put('cluster', meta);
  report(cluster, 'a', 'done');
  assert.deepEqual([runOf(cluster)?.outcome, cluster.node('b')?.reboot], ['cancelled', undefined]);
});

test('a window does not start beside a run of an operator, a failed member of the store, or agents of format 3', () => {
  const startOwnRun = (cluster: ModelCluster): void => {
    const nodes = [cluster.node('a') ?? assert.fail()];
    const request = { nodes, isAll: false, isUpdate: true, systems: undefined, voters: [], machine: undefined };
    const { steps } = planReboot(cluster.snapshot(), request);
    cluster.put('reboot', { steps, timeout_s: 600, done: 0, since: timestamp(cluster.nowMs) });
  };
  const keepFormat = (cluster: ModelCluster): void => cluster.put('cluster', { ...metaOf(cluster), format: 3 });
  const voters = [true, true, false].map((isHealthy, at) => ({ hosts: [`10.0.0.${at}`], isHealthy }));

  for (const [prepare, facts, problem] of [
    [startOwnRun, {}, /another reboot or update/],
    [keepFormat, {}, /upgrade was not finished/],
    [undefined, { voters }, /member of the store was down/],
    [undefined, { voters: undefined }, /members of the store were unknown/],
  ] as const) {
    const cluster = clusterOf();
    cluster.pass(dayS);
    prepare?.(cluster);
    after(cluster, 0, facts);
    assert.equal(runOf(cluster)?.window, undefined);
    assert.match(problemsOf(cluster), problem);
  }
});

test('a window without any machine is a problem before it opens, and starts no run', () => {
  const cluster = clusterOf();
  change(cluster, 'a', { policy: { reboot: false } });
  assert.equal(problemsOf(cluster), '');

  change(cluster, 'b', { os_update: { updater: 'rauc' } });
  assert.match(problemsOf(cluster), /^the maintenance window updates no machine/);
  after(cluster, dayS);
  assert.equal(runOf(cluster), undefined);
  assert.match(problemsOf(cluster), /^the maintenance window updates no machine/);

  const { maintenance_window: _window, ...meta } = metaOf(cluster);
  cluster.put('cluster', meta);
  assert.equal(problemsOf(cluster), '');
});

test('a clock that was a year ahead does not keep the windows closed', () => {
  const cluster = clusterOf();
  const ahead = timestamp(cluster.nowMs + 365_000 * dayS);
  cluster.put('cluster', { ...metaOf(cluster), last_maintenance: { opened_at: ahead, settled_until: ahead } });
  after(cluster, dayS);
  assert.equal(cluster.node('a')?.reboot?.phase, 'checking');
});

test('a machine may restart only while a controller on another one has the sealed key', () => {
  for (const [keysByNode, unattended] of [
    [{ a: [key] }, 'no_restart'],
    [{ a: [key], b: [] }, 'no_restart'],
    [{ a: [key], b: [key] }, 'may_restart'],
    [{ b: [key] }, 'may_restart'],
  ] as [Record<string, string[]>, string][]) {
    const cluster = clusterOf();
    seal(cluster, keysByNode);
    after(cluster, dayS);
    assert.equal(cluster.node('a')?.reboot?.unattended, unattended);
  }
});

test('a machine does not reboot if the other controller has lost the sealed key during the update', () => {
  const cluster = clusterOf();
  seal(cluster, { a: [key], b: [key] });
  after(cluster, dayS);
  report(cluster, 'a', 'available');
  seal(cluster, { b: [] });
  report(cluster, 'a', 'needs_reboot');
  assert.deepEqual([cluster.node('a')?.reboot, cluster.node('a')?.intent], [undefined, undefined]);
  assert.match(problemsOf(cluster), /stopped at a: not rebooted: that would leave the cluster sealed/);
});
