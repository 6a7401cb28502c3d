// Long writes that fail between their steps, and the order of writes.
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { createScratch } from '#testing/scratch.ts';
import { Store } from '#chainfire/store.ts';
import { encoded } from '#chainfire/wire/protobuf.ts';
import { DeleteRangeRequest, PutRequest, RangeRequest } from '#chainfire/wire/etcd.ts';

const keys = 3000;
const range = { key: Buffer.from('a'), range_end: Buffer.from('b') };
const all = DeleteRangeRequest.decode(encoded(DeleteRangeRequest, range));
const list = RangeRequest.decode(encoded(RangeRequest, { ...range, count_only: true }));

/** Deletes all keys; calls `fail` after the second step of each attempt. */
async function deleteFailing(fail: () => void): Promise<{ count: number; wasRefused: boolean; revisions: number }> {
  const scratch = await createScratch('chainfire-writes');
  const ignore = (): void => undefined;
  const lost: unknown[] = [];
  const onLost = (reason: unknown): void => void lost.push(reason);
  const store = await Store.open({ dir: scratch.dir, quotaBytes: 2 ** 30, onFault: ignore, onNotice: ignore, onLost });
  try {
    const put = (key: string) =>
      store.writes.run(() => store.keyspace.put(PutRequest.decode(encoded(PutRequest, { key: Buffer.from(key) }))));
    await Promise.all(Array.from({ length: keys }, (_, at) => put(`a${at}`)));
    const { revision } = store;
    const deleting = store.writes.doSteps(function* () {
      const steps = store.keyspace.deleteRange(all);
      steps.next();
      yield;
      steps.next();
      yield;
      fail();
      yield* steps;
    });
    const next = put('next');
    const [{ status }] = await Promise.allSettled([deleting]);
    await next;
    assert.deepEqual(lost, []);
    const { answer } = store.keyspace.range(list);
    return { count: answer.count ?? 0, wasRefused: status === 'rejected', revisions: store.revision - revision };
  } finally {
    await store.close();
    await scratch.close();
  }
}

test('a long write that fails between its steps leaves nothing behind, and the next one succeeds', async () => {
  const outcome = await deleteFailing(() => {
    throw new Error('the disk is broken');
  });
  assert.deepEqual(outcome, { count: keys, wasRefused: true, revisions: 1 });
});

test('if the disk is full, a long deletion uses the reserve and succeeds', async () => {
  let attempts = 0;
  const outcome = await deleteFailing(() => {
    if (++attempts === 1) throw new Error('No space left on device');
  });
  assert.deepEqual([attempts, outcome], [2, { count: 0, wasRefused: false, revisions: 2 }]);
});

test('however many writes a client sends, those of another client take turns with them', async (t) => {
  const scratch = await createScratch('chainfire-turns');
  const ignore = (): void => undefined;
  const store = await Store.open({
    dir: scratch.dir,
    quotaBytes: 2 ** 30,
    onFault: ignore,
    onNotice: ignore,
    onLost: ignore,
  });
  t.after(async () => {
    await store.close();
    await scratch.close();
  });
  const many = {};
  const few = {};
  const order: object[] = [];
  const write = (client: object): Promise<number> => store.writes.run(() => order.push(client), client);
  const all = Array.from({ length: 3000 }, () => write(many));
  await Promise.all([write(few), write(few)]);
  assert.ok(order.length <= 1000, `${order.length} writes`);
  await Promise.all(all);
  assert.equal(order.length, 3002);
});
