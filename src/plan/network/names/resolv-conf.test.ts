import assert from 'node:assert/strict';
import { test } from 'node:test';
import type { Run } from '#model/core/generated.ts';
import type { FirewallView, FirewallSnapshot } from '#plan/core/node/network-view.ts';
import { namesOf, firewallKey } from '#plan/network/firewall/updates.ts';
import { planNode } from '#plan/loops/node/node.ts';
import { nodeConditionsOf } from '#plan/apps/instances/report.ts';
import type { KeyWait, NodeAction, NodeSnapshot } from '#plan/core/node/snapshot.ts';
import { assignment, network, nodeState, unit } from '#plan/loops/node/testing/fixtures.ts';
import type { Unit, UnitSpec } from '#plan/core/unit.ts';
import { dnsOf, planResolvConf, resolvConfKey, resolvConfOf } from './resolv-conf.ts';
import { noRules } from '#plan/loops/node/testing/fixtures.ts';

const path = '/data/resolv.conf';
const range = '10.211.0.0/16';
const failed: KeyWait = { remainingMs: 1, code: 'disk_full', message: 'full', failures: 1 };

interface Given {
  /** The containers' file, and the machine's. */
  text?: string | undefined;
  machine?: string | undefined;
  view?: Partial<FirewallView> | 'unknown';
  change?: Partial<NodeSnapshot>;
}

function node({ text, view = {}, change, ...given }: Given): NodeSnapshot {
  const written = { rules: noRules, range };
  const firewall: FirewallSnapshot = {
    view:
      view === 'unknown'
        ? { known: false, reason: 'silent' }
        : { known: true, value: { table: 'current', isLocal: true, written, ...view } },
    range,
    agentUid: 0,
    processUids: { from: 66_000, to: 79_999 },
    users: new Map(),
    addresses: new Map(),
    namesPorts: new Map(),
    caddy: {},
    isNodeDeleted: false,
    hosts: { text: '', hasNames: false },
    resolvConf: { path, text, machine: 'machine' in given ? given.machine : 'search corp.example\n' },
  };
  const state = nodeState({
    networks: { known: true, value: [network()] },
    images: new Set(['app:1']),
    firewall,
    ...change,
  });
  const names = namesOf(state);
  return { ...state, ...(names && { names }) };
}

/** The text that the plan writes; undefined if the file stays. */
function written(given: Given): string | undefined {
  const [action] = planResolvConf(node(given)).actions;
  return action?.kind === 'write_resolv_conf' ? action.content : undefined;
}

const stepsOf = (snapshot: NodeSnapshot): NodeAction[] =>
  planNode(snapshot).actions.filter(({ key }) => key.startsWith('instance/'));

function specOf(given: Given, run: Run = {}): UnitSpec | undefined {
  const assignments = [assignment('a', { run: { image: 'app:1', ...run } })];
  const action = stepsOf(node({ ...given, change: { assignments, ...given.change } })).find(
    ({ kind }) => kind === 'create_unit',
  );
  return action?.kind === 'create_unit' ? action.spec : undefined;
}

const current = resolvConfOf('10.211.0.1', 'search corp.example\n');

test("if the file leads to Docker's server, the servers of the machine follow it, for containers on the host network", () => {
  assert.match(resolvConfOf('127.0.0.11', 'nameserver 10.0.0.2\n'), /^nameserver 127.0.0.11\nnameserver 10.0.0.2\n/);
});

test('search domains and options are those of the machine; names of services come before the search domains', () => {
  const rest = (machine: string): string[] => resolvConfOf('10.211.0.1', machine).trimEnd().split('\n').slice(1);
  assert.equal(resolvConfOf('10.211.0.1', ''), 'nameserver 10.211.0.1\noptions ndots:0\n');
  const machine =
    'search old.example\nnameserver 10.0.0.2\n search  a.example b.example # ours\noptions edns0 timeout:1\n# options rotate';
  assert.deepEqual(rest(machine), ['search a.example b.example', 'options edns0 timeout:1 ndots:0']);
  assert.deepEqual(rest('options ndots:2\nsearch .\n'), ['options ndots:2']);
});

test('the file is written once, and again if the machine has other search domains', () => {
  assert.equal(written({}), current);
  assert.equal(written({ text: current }), undefined);
  assert.equal(
    written({ text: current, machine: 'search new.example\n' }),
    resolvConfOf('10.211.0.1', 'search new.example\n'),
  );
});

test('while the store is not trusted, or the file of the machine is unreadable, the file stays', () => {
  assert.equal(written({ text: 'old', change: { trustLevel: 'frozen' } }), undefined);
  assert.equal(written({ text: 'old', machine: undefined }), undefined);
  assert.equal(written({ machine: undefined }), resolvConfOf('10.211.0.1', ''));
});

test('after a change of service_range, the file changes once the firewall leads the new address to the sidecar', () => {
  const text = resolvConfOf('10.99.0.1', 'search corp.example\n');
  assert.equal(written({ text, view: { written: { rules: noRules, range: '10.99.0.0/16' } } }), undefined);
  assert.equal(written({ text }), current);
});

test("if names stop working, running containers use Docker's DNS server; as long as this is unknown, nothing changes", () => {
  const conflict = { conflict: '10.211.8.0/24' };
  assert.equal(written({ text: current, view: conflict }), resolvConfOf('127.0.0.11', 'search corp.example\n'));
  assert.equal(written({ view: conflict }), undefined);
  assert.equal(written({ text: current, view: 'unknown' }), undefined);
  const spec = specOf({ text: current, view: conflict });
  assert.deepEqual([spec?.dns, spec?.resolvConf], [undefined, undefined]);
  // The previous rules still lead to the sidecar.
  const waits = new Map([[firewallKey, failed]]);
  assert.equal(
    written({ text: current, view: { written: { rules: noRules, range: '10.99.0.0/16' } }, change: { waits } }),
    undefined,
  );
});

test('new containers wait for the file, unless it cannot be written', () => {
  assert.equal(specOf({}), undefined);
  const spec = specOf({ change: { waits: new Map([[resolvConfKey, failed]]) } });
  assert.deepEqual([spec?.dns, spec?.resolvConf], [['10.211.0.1'], undefined]);
  assert.equal(specOf({ text: current })?.resolvConf, path);
});

test('services whose running containers were created while names were off are reported until they are replaced', () => {
  const reported = (change: Partial<Unit>, given: Given = { text: current }, run: Run = {}): unknown => {
    const assignments = [assignment('a', { run: { image: 'app:1', ...run } })];
    const engines = { docker: { known: true, value: [unit('a', change)] }, process: undefined } as const;
    const snapshot = node({ ...given, change: { assignments, engines } });
    return nodeConditionsOf(snapshot, planNode(snapshot)).find(({ type }) => type === 'names_missing')?.details;
  };
  assert.deepEqual(reported({}), { services: ['web'] });
  assert.deepEqual(reported({ dns: ['10.99.0.1'] }), { services: ['web'] });
  assert.equal(reported({ dns: ['10.211.0.1'] }), undefined);
  assert.equal(reported({ resolvConf: path }), undefined);
  assert.equal(reported({ state: 'exited' }), undefined);
  assert.equal(reported({}, { text: current, view: { conflict: '10.211.8.0/24' } }), undefined);
  assert.equal(
    reported({}, { text: current }, { volumes: [{ source: '/own', target: '/etc/resolv.conf' }] }),
    undefined,
  );
});

test('a service can mount its own /etc/resolv.conf', () => {
  for (const target of ['/etc/resolv.conf', '//etc/./resolv.conf/'])
    for (const run of [{ volumes: [{ source: '/a', target }] }, { files: [{ path: target, content: '' }] }])
      assert.equal(specOf({ text: current }, run)?.resolvConf, undefined);
});

test('a container that may change its network gets a file of its own, which it can write', () => {
  assert.deepEqual(dnsOf(node({ text: current }), { sandbox: { cap_add: ['NET_ADMIN'] } }), { dns: ['10.211.0.1'] });
});

test("a container on an external network asks Docker's DNS server, which knows the names there", () => {
  assert.deepEqual(dnsOf(node({ text: current }), { external_networks: [{ name: 'proxy' }] }), { dns: ['10.211.0.1'] });
});

test('a stopped container with the file of another data directory is replaced; a running one, and one without the file, stay', () => {
  const kinds = (change: Partial<Unit>, run: Run = {}): string[] => {
    const assignments = [assignment('a', { run: { image: 'app:1', ...run } })];
    const engines = { docker: { known: true, value: [unit('a', change)] }, process: undefined } as const;
    const grants = [{ service: 'web', access: ['write:/own'], later_revisions: true }];
    return stepsOf(node({ text: current, change: { assignments, engines, grants } })).map(({ kind }) => kind);
  };
  assert.deepEqual(kinds({ resolvConf: '/old/resolv.conf' }), []);
  assert.deepEqual(kinds({ resolvConf: '/old/resolv.conf', state: 'exited' }), ['remove_unit']);
  const own = { volumes: [{ source: '/own', target: '/etc/resolv.conf' }] };
  assert.deepEqual(kinds({ resolvConf: '/own', state: 'exited' }, own), ['start_unit']);
  assert.deepEqual(kinds({ resolvConf: path, state: 'exited' }), ['start_unit']);
  assert.deepEqual(kinds({ state: 'exited' }), ['start_unit']);
});
