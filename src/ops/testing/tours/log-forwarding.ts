import assert from 'node:assert/strict';
import { keyOf } from '#model/core/keys.ts';
import { explain } from '#model/explain/reasons.ts';
import { putAlive } from '#ops/testing/agents.ts';
import { putAs } from '#ops/testing/context.ts';
import type { Tour } from '#ops/testing/tour.ts';

export const tour: Tour = async (ops, context) => {
  const since = '2026-12-01T00:00:00Z';
  await putAs(context, keyOf('demo', 'cluster'), { cluster_id: 'demo', environment: 'dev', created_at: since });
  const receiver = { url: 'https://logs.example/loki/api/v1/push', user: 'cluster', password: 'swordfish' };
  for (const wrong of [
    { url: 'file:///etc/passwd' },
    { url: 'https://a:b@logs.example' },
    { password: '' },
    { tenant: 'a\r\nHost: b' },
  ])
    await assert.rejects(ops.enableLogForwarding(context, { ...receiver, ...wrong }), { code: 'invalid_argument' });
  assert.deepEqual(await ops.logForwardingStatus(context), { problems: [] });
  assert.deepEqual(await ops.enableLogForwarding(context, receiver), { host: 'logs.example', warnings: [] });
  const first = (await ops.logForwardingStatus(context)).receiver;

  await context.clock.advance(1000);
  assert.equal((await ops.enableLogForwarding(context, { url: 'http://other.example/push' })).warnings.length, 1);
  const failure = {
    type: 'log_forwarding_failed',
    since,
    ...explain('log_forwarding_failed', { problem: 'the receiver responded with 503' }),
  };
  const nodes = { failing: { conditions: [failure] }, fine: {}, lost: {}, private: { policy: { logs: false } } };
  for (const [id, more] of Object.entries(nodes)) {
    await putAs(context, keyOf('demo', 'node', id), { node_id: id, ip: '10.0.0.1', api_port: 9102, ...more });
    if (id !== 'lost') await putAlive(context, id);
  }
  const { problems, receiver: second } = await ops.logForwardingStatus(context);
  assert.deepEqual(second, { ...first, host: 'other.example' });
  assert.deepEqual(
    problems.map(({ node_id: id }) => id),
    ['failing', 'lost', 'private'],
  );
  const { warnings } = await ops.enableLogForwarding(context, receiver);
  assert.match(warnings.join('\n'), /^lost sends nothing: .*\nprivate sends nothing: .*policy\.logs\)$/);

  assert.deepEqual(await ops.disableLogForwarding(context), { changed: true });
  assert.deepEqual(await ops.disableLogForwarding(context), { changed: false });
};
