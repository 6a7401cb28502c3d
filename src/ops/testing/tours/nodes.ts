import assert from 'node:assert/strict';
import { keyOf } from '#model/core/keys.ts';
import { MemoryAgents } from '#ops/testing/agents.ts';
import { collect, putAs, settle } from '#ops/testing/context.ts';
import type { Tour } from '#ops/testing/tour.ts';

const since = '2026-12-01T00:00:00Z';
const invalid = { code: 'invalid_argument' };

export const tour: Tour = async (ops, cluster) => {
  const context = { ...cluster, openAgents: new MemoryAgents().openAgents };
  const facts = (id: string) => ({ ca_id: id, fingerprint_sha256: 'a'.repeat(64), not_after: '2036-01-01T00:00:00Z' });
  await ops.addFirstCa(context, { root: facts('root'), issuing: facts('issuing') });
  const controller = {
    controller_id: 'c',
    api: ['https://10.0.0.2:8443'],
    master_key_ids: [],
    endpoints: [],
    node_addresses: [],
    ca_ids: ['issuing'],
    version: '1',
  };
  await putAs(context, keyOf('demo', 'controller', 'c'), controller);
  const { token_id: token, controllers } = await ops.createToken(context, { ttlMs: 1000, uses: 1 });
  assert.deepEqual(controllers, controller.api);
  await assert.rejects(ops.createToken(context, { ttlMs: 1e30, uses: 1 }), invalid);
  await assert.rejects(ops.createToken(context, { ttlMs: 1000, uses: 0 }), invalid);
  assert.equal((await ops.revokeToken(context, { token })).changed, true);

  for (const id of ['m1', 'm2', 'm3']) {
    const machine = {
      machine_id: id,
      hostname: `host-${id}`,
      ip: '10.0.0.7',
      key_sha256: 'd'.repeat(64),
      announced_at: since,
    };
    await putAs(context, keyOf('demo', 'waiting-machine', id), machine);
  }
  const { node_id: node } = await ops.approveMachine(context, { machine: 'm1' });
  assert.equal(node, 'host-m1');
  await ops.approveMachine(context, { machine: 'm2', node: 'other' });
  assert.equal((await ops.rejectMachine(context, { machine: 'm3' })).changed, true);
  assert.equal((await ops.listPendingMachines(context, {})).length, 2);

  for (const id of ['', 'a/b']) await assert.rejects(ops.cordonNode(context, { node: id }), invalid);
  assert.equal((await ops.labelNode(context, { node, set: { zone: 'a' }, remove: [] })).changed, true);
  assert.equal((await ops.cordonNode(context, { node })).changed, true);
  assert.equal((await ops.uncordonNode(context, { node })).changed, true);
  const suspension = { type: 'suspended', reason: 'suspended', message: 'it wrote too much', since };
  await putAs(context, keyOf('demo', 'node', node), { node_id: node, ip: '10.0.0.7', conditions: [suspension] });
  for (const changed of [true, false]) assert.equal((await ops.resumeNode(context, { node })).changed, changed);
  assert.equal((await ops.drainNode(context, { node })).changed, true);
  const early = await settle(context, collect(ops.leaveNode(context, { node, timeoutMs: 1000 })));
  assert.deepEqual(early.result, { outcome: 'timed_out', pending: { about: `node/${node}` }, cause: 'no_leader' });
  const conditions = [{ type: 'draining', reason: 'done', message: 'nothing in use is left on it', since }];
  await putAs(context, keyOf('demo', 'node', node), { node_id: node, ip: '10.0.0.7', intent: 'draining', conditions });
  assert.equal(
    (await settle(context, collect(ops.followActivity(context, { kind: 'drain', name: node, timeoutMs: 1000 })))).result
      .outcome,
    'done',
  );
  assert.equal(
    (await settle(context, collect(ops.leaveNode(context, { node, timeoutMs: 1000 })))).result.outcome,
    'done',
  );
  await assert.rejects(ops.deleteNode(context, { node }), { code: 'not_found' });
  assert.deepEqual((await ops.deleteNode(context, { node: 'other' })).warnings, [
    'no machine can join as node/other any more with machine/m2',
  ]);

  await putAs(context, keyOf('demo', 'node', 'member'), { node_id: 'member', ip: '10.0.0.3' });
  const peerUrls = ['https://10.0.0.2:2380', 'https://10.0.0.3:2380'];
  const inspector = {
    state: () => Promise.resolve({ isOn: true, isFull: false, version: '3.5.36', peerUrls }),
    operators: () => Promise.resolve([]),
    voters: () => Promise.resolve([]),
  };
  const withMembers = { ...context, inspector };
  const memberStays = { code: 'unsupported', next: /node replace member/ };
  await assert.rejects(ops.deleteNode(withMembers, { node: 'member', force: true }), memberStays);
  await assert.rejects(ops.deleteRecords(withMembers, { kind: 'node', ids: ['member'], force: true }), memberStays);
};
