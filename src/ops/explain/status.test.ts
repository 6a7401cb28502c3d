import assert from 'node:assert/strict';
import { test } from 'node:test';
import { keyOf } from '#model/core/keys.ts';
import { timestamp } from '#model/core/time.ts';
import { explain, reasonFields, reasonOf } from '#model/explain/reasons.ts';
import * as ops from '#ops/index.ts';
import { lineAt, MemoryAgents } from '#ops/testing/agents.ts';
import { opContext, putAs, type TestOpContext } from '#ops/testing/context.ts';
import { newServer } from '#plan/databases/records.ts';
import { withReplicas } from '#plan/databases/replicas.ts';

const time = '2026-12-01T00:00:00Z';
const nodes = ['n0', 'n1', 'n2'];

async function beat(context: TestOpContext, ids: readonly string[], behindMs = 0): Promise<void> {
  for (const id of ids)
    await putAs(context, keyOf('demo', 'node-report', id), {
      last_heartbeat: timestamp(context.clock.now() - behindMs),
    });
}

function putMember(context: TestOpContext, slot: number, subset: string): Promise<number> {
  const ids = { service: 'main', instance_id: `main-${slot}`, node_id: `n${slot}`, slot };
  const record = { ...ids, ip: `10.0.0.${slot + 1}`, port: 20_000, state: 'ready', subset };
  return putAs(context, keyOf('demo', 'instance', 'main', ids.instance_id), record);
}

/** Three members, with the primary on n0. No lease expires, as in a store without a quorum. */
async function start(): Promise<TestOpContext> {
  const context = opContext();
  await putAs(context, keyOf('demo', 'cluster'), { cluster_id: 'demo', environment: 'dev', created_at: time });
  const server =
    newServer({ name: 'main' }, 'postgres:17', { cpu_millicores: 500, memory_bytes: 2 ** 29 }) ?? assert.fail();
  const revision = await putAs(context, keyOf('demo', 'service', 'main'), withReplicas(server, 3));
  const status = { observed_mod_revision: revision, desired: 3, ready: 3, updated: 3, blocked: [], conditions: [] };
  await putAs(context, keyOf('demo', 'service-status', 'main'), status);
  const lease = await context.store.leaseGrant(3600);
  for (const [slot, id] of nodes.entries()) {
    await putAs(context, keyOf('demo', 'node', id), { node_id: id, ip: `10.0.0.${slot + 1}`, state: 'active' });
    const value = JSON.stringify({ session: 's', agent_uid: id, machine_id: id, boot_id: 'b', version: '1' });
    await context.store.transact([], [{ type: 'put', key: keyOf('demo', 'liveness', id), value, lease }]);
    await putMember(context, slot, slot === 0 ? 'primary' : 'standby');
  }
  await beat(context, nodes);
  return context;
}

async function listed(context: TestOpContext): Promise<string> {
  const [{ members = [], state } = assert.fail()] = await ops.listDatabases(context);
  return `${state}: ${members.map((member) => member.role ?? member.state).join(' ')}`;
}

test('an agent whose heartbeat is overdue counts as silent despite its lease, and its member is neither ready nor the primary', async () => {
  const context = await start();
  await context.clock.advance(125_000);
  assert.equal(await listed(context), 'unknown: unknown unknown unknown');
  await beat(context, ['n1', 'n2']);
  assert.equal(await listed(context), 'unknown: unknown standby standby');
  await putMember(context, 1, 'primary');
  assert.equal(await listed(context), 'degraded: unknown primary standby');
  const { counts, findings, services } = await ops.clusterStatus(context);
  assert.deepEqual([counts.agents_alive, counts.instances_ready, services[0]?.ready], [2, 2, 2]);
  assert.ok(findings.some(({ reason, subject }) => reason === 'node_doubt' && subject === 'node/n0'));
  const { actual } = await ops.explainSubject(context, { subject: 'main' });
  assert.deepEqual(actual.slice(0, 2), [
    '2 of 3 ready',
    'main-0 on n0, which may be lost: its agent does not report: unknown',
  ]);
});

test('a late heartbeat, or one from a clock that is behind, is not overdue', async () => {
  const context = await start();
  await context.clock.advance(45_000);
  await beat(context, ['n0'], 150_000);
  assert.equal(await listed(context), 'ready: primary standby standby');
});

test('a server that lacks the member of slot 0 survives no further loss, and gets no backup', async () => {
  const context = await start();
  const backup = {
    service: 'main',
    slot: '0',
    node_id: 'n0',
    repository: 'demo/_/main/0',
    sources: ['main-data'],
    snapshots: [],
  };
  await putAs(context, keyOf('demo', 'backup', 'main', '0'), {
    ...backup,
    created_at: time,
    due_at: '2026-12-02T00:00:00Z',
  });
  const messages = async (): Promise<string[]> =>
    (await ops.listProblems(context)).flatMap(({ message, subject }) => (/\/main\b/.test(subject) ? message : []));
  assert.deepEqual(await messages(), []);
  await context.store.transact([], [{ type: 'delete', key: keyOf('demo', 'liveness', 'n0') }]);
  assert.deepEqual(await messages(), [
    'only 2 of its 3 members are ready, so it would not survive the loss of another one. Cause in node n0: node n0 does not respond, but does not count as lost yet',
    'no backup of main/0 is made while its member on node n0 is down',
  ]);
});

test('a single server whose replicas have not started yet is listed as getting them', async () => {
  const context = await start();
  for (const id of ['main-1', 'main-2'])
    await context.store.transact([], [{ type: 'delete', key: keyOf('demo', 'instance', 'main', id) }]);
  assert.match((await ops.listDatabases(context))[0]?.change ?? '', /^it gets replicas/);
});

test('a server with the scripts of an earlier release is a warning with its command, until it has the current ones', async () => {
  const context = await start();
  const findOutdated = async () =>
    (await ops.listProblems(context)).find(({ reason }) => reason === 'members_outdated');
  assert.equal(await findOutdated(), undefined);

  const server = newServer({ name: 'shop-db', stack: 'shop' }, 'postgres:17', {}) ?? assert.fail();
  const current = withReplicas(server, 3);
  const files = current.run?.files?.map((file) => ({ ...file, content: 'earlier' })) ?? [];
  const earlier = { ...current, run: { ...current.run, files } };
  await putAs(context, keyOf('demo', 'service', 'shop-db'), earlier);
  const { advice, severity } = (await findOutdated()) ?? assert.fail();
  assert.equal(severity, 'warning');
  assert.match(advice, /photoncloud-ctl db create postgres:17 db --replicas 3 --stack shop --wait$/);

  await putAs(context, keyOf('demo', 'service', 'shop-db'), withReplicas({ ...server, service: earlier }, 3));
  assert.equal(await findOutdated(), undefined);
});

test('a failing route and an app that is not restarted have the last output from their node', async () => {
  const context = await start();
  await putAs(context, keyOf('demo', 'node', 'n1'), { node_id: 'n1', ip: '10.0.0.2', state: 'active', api_port: 9102 });
  const failure = explain('route_fails', { host: 'main.example', path: '/', instance: 'main-1' });
  const conditions = [{ type: 'route_fails', ...failure, since: time }];
  const status = { observed_mod_revision: 1, desired: 3, ready: 3, updated: 3, blocked: [], conditions };
  await putAs(context, keyOf('demo', 'service-status', 'main'), status);
  const exited = { service: 'main', instance_id: 'main-2', node_id: 'n1', ip: '10.0.0.2', port: 1, state: 'unhealthy' };
  const reason = reasonFields(reasonOf('not_restarted', { exit_code: 1 }));
  await putAs(context, keyOf('demo', 'instance', 'main', 'main-2'), { ...exited, ...reason });
  const logs = { 'main-1': () => [[lineAt(1, 'no table users')]], 'main-2': () => [[lineAt(1, 'no such file')]] };
  const { openAgents } = new MemoryAgents({ n1: { logs } });

  const problems = await ops.listProblems({ ...context, openAgents });
  const messageOf = (code: string): string => problems.find((problem) => problem.reason === code)?.message ?? '';
  assert.equal(messageOf('route_fails'), `${failure.message}; last output: no table users`);
  assert.match(messageOf('not_restarted'), /^main-2: .*; last output: no such file$/);
});

/** Three instances of `main` and one of `web` have exited on n1. Returns the nodes' agents, which have their output. */
async function exitApps(context: TestOpContext): Promise<MemoryAgents> {
  await putAs(context, keyOf('demo', 'node', 'n1'), { node_id: 'n1', ip: '10.0.0.2', state: 'active', api_port: 9102 });
  const ids = ['main-0', 'main-1', 'main-2', 'web-0'];
  const exited = { state: 'unhealthy', ...reasonFields(reasonOf('not_restarted', { exit_code: 1 })) };
  for (const id of ids) {
    const service = id.slice(0, -2);
    const record = { service, instance_id: id, node_id: 'n1', ip: '10.0.0.2', port: 1, ...exited };
    await putAs(context, keyOf('demo', 'instance', service, id), record);
  }
  const logs = Object.fromEntries(ids.map((id) => [id, () => [[lineAt(1, `bye from ${id}`)]]]));
  return new MemoryAgents({ n1: { logs } });
}

test('the replicas of one service do not keep the output of another out of its problem', async () => {
  const context = await start();
  const { openAgents } = await exitApps(context);
  const problems = await ops.listProblems({ ...context, openAgents });
  const outputs = problems.flatMap(({ message }) => /bye from .*/.exec(message) ?? []);
  assert.deepEqual(new Set(outputs), new Set(['bye from main-0', 'bye from web-0']));
});

test('problems wait for no agent of a silent node, and for no certificate in a full store', async (t) => {
  const context = await start();
  const openAgents = t.mock.fn((await exitApps(context)).openAgents);
  const state = () => Promise.resolve({ isOn: false, isFull: true, version: '3.5.36', peerUrls: [] });
  const inspector = { state, operators: () => Promise.resolve([]), voters: () => Promise.resolve([]) };
  await ops.listProblems({ ...context, openAgents, inspector });
  assert.equal(openAgents.mock.callCount(), 0);

  await context.store.transact([], [{ type: 'delete', key: keyOf('demo', 'liveness', 'n1') }]);
  await ops.listProblems({ ...context, openAgents });
  assert.equal(openAgents.mock.callCount(), 0);
});
