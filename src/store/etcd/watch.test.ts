// How the watches of one client check their connection, with streams that the test answers.
import assert from 'node:assert/strict';
import { EventEmitter } from 'node:events';
import { type TestContext, test } from 'node:test';
import { setImmediate } from 'node:timers/promises';
import type { IWatchRequest } from 'etcd3';
import type { EtcdConnection } from './connection.ts';
import { EtcdWatch } from './watch.ts';

class Stream extends EventEmitter {
  isAnswering = true;
  requests = 0;

  write({ create_request: create }: IWatchRequest): void {
    if (!create) this.requests++;
    const response = { header: { revision: '1' }, events: [], created: create !== undefined, watch_id: '-1' };
    if (this.isAnswering) queueMicrotask(() => this.emit('data', response));
  }

  end(): void {}
  cancel(): void {}
}

/** Opens watches on one new client. */
async function openWatches(context: TestContext, count: number) {
  const watches = Array.from({ length: count }, () => ({ stream: new Stream(), contacts: 0, end: '' }));
  const unopened = watches.map(({ stream }) => stream);
  const source = {
    client: { watchClient: { watch: () => Promise.resolve(unopened.shift()) } },
    opened: () => undefined,
    failed: () => undefined,
    isLeftBehind: () => Promise.resolve(false),
  };
  const connection = { stream: () => source } as object as EtcdConnection;
  for (const seen of watches) {
    const handlers = {
      onEvents: () => void seen.contacts++,
      onEnd: ({ reason }: { reason: string }) => void (seen.end = reason),
    };
    const watch = new EtcdWatch(connection, 'prefix/', 2, handlers, () => undefined);
    context.signal.addEventListener('abort', () => watch.cancel());
  }
  await setImmediate();
  return watches;
}

async function tick(context: TestContext, count: number): Promise<void> {
  for (let done = 0; done < count; done++) {
    context.mock.timers.tick(5000);
    await setImmediate();
  }
}

test('the watches of a client take turns to ask, and a silent client or stream ends only its own', async (context) => {
  context.mock.timers.enable({ apis: ['setInterval'] });
  const watches = await openWatches(context, 4);
  const others = await openWatches(context, 4);
  const ends = (): string[] => [...watches, ...others].map(({ end }) => end);

  await tick(context, 8);
  for (const { contacts, stream } of [...watches, ...others]) assert.deepEqual([stream.requests, contacts], [2, 9]);

  for (const { stream } of others) stream.isAnswering = false;
  await tick(context, 3);
  assert.deepEqual(ends(), ['', '', '', '', 'lost', 'lost', 'lost', 'lost']);

  for (const { stream } of watches.slice(1, 3)) stream.isAnswering = false;
  await tick(context, watches.length + 2);
  assert.deepEqual(ends().slice(0, 4), ['', 'lost', 'lost', '']);
});

test('a stalled stream among 500 ends within 130 seconds, and an idle one asks about once in that time', async (context) => {
  context.mock.timers.enable({ apis: ['setInterval'] });
  const watches = await openWatches(context, 500);
  const stalled = watches.at(-1) ?? assert.fail();
  stalled.stream.isAnswering = false;

  await tick(context, 23);
  assert.equal(watches.filter(({ stream }) => stream.requests > 0).length, 23);
  await tick(context, 3);
  assert.deepEqual(
    watches.filter(({ end }) => end !== ''),
    [stalled],
  );

  for (const { stream } of watches) stream.requests = 0;
  await tick(context, 24);
  assert.ok(watches.every(({ stream }) => stream.requests <= 2));
});
