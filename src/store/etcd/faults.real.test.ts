// The store over a real etcd, through a proxy that breaks the connection.
import type { ChangeSet } from '#store/follow.ts';
import assert from 'node:assert/strict';
import { rm } from 'node:fs/promises';
import { join } from 'node:path';
import { after, before, describe, test } from 'node:test';
import { waitFor } from '#testing/scratch.ts';
import { type RunningEtcd, startEtcd } from '#testing/etcd.ts';
import { type FaultyProxy, startFaultyProxy } from '#testing/faulty-proxy.ts';
import { systemClock } from '#platform/time/clock.ts';
import type { Operation, Store } from '#platform/ports.ts';
import { systemRandom } from '#platform/random.ts';
import { seededRandom } from '#platform/testing/seeded-random.ts';
import { PhotonError } from '#model/core/errors.ts';
import { commit } from '#store/commit.ts';
import { openEtcd } from './client.ts';
import { EtcdConnection } from './connection.ts';
import { type Mirror, openMirror } from '#store/mirror.ts';
import { TestLog } from '#store/testing/helpers.ts';

const code = (expected: string) => (error: unknown) => error instanceof PhotonError && error.code === expected;
const mirrorOf = (store: Store, prefixes: string[]) =>
  openMirror(store, prefixes, { clock: systemClock, random: systemRandom, log: new TestLog() });

/** An etcd, a proxy in front of it, and a store on each. */
async function setUp(args: string[] = []) {
  const etcd = await startEtcd({ args });
  const proxy = await startFaultyProxy(etcd.endpoints[0] ?? '');
  const direct = openEtcd({ endpoints: etcd.endpoints });
  const store = openEtcd({ endpoints: [proxy.endpoint] });
  const close = async (): Promise<void> => {
    await Promise.all([direct.close(), store.close()]);
    await proxy.close();
    await etcd.stop();
  };
  return { etcd, proxy, direct, store, close };
}

/** Writes `count` numbered changes in order, five per transaction, to a few hundred keys. Returns the last revision. */
async function writeChanges(
  store: Store,
  count: number,
  onWritten: (written: number, revision: number) => Promise<void>,
): Promise<number> {
  const random = seededRandom(7);
  let revision = 0;
  for (let at = 0; at < count;) {
    const operations = new Map<string, Operation>();
    while (operations.size < 5) {
      const key = `changes/${Math.floor(random.next() * 400)}`;
      if (!operations.has(key)) operations.set(key, { type: 'put', key, value: String(at + operations.size) });
    }
    ({ revision } = await store.transact([], [...operations.values()]));
    at += operations.size;
    await onWritten(at, revision);
  }
  return revision;
}

function numbersOf(heard: readonly ChangeSet[]): number[] {
  return heard.flatMap(({ changes }) => changes.map(({ after }) => Number(after?.value)));
}

// They run in parallel, as they mostly wait.
describe('etcd through faults', { concurrency: 4 }, () => {
  describe('a mirror of etcd through faults', () => {
    test('20,000 changes arrive once and in order, despite disconnects, delays, refusals, restarts and compactions', async () => {
      const { etcd, proxy, direct, store, close } = await setUp();
      try {
        const mirror = mirrorOf(store, ['changes/']);
        await mirror.ready;
        const heard: ChangeSet[] = [];
        mirror.onChange((change) => heard.push(change));
        const faults: Record<number, () => Promise<unknown> | void> = {
          1_000: () => proxy.cut(),
          2_000: () => {
            proxy.delayMs = 30;
          },
          3_000: () => {
            proxy.delayMs = 0;
            proxy.refuse(true);
          },
          // More than a thousand revisions behind: the server sends them in batches, and disconnects in between.
          11_000: () => {
            proxy.delayMs = 20;
            proxy.refuse(false);
          },
          11_500: () => proxy.cut(),
          12_000: () => proxy.cut(),
          13_000: () => {
            proxy.delayMs = 0;
          },
          14_000: () => etcd.restart(),
          15_000: () => waitFor('the mirror live', () => heard.length > 0 && mirror.state() === 'live'),
          16_000: () => direct.compact(mirror.revision),
          17_000: () => proxy.cut(),
          18_000: () => proxy.halfOpen(true),
          19_000: () => proxy.halfOpen(false),
        };
        const revision = await writeChanges(direct, 20_000, async (written) => void (await faults[written]?.()));
        await waitFor('the last change', () => mirror.revision >= revision);
        assert.deepEqual(
          numbersOf(heard),
          Array.from({ length: 20_000 }, (_, at) => at),
        );
        // Whole transactions only.
        assert.ok(heard.every(({ changes }) => changes.length % 5 === 0));
        assert.ok(heard.every(({ relisted }) => !relisted));
        const { kvs } = await direct.list('changes/');
        assert.deepEqual([...mirror.entries('changes/')], kvs);
        mirror.close();
      } finally {
        await close();
      }
    });

    test('behind a compaction it lists again and finds deletions; it reports an emptied etcd', async () => {
      const { etcd, proxy, direct, store, close } = await setUp();
      try {
        await direct.transact(
          [],
          [1, 2, 3].map((at) => ({ type: 'put', key: `k/${at}`, value: 'old' })),
        );
        const mirror = mirrorOf(store, ['k/']);
        await mirror.ready;
        await waitFor('the mirror live', () => mirror.state() === 'live');
        const heard: ChangeSet[] = [];
        mirror.onChange((change) => change.changes.length > 0 && heard.push(change));
        proxy.refuse(true);
        await waitFor('the mirror stale', () => mirror.state() === 'stale');
        await direct.transact([], [{ type: 'delete', key: 'k/1' }]);
        const { revision } = await direct.transact([], [{ type: 'put', key: 'k/2', value: 'new' }]);
        await direct.transact([], [{ type: 'put', key: 'z', value: 'z' }]);
        await direct.compact(revision + 1);
        proxy.refuse(false);
        await waitFor('the new list', () => heard.length === 1);
        assert.deepEqual(
          heard[0]?.changes.map(({ key, before, after }) => [key, before?.value, after?.value]).toSorted(),
          [
            ['k/1', 'old', undefined],
            ['k/2', 'old', 'new'],
          ],
        );
        assert.equal(heard[0]?.relisted, true);
        await etcd.kill();
        await rm(join(etcd.dataDir, 'data'), { recursive: true });
        await etcd.restart();
        await waitFor('the empty store', () => heard.length === 2);
        assert.deepEqual([...mirror.entries('k/')], []);
        assert.ok(mirror.revision < revision);
        const again = await direct.transact([], [{ type: 'put', key: 'k/9', value: 'again' }]);
        await waitFor('the first change after it', () => mirror.get('k/9')?.modRevision === again.revision);
        mirror.close();
      } finally {
        await close();
      }
    });
  });

  describe('a running etcd that does not respond', { concurrency: true }, () => {
    /** The mirror must notice the silence, and be live again after it. */
    async function noticed(
      mirror: Mirror,
      direct: Store,
      stop: () => void,
      heal: () => Promise<void> | void,
    ): Promise<void> {
      await mirror.ready;
      await waitFor('the mirror live', () => mirror.state() === 'live');
      stop();
      await waitFor('the mirror stale', () => mirror.state() === 'stale');
      assert.ok(systemClock.monotonic() - mirror.lastContactAt() > 4_000, 'the silence does not count as contact');
      await heal();
      await waitFor('the mirror live again', () => mirror.state() === 'live');
      const { revision } = await direct.transact([], [{ type: 'put', key: 'k/1', value: 'after' }]);
      await waitFor('the change', () => mirror.get('k/1')?.modRevision === revision);
      mirror.close();
    }

    test('notices a stopped process', async () => {
      const { etcd, direct, store, close } = await setUp();
      try {
        const mirror = mirrorOf(store, ['k/']);
        const failures: unknown[] = [];
        const stop = (): void => {
          etcd.pause();
          store.get('k/1').catch((error: unknown) => failures.push(error));
          store.transact([], [{ type: 'put', key: 'k/2', value: 'x' }]).catch((error: unknown) => failures.push(error));
          store.leaseKeepAlive('7').catch((error: unknown) => failures.push(error));
        };
        await noticed(mirror, direct, stop, async () => {
          await waitFor('the failures', () => failures.length === 3);
          etcd.resume();
        });
        assert.deepEqual(
          failures.map((error) => error instanceof PhotonError && /^store_(timeout|unreachable)$/.test(error.code)),
          [true, true, true],
        );
      } finally {
        await close();
      }
    });

    test('notices a half-open connection', async () => {
      const { proxy, direct, store, close } = await setUp();
      try {
        await noticed(
          mirrorOf(store, ['k/']),
          direct,
          () => proxy.halfOpen(true),
          () => proxy.halfOpen(false),
        );
      } finally {
        await close();
      }
    });

    test('reports an unreachable endpoint by name, after the deadline of a call', async () => {
      const etcd = await startEtcd();
      await etcd.kill();
      const store = openEtcd({ endpoints: etcd.endpoints });
      await assert.rejects(store.get(''), (error) => {
        assert.ok(error instanceof PhotonError && error.code === 'store_unreachable');
        assert.ok(error.explain().includes(etcd.endpoints[0] ?? '?'), error.explain());
        return true;
      });
      await assert.rejects(store.transact([], []), code('store_unreachable'));
      await store.close();
      await etcd.stop();
    });
  });

  describe('one etcd, many keys', { concurrency: 1 }, () => {
    let etcd: RunningEtcd;
    let proxy: FaultyProxy;
    let direct: Store;
    let store: Store;
    let close: () => Promise<void>;
    before(async () => {
      ({ etcd, proxy, direct, store, close } = await setUp());
    });
    after(() => close());

    test('50,000 keys are written in batches, listed at one revision, mirrored', async () => {
      const value = 'x'.repeat(400);
      const groups = Array.from({ length: 50_000 }, (_, at) => ({ writes: [{ key: `many/${at}`, value, expect: 0 }] }));
      const outcomes = await commit(direct, groups);
      assert.ok(outcomes.every((outcome) => outcome.status === 'done'));
      const list = await direct.list('many/');
      assert.equal(new Set(list.kvs.map((kv) => kv.key)).size, 50_000);
      assert.equal((await direct.list('many/', { keysOnly: true, revision: list.revision })).kvs.length, 50_000);
      const mirror = mirrorOf(store, ['many/']);
      await mirror.ready;
      assert.equal([...mirror.entries('many/')].length, 50_000);
      mirror.close();
    });

    test('a list starts again if its revision is compacted', async (context) => {
      const call = Reflect.get(EtcdConnection.prototype, 'call');
      let pages = 0;
      let revision = 0;
      context.mock.method(
        EtcdConnection.prototype,
        'call',
        async function (this: EtcdConnection, ...args: Parameters<typeof call>) {
          if (args[0].where === 'many/' && ++pages === 2) {
            ({ revision } = await direct.transact([], [{ type: 'put', key: 'compacted', value: 'x' }]));
            await direct.compact(revision);
          }
          return call.apply(this, args);
        },
      );
      const list = await store.list('many/');
      assert.equal(list.kvs.length, 50_000);
      assert.equal(list.revision, revision);
    });

    test('a transaction with a lost response fails, and commit finds out that it succeeded', async () => {
      /** Sends the request on an open connection, then holds back and loses the response. */
      const losing = async <T>(key: string, send: () => Promise<T>): Promise<{ result: Promise<T> }> => {
        await store.get(key);
        proxy.holdAnswers(true);
        const result = send();
        result.catch(() => {});
        await waitFor('the write', async () => (await direct.get(key)).kv !== undefined);
        proxy.cut();
        proxy.holdAnswers(false);
        return { result };
      };
      const alone = await losing('lost/alone', () =>
        store.transact([], [{ type: 'put', key: 'lost/alone', value: '1' }]),
      );
      await assert.rejects(alone.result, code('store_unreachable'));
      const writes = ['a', 'b'].map((key) => ({ key: `lost/${key}`, value: '1', expect: 0 }));
      const batched = await losing('lost/a', () => commit(store, [{ writes }]));
      const made = (await direct.get('lost/a')).kv;
      assert.deepEqual(await batched.result, [{ status: 'done', revision: made?.modRevision }]);
      assert.equal((await direct.get('lost/a')).kv?.version, 1);
    });

    test('unreachable endpoints are replaced by others', async () => {
      proxy.refuse(true);
      const both = openEtcd({ endpoints: [proxy.endpoint, ...etcd.endpoints] });
      assert.ok((await both.list('lost/')).kvs.length > 0);
      assert.equal((await both.transact([], [{ type: 'put', key: 'x', value: 'x' }])).succeeded, true);
      const { revision } = await both.get('x');
      let heard = 0;
      const watch = both.watch('x', revision + 1, {
        onEvents: (_, upTo) => (heard = upTo),
        onEnd: (end) => assert.fail(end.message),
      });
      await waitFor('the watch', () => heard === revision);
      watch.cancel();
      await both.close();
      proxy.refuse(false);
    });
  });

  test('an etcd without space refuses writes with advice, and still reads and deletes', async () => {
    const etcd = await startEtcd({ args: ['--quota-backend-bytes=4194304'] });
    const store = openEtcd({ endpoints: etcd.endpoints });
    try {
      const fill = async (): Promise<void> => {
        for (let at = 0; at < 40; at++)
          await store.transact([], [{ type: 'put', key: `fill/${at}`, value: 'x'.repeat(500_000) }]);
      };
      await assert.rejects(fill(), (error) => {
        assert.ok(error instanceof PhotonError && error.code === 'store_full', String(error));
        assert.match(error.explain(), /store compact.*store defrag/);
        return true;
      });
      await assert.rejects(store.leaseGrant(10), code('store_full'));
      assert.ok((await store.list('fill/', { keysOnly: true })).kvs.length > 0);
      assert.equal((await store.transact([], [{ type: 'delete', key: 'fill/0' }])).succeeded, true);
    } finally {
      await store.close();
      await etcd.stop();
    }
  });
});
