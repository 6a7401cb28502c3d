import assert from 'node:assert/strict';
import { keyOf } from '#model/core/keys.ts';
import { readValid } from '#ops/store/change.ts';
import { MemoryAgents, putWebOn } from '#ops/testing/agents.ts';
import { collect, putAs, settle } from '#ops/testing/context.ts';
import type { Tour } from '#ops/testing/tour.ts';

export const tour: Tour = async (ops, cluster) => {
  await putWebOn(cluster, 'n1', 'silent');
  for (const id of ['n1', 'silent']) {
    const value = JSON.stringify({ session: 's', agent_uid: 'u', machine_id: id, boot_id: 'boot', version: '1.1.0' });
    await cluster.store.transact(
      [],
      [{ type: 'put', key: keyOf('demo', 'liveness', id), value, lease: await cluster.store.leaseGrant(3600) }],
    );
  }
  const { openAgents } = new MemoryAgents({ n1: { system: { kernel: '6.1', is_flagged: true }, paths: () => [] } });
  const context = { ...cluster, openAgents };
  const findings = await ops.diagnoseCluster(context, { topics: ['network', 'os'] });
  assert.deepEqual(new Set(findings.map(({ result }) => result)), new Set(['warn']));
  assert.equal(findings.filter(({ message }) => message.includes('silent: ')).length, 2);

  await assert.rejects(ops.previewReboot(context, { ifRequired: true }), { code: 'conflict' });
  const { steps } = await ops.previewReboot(context, { nodes: ['n1'], ifRequired: true });
  const input = { steps, timeoutMs: 1000 };
  assert.deepEqual(await ops.cancelActivity(context, { kind: 'reboot' }), { changed: false });
  const run = { ...(await ops.startReboot(context, input)), timeoutMs: 1000 };
  const wait = async () => (await settle(cluster, collect(ops.followActivity(context, run)))).result.outcome;
  await assert.rejects(
    ops.startReboot(context, { ...input, steps: steps.map((step) => ({ ...step, node_id: 'silent' })) }),
    {
      code: 'conflict',
    },
  );
  assert.deepEqual(await ops.cancelActivity(context, { kind: 'reboot' }), { changed: true });
  const { record } = await readValid(cluster, 'reboot', []);
  for (const [change, outcome] of [
    [{}, 'timed_out'],
    [{ outcome: 'timed_out' }, 'timed_out'],
    [{ outcome: 'cancelled' }, 'failed'],
    [{ outcome: 'done', done: 1, steps: steps.map((step) => ({ ...step, boot_id: 'later' })) }, 'failed'],
    [{ outcome: 'done', done: 1 }, 'done'],
  ] as const) {
    await putAs(cluster, keyOf('demo', 'reboot'), { ...record, ...change });
    assert.equal(await wait(), outcome);
  }
};
