// The choice of instances for tunnels and terminals.
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { MemoryAgents, putWebOn } from '#ops/testing/agents.ts';
import { opContext } from '#ops/testing/context.ts';
import { findDebugInstance, withDebugChannel } from '#ops/apps/debug.ts';
import { findTunnelDestination } from './tunnels.ts';

async function cluster() {
  const agents = new MemoryAgents({ b: {} });
  const context = { ...opContext(), openAgents: agents.openAgents };
  await putWebOn(context, 'a', 'b');
  return { agents, context };
}

test('a tunnel to an invalid port is refused', async () => {
  const { context } = await cluster();
  for (const remote of [0, 1.5, 65_536])
    await assert.rejects(findTunnelDestination(context, { subject: 'web', ports: [{ remote }] }), {
      code: 'invalid_argument',
    });
});

test('a terminal needs one instance; if its app does not run, the error says how to find the cause', async () => {
  const { context } = await cluster();
  await assert.rejects(findDebugInstance(context, { subject: 'web' }), { message: 'web has 2 instances' });
  const instance = await findDebugInstance(context, { subject: 'web-b' });
  await assert.rejects(
    withDebugChannel(context, instance, () => assert.fail()),
    { next: 'To see why: photoncloud-ctl why web-b' },
  );
});
