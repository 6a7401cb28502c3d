import assert from 'node:assert/strict';
import { test } from 'node:test';
import { parseEntry } from '#model/validation/parse-entry.ts';
import { keyOf } from '#model/core/keys.ts';
import { nextReport } from '#plan/network/policies/seen-calls.ts';
import { suggestPolicies } from '#plan/network/policies/suggested-policies.ts';
import { summarizeCluster } from '#plan/explain/status/status.ts';

const nowMs = Date.UTC(2026, 11, 1);
const call = { source: 'web', target: 'db', last_seen: nowMs };
const reportOf = (node: string) => nextReport(node, undefined, [{ ...call, denied: true }], nowMs) ?? assert.fail();

function findings({ access = '', node = 'node-1', atMs = nowMs, network = '' }): string[] {
  const meta = { cluster_id: 'demo', environment: 'prod', created_at: '2026-01-01T00:00:00Z', mesh_access: 'deny' };
  const instance = {
    instance_id: 'db-0',
    service: 'db',
    node_id: 'node-1',
    ip: '10.0.0.1',
    port: 5432,
    state: 'ready',
  };
  const policy = { policy_id: 'p', environment: 'prod', source_service: 'web', target_service: 'db', access };
  const records: [string, object][] = [
    [keyOf('demo', 'cluster'), meta],
    [keyOf('demo', 'service', 'web'), { name: 'web', protocol: 'tcp', ports: { tcp: 80 } }],
    [keyOf('demo', 'instance', 'db', 'db-0'), instance],
    [keyOf('demo', 'calls', node), reportOf(node)],
  ];
  if (access !== '') records.push([keyOf('demo', 'policy', 'p'), policy]);
  for (const [at, service] of network === '' ? [] : ['web', 'db'].entries()) {
    const address = `10.211.0.${at + 2}`;
    records.push([keyOf('demo', 'service-address', address), { address, service, stack: 'shop', networks: [network] }]);
  }
  return findingsOf(records, atMs);
}

function findingsOf(records: [string, object][], atMs = nowMs): string[] {
  const all = records.flatMap(
    ([key, record]) =>
      parseEntry('demo', { key, value: JSON.stringify(record), modRevision: 1, createRevision: 1, lease: '0' }) ?? [],
  );
  const facts = {
    all,
    nowMs: atMs,
    clusterId: 'demo',
    leader: 'c',
    term: 0,
    revision: 1,
    strays: [],
    waiting: 0,
    previousMeta: undefined,
    access: undefined,
  };
  return summarizeCluster(facts).findings.map(({ message, subject }) => `${subject}: ${message}`);
}

test('a call that no policy allows needs attention until a policy decides, or until it has ended for hours', () => {
  assert.deepEqual(findings({}), ['service/web: node node-1 has refused calls from web to db: no policy allows them']);
  for (const change of [{ access: 'allow' }, { access: 'deny' }, { network: 'back' }, { atMs: nowMs + 7 * 3_600_000 }])
    assert.deepEqual(findings(change), []);
});

test('a node reports no refused calls of a service that it does not run', () => {
  assert.deepEqual(findings({ node: 'node-2' }), []);
});

test('a refused call is reported at once, also of a known caller, and gets no suggested policy', () => {
  const allowed = nextReport('node-1', undefined, [call], nowMs);
  assert.equal(nextReport('node-1', allowed, [{ ...call, denied: true }], nowMs)?.calls.length, 2);
  const facts = {
    nowMs,
    policies: [],
    reports: [reportOf('node-1')],
    services: new Set(['web', 'db']),
    places: new Map(),
  };
  assert.deepEqual(suggestPolicies({ ...facts, environment: 'prod', networksOf: () => [] }).policies, []);
});

test("a refused call to a container's address is reported with its cause", () => {
  const causeOf = (
    cluster: object,
    db: object = {},
    node = 'node-1',
    conditions: object[] = [],
  ): string | undefined => {
    const meta = { cluster_id: 'demo', environment: 'prod', created_at: '2026-01-01T00:00:00Z', ...cluster };
    const instance = (service: string, id: string, address: string): [string, object] => [
      keyOf('demo', 'instance', service, `${service}-0`),
      {
        instance_id: `${service}-0`,
        service,
        node_id: id,
        ip: '10.0.0.1',
        port: 5432,
        state: 'ready',
        container_address: address,
      },
    ];
    const report = nextReport(node, undefined, [], nowMs, [{ source: 'web', address: '10.213.0.2' }]) ?? assert.fail();
    assert.equal(nextReport(node, report, [], nowMs)?.node_id, node, 'its end is reported');
    return findingsOf([
      [keyOf('demo', 'cluster'), meta],
      [keyOf('demo', 'service', 'db'), { name: 'db', protocol: 'tcp', ports: { tcp: 80 }, ...db }],
      [keyOf('demo', 'node', 'node-1'), { node_id: 'node-1', ip: '10.0.0.1' }],
      [keyOf('demo', 'node', 'node-2'), { node_id: 'node-2', ip: '10.0.0.2', conditions }],
      instance('web', 'node-1', '10.210.0.2'),
      instance('db', 'node-2', '10.213.0.2'),
      [keyOf('demo', 'calls', node), report],
    ]).find((line) => line.startsWith('service/web: ') && line.includes('calls'));
  };
  assert.match(causeOf({}) ?? '', /calls of web to 10.213.0.2, a container of db, fail: .* no WireGuard network/);
  assert.match(causeOf({ network: 'wireguard' }) ?? '', /no direct path/);
  const inUse = { type: 'range_in_use', reason: 'range_in_use', message: 'it overlaps', since: '2026-12-01T00:00:00Z' };
  assert.match(causeOf({ network: 'wireguard' }, {}, 'node-1', [inUse]) ?? '', /a condition of one of the two nodes/);
  assert.match(
    causeOf({ network: 'wireguard' }, {}, 'node-1', [{ ...inUse, details: { nodes: ['node-3'] } }]) ?? '',
    /no direct path/,
  );
  assert.match(causeOf({}, { mtls_required: true }) ?? '', /must pass the sidecars/);
  assert.match(causeOf({ mesh_access: 'deny' }) ?? '', /no policy allows them/);
  assert.equal(causeOf({}, {}, 'node-3'), undefined);
});
