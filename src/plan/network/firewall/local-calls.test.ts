// e2e/machines/local-calls.real.test.ts tests the rules with packets.
import assert from 'node:assert/strict';
import { test } from 'node:test';
import type { Assignment, MTLSPolicy, ServiceInstance } from '#model/core/generated.ts';
import type { NodeSnapshot } from '#plan/core/node/snapshot.ts';
import { assignment, nodeState, unit } from '#plan/loops/node/testing/fixtures.ts';
import { parseLocalConnections } from './local-connections.ts';
import { localInbound, localProbeOf, endsCalls } from './local-calls.ts';
import { localCallsProblem, pathAfter, type PathState, withoutDockerChains } from './local-path.ts';
import { callersAfter, type CallRules, readyHere } from './local-targets.ts';
import { planPacketFilter } from './updates.ts';
import type { FilterView, PacketFilterSnapshot } from '#plan/core/node/network-view.ts';
import type { FirewallRules } from '#plan/core/node/firewall-rules.ts';
import { tableScript } from '#plan/network/nftables/table.ts';
import { localInstancesOf } from '#plan/apps/instances/local-instances.ts';

const planFilter = (snapshot: NodeSnapshot) => planPacketFilter(snapshot, localInstancesOf(snapshot));
const probeOf = (snapshot: NodeSnapshot, turn: number) => localProbeOf(snapshot, localInstancesOf(snapshot), turn);

const address = '10.210.0.66';
const networks = [
  { name: 'web', service: 'web', bridge: 'br-web', subnet: '10.210.0.0/26', gateway: '10.210.0.1' },
  { name: 'db', service: 'db', bridge: 'br-db', subnet: '10.210.0.64/26', gateway: '10.210.0.65' },
];
const db = (change: Partial<Assignment> = {}): Assignment => assignment('db-0', { service: 'db', protocol: 'tcp', ...change });
const local = (ready: string[]): PacketFilterSnapshot['local'] => ({
  callers: new Map([['db', ['web']]]),
  ready: new Map([['db', ready]]),
});

/** `web` may call `db`, whose only instance is ready here. */
function node(
  change: Partial<NodeSnapshot> = {},
  filter: Partial<PacketFilterSnapshot> = {},
  view: Partial<FilterView> = {},
): NodeSnapshot {
  return nodeState({
    assignments: [assignment('web-0'), db()],
    engines: { docker: { known: true, value: [unit('db-0', { address }, 'db')] } },
    memory: new Map([['db/db-0', { address }]]),
    networks: { known: true, value: networks },
    packetFilter: {
      view: { known: true, value: { table: 'absent', isLocal: false, forwarding: 'open', ...view } },
      range: '10.211.0.0/16',
      agentUid: 0,
      processUids: { from: 66_000, to: 79_999 },
      caddy: {},
      users: new Map(),
      addresses: new Map([['db', '10.211.0.7']]),
      local: local(['db-0']),
      localPath: 'kernel',
      lastNetworks: networks,
      namesPorts: new Map([['mesh-agent', 15_001]]),
      isNodeDeleted: false,
      hosts: { text: '', hasNames: false },
      resolvConf: { path: '/data/resolv.conf', text: '', machine: '' },
      ...filter,
    },
    ...change,
  });
}

const rulesOf = (snapshot: NodeSnapshot): FirewallRules =>
  planFilter(snapshot).actions.find((one) => one.kind === 'write_packet_filter')?.rules ?? assert.fail('no rules are written');

function wayOf(snapshot: NodeSnapshot): string {
  const script = tableScript('t', rulesOf(snapshot));
  const isAllowed = script.includes('"br-web" . "br-db"');
  assert.equal(endsCalls(rulesOf(node()), rulesOf(snapshot)), !isAllowed);
  return `${script.includes(`dnat ip to ${address}`) ? 'kernel' : 'sidecar'}, open calls ${isAllowed ? 'continue' : 'end'}`;
}

const withDb = (change: Partial<Assignment>): NodeSnapshot => node({ assignments: [assignment('web-0'), db(change)] });
const exited = { docker: { known: true, value: [unit('db-0', { address, state: 'exited' }, 'db')] } } as const;

test('a call stays in the kernel only if everything about its target is known; open calls end only with their permission', () => {
  assert.equal(wayOf(node()), 'kernel, open calls continue');
  assert.equal(wayOf(node({ engines: { docker: { known: false, reason: 'it restarts' } } })), 'kernel, open calls continue');
  const toSidecar = {
    'instances elsewhere': node({}, { local: local([]) }),
    'a ready instance without an assignment': node({}, { local: local(['db-0', 'db-1']) }),
    'a crash': node({ engines: exited }),
    'a drain': withDb({ desired: 'draining' }),
    HTTP: withDb({ protocol: 'http' }),
    "no rule in Docker's chain": node({}, {}, { forwarding: 'closed' }),
    'no test packet yet': node({}, { localPath: undefined }),
    'lost test packets': node({}, { localPath: 'sidecars' }),
    'no virtual address': node({}, { addresses: new Map() }),
  };
  for (const [why, snapshot] of Object.entries(toSidecar)) assert.equal(wayOf(snapshot), 'sidecar, open calls continue', why);
  const ending = {
    mtls_required: withDb({ mesh: { ...db().mesh, needs_sidecars: true } }),
    "the node's policy": node({ policy: { local_calls: false } }),
    'a revoked caller': node({ mesh: { ...nodeState().mesh, barred: new Map([['web', 'stolen']]) } }),
    'unknown policies': node({}, { local: undefined }),
  };
  for (const [why, snapshot] of Object.entries(ending)) assert.equal(wayOf(snapshot), 'sidecar, open calls end', why);
});

test('the first test packet that passes opens the kernel path; any other change needs three results in a row', () => {
  const paths = (results: string): string => {
    let state: PathState = { doubts: 0, failures: 0 };
    return results.replaceAll(/./g, (result) => (state = pathAfter(state, result === '+')).path?.[0] ?? '?');
  };
  assert.equal(paths('--+--+--+'), '??kkkkkkk');
  assert.equal(paths('---++-+++---'), '??sssssskkks');
});

test('test packets go from a running caller, take turns, and continue while calls pass the sidecars', () => {
  const running = (callers: string[], filter: Partial<PacketFilterSnapshot> = {}): NodeSnapshot => {
    const units = [unit('db-0', { address, pid: 9 }, 'db'), ...callers.map((id, at) => unit(id, { pid: 10 + at }))];
    const change: Partial<NodeSnapshot> = {
      assignments: [db(), ...callers.map((id) => assignment(id))],
      engines: { docker: { known: true, value: units } },
      memory: new Map([['db/db-0', { address }], ...callers.map((id) => [`web/${id}`, { address: '10.210.0.2' }] as const)]),
    };
    return node(change, filter, { table: 'current', written: { rules: rulesOf(node(change, filter)) } });
  };
  const blocked = running(['web-0'], { localPath: 'sidecars' });
  assert.deepEqual(probeOf(blocked, 0), { source: 'web', target: 'db', pid: 10, address: '10.211.0.7' });
  assert.deepEqual(localCallsProblem(blocked)?.details, { cause: 'dropped' });
  assert.equal(localCallsProblem(running(['web-0'])), undefined);
  assert.deepEqual(new Set([0, 1, 2].map((turn) => probeOf(running(['web-0', 'web-1']), turn)?.pid)), new Set([10, 11]));
  assert.equal(probeOf(running([]), 0), undefined);
  assert.equal(probeOf(running(['web-0'], { local: local([]) }), 0), undefined);
});

test("Docker's chains are neither changed nor restored if its backend is nftables, or while it does not answer", () => {
  const kinds = (snapshot: NodeSnapshot) => planFilter(snapshot).actions.filter(({ key }) => key === 'local-calls').length;
  for (const stale of [{ forwarding: 'closed' }, { isDockerFlushed: true }] as const) {
    const value = withoutDockerChains({ table: 'absent', isLocal: false, ...stale });
    assert.equal(kinds(node({}, {}, stale)), 1);
    assert.equal(kinds(node({}, { view: { known: true, value } })), 0);
    assert.equal(kinds(node({ engines: { docker: { known: false, reason: 'it restarts' } } }, {}, stale)), 0);
  }
});

test('only a container of a stack is reached at every port, and over UDP', () => {
  const routeIn = (snapshot: NodeSnapshot) =>
    /meta l4proto (.*) ct mark set .* dnat ip to (.*)/.exec(tableScript('t', rulesOf(snapshot)))?.slice(1);
  assert.deepEqual(routeIn(node()), ['tcp', `${address}:${db().app?.container_port}`]);
  assert.deepEqual(routeIn(withDb({ mesh: { ...db().mesh, every_port: true } })), ['{ tcp, udp }', address]);
});

test('without the store the rules stay, but lead to no container that has ended', () => {
  const view = { table: 'current', isLocal: true, written: { rules: rulesOf(node()), range: '10.211.0.0/16' } } as const;
  assert.deepEqual(planFilter(node({ trustLevel: 'frozen' }, {}, view)).actions, []);
  assert.equal(wayOf(node({ trustLevel: 'frozen', engines: exited }, {}, view)), 'sidecar, open calls continue');
});

test('the kernel allows no caller that the sidecars refuse, and none for which a policy is strict', () => {
  const callers = (policies: Partial<MTLSPolicy>[], change: Partial<CallRules> = {}, previous: string[] = []) => {
    const whole = policies.map((one, at) => ({ policy_id: `p${at}`, source_service: 'web', target_service: 'db', ...one }));
    const rules = { environment: 'prod', meshAccess: 'allow', networksOf: () => [], hasUnknown: false, ...change } as const;
    const all = whole.map((one): MTLSPolicy => ({ ...one, environment: rules.environment }));
    return callersAfter(new Map([['db', previous]]), ['cron', 'db', 'web'], { ...rules, policies: all }).get('db');
  };
  assert.deepEqual(callers([]), ['cron', 'web']);
  assert.deepEqual(callers([{ access: 'deny' }]), ['cron']);
  assert.deepEqual(callers([{ access: 'deny' }], { environment: 'dev' }), ['cron']);
  assert.deepEqual(callers([{ access: 'allow', target_service: '*' }], { meshAccess: 'deny' }), ['web']);
  assert.deepEqual(callers([], { meshAccess: 'deny', networksOf: (name) => (name === 'cron' ? [] : ['back']) }), ['web']);
  assert.deepEqual(callers([{ mode: 'strict', mtls_required: false }]), ['cron']);
  assert.deepEqual(callers([{ access: 'allow', mode: 'disabled', mtls_required: false }], { meshAccess: 'deny' }), []);
  assert.deepEqual(callers([], { hasUnknown: true }, ['web']), ['web']);
  assert.deepEqual(callers([{ access: 'deny' }], { hasUnknown: true }, ['web']), []);
});

test('a ready instance elsewhere, or an unreadable one, leaves all calls to the sidecar', () => {
  const instance = (id: string, nodeId: string, state: ServiceInstance['state'] = 'ready'): ServiceInstance => ({
    instance_id: id,
    service: 'db',
    node_id: nodeId,
    ip: '10.0.0.1',
    port: 1,
    state,
  });
  const here = instance('db-0', 'a');
  assert.deepEqual(readyHere('a', [here, instance('db-1', 'b', 'starting')]), ['db-0']);
  assert.deepEqual(readyHere('a', [here, instance('db-1', 'b')]), []);
  assert.deepEqual(readyHere('b', [here]), []);
  assert.deepEqual(readyHere('a', [here, undefined]), []);
  assert.equal(readyHere('a', []), undefined);
});

test('a drain counts the open TCP connections of both listings, and one while the rules lead to the instance', () => {
  const tuples = `src=10.210.0.2 dst=10.211.0.7 sport=40000 dport=1 src=${address} dst=10.210.0.65 sport=5432 dport=40001`;
  const connections = parseLocalConnections(
    [
      `ipv4     2 tcp      6 431999 ESTABLISHED ${tuples} [ASSURED] mark=1073741824 zone=0 use=2`,
      `tcp      6 59 CLOSE_WAIT ${tuples} [ASSURED] mark=1090519040 use=1`,
      `tcp      6 110 TIME_WAIT ${tuples} [ASSURED] mark=1073741824 use=1`,
      `tcp      6 431999 ESTABLISHED ${tuples} [ASSURED] mark=0 use=1`,
      `udp      17 29 ${tuples.replace(' src=', ' zone-orig=7 [UNREPLIED] src=')} mark=1073741824 use=1`,
    ].join('\n'),
  );
  const call = { caller: '10.210.0.2', target: address, callerPort: 40_000, targetPort: 5432, peer: '10.210.0.65:40001' };
  assert.deepEqual(
    connections,
    ['tcp', 'tcp', 'udp'].map((protocol) => ({ protocol, ...call })),
  );
  const [before, after] = [node(), withDb({ desired: 'draining' })].map((one) => node({}, {}, { written: { rules: rulesOf(one) } }));
  assert.ok(before && after);
  const work = { memory: { address } };
  assert.deepEqual([localInbound(after, work, connections), localInbound(after, work, []), localInbound(before, work, [])], [2, 0, 1]);
});
