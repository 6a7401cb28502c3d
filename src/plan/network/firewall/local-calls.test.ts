// agent/network/firewall/calls.real.test.ts and e2e/machines/network/local-calls.real.test.ts test the rules with
// packets.
import assert from 'node:assert/strict';
import { test } from 'node:test';
import type { Assignment, MTLSPolicy, ServiceInstance } from '#model/core/generated.ts';
import type { NodeSnapshot } from '#plan/core/node/snapshot.ts';
import { assignment, nodeState, unit } from '#plan/loops/node/testing/fixtures.ts';
import { parseLocalConnections } from './local-connections.ts';
import { localInbound, endsCalls, refusedConnections, stillRefused } from './local-calls.ts';
import { localCallsProblem, localProbesOf, pathAfter, type PathState, withoutDockerChains } from './local-path.ts';
import { calledServiceOf, callersAfter, type CallRules } from './local-targets.ts';
import { planFirewall } from './updates.ts';
import { fixedAddressesIn } from './fixed-addresses.ts';
import type { CalledInstance, CalledService, FirewallView, FirewallSnapshot } from '#plan/core/node/network-view.ts';
import type { FirewallRules } from '#plan/core/node/firewall-rules.ts';
import { tableScript } from '#plan/network/nftables/table.ts';
import { localInstancesOf } from '#plan/apps/instances/local-instances.ts';

const planFilter = (snapshot: NodeSnapshot) => planFirewall(snapshot, localInstancesOf(snapshot));
const probeOf = (snapshot: NodeSnapshot, turn: number) =>
  localProbesOf(snapshot, localInstancesOf(snapshot), () => turn)?.get(nodeId);
const { nodeId } = nodeState();

const address = '10.210.0.66';
const networks = [
  { name: 'web', service: 'web', bridge: 'br-web', subnet: '10.210.0.0/26', gateway: '10.210.0.1' },
  { name: 'db', service: 'db', bridge: 'br-db', subnet: '10.210.0.64/26', gateway: '10.210.0.65' },
];
const db = (change: Partial<Assignment> = {}): Assignment =>
  assignment('db-0', { service: 'db', protocol: 'tcp', ...change });
const here = (id: string, phase: CalledInstance['phase'] = 'ready'): CalledInstance => ({ id, node: nodeId, phase });
const tcp = { isEveryPort: false, protocol: 'tcp', port: 5432, extra: [] };
const remote = '10.213.0.2';
const elsewhere = (change: Partial<CalledInstance> = {}): CalledInstance => ({
  ...here('db-1'),
  node: 'other',
  address: remote,
  ports: tcp,
  ...change,
});
const called = (instances: CalledInstance[], change: Partial<CalledService> = {}): CalledService => ({
  instances,
  hasUnreadable: false,
  prefersNear: false,
  ...change,
});
const local = (
  instances: CalledInstance[],
  change: Partial<CalledService> = {},
): NonNullable<FirewallSnapshot['local']> => ({
  callers: new Map([['db', ['web']]]),
  services: new Map([['db', called(instances, change)]]),
  isListed: true,
});
const ranges = (isDirect = true) => ({
  own: '10.210.0.0/19',
  others: [{ node: 'other', range: '10.213.0.0/19', isDirect }],
  hasWireguard: true,
});

/** `web` may call `db`, whose only instance is ready here. */
function node(
  change: Partial<NodeSnapshot> = {},
  filter: Partial<FirewallSnapshot> = {},
  view: Partial<FirewallView> = {},
): NodeSnapshot {
  return nodeState({
    assignments: [assignment('web-0'), db()],
    engines: { docker: { known: true, value: [unit('db-0', { address }, 'db')] } },
    memory: new Map([['db/db-0', { address }]]),
    networks: { known: true, value: networks },
    firewall: {
      view: { known: true, value: { table: 'absent', isLocal: false, forwarding: 'open', ...view } },
      range: '10.211.0.0/16',
      agentUid: 0,
      processUids: { from: 66_000, to: 79_999 },
      caddy: {},
      users: new Map(),
      addresses: new Map([['db', '10.211.0.7']]),
      local: local([here('db-0')]),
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
  planFilter(snapshot).actions.find((action) => action.kind === 'write_packet_filter')?.rules ??
  assert.fail('no rules are written');

function wayOf(snapshot: NodeSnapshot): string {
  const script = tableScript('t', rulesOf(snapshot));
  const isAllowed = script.includes('"br-db" . "br-web"');
  assert.equal(endsCalls(rulesOf(node()), rulesOf(snapshot)), !isAllowed);
  return `${script.includes(`dnat ip to ${address}`) ? 'kernel' : 'sidecar'}, open calls ${isAllowed ? 'continue' : 'end'}`;
}

const withDb = (change: Partial<Assignment>): NodeSnapshot => node({ assignments: [assignment('web-0'), db(change)] });
const exited = { docker: { known: true, value: [unit('db-0', { address, state: 'exited' }, 'db')] } } as const;

test('a call stays in the kernel only if everything about its target is known; open calls end only with their permission', () => {
  assert.equal(wayOf(node()), 'kernel, open calls continue');
  assert.equal(
    wayOf(node({ engines: { docker: { known: false, reason: 'it restarts' } } })),
    'kernel, open calls continue',
  );
  const toSidecar = {
    'an instance on a node without WireGuard': node({}, { local: local([here('db-0'), elsewhere()]) }),
    'an unreadable instance': node({}, { local: local([here('db-0')], { hasUnreadable: true }) }),
    'no ready instance': node({}, { local: local([here('db-0', 'unready')]) }),
    'a ready instance without an assignment': node({}, { local: local([here('db-0'), here('db-1')]) }),
    'a crash': node({ engines: exited }),
    'a drain': withDb({ desired: 'draining' }),
    HTTP: withDb({ protocol: 'http' }),
    "no rule in Docker's chain": node({}, {}, { forwarding: 'closed' }),
    'lost test packets': node({}, { blockedNodes: [nodeId] }),
    'no virtual address': node({}, { addresses: new Map() }),
  };
  for (const [why, snapshot] of Object.entries(toSidecar))
    assert.equal(wayOf(snapshot), 'sidecar, open calls continue', why);
  const ending = {
    mtls_required: withDb({ mesh: { ...db().mesh, needs_sidecars: true } }),
    "the node's policy": node({ policy: { local_calls: false } }),
    'a revoked caller': node({ mesh: { ...nodeState().mesh, barred: new Map([['web', 'stolen']]) } }),
    'unknown policies': node({}, { local: undefined }),
  };
  for (const [why, snapshot] of Object.entries(ending)) assert.equal(wayOf(snapshot), 'sidecar, open calls end', why);
});

test('calls take the kernel path at first, and a change needs three results in a row', () => {
  const paths = (results: string): string => {
    let state: PathState = { isBlocked: false, doubts: 0, failures: 0 };
    return results.replaceAll(/./g, (result) => ((state = pathAfter(state, result === '+')).isBlocked ? 's' : 'k'));
  };
  assert.equal(paths('--+--+--+'), 'kkkkkkkkk');
  assert.equal(paths('---++-+++---'), 'kksssssskkks');
});

test('test packets go from a running caller, take turns, and continue while calls pass the sidecars', () => {
  const running = (callers: string[], filter: Partial<FirewallSnapshot> = {}): NodeSnapshot => {
    const units = [unit('db-0', { address, pid: 9 }, 'db'), ...callers.map((id, at) => unit(id, { pid: 10 + at }))];
    const change: Partial<NodeSnapshot> = {
      assignments: [db(), ...callers.map((id) => assignment(id))],
      engines: { docker: { known: true, value: units } },
      memory: new Map([
        ['db/db-0', { address }],
        ...callers.map((id) => [`web/${id}`, { address: '10.210.0.2' }] as const),
      ]),
    };
    return node(change, filter, { table: 'current', written: { rules: rulesOf(node(change, filter)) } });
  };
  const blocked = running(['web-0'], { blockedNodes: [nodeId] });
  assert.deepEqual(probeOf(blocked, 0), { source: 'web', target: 'db', pid: 10, address });
  assert.deepEqual(localCallsProblem(blocked)?.details, { cause: 'dropped' });
  assert.equal(localCallsProblem(running(['web-0'])), undefined);
  assert.deepEqual(
    new Set([0, 1, 2].map((turn) => probeOf(running(['web-0', 'web-1']), turn)?.pid)),
    new Set([10, 11]),
  );
  assert.equal(probeOf(running([]), 0), undefined);
  const many = running(['web-0', 'web-1', 'web-2', 'web-3']);
  const inStacks = {
    ...many,
    assignments: many.assignments.map((assignment) => ({
      ...assignment,
      stack: assignment.instance_id === 'web-3' ? 'b' : 'a',
    })),
  };
  assert.equal(probeOf(inStacks, 1)?.pid, 13, 'the second turn is that of another stack');
  const apart = running(['web-0'], { local: local([elsewhere()]), ranges: ranges(), blockedNodes: ['other'] });
  assert.equal(localProbesOf(apart, localInstancesOf(apart), () => 0)?.get('other')?.address, remote);
  assert.deepEqual(localCallsProblem(apart)?.details, { nodes: ['other'] });
});

test("Docker's chains are neither changed nor restored if its backend is nftables, or while it does not respond", () => {
  const kinds = (snapshot: NodeSnapshot) =>
    planFilter(snapshot).actions.filter(({ key }) => key === 'local-calls').length;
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
  const view = {
    table: 'current',
    isLocal: true,
    written: { rules: rulesOf(node()), range: '10.211.0.0/16' },
  } as const;
  assert.deepEqual(planFilter(node({ trustLevel: 'frozen' }, {}, view)).actions, []);
  assert.equal(wayOf(node({ trustLevel: 'frozen', engines: exited }, {}, view)), 'sidecar, open calls continue');
});

test('the kernel allows no caller that the sidecars refuse, and none for which a policy is strict', () => {
  const callers = (policies: Partial<MTLSPolicy>[], change: Partial<CallRules> = {}, previous: string[] = []) => {
    const whole = policies.map((policy, at) => ({
      policy_id: `p${at}`,
      source_service: 'web',
      target_service: 'db',
      ...policy,
    }));
    const rules = {
      environment: 'prod',
      meshAccess: 'allow',
      networksOf: () => [],
      hasUnknown: false,
      ...change,
    } as const;
    const all = whole.map((policy): MTLSPolicy => ({ ...policy, environment: rules.environment }));
    const found = callersAfter(
      new Map([['db', previous]]),
      { here: ['db', 'web'], elsewhere: ['cron'] },
      { ...rules, policies: all },
    );
    assert.ok(!found.get('cron')?.includes('cron'), 'a pair of other nodes');
    return found.get('db')?.filter((source) => source !== 'db');
  };
  assert.deepEqual(callers([]), ['cron', 'web']);
  assert.deepEqual(callers([{ access: 'deny' }]), ['cron']);
  assert.deepEqual(callers([{ access: 'deny' }], { environment: 'dev' }), ['cron']);
  assert.deepEqual(callers([{ access: 'allow', target_service: '*' }], { meshAccess: 'deny' }), ['web']);
  assert.deepEqual(callers([], { meshAccess: 'deny', networksOf: (name) => (name === 'cron' ? [] : ['back']) }), [
    'web',
  ]);
  assert.deepEqual(callers([{ mode: 'strict', mtls_required: false }]), ['cron']);
  assert.deepEqual(callers([{ access: 'allow', mode: 'disabled', mtls_required: false }], { meshAccess: 'deny' }), []);
  assert.deepEqual(callers([], { hasUnknown: true }, ['web']), ['web']);
  assert.deepEqual(callers([{ access: 'deny' }], { hasUnknown: true }, ['web']), []);
});

test('a container on another node has ports only if its service is known, and needs no sidecars', () => {
  const record = {
    instance_id: 'db-1',
    service: 'db',
    node_id: 'other',
    ip: '10.0.0.1',
    port: 1,
    state: 'ready',
  } as const;
  const routed: ServiceInstance = { ...record, container_address: remote, container_port: 5432 };
  const spec = { protocol: 'tcp', ports: {} } as const;
  assert.deepEqual(calledServiceOf(nodeId, [routed, { ...routed, state: 'gone' }], { spec }), called([elsewhere()]));
  for (const target of [{}, { spec: { ...spec, mtls_required: true } }] as const)
    assert.equal(calledServiceOf(nodeId, [routed], target)?.instances[0]?.ports, undefined);
  assert.equal(
    calledServiceOf(nodeId, [{ ...routed, state: 'unhealthy', reason_code: 'node_lost' }])?.instances[0]?.phase,
    'lost',
  );
  assert.equal(calledServiceOf(nodeId, [record, undefined])?.hasUnreadable, true);
  assert.equal(calledServiceOf(nodeId, []), undefined);
});

test("a name leads to another node only over a direct path, from and to addresses in the nodes' own ranges", () => {
  const ways = (filter: Partial<FirewallSnapshot>): string => {
    const { bridges, routes } =
      rulesOf(node({}, { local: local([here('db-0'), elsewhere()]), ranges: ranges(), ...filter })).localCalls ??
      assert.fail();
    return `name: ${routes.flatMap(({ others }) => others.map((to) => to.address)).join()}; address: ${bridges['br-web']?.remoteTargets.join() ?? ''}`;
  };
  assert.equal(ways({}), `name: ${address},${remote}; address: ${remote}`);
  assert.equal(ways({ blockedNodes: ['other'] }), `name: ; address: ${remote}`);
  assert.equal(
    ways({ local: local([here('db-0'), elsewhere()], { prefersNear: true }) }),
    `name: ; address: ${remote}`,
  );
  assert.equal(ways({ ranges: ranges(false) }), 'name: ; address: ');
  assert.equal(ways({ ranges: { ...ranges(), own: '10.214.0.0/19' } }), 'name: ; address: ');
  assert.equal(ways({ local: local([elsewhere({ address: '10.210.0.2' })]) }), 'name: ; address: ');
});

test('a call from another node ends with its permission, and a restarted agent keeps the table until it knows the instances', () => {
  const withCaller = { ...local([here('db-0')]), services: new Map([['web', called([elsewhere({ id: 'web-1' })])]]) };
  const [allowing, denying] = [withCaller, { ...withCaller, callers: new Map() }].map((local) =>
    rulesOf(node({}, { local, ranges: ranges() })),
  );
  assert.ok(allowing && denying && endsCalls(allowing, rulesOf(node())));
  const work = localInstancesOf(
    node({ engines: { docker: { known: true, value: [unit('db-0', { address, pid: 9 }, 'db')] } } }),
  );
  const connection = {
    protocol: 'tcp',
    caller: remote,
    target: address,
    callerPort: 1,
    targetPort: 2,
    peer: `${remote}:1`,
  } as const;
  assert.deepEqual([...refusedConnections({ networks, rules: allowing, work }, [connection])], []);
  assert.deepEqual([...refusedConnections({ networks, rules: denying, work }, [connection])], [[9, [connection.peer]]]);
  assert.deepEqual(
    planFilter(node({}, { local: { ...withCaller, isListed: false } }, { table: 'changed' })).actions,
    [],
  );
});

test('in a stack without a ready instance, a name leads to the running container, or is refused: never to the sidecar', () => {
  const assignments = [assignment('web-0'), db({ mesh: { ...db().mesh, every_port: true } })];
  const scriptOf = (change: Partial<NodeSnapshot>) =>
    tableScript('t', rulesOf(node({ assignments, ...change }, { local: local([here('db-0', 'unready')]) })));
  assert.ok(scriptOf({}).includes(`dnat ip to ${address}`));
  assert.ok(scriptOf({ engines: exited }).includes('dnat ip to 10.211.0.7:0'));
});

test('only the sidecar reaches a port for HTTP, and gets the calls to it at the address of a container', () => {
  const { bridges, redirects } = rulesOf(withDb({ protocol: 'http' })).localCalls ?? assert.fail();
  const port = db().app?.container_port;
  assert.deepEqual(bridges['br-db']?.sidecarPorts, [port]);
  assert.deepEqual(redirects, [{ addresses: [address], callers: ['br-web'], ports: [{ port, to: '10.211.0.7' }] }]);
});

test('outside of stacks, only the declared ports of a container with a grant can be called', () => {
  const portsWith = (change: Partial<Assignment>) => rulesOf(withDb(change)).localCalls?.bridges['br-db']?.onlyPorts;
  const run = { ...db().run, privileged: true };
  assert.deepEqual(portsWith({ run }), [db().app?.container_port]);
  assert.deepEqual(
    [portsWith({}), portsWith({ run, mesh: { ...db().mesh, every_port: true } })],
    [undefined, undefined],
  );
});

test('only the own stack notices a fixed address', () => {
  const rulesWith = (stack: string) => {
    const fixedAddresses = fixedAddressesIn([
      {
        address: '10.211.0.7',
        service: 'db',
        stack: 'shop',
        networks: ['shared'],
        fixed_addresses: { shared: '8.8.8.8' },
      },
      { address: '10.211.0.8', service: 'web', stack, networks: ['shared'] },
    ]);
    const { fixedSources, redirects, routes } = rulesOf(node({}, { fixedAddresses })).localCalls ?? assert.fail();
    return [
      routes.find((route) => route.address === '8.8.8.8')?.callers,
      redirects[0]?.callers,
      fixedSources[0]?.targets,
    ];
  };
  assert.deepEqual(rulesWith('shop'), [['br-web'], ['br-db', 'br-web'], ['br-db', 'br-web']]);
  assert.deepEqual(rulesWith('blog'), [undefined, ['br-db'], ['br-db']]);
});

test('a fixed address leads each port to one address, even while its service has subsets', () => {
  const fixedAddresses = [{ address: '8.8.8.8', service: 'db', members: ['db', 'web'] }];
  const addresses = new Map(
    ['db', 'db:8008', 'db.0:8008', 'db.primary:8008'].map((name, at) => [name, `10.211.0.${7 + at}`]),
  );
  const { redirects } = rulesOf(node({}, { addresses, fixedAddresses })).localCalls ?? assert.fail();
  assert.deepEqual(redirects.at(-1)?.ports, [{ port: 8008, to: '10.211.0.8', isUdp: false }]);
});

test('a refused call is reported only while the rules refuse it', () => {
  const noted = [address, remote].map((target) => ({ caller: '10.210.0.2', target }));
  assert.deepEqual(stillRefused(rulesOf(node()), networks, noted), [{ source: 'web', address: remote }]);
  assert.deepEqual(
    stillRefused(rulesOf(node({}, { local: local([elsewhere()]), ranges: ranges() })), networks, noted),
    [],
  );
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
  const call = {
    caller: '10.210.0.2',
    target: address,
    callerPort: 40_000,
    targetPort: 5432,
    peer: '10.210.0.65:40001',
  };
  assert.deepEqual(
    connections,
    ['tcp', 'tcp', 'udp'].map((protocol) => ({ protocol, ...call })),
  );
  const [before, after] = [node(), withDb({ desired: 'draining' })].map((snapshot) =>
    node({}, {}, { written: { rules: rulesOf(snapshot) } }),
  );
  assert.ok(before && after);
  const work = { memory: { address } };
  assert.deepEqual(
    [localInbound(after, work, connections, 0), localInbound(after, work, [], 0), localInbound(before, work, [], 0)],
    [2, 0, 1],
  );
});

test('a drain gives the callers on other nodes three seconds to change their rules', () => {
  const services = new Map([
    ['db', called([here('db-0', 'leaving')])],
    ['web', called([elsewhere({ id: 'web-1' })])],
  ]);
  const filter = { local: { ...local([]), services }, ranges: ranges() };
  const snapshot = node({}, filter, { table: 'current', written: { rules: rulesOf(node({}, filter)) } });
  const countAt = (ms: number): number =>
    localInbound(snapshot, { memory: { address, drainingSinceMs: 1000 } }, [], ms);
  assert.deepEqual([countAt(3999), countAt(4000)], [1, 0]);
});

test('an isolated service calls no other stack in the kernel, even if all calls are allowed', () => {
  const networksOf = (name: string): string[] => [name.replace(/-.*/, '_default')];
  const rules = { environment: 'prod', meshAccess: 'allow', networksOf, policies: [], hasUnknown: false } as const;
  const here = ['shop-db', 'test-db', 'test-web'];
  const callers = callersAfter(new Map(), { here, elsewhere: [], isolated: ['test-web'] }, rules);
  assert.deepEqual([callers.get('shop-db'), callers.get('test-db')], [['shop-db', 'test-db'], here]);
});
