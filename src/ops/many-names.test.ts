// What an input with thousands of names makes an operation do.
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { keyOf } from '#model/core/keys.ts';
import * as ops from '#ops/index.ts';
import { collect, opContext, putAs, settle } from '#ops/testing/context.ts';
import { overriding } from '#store/overriding.ts';

const names = Array.from({ length: 500 }, (_, at) => `app-${at}`);
const putService = (context: ReturnType<typeof opContext>, name: string) =>
  putAs(context, keyOf('demo', 'service', name), { name, run: { image: 'web:1' } });

test('a wait for many services opens one watch for each kind of record', async () => {
  const context = opContext();
  let watches = 0;
  const store = overriding(context.store, {
    watch: (...args) => {
      watches++;
      return context.store.watch(...args);
    },
  });
  const waiting = collect(ops.waitGone({ ...context, store }, { services: names, timeoutMs: 1000 }));
  assert.deepEqual([(await settle(context, waiting)).result.outcome, watches], ['done', 2]);
});

test('a watch of many records shows only those', async () => {
  const context = opContext();
  const stop = new AbortController();
  await putService(context, 'app-1');
  await putService(context, 'other-1');
  const changes = ops.watchRecords({ ...context, signal: stop.signal }, { kind: 'service', ids: names });
  assert.partialDeepStrictEqual(await settle(context, changes.next()), { value: { type: 'present', id: 'app-1' } });

  await putService(context, 'other-2');
  await putService(context, 'app-2');
  assert.partialDeepStrictEqual(await settle(context, changes.next()), { value: { type: 'created', id: 'app-2' } });
  stop.abort();
  await changes.return();
});

test('a record that is named many times is returned once', async () => {
  const context = opContext();
  await putService(context, 'web');
  const selection = { kind: 'service', ids: names.map(() => 'web') };
  assert.equal((await ops.listRecords(context, selection)).length, 1);
  assert.equal((await ops.getRecords(context, selection)).records.length, 1);
  assert.equal((await ops.describeRecords(context, selection)).length, 1);
});
