// What the exit code of a command that takes access away says.
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { ctlWith, testContext } from '#cli/testing/context.ts';
import { PhotonError } from '#model/core/errors.ts';
import { keyOf } from '#model/core/keys.ts';
import { MemoryAgents, type MemoryNode } from '#ops/testing/agents.ts';
import { putAs } from '#ops/testing/context.ts';
import { putWithLease } from '#store/testing/helpers.ts';

const policy = { policy_id: 'p', environment: 'prod', source_service: 'web', target_service: 'db' };
const member = { name: 'shop-app', stack: 'shop', protocol: 'tcp', ports: { tcp: 80 }, run: { image: 'app:1' } };
const documentOf = (access: string, id = 'p'): string =>
  JSON.stringify({ kind: 'MTLSPolicy', ...policy, policy_id: id, access });

/**
 * Runs a command on the nodes `a` and `b`, and returns its exit code and its output. A device dials `a`. The agent of
 * `c` has never run.
 */
async function run(args: string[], nodes: Record<string, MemoryNode>, { alive = ['a', 'b'], input = '' } = {}) {
  const context = testContext({ openAgents: new MemoryAgents(nodes).openAgents });
  const put = (kind: Parameters<typeof keyOf>[1], id: string, record: object) =>
    putAs(context, keyOf('demo', kind, id), record);
  const meta = { cluster_id: 'demo', environment: 'prod', created_at: '2026-01-01T00:00:00Z', network: 'wireguard' };
  await putAs(context, keyOf('demo', 'cluster'), meta);
  for (const [at, name] of ['a', 'b'].entries()) {
    const address = `10.212.0.${at + 1}`;
    await put('node', name, { node_id: name, ip: address, state: 'active' });
    await put('peer', address, { address, type: 'node', name, public_key: `${name.repeat(42)}A=` });
    const live = { session: 's', agent_uid: 'u', machine_id: name, boot_id: 'b', version: '1' };
    if (alive.includes(name)) await putWithLease(context.store, keyOf('demo', 'liveness', name), live);
  }
  await put('node', 'c', { node_id: 'c', ip: '10.212.0.3' });
  await put('node-certificate', 'c', {
    subject: 'spiffe://photoncloud/demo/node/c',
    ca_id: '0123456789abcdef',
    last_rotated_at: meta.created_at,
    expires_at: '2099-01-01T00:00:00Z',
    fingerprint_sha256: 'c'.repeat(64),
  });
  const device = { address: '10.212.255.254', type: 'device', name: 'laptop', via: '10.212.0.1' };
  await put('peer', device.address, { ...device, public_key: `${'c'.repeat(42)}A=` });
  await put('policy', 'p', { ...policy, access: 'allow' });
  await put('service', 'shop-app', member);
  await put('service-address', '10.211.0.9', { address: '10.211.0.9', service: 'shop-app', stack: 'shop' });
  await put('grant', 'tool', { service: 'tool', access: ['process'] });

  const command = { hasEnded: false };
  const ended = ctlWith(context, { input }, ...args).finally(() => (command.hasEnded = true));
  while (!command.hasEnded) await context.clock.advance(500).then(() => new Promise(setImmediate));
  return `${await ended}\n${context.printed.out}${context.printed.err}`;
}

test('peer delete says "deleted" only if the node that the device dials has confirmed it', async () => {
  const command = ['network', 'peer', 'delete', 'laptop'];
  assert.equal(await run(command, { a: {} }, { alive: ['a'] }), '0\ndevice laptop deleted\n');

  const cases: [Record<string, MemoryNode>, string[], RegExp][] = [
    [{ b: {} }, ['b'], /node\/a: its agent does not run/],
    [{ b: {} }, ['a', 'b'], /timed out.*node\/a: /s],
    [{ a: { lagging: ['wireguard'] } }, ['a'], /node\/a: its WireGuard interface still has the previous peer/],
  ];
  for (const [nodes, alive, named] of cases) {
    const output = await run(command, nodes, { alive });
    assert.match(output, named);
    assert.doesNotMatch(output, /^0|deleted/);
  }
});

test('each command that takes access away names a node that does not enforce it, and succeeds once all do', async () => {
  const commands: [string, string?][] = [
    ['delete peer 10.212.255.254'],
    ['delete policy p'],
    ['apply -f -', documentOf('deny')],
    ['grant revoke tool --yes'],
    [`cert revoke --fingerprint ${'f'.repeat(64)} --reason stolen`],
  ];
  for (const [command, input = ''] of commands) {
    assert.match(await run(command.split(' '), { a: {}, b: {} }, { input }), /^0\n/, command);
    const output = await run(command.split(' '), { a: {} }, { alive: ['a'], input });
    assert.match(output, /^1\n.*may still work here:\n {2}node\/b: [^\n]*\nA node/s, command);
  }
});

test('a policy that only allows calls waits for no node', async () => {
  assert.match(await run(['apply', '-f', '-'], {}, { input: documentOf('allow', 'q') }), /^0\n/);
});

test('a lost node is named, but fails neither a change of services beside a policy, nor the deletion of another node', async () => {
  const service = JSON.stringify({
    kind: 'Service',
    name: 'web',
    protocol: 'http',
    ports: { http: 80 },
    run: { image: 'web:1' },
  });
  const input = `${service}\n---\n${documentOf('deny')}`;
  const applied = await run(['apply', '-f', '-'], { a: {} }, { alive: ['a'], input });
  assert.match(applied, /^0\n.*may still work here:\n {2}node\/b: /s);

  const deleted = await run(['node', 'delete', 'c'], { a: {} }, { alive: ['a'] });
  assert.match(deleted, /^0\nnode\/c deleted, 1 certificate revoked\n.*may still work here:\n {2}node\/b: /s);
});

test('a running agent that has no API, or is too old, is named, but fails no command', async () => {
  for (const code of ['unsupported', 'not_found'] as const) {
    const b = {
      get lagging(): never {
        throw new PhotonError(code, 'it cannot confirm');
      },
    };
    assert.match(await run(['delete', 'policy', 'p'], { a: {}, b }), /^0\n.*may still work here:\n {2}node\/b: /s);
  }
});

test('node delete waits until a controller has taken the node out of the WireGuard mesh', async () => {
  const output = await run(['node', 'delete', 'b'], { a: {} }, { alive: ['a'] });
  assert.match(output, /timed out.*cluster: no controller has removed it from the WireGuard mesh/s);
});

test('a service that leaves a network waits until a controller has updated its address', async () => {
  const input = JSON.stringify({ kind: 'Service', ...member, networks: ['shop_front'] });
  const output = await run(['apply', '-f', '-'], { a: {}, b: {} }, { input });
  assert.match(output, /^0\n.*cluster: no controller has removed the service from its previous network/s);
});
