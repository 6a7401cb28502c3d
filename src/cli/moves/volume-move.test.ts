import assert from 'node:assert/strict';
import { test } from 'node:test';
import type { Move, Node } from '#model/core/generated.ts';
import { keyOf, prefixOf } from '#model/core/keys.ts';
import { putAlive } from '#ops/testing/agents.ts';
import { putAs } from '#ops/testing/context.ts';
import { ctl, type TestContext, testContext } from '#cli/testing/context.ts';

const since = '2026-12-01T00:00:00Z';

async function withData(context: TestContext): Promise<TestContext> {
  await putAs(context, keyOf('demo', 'cluster'), {
    cluster_id: 'demo',
    environment: 'dev',
    created_at: since,
    uid: 'uid00000',
  });
  for (const [at, id] of ['a', 'b'].entries()) {
    await putAs(context, keyOf('demo', 'node', id), { node_id: id, ip: `10.0.0.${at + 1}`, api_port: 9102 });
    await putAlive(context, id);
  }
  await putAs(context, keyOf('demo', 'volume', 'db', '0'), {
    service: 'db',
    slot: '0',
    node_id: 'a',
    sources: ['data'],
    created_at: since,
  });
  return context;
}

async function recordsOf<R>({ store }: TestContext, kind: 'move' | 'node'): Promise<R[]> {
  return (await store.list(prefixOf('demo', kind))).kvs.map(({ value }) => JSON.parse(value) as R);
}

test('volume move draws a bar on a terminal, and ends with 1 and the advice if the move fails', async () => {
  const { terminal, ...plain } = testContext();
  const context = await withData(testContext({ terminal: { ...terminal, interactive: true, columns: 120 } }));
  const ended = ctl(context, 'volume', 'move', 'data', '--to', 'b', '--bandwidth', '2M', '--delete-after', '1h');
  await context.clock.advance(1000);
  const [move = assert.fail()] = await recordsOf<Move>(context, 'move');
  assert.deepEqual(move.options, { max_bytes_per_s: 2 ** 21, delete_after_s: 3600 });
  const { move_id: id } = move;
  const status = { step: 'copy', state: 'running', bytes: 1024, total_bytes: 4096 };
  const order = { node_id: 'a', order_id: id, owner: `move/db/${id}`, task: 'send', step: 'copy', volumes: [], status };
  await putAs(context, keyOf('demo', 'volume-order', 'a', id), order);
  await putAs(context, keyOf('demo', 'move', 'db', id), { ...move, phase: 'copying' });
  await context.clock.advance(1000);
  assert.match(plain.printed.out, /\[#{5}\.{15}\] db\/0 moves to b: copied 1 KiB of 4 KiB/);
  await putAs(context, keyOf('demo', 'move', 'db', id), { ...move, phase: 'failed', problem: 'the disk of b is full' });
  await context.clock.advance(1000);
  assert.equal(await ended, 1);
  assert.match(plain.printed.err, /run photoncloud-ctl volume move db\/0 --to b/);
});

test('each node drain replaces the options of the drain, and forgets its failed moves; uncordon removes the options', async () => {
  const context = await withData(testContext());
  const optionsOf = async (...args: string[]): Promise<unknown[]> => {
    assert.equal(await ctl(context, 'node', ...args), 0);
    const [node] = await recordsOf<Node>(context, 'node');
    return [node?.leave_data, node?.move_options];
  };
  assert.deepEqual(await optionsOf('drain', 'a', '--leave-data'), [true, undefined]);
  const failed = {
    service: 'db',
    move_id: 'db-1',
    slot: 0,
    from: 'a',
    to: 'b',
    trigger: 'drain',
    created_at: since,
    phase: 'failed',
  };
  await putAs(context, keyOf('demo', 'move', 'db', 'db-1'), failed);
  assert.deepEqual(await optionsOf('drain', 'a', '--with-paths'), [undefined, { with_paths: true }]);
  assert.deepEqual(await recordsOf(context, 'move'), []);
  assert.deepEqual(await optionsOf('uncordon', 'a'), [undefined, undefined]);
});

test('diff shows the move that a drain would start', async () => {
  const context = await withData(testContext());
  const sources = [
    { file: 'a.json', text: JSON.stringify({ kind: 'Node', node_id: 'a', ip: '10.0.0.1', intent: 'draining' }) },
  ];
  const { actions, blocked } = await context.ops.diffDocuments({ sources });
  assert.ok(actions.some(({ reason }) => reason === 'node a is draining; the data of db/0 moves to b'));
  assert.deepEqual(
    blocked.map(({ reason }) => reason),
    ['moving'],
  );
});

test('a time of --delete-after without a unit is refused, and nothing moves', async () => {
  const context = await withData(testContext());
  await assert.rejects(ctl(context, 'volume', 'move', 'data', '--to', 'b', '--delete-after', '7'), /with its unit/);
  assert.deepEqual(await recordsOf<Move>(context, 'move'), []);
});
