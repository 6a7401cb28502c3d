// photoncloud-ctl network enable: what its exit code says.
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { keyOf } from '#model/core/keys.ts';
import { ctl, testContext } from '#cli/testing/context.ts';
import { putAs } from '#ops/testing/context.ts';
import { putWithLease } from '#store/testing/helpers.ts';

/** Runs the command on two nodes that have a handshake, and returns its exit code and its output. */
async function enable(policy: object): Promise<string> {
  const context = testContext();
  await putAs(context, keyOf('demo', 'cluster'), {
    cluster_id: 'demo',
    environment: 'prod',
    created_at: '2026-01-01T00:00:00Z',
  });
  for (const [at, name] of ['a', 'b'].entries()) {
    const address = `10.212.0.${at + 1}`;
    const public_key = `${name.repeat(42)}A=`;
    const wireguard = { public_key, connected: ['a', 'b'] };
    await putAs(context, keyOf('demo', 'node', name), { node_id: name, ip: `192.0.2.${at + 1}`, wireguard, policy });
    await putAs(context, keyOf('demo', 'peer', address), { address, type: 'node', name, public_key });
    const live = { session: 's', agent_uid: 'u', machine_id: name, boot_id: 'b', version: '1' };
    await putWithLease(context.store, keyOf('demo', 'liveness', name), live);
  }
  return `${await ctl(context, 'network', 'enable')} ${context.printed.out}${context.printed.err}`;
}

test('connected nodes are a success, which says that no call was tried', async () => {
  assert.match(await enable({}), /^0 .*connected to b.*tried no call between containers/s);
});

test('a node whose policy keeps its containers from being routed is no failure, and its line says so', async () => {
  assert.match(
    await enable({ local_calls: false }),
    /^0 .*connected to b; its containers are not routed, as it has policy.local_calls = false/s,
  );
});
