// Several watches over one connection to a real etcd: the end of one does not affect the others.
import assert from 'node:assert/strict';
import { after, before, describe, test } from 'node:test';
import { waitFor } from '#testing/scratch.ts';
import { type RunningEtcd, startEtcd } from '#testing/etcd.ts';
import { startFaultyProxy } from '#testing/faulty-proxy.ts';
import type { Store, WatchHandlers } from '#platform/ports.ts';
import { openEtcd } from './client.ts';

let etcd: RunningEtcd;

before(async () => {
  etcd = await startEtcd();
});
after(() => etcd?.stop());

interface Heard {
  keys: string[];
  ends: Parameters<WatchHandlers['onEnd']>[0][];
  /** etcd has confirmed the watch. */
  stands: boolean;
  cancel(): void;
}

async function watch(store: Store, prefix: string): Promise<Heard> {
  const { revision } = await store.get(`${prefix}x`);
  const heard: Heard = { keys: [], ends: [], stands: false, cancel: () => handle.cancel() };
  const handle = store.watch(prefix, revision + 1, {
    onEvents: (events) => {
      heard.stands = true;
      heard.keys.push(...events.map(({ key }) => key));
    },
    onEnd: (end) => void heard.ends.push(end),
  });
  return heard;
}

async function openWatch(store: Store, prefix: string): Promise<Heard> {
  const heard = await watch(store, prefix);
  await waitFor(`the watch of ${prefix} to be confirmed`, () => heard.stands);
  return heard;
}

/** At an address of its own: stores with the same endpoint share a connection and keep it open for each other. */
async function withStore(use: (store: Store) => Promise<void>): Promise<void> {
  const proxy = await startFaultyProxy(etcd.endpoints[0] ?? '');
  const store = openEtcd({ endpoints: [proxy.endpoint] });
  try {
    await use(store);
  } finally {
    await store.close();
    await proxy.close();
  }
}

const put = (store: Store, key: string) => store.transact([], [{ type: 'put', key, value: '1' }]);
/** A closed channel drops its streams at its next keepalive, ten seconds after the last response. */
const droppedAfterMs = 12_000;

// They run in parallel, as they mostly wait.
describe('a watch that is cancelled', { concurrency: true }, () => {
  const cases: [what: string, cancel: (store: Store) => Promise<void>][] = [
    [
      'while it is open',
      async (store) => {
        const other = await openWatch(store, 'other/');
        other.cancel();
        assert.deepEqual(other.ends, [], 'a cancelled watch gets no end');
      },
    ],
    [
      'before its stream is open',
      async (store) => {
        const other = await watch(store, 'other/');
        other.cancel();
        assert.equal(other.stands, false);
      },
    ],
  ];
  for (const [what, cancel] of cases) {
    test(`${what} keeps the stream of the others`, () =>
      withStore(async (store) => {
        const kept = await openWatch(store, `kept/${what}/`);
        await cancel(store);
        await new Promise((resolve) => setTimeout(resolve, droppedAfterMs));
        assert.deepEqual(kept.ends, []);
        await put(store, `kept/${what}/1`);
        await waitFor('the event on the same stream', () => kept.keys.length === 1);
        assert.deepEqual([kept.keys, kept.ends], [[`kept/${what}/1`], []]);
      }));
  }

  test('receives no further events', () =>
    withStore(async (store) => {
      const heard = await openWatch(store, 'late/');
      const witness = await openWatch(store, 'late/');
      heard.cancel();
      await put(store, 'late/1');
      await waitFor('the event on the other watch', () => witness.keys.length === 1);
      assert.deepEqual([heard.keys, heard.ends], [[], []]);
    }));
});

test('a client with only watches reports an unreachable store, and its return', async (t) => {
  const proxy = await startFaultyProxy(etcd.endpoints[0] ?? '');
  let isSilent = false;
  const contact = { silentMs: 1, onSilence: () => void (isSilent = true), onAnswer: () => void (isSilent = false) };
  const store = openEtcd({ endpoints: [proxy.endpoint], contact });
  t.after(() => Promise.all([store.close(), proxy.close()]));
  await openWatch(store, 'alone/');
  proxy.refuse(true);
  await waitFor('the report of the outage', () => isSilent);
  proxy.refuse(false);
  await waitFor('the report of the return', () => {
    store.watch('alone/', 1, { onEvents: () => undefined, onEnd: () => undefined });
    return !isSilent;
  });
});
