import assert from 'node:assert/strict';
import { test } from 'node:test';
import { keyOf } from '#model/core/keys.ts';
import { type TestContext, testContext } from '#cli/testing/context.ts';
import { putAs, settle } from '#ops/testing/context.ts';
import { showWait } from './wait.ts';
import { waitGone, waitServices } from '#ops/apps/wait/services.ts';

const serviceKey = keyOf('demo', 'service', 'web');
const statusKey = keyOf('demo', 'service-status', 'web');
const instanceKey = keyOf('demo', 'instance', 'web', 'web-0');
const service = { name: 'web', protocol: 'http', ports: { http: 80 }, run: { image: 'x' } };
const instance = { instance_id: 'web-0', service: 'web', node_id: 'n', ip: '10.0.0.1', port: 1, state: 'ready' };

function waitForWeb(context: TestContext, modRevision: number, timeoutMs: number): Promise<number> {
  return showWait(context, waitServices(context, { targets: [{ service: 'web', modRevision }], timeoutMs }), timeoutMs);
}

function status(observed: number, ready: number, message = ''): object {
  const blocked = message ? [{ slot: 0, reason: 'no_node_fits', message, since: '2026-12-01T00:00:00Z' }] : [];
  return { observed_mod_revision: observed, desired: 1, ready, updated: ready, blocked, conditions: [] };
}

test('the wait follows the status of this write, and prints each change once', async () => {
  const context = testContext();
  const written = await putAs(context, serviceKey, service);
  const waiting = waitForWeb(context, written, 60_000);
  await context.clock.advance(1500);
  await putAs(context, statusKey, status(written, 0, 'memory removed 3 of 3 nodes'));
  await context.clock.advance(1500);
  await putAs(context, statusKey, status(written, 1));
  assert.equal(await settle(context, waiting), 0);
  const lines = [
    'waiting for a controller',
    '0/1 ready, 0 updated: slot 0: no_node_fits: memory removed 3 of 3 nodes',
    '1/1 ready, 1 updated',
  ];
  assert.equal(context.printed.out, lines.map((line) => `web  ${line}\n`).join(''));
});

test("after a job becomes a service, the wait needs the service's replicas, although its status has desired 0", async () => {
  const context = testContext();
  const written = await putAs(context, serviceKey, { ...service, replicas: 2 });
  await putAs(context, statusKey, { ...status(written, 0), desired: 0 });
  assert.equal(await settle(context, waitForWeb(context, written, 3000)), 3);
  assert.match(context.printed.out, /0\/2 ready/);
});

test('on a terminal, progress is redrawn in place, within the width of the terminal, and ends with whole lines', async () => {
  const plain = testContext();
  const context = testContext({ terminal: { ...plain.terminal, interactive: true, columns: 40 } });
  const written = await putAs(context, serviceKey, service);
  await putAs(context, statusKey, status(written, 0, 'x'.repeat(500)));
  const code = await settle(context, waitForWeb(context, written, 5000));
  assert.equal(code, 3);
  const [out = '', last] = plain.printed.out.split('\u001b[0J');
  const drawn = out.split('\u001b[2A');
  assert.ok(drawn.length >= 5, 'the progress is redrawn every second');
  for (const line of out.split('\n')) {
    const shown = line.replaceAll(/\u001b\[[0-9]*[A-Z]/g, ''); // oxlint-disable-line no-control-regex -- what moves the cursor takes no room
    assert.ok(shown.length <= 40, shown);
  }
  assert.match(out, /waited 4s/);
  assert.match(last ?? '', /^web .*x{500}\n$/);
});

test('a failed rollout or a deleted service ends the wait with exit code 1', async () => {
  const context = testContext();
  const written = await putAs(context, serviceKey, service);
  const rollout = {
    state: 'failed',
    revision: '0'.repeat(16),
    since: '2026-12-01T00:00:00Z',
    message: 'not ready in 600 s',
  };
  await putAs(context, statusKey, { ...status(written, 0), rollout });
  assert.equal(await settle(context, waitForWeb(context, written, 60_000)), 1);
  assert.match(context.printed.out, /rollout failed: not ready in 600 s/);
  await context.store.transact([], [{ type: 'delete', key: serviceKey }]);
  assert.equal(await settle(context, waitForWeb(context, written, 60_000)), 1);
});

test('a timeout ends the wait with exit code 3 and names the next step', async () => {
  const context = testContext();
  const written = await putAs(context, serviceKey, service);
  assert.equal(await settle(context, waitForWeb(context, written, 3000)), 3);
  assert.match(context.printed.err, /timed out after 3s[\s\S]*no controller leads[\s\S]*photoncloud-ctl why web\n$/);
});

test('an interrupted wait reports that the change was written', async () => {
  const interrupt = new AbortController();
  const context = { ...testContext(), signal: interrupt.signal };
  const written = await putAs(context, serviceKey, service);
  const waiting = waitForWeb(context, written, 60_000);
  await context.clock.advance(1500);
  interrupt.abort();
  assert.equal(await settle(context, waiting), 130);
  assert.match(context.printed.err, /^interrupted; the change was written and the cluster continues$/m);
});

test('if the store becomes unreachable, the wait reports it and continues when the store returns', async () => {
  const plain = testContext();
  const client = plain.memory.client('ctl');
  const context = { ...plain, store: client };
  const written = await putAs(plain, serviceKey, service);
  const waiting = waitForWeb(context, written, 300_000);
  await context.clock.advance(2000);
  client.setPartition('silent');
  await context.clock.advance(60_000);
  assert.match(plain.printed.err, /the store at memory does not respond; waiting for it\n$/);
  await putAs(plain, statusKey, status(written, 1));
  client.setPartition('none');
  assert.equal(await settle(context, waiting), 0);
});

test('the wait for a deleted service ends when no instance is left, unreadable ones included', async () => {
  const context = testContext();
  await putAs(context, instanceKey, instance);
  await putAs(context, `${instanceKey}x`, 'broken');
  const waiting = showWait(context, waitGone(context, { services: ['web'], timeoutMs: 60_000 }), 60_000);
  await context.clock.advance(1000);
  assert.match(context.printed.out, /2 instances left: 1 ready/);
  await context.store.transact([], [{ type: 'delete', key: instanceKey }]);
  await context.clock.advance(1000);
  await context.store.transact([], [{ type: 'delete', key: `${instanceKey}x` }]);
  assert.equal(await settle(context, waiting), 0);
});
