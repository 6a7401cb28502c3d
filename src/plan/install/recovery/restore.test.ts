import assert from 'node:assert/strict';
import { test } from 'node:test';
import type { Assignment } from '#model/core/generated.ts';
import { unrecordedView } from '#plan/certificates/replace-revoked.ts';
import { lostNodeId, nodeToTakeOver, readNodeState, restoreRisks, takenOver } from './restore.ts';

const nodes = [
  { node_id: 'first', ip: '10.0.0.1', machine_id: 'm1' },
  { node_id: 'debian', ip: '10.0.0.2', machine_id: 'm2' },
];
const web = { service: 'web', instance_id: 'a', revision: 'r1' };
const restored = { nodes, assignments: [{ ...web, node_id: 'debian', desired: 'running' } as Assignment], volumes: [] };
const restore = {
  backup_at: '2026-01-01T00:00:00Z',
  restored_at: '2026-01-02T00:00:00Z',
  node_id: 'first',
  confirmed: false,
};

test("a new first machine takes over a node by its machine id or address, and by its name only the lost one's", () => {
  const taken = (hostname: string, ip: string, machineId: string) =>
    nodeToTakeOver(nodes, { hostname, ip, machineId }, 'first')?.node_id;
  assert.equal(taken('first', '10.0.0.9', 'm2'), 'debian');
  assert.equal(taken('new', '10.0.0.1', 'm9'), 'first');
  assert.equal(taken('first', '10.0.0.9', 'm9'), 'first');
  assert.equal(taken('debian', '10.0.0.9', 'm9'), undefined);
});

test('with --no-ingress, the node that a machine takes over loses the role ingress, and keeps its others', () => {
  const node = { node_id: 'first', ip: '10.0.0.1', roles: ['ingress', 'worker'] };
  const rolesWith = (isIngress: boolean) => takenOver(node, { ip: '10.0.0.9', isIngress, machineId: 'm9' }).roles;
  assert.deepEqual([rolesWith(true), rolesWith(false)], [['ingress', 'worker'], ['worker']]);
});

test('a node that has only stated the address of the new first machine is not taken over', () => {
  const claiming = { node_id: 'evil', ip: '10.0.0.1', joined_from: '10.0.0.6' };
  assert.equal(
    nodeToTakeOver([claiming, ...nodes], { hostname: 'new', ip: '10.0.0.1', machineId: 'm9' }, 'first')?.node_id,
    'first',
  );
});

test('a node that a new machine takes over has lost its data, even if another node has written the backup', () => {
  assert.equal(lostNodeId(nodes[1], 'm9', 'first'), 'debian');
  assert.equal(lostNodeId(nodes[1], 'm2', 'first'), 'first');
  assert.equal(lostNodeId(undefined, 'm9', 'first'), 'first');
});

test('a restore needs no confirmation only if all nodes run what the backup knows, and no data is missing', () => {
  const state = { node_id: 'debian', workloads: [web] };
  assert.deepEqual(restoreRisks(restored, restore, [state]), []);
  assert.match(restoreRisks(restored, restore, []).join(), /debian was not checked/);
  for (const other of [{ instance_id: 'b' }, { revision: 'r2' }])
    assert.match(
      restoreRisks(restored, restore, [{ ...state, workloads: [{ ...web, ...other }] }]).join(),
      /does not know: web\//,
    );
  assert.match(
    restoreRisks(restored, restore, [state, { node_id: 'late', workloads: [] }]).join(),
    /late has joined after/,
  );
  const volumes = [{ service: 'db', slot: '0', node_id: 'first', sources: ['data'], created_at: restore.backup_at }];
  assert.match(restoreRisks({ ...restored, volumes }, restore, [state]).join(), /db\/0 had on node\/first/);
});

test("a machine's answer with other characters than those of names is invalid", () => {
  const state = { node_id: 'debian', workloads: [web] };
  assert.deepEqual(readNodeState(`welcome\n${JSON.stringify(state)}\n`), state);
  for (const wrong of [
    null,
    { ...state, node_id: 'a\u001B[2J' },
    { ...state, workloads: [{ ...web, service: 'a\nb' }] },
    { node_id: 'a' },
  ])
    assert.equal(readNodeState(JSON.stringify(wrong)), undefined);
});

test('only certificates from between the backup and the restore are replaced', () => {
  const times = ['2025-12-31T23:00:00Z', '2026-01-01T12:00:00Z', '2026-01-02T00:00:00Z'];
  const isReplaced = (at: string): boolean =>
    unrecordedView(restore, { caId: 'ca', atMs: Date.parse(at), turnMs: 0 }) !== undefined;
  assert.deepEqual(times.map(isReplaced), [false, true, false]);
});
