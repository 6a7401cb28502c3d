// What an input with thousands of names makes an operation do.
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { PhotonError } from '#model/core/errors.ts';
import { keyOf, prefixOf } from '#model/core/keys.ts';
import * as ops from '#ops/index.ts';
import { type Row, waitRows } from '#ops/store/wait-rows.ts';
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

test('a wait in a controller ends if its evaluation exceeds the deadline', async () => {
  const context = opContext();
  const compute = () => Promise.reject(new PhotonError('too_large', 'nothing was written'));
  const waiting = collect(ops.waitGone({ ...context, compute }, { services: names, timeoutMs: 1000 }));
  await assert.rejects(settle(context, waiting), { code: 'too_large', message: /The change continues/ });
});

test('the changes that arrive before the turn of a wait share one evaluation', async () => {
  const context = opContext();
  const turn = Promise.withResolvers<void>();
  const compute = <T>(work: () => T) => turn.promise.then(work);
  let evaluations = 0;
  const evaluate: Row['evaluate'] = (mirror) => {
    evaluations++;
    return { state: mirror.get(keyOf('demo', 'service', 'app-19')) ? 'done' : 'waiting', text: '' };
  };
  const rows = { rows: [{ name: 'all', evaluate }], watched: [prefixOf('demo', 'service')] };
  const waiting = collect(waitRows({ ...context, compute }, rows, 60_000));
  for (const name of names.slice(0, 20)) {
    await putService(context, name);
    await context.clock.advance(100);
  }
  turn.resolve();
  assert.deepEqual([(await settle(context, waiting)).result.outcome, evaluations], ['done', 1]);
});
