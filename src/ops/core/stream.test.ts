import assert from 'node:assert/strict';
import { once } from 'node:events';
import { test } from 'node:test';
import { overriding } from '#store/overriding.ts';
import { type StoreEvent, stream, withMirror } from './stream.ts';
import { opContext, settle } from '#ops/testing/context.ts';

const large = 'a'.repeat(1024 * 1024);

/** Emits `count` MiB at once, and then on request. */
function start(count: number) {
  const source = { emit: (_: string): void => undefined };
  const events = stream<string, void>(new AbortController().signal, async (emit, signal) => {
    source.emit = emit;
    await Promise.resolve();
    for (let at = 0; at < count; at++) emit(large);
    await once(signal, 'abort');
  });
  return { source, events };
}

test('a caller that waits gets a burst of any size', async () => {
  const { events } = start(40);
  for (let at = 0; at < 40; at++) assert.equal((await events.next()).value, large);
  await events.return();
});

test('a caller that stays far behind gets an error, and the work ends', async () => {
  const { events, source } = start(1);
  await events.next();
  for (let at = 0; at < 40; at++) source.emit(large);
  await assert.rejects(events.next(), { code: 'too_large' });
});

test('a store whose first watch opens shortly after the list is not reported as unreachable', async () => {
  const context = opContext();
  const { clock, store } = context;
  const slow = overriding(store, {
    list: (...args) => clock.sleep(900).then(() => store.list(...args)),
    watch: (...args) => clock.after(300, () => store.watch(...args)),
  });
  const events: StoreEvent[] = [];
  const emit = (event: StoreEvent): void => void events.push(event);
  const state = withMirror({ ...context, store: slow }, ['photoncloud/'], emit, (mirror) =>
    clock.sleep(5000).then(() => mirror.state()),
  );
  assert.deepEqual([await settle(context, state), events], ['live', []]);
});
