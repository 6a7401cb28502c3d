import assert from 'node:assert/strict';
import { test } from 'node:test';
import type { Grant, MTLSPolicy, Peer } from '#model/core/generated.ts';
import type { AnyRecord, Kind } from '#model/core/kinds.ts';
import { localInstancesOf } from '#plan/apps/instances/local-instances.ts';
import type { NodeAction, NodeSnapshot } from '#plan/core/node/snapshot.ts';
import { serviceOf } from '#plan/loops/cluster/testing/model-cluster.ts';
import { assignment, nodeState, unit } from '#plan/loops/node/testing/fixtures.ts';
import { firewallKey } from '#plan/network/firewall/updates.ts';
import type { FirewallSnapshot } from '#plan/core/node/network-view.ts';
import { type AppliedState, laggingBehind } from './enforcement.ts';
import { revocationIn } from './revocations.ts';

const pair = { policy_id: 'p', environment: 'prod', source_service: 'web', target_service: 'db' } as const;
const allow: MTLSPolicy = { ...pair, access: 'allow' };
const deny: MTLSPolicy = { ...pair, access: 'deny' };
const device: Peer = { address: '10.212.255.254', type: 'device', name: 'laptop', public_key: 'a' };
const grant: Grant = { service: 'web', access: ['privileged'] };

test('only a change that may take access away is a revocation', () => {
  const meta = { cluster_id: 'demo', environment: 'prod', created_at: '' } as const;
  const web = serviceOf('shop-web', { stack: 'shop' });
  const cases: [Kind, AnyRecord | undefined, AnyRecord | undefined, boolean][] = [
    ['policy', undefined, allow, false],
    ['policy', deny, allow, false],
    ['policy', deny, undefined, false],
    ['policy', undefined, deny, true],
    ['policy', undefined, { ...allow, mode: 'strict' }, true],
    ['policy', allow, { ...allow, source_service: 'other' }, true],
    ['policy', allow, undefined, true],
    ['peer', undefined, device, false],
    ['peer', device, { ...device, public_key: 'b' }, true],
    ['grant', undefined, grant, false],
    ['grant', grant, { ...grant, access: ['privileged', 'process'] }, false],
    ['grant', grant, { ...grant, access: ['process'] }, true],
    ['grant', grant, undefined, true],
    ['service', web, { ...web, networks: ['shop_default', 'proxy'] }, false],
    ['service', web, { ...web, networks: ['proxy'] }, true],
    ['cluster', { ...meta, mesh_access: 'allow' }, { ...meta, mesh_access: 'deny' }, true],
    ['cluster', { ...meta, mesh_access: 'deny' }, { ...meta, mesh_access: 'deny' }, false],
  ];
  for (const [kind, before, after, isRevocation] of cases)
    assert.equal('revocation' in revocationIn({ kind, key: 'k', before, after }), isRevocation, JSON.stringify(after));
});

function applied(change: Partial<NodeSnapshot> = {}, more: Partial<AppliedState> = {}): AppliedState {
  const snapshot = nodeState(change);
  const rules = { environment: 'prod', meshAccess: 'deny', networksOf: () => [], hasUnknown: false } as const;
  const callRules = { ...rules, policies: [deny] };
  return { snapshot, plan: { actions: [] }, work: localInstancesOf(snapshot), callRules, peers: [], ...more };
}

test('a policy is enforced once the sidecars have it, and the firewall was written with it', () => {
  const current = { kind: 'policy', id: 'p', record: deny, isInSidecars: true } as const;
  const withTable = (value: object) => ({
    firewall: { agentUid: 0, view: { known: true, value } } as FirewallSnapshot,
  });
  const written = withTable({ table: 'current', written: { rules: {} } });
  assert.deepEqual(laggingBehind(applied(written), current), []);

  assert.deepEqual(laggingBehind(applied(written), { ...current, isInSidecars: false }), ['sidecar']);
  assert.deepEqual(laggingBehind(applied(written), { ...current, record: undefined }), ['firewall']);
  assert.deepEqual(laggingBehind(applied({ trustLevel: 'waiting' }), current), ['store']);
  for (const state of [
    applied(written, { plan: { actions: [{ key: firewallKey } as NodeAction] } }),
    applied({ ...written, busy: new Set([firewallKey]) }),
    applied(withTable({ table: 'changed' })),
  ])
    assert.deepEqual(laggingBehind(state, current), ['firewall']);
});

test('a service has left a network once the firewall was planned without it', () => {
  const record = { address: '10.211.0.9', service: 'shop-web', stack: 'shop', networks: ['front'] };
  const lagging = (networks: string[]) => {
    const state = applied();
    const callRules = { ...(state.callRules ?? assert.fail()), networksOf: () => networks };
    return laggingBehind({ ...state, callRules }, { kind: 'service-address', id: '', record, isInSidecars: true });
  };
  assert.deepEqual([lagging(['front', 'back']), lagging(['front'])], [['firewall'], []]);
});

test('a peer is enforced once the interface has neither it nor its previous key', () => {
  const lagging = (peers: Peer[] | undefined, record?: Peer) =>
    laggingBehind(applied({}, { peers }), { kind: 'peer', id: device.address, record, isInSidecars: false });
  assert.deepEqual([lagging([]), lagging([device], device)], [[], []]);
  for (const found of [lagging([device]), lagging([device], { ...device, public_key: 'b' }), lagging(undefined)])
    assert.deepEqual(found, ['wireguard']);
});

test('a deleted grant is enforced once no instance runs with its access', () => {
  const privileged = assignment('web-0');
  const assignments = [{ ...privileged, run: { ...privileged.run, privileged: true } }];
  const lagging = (state: 'running' | 'exited', grants: Grant[]) => {
    const engines = { docker: { known: true as const, value: [unit('web-0', { state })] } };
    const current = { kind: 'grant', id: 'web', record: undefined, isInSidecars: false } as const;
    return laggingBehind(applied({ assignments, engines, grants }), current);
  };
  assert.deepEqual([lagging('running', []), lagging('exited', [grant])], [['instances'], ['instances']]);
  assert.deepEqual(lagging('exited', []), []);
});

test('a narrower grant is enforced on a node without its service', () => {
  assert.deepEqual(laggingBehind(applied(), { kind: 'grant', id: 'web', record: grant, isInSidecars: false }), []);
});
