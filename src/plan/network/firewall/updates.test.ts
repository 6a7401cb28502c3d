// agent/network/firewall/isolation.real.test.ts tests the rules with packets.
import assert from 'node:assert/strict';
import { test } from 'node:test';
import type { Assignment, ServiceInstance } from '#model/core/generated.ts';
import {
  applied,
  assignment,
  ipv6Network,
  network,
  nodeState,
  unit,
  noRules,
  sidecarConfig,
  sidecarFile,
} from '#plan/loops/node/testing/fixtures.ts';
import type { NodeSnapshot } from '#plan/core/node/snapshot.ts';
import { newPortsOf } from '#plan/network/ports/port-table.ts';
import { instanceVerdictOf } from '#plan/apps/instances/report.ts';
import { planNode } from '#plan/loops/node/node.ts';
import { cgroupNameOf, tableOf } from './table-names.ts';
import { filterGate, filterProblem, namesOf, firewallKey, planFirewall } from './updates.ts';
import type { FirewallView, FirewallSnapshot } from '#plan/core/node/network-view.ts';
import { sameJson } from '#model/core/json.ts';
import type { FirewallRules } from '#plan/core/node/firewall-rules.ts';
import type { SidecarConfig, SidecarFile } from '#plan/core/node/sidecar-config.ts';
import { tableScript } from '#plan/network/nftables/table.ts';
import { localInstancesOf } from '#plan/apps/instances/local-instances.ts';
import { buildsService, cloneBuildsService } from '#plan/network/addresses/service-addresses.ts';
import { buildNetworkOf } from './build-network.ts';

const planFilter = (snapshot: NodeSnapshot) => planFirewall(snapshot, localInstancesOf(snapshot));

const range = '10.211.0.0/16';
const bridge = 'br-0123456789ab';

/** A node with the service `web` in containers, and a firewall. `view`: what differs from an empty filter. */
function node(
  view: Partial<FirewallView> = {},
  filter: Partial<FirewallSnapshot> = {},
  change: Partial<NodeSnapshot> = {},
): NodeSnapshot {
  const firewall: FirewallSnapshot = {
    view: { known: true, value: { table: 'absent', isLocal: false, ...view } },
    range,
    agentUid: 0,
    processUids: { from: 66_000, to: 79_999 },
    caddy: { uid: 900 },
    users: new Map([
      ['app', 1000],
      ['other', 1001],
    ]),
    addresses: new Map([
      ['tool', '10.211.0.7'],
      ['web', '10.211.0.8'],
    ]),
    namesPorts: new Map([['mesh-agent', 15_001]]),
    isNodeDeleted: false,
    hosts: { text: '127.0.0.1 localhost\n', hasNames: false },
    resolvConf: { path: '/data/resolv.conf', text: '', machine: '' },
    ...filter,
  };
  const networks = { known: true, value: [{ ...network(), bridge }] } as const;
  const state = nodeState({ assignments: [assignment('web-0')], networks, firewall, ...change });
  const names = namesOf(state);
  return { ...state, ...(names && { names }) };
}

/** Returns the rules that the plan writes; undefined if it writes none. */
function planned(snapshot: NodeSnapshot): FirewallRules | undefined {
  return planFilter(snapshot).actions.find((action) => action.kind === 'write_packet_filter')?.rules;
}

/** Returns them as nftables gets them. */
function rulesIn(snapshot: NodeSnapshot): string | undefined {
  const rules = planned(snapshot);
  return rules && tableScript('t', rules);
}

const configIn = (snapshot: NodeSnapshot): SidecarConfig | undefined =>
  planNode(snapshot).actions.find((action) => action.kind === 'write_mesh_config')?.config;

const process = (id: string, service: string, user?: string): Assignment =>
  assignment(id, { service, run: { driver: 'process', command: ['/app'], ...(user !== undefined && { user }) } });

function elementsOf(set: string, rules = ''): string[] {
  return new RegExp(`set ${set} \\{.* elements = \\{ (.*) \\}; \\}`).exec(rules)?.[1]?.split(', ') ?? [];
}

/** The assignment of an ingress node, with a port for each route. */
function ingress(...binds: number[]): Assignment {
  const { app: _app, run: _run, ...rest } = assignment('ingress-n', { service: 'ingress', managed: false });
  return { ...rest, mesh: { mode: 'agent', upstreams: binds.map((bind) => ({ service: `s-${bind}`, bind })) } };
}

const afterWrite = (rules = noRules): Partial<FirewallView> => ({
  table: 'current',
  written: { rules, range },
  isLocal: true,
});

test('rules are written once, and again if a service, another program or the route changes', () => {
  const rules = rulesIn(node());
  assert.match(
    rules ?? '',
    /iifname \{ "br-0123456789ab" \} ip daddr 10\.211\.0\.0\/16 meta l4proto tcp dnat to :15001/,
  );
  const current = afterWrite(planned(node()));
  assert.equal(rulesIn(node(current)), undefined);
  assert.equal(rulesIn(node({ ...current, table: 'changed' })), rules);
  assert.equal(rulesIn(node({ ...current, isLocal: false })), rules);
  assert.notEqual(rulesIn(node(current, {}, { networks: { known: true, value: [] } })), rules);
});

test('another order of assignments, bridges or addresses writes no rules', () => {
  const all = {
    assignments: [process('tool-0', 'tool', 'app'), process('api-0', 'api', 'other'), assignment('web-0')],
    networks: [network(), ipv6Network()],
    addresses: [
      ['tool', '10.211.0.7'],
      ['api', '10.211.0.8'],
      ['api:1', '10.211.0.9'],
      ['api:2', '10.211.0.10'],
    ] as [string, string][],
  };
  const state = (view: Partial<FirewallView>, order: <T>(list: T[]) => T[]): NodeSnapshot =>
    node(
      view,
      { addresses: new Map(order(all.addresses)) },
      { assignments: order(all.assignments), networks: { known: true, value: order(all.networks) } },
    );
  const written = afterWrite(planned(state({}, (list) => list)));
  assert.equal(planned(state(written, (list) => list.toReversed())), undefined);
});

test('containers with IPv6 reach the sidecar on the other bridge of their service', () => {
  const rules = rulesIn(node({}, {}, { networks: { known: true, value: [network(), ipv6Network()] } })) ?? '';
  const own = /set own_gateway \{.* elements = \{ (.*) \}; \}/.exec(rules)?.[1]?.split(', ');
  assert.deepEqual(own, ['"br-web" . 10.210.0.1', '"br6-web" . 10.210.0.1', '"br6-web" . 10.210.1.1']);
  assert.match(rules, /set sources6 \{.* elements = \{ "br6-web" \. fd00:0:0:1::\/64 \}; \}/);
});

test('a container sends only ICMP without an IPv6 address, also on a bridge without IPv6: an answer would go to loopback', () => {
  assert.match(
    rulesIn(node()) ?? '',
    /chain sources \{\n( {4}.*\n)* {4}iifname @bridges ip6 saddr :: meta l4proto != ipv6-icmp drop\n/,
  );
});

test('the queries of a container are limited at any port of the DNS server, because the sidecar accepts them at its own port too', () => {
  const limit = `iifname "${bridge}" ip daddr 10.211.0.1 meta l4proto udp limit rate over`;
  assert.ok(rulesIn(node())?.includes(limit));
});

test('the data of TCP skips only rules for IPv6, UDP, VRRP and new connections, whose number grows with the services', () => {
  const skipped = /tcp flags & syn == 0 accept\n((?: {4}.*\n)+)/.exec(rulesIn(node()) ?? '')?.[1] ?? '';
  assert.match(skipped, /limit rate/);
  for (const rule of skipped.trimEnd().split('\n'))
    assert.match(rule, /(?<!!=) (ip6|icmpv6|exthdr|udp|l4proto 112|== syn) /);
});

test('without Docker or a trusted store, the last rules stay and are restored', () => {
  const written = { rules: { ...noRules, agentUid: 7 }, range };
  for (const change of [{ networks: { known: false, reason: 'silent' } }, { trustLevel: 'frozen' }] as const) {
    assert.equal(rulesIn(node({ table: 'current', written, isLocal: true }, {}, change)), undefined);
    assert.ok(sameJson(planned(node({ table: 'absent', written, isLocal: true }, {}, change)), written.rules));
  }
  assert.equal(rulesIn(node({}, {}, { trustLevel: 'waiting' })), undefined);
});

test('a service of processes is known by its user, unless it shares that with another service or the agent', () => {
  const rules = (...assignments: Assignment[]): string => rulesIn(node({}, {}, { assignments })) ?? '';
  const known = /meta skuid map \{ 1000 : 10\.211\.0\.7 \}/;
  assert.match(
    rules(process('tool-0', 'tool', 'app'), process('web-0', 'web', 'other')),
    /map \{ 1000 : 10\.211\.0\.7, 1001 : 10\.211\.0\.8 \}/,
  );
  assert.match(rules(process('tool-0', 'tool', 'app'), process('tool-1', 'tool', 'app')), known);
  assert.doesNotMatch(rules(process('tool-0', 'tool', 'app'), process('web-0', 'web', 'app')), /skuid map/);
  assert.doesNotMatch(rules(process('tool-0', 'tool')), /skuid map/);
  // During an update of run.user.
  assert.match(
    rules(process('tool-0', 'tool', 'app'), process('tool-1', 'tool', 'other')),
    /map \{ 1000 : 10\.211\.0\.7, 1001 : 10\.211\.0\.7 \}/,
  );
});

test('the sidecars reach all apps as their own user, which identifies no service', () => {
  const rules = rulesIn(node({}, { sidecarUid: 1000 }, { assignments: [process('tool-0', 'tool', 'app')] })) ?? '';
  assert.match(rules, /set trusted_users \{.*elements = \{ 0, 1000 \}/);
  assert.doesNotMatch(rules, /skuid map/);
});

test('the port of a process is private; its control port too, even if the service shares its user', () => {
  const ports = (assignment: Assignment): string =>
    /set private_ports \{.*\}/.exec(rulesIn(node({}, {}, { assignments: [assignment] })) ?? '')?.[0] ?? '';
  const tool = process('tool-0', 'tool', 'app');
  assert.ok(ports(tool).includes(`127.0.0.11 . ${tool.app?.port}`));
  assert.ok(ports(tool).includes('127.0.0.11 . 19000'));
  assert.ok(ports(process('tool-0', 'tool')).includes('127.0.0.11 . 19000'));
  const shared = rulesIn(node({}, {}, { assignments: [tool, process('web-0', 'web', 'app')] }));
  assert.deepEqual(elementsOf('port_users', shared), ['1000 . 127.0.0.11 . 19000']);
  assert.ok(!ports({ ...tool, run: { ...tool.run, host_port: 80 } }).includes(`127.0.0.11 . ${tool.app?.port}`));
});

/** The snapshot after the agent has found a program at each new port. */
const withPortsInUse = (snapshot: NodeSnapshot): NodeSnapshot => ({ ...snapshot, portsInUse: newPortsOf(snapshot) });

test('a port that is in use before its app or its sidecar has it gets no rule, no configuration and no unit, also for a task', () => {
  const tool = assignment('tool-0', { service: 'tool', run: { driver: 'process', command: ['/usr/bin/app'] } });
  const withBind = { ...tool, mesh: { ...tool.mesh, upstreams: [{ service: 'db', bind: 5432 }] } };
  for (const fields of [withBind, { ...withBind, job: { run_id: 'r', index: 0, attempt: 1 } }]) {
    const free = applied(node({}, {}, { assignments: [fields] }), {
      kind: 'issue_certificate',
      key: '',
      service: 'tool',
      first: true,
      reason: '',
    });
    const ports = new RegExp(`\\b(${tool.app?.port}|19000|5432)\\b`, 'g');
    assert.equal(new Set(rulesIn(free)?.match(ports)).size, 3);
    assert.ok(planNode(free).actions.some(({ kind }) => kind === 'create_unit'));
    const inUse = withPortsInUse(free);
    assert.equal(rulesIn(inUse)?.match(ports), null);
    const { actions } = planNode(inUse);
    assert.ok(!actions.some(({ kind }) => kind === 'create_unit'));
    assert.doesNotMatch(JSON.stringify(configIn(inUse) ?? assert.fail()), ports);
    const late = planNode({ ...inUse, mesh: { ...inUse.mesh, pendingSinceMs: inUse.monotonicMs - 10_000 } });
    assert.ok(late.blocked.some(({ reason }) => reason === 'port_taken'));
  }
});

test('a port keeps its rules against another listener once the app has started, or the sidecar is configured', () => {
  const tool = process('tool-0', 'tool', 'app');
  const engines = { process: { known: true, value: [unit('tool-0', {}, 'tool')] } } as const;
  const file = sidecarFile(sidecarConfig('tool', { service: { name: 'tool', control_addr: '127.0.0.11:19000' } }));
  const mesh = { ...nodeState().mesh, files: new Map([['tool', file]]) };
  const started = node({}, {}, { assignments: [tool], engines, mesh });
  assert.equal(rulesIn(withPortsInUse(started)), rulesIn(started));
  for (const damaged of [
    { ...file, isIntact: false },
    { ...file, isIntact: false, config: undefined },
  ])
    assert.equal(
      rulesIn(withPortsInUse({ ...started, mesh: { ...mesh, files: new Map([['tool', damaged]]) } })),
      rulesIn(started),
    );
  // Another service that names the same port takes no rule away.
  const other = {
    ...process('other-0', 'other', 'other'),
    mesh: { mode: 'agent' as const, upstreams: [{ service: 'db', bind: 19_000 }] },
  };
  const claimed = withPortsInUse({ ...started, assignments: [tool, other] });
  assert.ok(elementsOf('private_ports', rulesIn(claimed)).includes('127.0.0.11 . 19000'));
});

test("the ports of routes are for Caddy's user, and the admin API of an external Caddy too, even if a service claims its port", () => {
  const { appAddr } = nodeState();
  const rules = (caddy: FirewallSnapshot['caddy'], ...more: Assignment[]): string | undefined =>
    rulesIn(node({}, { caddy }, { assignments: [ingress(20_005), ...more] }));
  assert.deepEqual(elementsOf('private_ports', rules({})), [`${appAddr} . 20005`]);
  assert.deepEqual(elementsOf('port_users', rules({})), []);
  assert.deepEqual(elementsOf('port_users', rules({ uid: 900, admin: 'unix:/run/caddy.sock' })), [
    `900 . ${appAddr} . 20005`,
  ]);
  const external = { uid: 900, admin: 'http://localhost:2019' };
  assert.deepEqual(elementsOf('port_users6', rules(external)), ['900 . ::1 . 2019']);
  const claiming: Assignment = {
    ...process('tool-0', 'tool', 'app'),
    mesh: { mode: 'agent', upstreams: [{ service: 'db', bind: 2019 }] },
  };
  assert.deepEqual(
    elementsOf('port_users', rules(external, claiming)).filter((element) => element.endsWith(' 2019')),
    ['900 . 127.0.0.1 . 2019'],
  );
});

test('a sidecar gets a private port after its rules, which stay until the sidecar has closed it', () => {
  const certificate = { fingerprint: 'f1', state: 'good', notAfter: 2e12, certFile: '/c', keyFile: '/k' } as const;
  const mesh = { ...nodeState().mesh, certificates: new Map([['ingress', certificate]]) };
  const state = (
    view: Partial<FirewallView>,
    binds: number[],
    change: Partial<NodeSnapshot['mesh']> = {},
  ): NodeSnapshot => node(view, {}, { assignments: [ingress(...binds)], mesh: { ...mesh, ...change } });
  const first = afterWrite(planned(state({}, [20_005])));
  assert.equal(configIn(state(first, [20_005, 20_009])), undefined);
  const unknown = { digest: 'd', config: undefined, isIntact: false };
  assert.equal(configIn(state(first, [20_005, 20_009], { files: new Map([['ingress', unknown]]) })), undefined);
  const both = afterWrite(planned(state(first, [20_005, 20_009])));
  const file = sidecarFile(configIn(state(both, [20_005, 20_009])) ?? assert.fail());

  const shorter = sidecarFile(configIn(state(both, [20_005])) ?? assert.fail());
  const isPrivate = (onDisk: SidecarFile, loaded: SidecarFile): boolean => {
    const served = {
      configDigest: loaded.digest,
      instances: [],
      fingerprintSha256: '',
      trusts: [],
      problems: [],
      taken: [],
    };
    const rules = rulesIn(
      state(both, [20_005], { files: new Map([['ingress', onDisk]]), served: new Map([['ingress', served]]) }),
    );
    return elementsOf('private_ports', rules).some((element) => element.endsWith(' 20009'));
  };
  assert.deepEqual([isPrivate(file, file), isPrivate(shorter, file), isPrivate(shorter, shorter)], [true, true, false]);
  const changed = { ...shorter, digest: 'other', isIntact: false };
  assert.deepEqual(
    [isPrivate(changed, changed), isPrivate(unknown, unknown)],
    [true, true],
    'another program may have named the port',
  );
  assert.equal(
    planned(state(both, [20_005, 20_009], { files: new Map([['ingress', file]]) })),
    undefined,
    'opening it changes no rule',
  );
});

test('a sidecar starts after the first rules, unless they fail', () => {
  const starts = (view: Partial<FirewallView>, change: Partial<NodeSnapshot> = {}): boolean =>
    planNode(
      node(view, {}, { mesh: { ...nodeState().mesh, processes: { known: true, value: new Map() } }, ...change }),
    ).actions.some(({ kind }) => kind === 'start_sidecar');
  const waits = new Map([[firewallKey, { remainingMs: 1, code: 'filter_failed', message: 'no', failures: 1 }]]);
  assert.deepEqual([starts({}), starts({ table: 'changed' }), starts({}, { waits })], [false, true, true]);
});

test('without Docker, ports still become private; without a trusted store, a machine without rules gets them', () => {
  const change = { assignments: [ingress(20_005)], networks: { known: false, reason: 'silent' } } as const;
  const rules = rulesIn(node(afterWrite(), { lastNetworks: [{ ...network(), bridge }] }, change));
  assert.deepEqual([elementsOf('bridges', rules), elementsOf('private_ports', rules).length], [[`"${bridge}"`], 1]);
  assert.equal(rulesIn(node({}, {}, { trustLevel: 'frozen' })), rulesIn(node()));
  assert.equal(rulesIn(node({ table: 'changed' }, {}, { trustLevel: 'frozen' })), undefined);
});

test('while a process runs, only its user accepts connections at its fixed port', () => {
  const tool = process('tool-0', 'tool', 'app');
  const assignments = [{ ...tool, run: { ...tool.run, host_port: 80 } }];
  const users = (state: 'running' | 'exited'): string[] => {
    const engines = {
      docker: undefined,
      process: { known: true, value: [unit('tool-0', { state }, 'tool')] },
    } as const;
    return elementsOf('fixed_users', rulesIn(node({}, {}, { assignments, engines })));
  };
  assert.deepEqual([users('running'), users('exited')], [[`1000 . ${tool.app?.port}`], []]);
});

test('the sidecar gets the port of a process only if the process has started there', () => {
  const certificate = { fingerprint: 'f1', state: 'good', notAfter: 2e12, certFile: '/c', keyFile: '/k' } as const;
  const mesh = { ...nodeState().mesh, certificates: new Map([['tool', certificate]]) };
  const isListed = (state?: 'created' | 'running' | 'exited', code?: string): boolean | undefined => {
    const engines = {
      docker: undefined,
      process: { known: true, value: state ? [unit('tool-0', { state }, 'tool')] : [] },
    } as const;
    const waits = new Map(code ? [['instance/tool/tool-0', { remainingMs: 1, code, message: 'no', failures: 1 }]] : []);
    const { actions } = planNode(nodeState({ assignments: [process('tool-0', 'tool')], engines, mesh, waits }));
    return actions.flatMap((action) =>
      action.kind === 'write_mesh_config' ? [action.config.instance?.[0]?.id === 'tool-0'] : [],
    )[0];
  };
  assert.deepEqual([isListed(), isListed('created'), isListed('exited', 'port_taken')], [false, false, false]);
  assert.deepEqual([isListed('running'), isListed('exited')], [true, true]);
});

test('an instance that has ended leaves the file of its sidecar, also while other changes of it wait', () => {
  const certificate = { fingerprint: 'f1', state: 'good', notAfter: 2e12, certFile: '/c', keyFile: '/k' } as const;
  const extra_ports = [{ protocol: 'tcp', port: 5432, app_port: 5432, mesh_port: 20_900 }] as const;
  const written = (ids: string[], mesh: Partial<NodeSnapshot['mesh']>): SidecarConfig | undefined => {
    const assignments = ids.map((id) => ({ ...process(id, 'tool'), extra_ports: [...extra_ports] }));
    const engines = {
      docker: undefined,
      process: { known: true, value: ids.map((id) => unit(id, { state: 'running' }, 'tool')) },
    } as const;
    return configIn(nodeState({ assignments, engines, mesh: { ...nodeState().mesh, ...mesh } }));
  };
  const good = { certificates: new Map([['tool', certificate]]) };
  const file = sidecarFile(written(['tool-0', 'tool-1'], good));
  const files = new Map([['tool', file]]);
  const expired = { certificates: new Map([['tool', { ...certificate, state: 'expired' } as const]]), files };
  for (const id of ['tool-0', 'tool-1']) assert.deepEqual(written([id], expired), written([id], good));
  assert.equal(written(['tool-0', 'tool-1'], expired), undefined);
  const changed = new Map([['tool', { ...file, isIntact: false }]]);
  for (const mesh of [good, expired])
    assert.deepEqual(
      written(['tool-0', 'tool-1'], { ...mesh, files: changed }),
      file.config,
      'the change of another program is undone',
    );
});

test('the upstream of a process is only for its user, and stays private while its port closes', () => {
  const tool = process('tool-0', 'tool', 'app');
  const first = node(
    {},
    {},
    { assignments: [{ ...tool, mesh: { ...tool.mesh, upstreams: [{ service: 'db', bind: 7600 }] } }] },
  );
  const file = sidecarFile(sidecarConfig('tool', { upstream: [{ service: 'db', bind: '127.0.0.11:7600' }] }));
  const mesh = { ...nodeState().mesh, files: new Map([['tool', file]]) };
  const closing = rulesIn(node(afterWrite(planned(first)), {}, { assignments: [tool], mesh }));
  const setsWithPort = (rules = ''): string[] => [...rules.matchAll(/set (\w+) .* 7600/g)].map(([, name = '']) => name);
  assert.deepEqual(setsWithPort(rulesIn(first)), ['sidecar_ports', 'private_ports', 'port_users']);
  assert.deepEqual(setsWithPort(closing), ['sidecar_ports', 'private_ports']);
});

test('the extra ports of a process are private like its main one, unless they are fixed', () => {
  const extra = { protocol: 'tcp', mesh_port: 1 } as const;
  const ports = [
    { ...extra, port: 9443, app_port: 20_443 },
    { ...extra, port: 5432, app_port: 5432, host_port: 5432 },
  ];
  const rules =
    rulesIn(node({}, {}, { assignments: [{ ...process('tool-0', 'tool', 'app'), extra_ports: ports }] })) ?? '';
  assert.match(rules, /set private_ports \{.*127\.0\.0\.11 \. 20443/);
  assert.doesNotMatch(rules, /5432/);
});

test('calls to an extra port get its own address, which has no name', () => {
  const addresses = new Map([
    ['web', '10.211.0.8'],
    ['web:9443', '10.211.0.9'],
    ['deleted:9443', '10.211.0.10'],
  ]);
  const state = node({}, { addresses, hosts: { text: '', hasNames: true } });
  assert.match(rulesIn(state) ?? '', /map extra_ports \{.*elements = \{ 10\.211\.0\.8 \. 9443 : 10\.211\.0\.9 \}; \}/);
  const hosts = planFilter(state).actions.find(({ kind }) => kind === 'write_hosts');
  assert.match(hosts?.kind === 'write_hosts' ? hosts.content : '', /\n10\.211\.0\.8 web\.mesh web\.c\.mesh\n# END/);
});

test('a service is known by the user that the agent gives it, once its processes run as that user', () => {
  const rules = (uid?: number): string => {
    const running = { ...unit('tool-0', {}, 'tool'), ...(uid !== undefined && { uid }) };
    const engines = { docker: undefined, process: { known: true, value: uid === -1 ? [] : [running] } } as const;
    const change = { assignments: [process('tool-0', 'tool')], engines, processUsers: new Map([['tool', 'app']]) };
    return rulesIn(node({}, {}, change)) ?? '';
  };
  const known = /meta skuid map \{ 1000 : 10\.211\.0\.7 \}/;
  assert.match(rules(-1), known, 'before its first start');
  assert.match(rules(1000), known);
  assert.doesNotMatch(rules(), /skuid map/, 'a process whose user is unknown');
});

test('only sidecars answer at control ports and upstreams, also those of containers', () => {
  const sidecarPorts = (assignment: Assignment): string | undefined =>
    /set sidecar_ports \{.*elements = \{ (.*) \}; \}/.exec(
      rulesIn(node({}, {}, { assignments: [assignment] })) ?? '',
    )?.[1];
  const { mesh } = assignment('web-0');
  const upstreams = [{ service: 'db', bind: 5432 }];
  const { gateway } = network();
  assert.equal(
    sidecarPorts(assignment('web-0', { mesh: { ...mesh, upstreams } })),
    `${gateway} . 19000, ${gateway} . 5432`,
  );
  assert.equal(sidecarPorts(process('tool-0', 'tool')), '127.0.0.11 . 19000');
  assert.equal(sidecarPorts(assignment('web-0', { mesh: { mode: 'none' } })), undefined);
});

test('a container is created after the first rules, and starts after those of its bridge, unless they fail', () => {
  const steps = (view: Partial<FirewallView>, change: Partial<NodeSnapshot> = {}): string[] =>
    planNode(
      node(
        view,
        {},
        { images: new Set(['app:1']), assignments: [assignment('web-0', { mesh: { mode: 'none' } })], ...change },
      ),
    )
      .actions.map(({ kind }) => kind)
      .filter((kind) => kind.endsWith('_unit'));
  assert.deepEqual(steps({}), []);
  assert.deepEqual(steps({ table: 'changed' }), ['create_unit']);
  assert.deepEqual(
    steps(afterWrite(planned(node({}, {}, { networks: { known: true, value: [network('another')] } })))),
    ['create_unit'],
  );
  assert.deepEqual(steps(afterWrite(planned(node()))), ['create_unit', 'start_unit']);
  const waits = new Map([[firewallKey, { remainingMs: 1, code: 'filter_failed', message: 'no', failures: 1 }]]);
  assert.deepEqual(steps({}, { waits }), ['create_unit', 'start_unit']);
});

test('with a sidecar of its own, the first container of a service starts after that sidecar serves it, or fails', () => {
  const certificate = { fingerprint: 'f1', state: 'good', notAfter: 2e12, certFile: '/c', keyFile: '/k' } as const;
  const served = { configDigest: '', instances: [], fingerprintSha256: '', trusts: [], problems: [], taken: [] };
  const rules = afterWrite(planned(node()));
  const starts = (
    mesh: Partial<NodeSnapshot['mesh']>,
    waiting?: string,
    view: Partial<FirewallView> = rules,
  ): boolean => {
    const all = {
      ...nodeState().mesh,
      isolation: 'service',
      certificates: new Map([['web', certificate]]),
      ...mesh,
    } as const;
    const waits = new Map(
      waiting === undefined ? [] : [[waiting, { remainingMs: 1, code: 'disk_full', message: 'no', failures: 1 }]],
    );
    return planNode(node(view, {}, { images: new Set(['app:1']), mesh: all, waits })).actions.some(
      ({ kind }) => kind === 'start_unit',
    );
  };
  const exited = (failures: number): Partial<NodeSnapshot['mesh']> => ({
    processes: { known: true, value: new Map([['mesh-agent-web', { state: 'exited', failures }]]) },
  });
  assert.equal(starts({}), false);
  assert.equal(starts({ served: new Map([['api', served]]) }), false);
  assert.equal(starts({ served: new Map([['web', served]]) }), true);
  assert.equal(starts({ isolation: 'node' }), true);
  assert.equal(starts({}, undefined, { ...rules, conflict: '10.211.8.0/24' }), true, 'names are off');
  assert.equal(starts(exited(1)), false, 'a single exit is only a restart');
  assert.equal(starts(exited(3)), true);
  assert.equal(starts({}, 'process/mesh-agent-web'), true, 'it cannot start');
  assert.equal(starts({}, 'mesh/web'), true, 'its configuration cannot be written');
  assert.equal(starts({}, 'process/mesh-agent-api'), false);
});

test('without names, apps are still protected, and the node says why', () => {
  const conflict = node({ conflict: '10.211.8.0/24' });
  assert.equal(conflict.names, undefined);
  assert.match(rulesIn(conflict) ?? '', /chain forward/);
  assert.doesNotMatch(rulesIn(conflict) ?? '', /dnat to/);
  assert.equal(filterProblem(conflict)?.code, 'names_off');
  const refused = node(
    {},
    {},
    { waits: new Map([[firewallKey, { remainingMs: 1, code: 'filter_failed', message: 'no', failures: 1 }]]) },
  );
  assert.equal(refused.names, undefined);
  assert.equal(filterProblem(refused)?.code, 'isolation_off');
  const forbidden = node({}, { view: { known: false, reason: 'not root' } });
  assert.deepEqual(
    [forbidden.names, rulesIn(forbidden), filterProblem(forbidden)?.code],
    [undefined, undefined, 'isolation_off'],
  );
});

test('after the node was removed, the rules go with its last app', () => {
  const kinds = (units: NodeSnapshot['engines']): string[] =>
    planFilter(
      node({ table: 'current' }, { isNodeDeleted: true }, { trustLevel: 'frozen', engines: units }),
    ).actions.map(({ kind }) => kind);
  const none = { known: true, value: [] } as const;
  assert.deepEqual(kinds({ docker: { known: true, value: [unit('web-0')] }, process: none }), []);
  assert.deepEqual(kinds({ docker: { known: false, reason: 'silent' }, process: none }), []);
  assert.deepEqual(kinds({ docker: none, process: none }), ['remove_packet_filter']);
});

test('names are in the hosts file only while the operator wants them there, and other lines stay', () => {
  const after = (text: string, hasNames: boolean): string => {
    const action = planFilter(node({}, { hosts: { text, hasNames } })).actions.find(
      ({ kind }) => kind === 'write_hosts',
    );
    return action?.kind === 'write_hosts' ? action.content : text;
  };
  const own = '127.0.0.1 localhost\n';
  const named = after(own, true);
  assert.match(
    named,
    /^127\.0\.0\.1 localhost\n# BEGIN .*\n10\.211\.0\.7 tool\.mesh tool\.c\.mesh\n10\.211\.0\.8 web\.mesh web\.c\.mesh\n# END .*\n$/,
  );
  assert.equal(after(named, true), named);
  assert.equal(after(`${named}10.0.0.1 more\n`, false), `${own}10.0.0.1 more\n`);
  assert.equal(after(own, false), own);

  // An editor may have lost the end marker. The lines after the first marker are then no longer known to be ours.
  const unterminated = `${named.replace(/# END .*\n/, '')}10.0.0.1 more\n`;
  assert.equal(after(after(unterminated, true), false), unterminated);
});

test('a container on the host network gets no bridge, and starts only after the rules have its cgroup', () => {
  const name = cgroupNameOf(tableOf(node().clusterId, node().nodeId), 'web');
  const withId = (id: string): Partial<FirewallSnapshot> => ({
    cgroups: { known: true, value: new Map([[name, { path: name, id }]]) },
  });
  const onHost = (mode: 'agent' | 'none'): Partial<NodeSnapshot> => ({
    assignments: [assignment('web-0', { run: { image: 'app:1', network: 'host' }, mesh: { mode } })],
    grants: [{ service: 'web', access: ['network'], later_revisions: true }],
    networks: { known: true, value: [] },
  });
  const stepsAfter = (rules: FirewallRules | undefined) =>
    planNode(node(afterWrite(rules), withId('1'), onHost('none')))
      .actions.map(({ kind }) => kind)
      .filter((kind) => /_(unit|network)$/.test(kind));
  assert.deepEqual(stepsAfter(planned(node())), ['create_unit']);
  assert.deepEqual(stepsAfter(planned(node({}, withId('1'), onHost('none')))), ['create_unit', 'start_unit']);

  const rules = rulesIn(node({}, withId('1'), onHost('agent'))) ?? '';
  assert.match(rules, /snat ip to 10\.211\.0\.8/);
  assert.notEqual(
    rulesIn(node({}, withId('2'), onHost('agent'))),
    rules,
    'a cgroup that was created again needs new rules',
  );
  const unassigned = rulesIn(node({}, withId('1'))) ?? '';
  assert.ok(unassigned.includes(`"${name}" goto strangers`) && !unassigned.includes('snat ip to 10.211.0.8'));
  assert.equal(filterProblem(node({}, { cgroups: { known: false, reason: 'old kernel' } }))?.code, 'isolation_off');
});

for (const field of ['internal', 'isolated'])
  test(`an ${field} container starts only while the kernel has its rule`, () => {
    const confined = assignment('web-0', { mesh: { mode: 'none' }, run: { image: 'app:1', [field]: true } });
    const engines = {
      docker: { known: true, value: [unit('web-0', { state: 'created' })] },
      process: undefined,
    } satisfies NodeSnapshot['engines'];
    const change = { assignments: [confined], engines };
    const outcome = (snapshot: NodeSnapshot): string | undefined => {
      const { actions, blocked } = planNode(snapshot);
      return actions.some(({ kind }) => kind === 'start_unit')
        ? 'starts'
        : blocked.find(({ key }) => key.endsWith('web-0'))?.reason;
    };
    const withRules = (rules = noRules): NodeSnapshot => node({ table: 'current', written: { rules } }, {}, change);
    assert.equal(outcome(withRules(planned(node()))), 'network_pending');
    assert.equal(outcome(withRules(planned(node({}, {}, change)))), 'starts');
    const { firewall: _none, ...off } = node({}, {}, change);
    assert.equal(outcome(off), 'internal_open');
  });

test('a process waits while the firewall of an agent of root fails, but not without root, with the firewall off, or as root', () => {
  const waits = new Map([[firewallKey, { remainingMs: 1, code: 'filter_failed', message: 'no', failures: 1 }]]);
  const view = { known: false, reason: 'nft is not installed' } as const;
  const outcome = (snapshot: NodeSnapshot): string | undefined => {
    const { actions, blocked } = planNode(snapshot);
    return actions.some(({ kind }) => kind === 'start_unit')
      ? 'starts'
      : blocked.find(({ key }) => key.endsWith('tool-0'))?.reason;
  };
  for (const state of ['created', 'exited'] as const) {
    const engines = {
      docker: undefined,
      process: { known: true, value: [unit('tool-0', { state }, 'tool')] },
    } as const;
    const change = { assignments: [{ ...process('tool-0', 'tool'), mesh: { mode: 'none' } } as const], engines };
    const broken = [node({}, { view }, change), node({}, {}, { ...change, waits })];
    assert.deepEqual(broken.map(outcome), ['process_unisolated', 'process_unisolated']);
    for (const snapshot of broken) {
      const [work = assert.fail()] = localInstancesOf(snapshot);
      const record = { instance_id: 'tool-0', service: 'tool', state: 'unhealthy' } as ServiceInstance;
      assert.equal(instanceVerdictOf(snapshot, planNode(snapshot), work, record).reason_code, 'process_unisolated');
    }
    assert.equal(outcome(node({}, {}, change)), 'network_pending');
    const { firewall: _none, ...off } = node({}, {}, change);
    const others = [node(afterWrite(), {}, change), node({}, { view, agentUid: 1000 }, change), off];
    others.push(node({}, { view }, { ...change, processUsers: new Map([['tool', 'root']]) }));
    assert.deepEqual(others.map(outcome), ['starts', 'starts', 'starts', 'starts']);
  }
});

test('the module of a service starts only after the firewall confines its user', () => {
  const module = assignment('web-0', { run: { driver: 'wasi', command: ['/opt/web.wasm'] } });
  const withUser = (uid: number, view: Partial<FirewallView> = {}): NodeSnapshot =>
    node(
      view,
      { users: new Map([['own', uid]]), processUids: { from: 70_000, to: 79_999 } },
      { assignments: [module], processUsers: new Map([['web', 'own']]) },
    );
  const waitsFor = (snapshot: NodeSnapshot) => filterGate(snapshot, module)?.code;
  const rules = planned(withUser(70_001)) ?? assert.fail();
  assert.match(tableScript('t', rules), /meta skuid \{ 70001 \} reject/);
  assert.equal(waitsFor(withUser(70_001, { table: 'current', written: { rules } })), undefined);
  assert.equal(waitsFor(withUser(70_002, { table: 'current', written: { rules } })), 'network_pending');
  assert.equal(waitsFor(withUser(70_001, { table: 'absent', written: { rules } })), 'network_pending');

  assert.deepEqual(planned(withUser(33))?.moduleUids, [], 'other programs may have this user');
  const { firewall: _none, ...off } = withUser(70_001);
  assert.deepEqual([withUser(33), off].map(waitsFor), ['module_unconfined', 'module_unconfined']);
});

test("a bridge reaches a cloud's metadata only while all its containers ask for that, and no other container starts on it", () => {
  const asking = (id: string, asks: boolean): Assignment =>
    assignment(id, { mesh: { mode: 'none' }, run: { image: 'app:1', cloud_metadata: asks } });
  const rulesFor = (assignments: Assignment[], ...units: ReturnType<typeof unit>[]): FirewallRules =>
    planned(node({}, {}, { assignments, engines: { docker: { known: true, value: units }, process: undefined } })) ??
    assert.fail();
  const isOpen = (rules: FirewallRules): boolean =>
    tableScript('t', rules).includes(`iifname "${bridge}" accept comment "metadata"`);
  const closed = rulesFor([asking('web-0', false)]);
  const open = rulesFor([asking('web-0', true)], unit('web-0'));
  assert.match(tableScript('t', closed), /169\.254\.0\.0\/16.* reject\n.*fd00:ec2::254.* reject/);
  assert.deepEqual([closed, open].map(isOpen), [false, true]);
  assert.ok(!isOpen(rulesFor([asking('web-0', true), asking('web-1', false)])));
  assert.ok(!isOpen(rulesFor([asking('web-0', true)], unit('web-1'))), 'a container without a record');
  const starts = (asks: boolean, rules: FirewallRules): boolean => {
    const snapshot = node({ table: 'current', written: { rules } }, {}, { assignments: [asking('web-0', asks)] });
    return filterGate(snapshot, asking('web-0', asks)) === undefined;
  };
  assert.deepEqual(
    [starts(false, closed), starts(false, open), starts(true, closed), starts(true, open)],
    [true, false, false, true],
  );
});

test('a build waits for a bridge of its own and for its rules, and the bridge ends with the last build', () => {
  const kinds = (snapshot: NodeSnapshot) =>
    planNode(snapshot).actions.flatMap((action) => (action.key === `network/${buildsService}` ? action.kind : []));
  const without = node({}, {}, { buildsServices: [buildsService] });
  assert.deepEqual([kinds(without), buildNetworkOf(without, buildsService)], [['ensure_network'], undefined]);
  const networks = { known: true, value: [network(buildsService)] } as const;
  const unguarded = { ...without, networks };
  assert.deepEqual([kinds(unguarded), buildNetworkOf(unguarded, buildsService)], [[], undefined]);
  const rules = planned(unguarded) ?? assert.fail();
  assert.partialDeepStrictEqual(rules.bridges, [{ bridge: `br-${buildsService}`, hasMetadata: false }]);
  const guarded = node(
    { table: 'current', written: { rules, range } },
    {},
    { buildsServices: [buildsService], networks },
  );
  assert.deepEqual(buildNetworkOf(guarded, buildsService), { name: `net-${buildsService}` });
  const ended = { ...guarded, buildsServices: [] };
  assert.deepEqual([kinds(ended), buildNetworkOf(ended, buildsService)], [['remove_network'], undefined]);
});

test('of the ports of its machine, a build reaches only DNS, routes and published ports, but none of the cluster', () => {
  const publish = [5000, 2379].map((port) => ({ port, host_port: port }));
  const registry = assignment('web-0', { run: { driver: 'docker', image: 'registry:1', publish } });
  const networks = { known: true, value: [network(buildsService), network()] } as const;
  const snapshot = node(
    {},
    {},
    { assignments: [registry], buildsServices: [buildsService], networks, ownPorts: new Map([[2379, 'the store']]) },
  );
  const table = { revision: 1, listen: [':8443'], routes: [{}] } as NodeSnapshot['caddy']['table'];
  const script = rulesIn({ ...snapshot, caddy: { ...snapshot.caddy, mode: 'managed', table } }) ?? '';
  assert.deepEqual(script.match(/iifname "br-.* ct status ! dnat .*/g), [
    'iifname "br-_builds" ct status ! dnat meta l4proto { tcp, udp } th dport != { 53, 5000, 8443 } reject',
  ]);
});

test('the build of a clone has a bridge with other rules, and does not start without the firewall', () => {
  const networks = { known: true, value: [network(cloneBuildsService)] } as const;
  const building = { buildsServices: [cloneBuildsService], cloneDestinations: ['10.0.0.5:5000'], networks };
  const unguarded = node({}, {}, building);
  const rules = planned(unguarded) ?? assert.fail();
  assert.partialDeepStrictEqual(rules.bridges, [{ onlyWebAnd: [{ address: '10.0.0.5', port: 5000 }] }]);
  assert.equal(buildNetworkOf(unguarded, cloneBuildsService), undefined);

  const guarded = node({ table: 'current', written: { rules, range } }, {}, building);
  assert.deepEqual(buildNetworkOf(guarded, cloneBuildsService), { name: `net-${cloneBuildsService}` });
  const { firewall: _firewall, ...withoutFirewall } = unguarded;
  assert.match(JSON.stringify(buildNetworkOf(withoutFirewall, cloneBuildsService)), /needs the node's firewall/);
});
