import assert from 'node:assert/strict';
import { keyOf } from '#model/core/keys.ts';
import { collect, putAs, settle } from '#ops/testing/context.ts';
import type { Tour } from '#ops/testing/tour.ts';

export const tour: Tour = async (ops, context) => {
  await putAs(context, keyOf('demo', 'cluster'), {
    cluster_id: 'demo',
    environment: 'dev',
    created_at: '2026-12-01T00:00:00Z',
  });
  const channel = { name: 'ops', format: 'slack', url: 'https://hooks.example/swordfish' } as const;
  const mail = { format: 'email', url: 'smtp://mail.example', from: 'a@example.org' } as const;
  for (const wrong of [
    { url: 'file:///etc/passwd' },
    { name: 'a/b' },
    { to: ['a@example.org'] },
    mail,
    { ...mail, to: ['a@b\nBcc: c@d'] },
  ])
    await assert.rejects(ops.addAlertChannel(context, { ...channel, ...wrong }), { code: 'invalid_argument' });
  await ops.addAlertChannel(context, channel);
  assert.ok(!JSON.stringify(await context.store.list('')).includes('swordfish'));
  assert.deepEqual(await ops.listAlertChannels(context), [
    { name: 'ops', format: 'slack', host: 'hooks.example', delay_s: 60, open: 0 },
  ]);

  const test = async (result: object): Promise<unknown> => {
    const testing = collect(ops.testAlertChannel(context, { name: 'ops' }));
    await context.clock.advance(100);
    const { test_id: id } = JSON.parse(
      (await context.store.get(keyOf('demo', 'alert-channel', 'ops'))).kv?.value ?? '',
    );
    await putAs(context, keyOf('demo', 'alert-state', 'ops'), { name: 'ops', open: [], test_id: id, ...result });
    return settle(context, testing);
  };
  await test({});
  await assert.rejects(
    test({ failure: { since: '2026-12-01T00:00:00Z', problem: 'it answered 404' } }),
    /it answered 404/,
  );
  assert.ok((await ops.listProblems(context)).some(({ reason }) => reason === 'alert_failed'));

  await ops.deleteAlertChannel(context, { name: 'ops' });
  await assert.rejects(ops.deleteAlertChannel(context, { name: 'ops' }), { code: 'not_found' });
  assert.ok(!(await ops.listProblems(context)).some(({ reason }) => reason === 'alert_failed'));
};
