// The choice of instances for tunnels.
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { keyOf } from '#model/core/keys.ts';
import { MemoryAgents, putWebOn } from '#ops/testing/agents.ts';
import { putAs } from '#ops/testing/context.ts';
import { testContext } from '#cli/testing/context.ts';
import { withTunnels } from './tunnels.ts';

test('a tunnel avoids an instance that failed, and follows the instances of its service', async (t) => {
  const agents = new MemoryAgents({ b: {} });
  const context = testContext({ openAgents: agents.openAgents });
  await putWebOn(context, 'a', 'b');
  const checks = t.mock.method(agents, 'checkTunnel');
  const destination = await context.ops.findTunnelDestination({ subject: 'web', ports: [{}] });
  await withTunnels(context, destination, async (tunnels) => {
    await context.clock.advance(0);
    await tunnels.check(80, context.signal);
    await tunnels.check(81, context.signal);
    for (const id of ['web-a', 'web-b'])
      await context.store.transact([], [{ type: 'delete', key: keyOf('demo', 'instance', 'web', id) }]);
    await context.clock.advance(0);
    await assert.rejects(tunnels.check(80, context.signal), { message: 'no instance of web is ready' });
  });
  assert.deepEqual(
    checks.mock.calls.map(({ arguments: [, { instanceId, port }] }) => [instanceId, port]),
    [
      ['web-a', undefined],
      ['web-b', undefined],
      ['web-b', 81],
    ],
  );
  assert.equal(agents.opened, 0);
});

test('while the first subset is empty, a tunnel reaches only an instance whose revision has no subsets', async () => {
  const agents = new MemoryAgents({ a: {} });
  const context = testContext({ openAgents: agents.openAgents });
  const revision = '0123456789abcdef';
  const instance = {
    service: 'web',
    instance_id: 'web-a',
    node_id: 'a',
    ip: '10.0.0.1',
    port: 20_000,
    state: 'ready',
    revision,
  };
  await putAs(context, keyOf('demo', 'instance', 'web', 'web-a'), instance);
  const check = (earlier: string[]): Promise<void> =>
    withTunnels(context, { service: 'web', subset: 'primary', revisions_without_subsets: earlier }, async (tunnels) => {
      await context.clock.advance(0);
      await tunnels.check(80, context.signal);
    });
  await assert.rejects(check([]), { message: 'no instance of web is ready in the subset primary' });
  await check([revision]);
});
