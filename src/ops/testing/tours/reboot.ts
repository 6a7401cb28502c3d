import assert from 'node:assert/strict';
import { keyOf } from '#model/core/keys.ts';
import type { Node } from '#model/core/generated.ts';
import { readValid } from '#ops/records/change.ts';
import { MemoryAgents, putWebOn } from '#ops/testing/agents.ts';
import { collect, putAs, settle } from '#ops/testing/context.ts';
import type { Tour } from '#ops/testing/tour.ts';

export const tour: Tour = async (ops, cluster) => {
  await putWebOn(cluster, 'n1', 'old');
  for (const id of ['n1', 'old']) {
    const value = JSON.stringify({ session: 's', agent_uid: 'u', machine_id: id, boot_id: 'boot', version: '1.1.0' });
    await cluster.store.transact(
      [],
      [{ type: 'put', key: keyOf('demo', 'liveness', id), value, lease: await cluster.store.leaseGrant(3600) }],
    );
  }
  const { openAgents } = new MemoryAgents({ n1: { system: { kernel: '6.1', is_flagged: true }, paths: () => [] }, old: {} });
  const voters = ['10.0.0.1', '10.0.0.2', '10.0.0.3'].map((host) => ({ hosts: [host], isHealthy: true }));
  const unasked = (): never => assert.fail();
  const plain = { ...cluster, openAgents };
  const context = { ...plain, inspector: { state: unasked, people: unasked, voters: () => Promise.resolve(voters) } };
  const findings = await ops.diagnoseCluster(plain, { topics: ['network', 'os'] });
  assert.deepEqual(new Set(findings.map(({ result }) => result)), new Set(['warn']));
  assert.equal(findings.filter(({ advice }) => advice === 'photoncloud-ctl upgrade FILE').length, 2);

  await assert.rejects(ops.previewReboot(context, { ifRequired: true }), { code: 'conflict' });
  const { steps } = await ops.previewReboot(context, { nodes: ['n1'], ifRequired: true });
  const run = async () => (await settle(cluster, collect(ops.rebootNodes(context, { steps, timeoutMs: 1000 })))).result.outcome;
  const node = async (): Promise<Node> => (await readValid(cluster, 'node', ['n1'])).record;
  const report = async (type: string, details = {}): Promise<number> => {
    const conditions = [{ type, reason: type, details, message: type, since: '2026-12-01T00:00:00Z' }];
    return putAs(cluster, keyOf('demo', 'node', 'n1'), { ...(await node()), conditions });
  };
  await ops.cordonNode(context, { node: 'n1' });
  assert.equal(await run(), 'timed_out');
  await report('draining');
  // A member of the store fails after the preview.
  Object.assign(voters[2] ?? {}, { isHealthy: false });
  assert.deepEqual([await run(), (await node()).reboot?.phase], ['timed_out', 'draining']);
  Object.assign(voters[2] ?? {}, { isHealthy: true });
  assert.deepEqual([await run(), (await node()).reboot?.phase], ['timed_out', 'ordered']);
  await report('reboot_refused', { requested_at: (await node()).reboot?.requested_at });
  assert.equal(await run(), 'failed');
  assert.deepEqual([(await node()).intent, (await node()).reboot], ['cordoned', undefined]);
  await run();
  await ops.uncordonNode(context, { node: 'n1' });
  assert.equal((await node()).reboot, undefined);
};
