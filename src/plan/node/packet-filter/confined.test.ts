// e2e/machines/attacks/processes.real.test.ts tests the rules with packets.
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { healthOf } from '#model/defaults.ts';
import { hookStep } from '#plan/node/health/pre-stop.ts';
import { probeTargetOf } from '#plan/node/health/probing.ts';
import type { Assignment, Run } from '#model/generated.ts';
import { planNode } from '#plan/node/node.ts';
import type { NodeSnapshot } from '#plan/node/snapshot.ts';
import { assignment, nodeState, unit } from '#plan/node/testing/fixtures.ts';
import { confinedCgroupOf, confinedHeading, sliceOf } from './confined.ts';
import { tableOf } from './packet-filter.ts';
import type { FilterView, PacketFilterSnapshot } from './view.ts';

const run: Run = { driver: 'process', command: ['/app'] };
const tool = assignment('tool-0', { service: 'tool', mesh: { mode: 'none' }, run });
const { clusterId, nodeId } = nodeState({});
const cgroup = confinedCgroupOf(tableOf(clusterId, nodeId), 'tool');

/** A node of root with one confined process. `view`: what differs from an empty filter. */
function node(view: Partial<FilterView> = {}, change: Partial<NodeSnapshot> = {}): NodeSnapshot & { packetFilter: PacketFilterSnapshot } {
  const packetFilter: PacketFilterSnapshot = {
    view: { known: true, value: { table: 'absent', isLocal: true, ...view } },
    range: '10.211.0.0/16',
    agentUid: 0,
    caddy: { uid: 900 },
    users: new Map([['66001:66001', 66_001]]),
    cgroups: { known: true, value: new Map([[cgroup, { path: cgroup, id: '1' }]]) },
    addresses: new Map(),
    namesPorts: new Map(),
    isNodeDeleted: false,
    hosts: { text: '', hasNames: false },
    resolvConf: { path: '/data/resolv.conf', text: '', machine: '' },
  };
  const users = { processUsers: new Map([['tool', '66001:66001']]), confinedUids: { from: 66_000, to: 79_999 } };
  return { ...nodeState({ assignments: [tool], ...users, ...change }), packetFilter };
}

const withUnit = (state: 'created' | 'exited'): Partial<NodeSnapshot> => {
  const one = unit('tool-0', { state });
  const value = [{ ...one, labels: { ...one.labels, service: 'tool' } }];
  return { engines: { docker: undefined, process: { known: true, value } } };
};

function rulesIn(snapshot: NodeSnapshot): string | undefined {
  const action = planNode(snapshot).actions.find(({ kind }) => kind === 'write_packet_filter');
  return action?.kind === 'write_packet_filter' ? action.rules : undefined;
}

/** `starts`, or why the process does not. */
function outcome(snapshot: NodeSnapshot): string | undefined {
  const { actions, blocked } = planNode(snapshot);
  return actions.some(({ kind }) => kind === 'start_unit') ? 'starts' : blocked.find(({ key }) => key.endsWith('tool-0'))?.reason;
}

test('a process is confined only if the agent has chosen its user', () => {
  const isConfined = (snapshot: NodeSnapshot): [boolean, boolean | undefined] => [
    planNode(snapshot).actions.some((action) => action.kind === 'create_unit' && action.spec.isConfined),
    rulesIn(snapshot)?.includes(confinedHeading),
  ];
  assert.deepEqual(isConfined(node()), [true, true]);
  const { confinedUids: _, ...configured } = node();
  assert.deepEqual(isConfined(configured), [false, false]);
  const grants = [{ service: 'tool', access: ['user:app'], later_revisions: true }];
  assert.deepEqual(isConfined(node({}, { assignments: [{ ...tool, run: { ...run, user: 'app' } }], grants })), [false, false]);
});

test('a confined process starts, and starts again, only while the kernel has its rules', () => {
  for (const change of [{}, withUnit('created'), withUnit('exited')]) {
    const rules = rulesIn(node({}, change)) ?? '';
    assert.equal(outcome(node({}, change)), 'network_pending');
    assert.equal(outcome(node({ table: 'current', written: { rules } }, change)), 'starts');
    assert.equal(outcome(node({ table: 'absent', written: { rules } }, change)), 'network_pending');
    assert.equal(outcome(node({ table: 'current', written: { rules: rules.replaceAll('66001', '66002') } }, change)), 'network_pending');
  }
});

test('without a packet filter a confined process does not start, and the reason says so', () => {
  const { packetFilter, ...off } = node();
  assert.equal(outcome(off), 'confinement_off');
  assert.equal(outcome({ ...off, packetFilter: { ...packetFilter, view: { known: false, reason: 'no nft' } } }), 'confinement_off');
  assert.equal(outcome({ ...off, packetFilter: { ...packetFilter, cgroups: { known: false, reason: 'old kernel' } } }), 'confinement_off');
});

test('without the store or Docker, a new agent writes only the rules of confined processes, once, and restarts them', () => {
  for (const outage of [{ trustLevel: 'frozen' }, { networks: { known: false, reason: 'silent' } }] as const) {
    const change = { ...withUnit('exited'), ...outage };
    const rules = rulesIn(node({ table: 'changed' }, change)) ?? '';
    assert.ok(rules.startsWith(confinedHeading) && !rules.includes('delete'), rules);
    const after = node({ table: 'changed', written: { rules } }, change);
    assert.deepEqual([rulesIn(after), outcome(after)], [undefined, 'starts']);
    assert.equal(rulesIn(node({ table: 'absent', written: { rules: `the last rules\n${rules}` } }, change)), `the last rules\n${rules}`);
  }
});

test('after a boot without the store, the other rules follow those of confined processes as soon as Docker answers', () => {
  const rules = rulesIn(node({}, { trustLevel: 'frozen', networks: { known: false, reason: 'silent' } })) ?? '';
  assert.ok(rules.includes(confinedHeading) && !rules.includes('chain input'), rules);
  assert.match(rulesIn(node({ table: 'current', written: { rules } }, { trustLevel: 'frozen' })) ?? '', /chain input.*# confined/s);
});

test('a process with a port of the cluster does not start, and the other processes of its service get no connection there', () => {
  const app = { addr: '127.0.0.1', port: 9101, container_port: 9101 };
  const assignments = [{ ...tool, app, run: { ...run, host_port: 9101 } }];
  const results = [9100, 9101].map((port) => node({}, { assignments, ownPorts: new Map([[port, 'the controller']]) }));
  const seen = results.map((snapshot) => [outcome(snapshot), rulesIn(snapshot)?.includes('tcp dport { 9101 } socket')]);
  assert.deepEqual(seen, [
    ['network_pending', true],
    ['port_taken', false],
  ]);
});

test('a second table closes the other ports of units, and decides nothing on detached processes', () => {
  const snapshot = node();
  const slice = { path: sliceOf(cgroup), id: '2' };
  const cgroups = { known: true as const, value: new Map([[cgroup, { path: cgroup, id: '1', slice }]]) };
  const secondTable = (of: NodeSnapshot): string => /^add table inet photoncloud-units_.*/ms.exec(rulesIn(of) ?? '')?.[0] ?? '';
  const rules = secondTable({ ...snapshot, packetFilter: { ...snapshot.packetFilter, cgroups } });
  assert.ok(rules.includes(`"${slice.path}" reject with tcp reset`) && !rules.includes(cgroup), rules);
  assert.equal(secondTable(snapshot), '', 'without systemd');
});

test('a task with the id of an instance of another service does not get its user', () => {
  const own = unit('tool-0', { uid: 66_001 });
  const engines = { docker: undefined, process: { known: true as const, value: [{ ...own, labels: { ...own.labels, service: 'tool' } }] } };
  const snapshot = node({}, { assignments: [tool, { ...tool, service: 'backup', desired: 'draining' }], engines });
  const other = confinedCgroupOf(tableOf(clusterId, nodeId), 'backup');
  const cgroups = { known: true as const, value: new Map([cgroup, other].map((path) => [path, { path, id: '1' }])) };
  const rules = rulesIn({ ...snapshot, packetFilter: { ...snapshot.packetFilter, cgroups } }) ?? '';
  assert.deepEqual([rules.includes(cgroup), rules.includes(other)], [true, false]);
});

test("a process calls the port of an upstream only if that is in its sidecar's file", () => {
  const upstreams = [7001, 7002].map((bind) => ({ service: 'db', bind }));
  const snapshot = node(
    {},
    { assignments: [{ ...tool, mesh: { ...assignment('tool-0').mesh, mode: 'agent', control: 7000, upstreams } }] },
  );
  const mesh = { ...snapshot.mesh, files: new Map([['tool', 'bind = "127.0.0.11:7001"']]) };
  assert.match(rulesIn({ ...snapshot, mesh }) ?? '', /meta skuid \{ 66001 \} ip daddr 127.0.0.11 tcp dport \{ 7000, 7001 \} /);
});

test('the agent sends neither a probe nor a hook to the port number of an app without ports', () => {
  const running = unit('tool-0');
  const calls = (one: Assignment): unknown[] => {
    const work = {
      name: 'tool/tool-0',
      assignment: { ...one, pre_stop: { path: '/stop' } },
      unit: { known: true as const, value: running },
      memory: {},
    };
    return [
      hookStep({ hooks: new Map() }, work, running).action,
      probeTargetOf(work, healthOf({ protocol: 'http', health: { type: 'http' } }))?.type,
    ];
  };
  const { protocol: _protocol, ...portless } = tool;
  assert.deepEqual(
    [calls(tool), calls(portless)],
    [
      ['call', 'http'],
      ['nothing', undefined],
    ],
  );
});
