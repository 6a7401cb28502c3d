// Compares reads of the history at old revisions with a model that keeps all of them.
import assert from 'node:assert/strict';
import { after, before, test } from 'node:test';
import fc from '#model/testing/fast-check.ts';
import { roundsOf } from '#model/testing/rounds.ts';
import { createScratch, type Scratch } from '#testing/scratch.ts';
import { encoded } from '#chainfire/wire/protobuf.ts';
import { KeyValue, RangeRequest } from '#chainfire/wire/etcd.ts';
import { type Data, openDatabase } from './database.ts';
import { History, type Trees } from './history.ts';
import { Keyspace } from './keyspace.ts';
import { everything, type KeyRange } from './range.ts';
import { readPlace } from './records.ts';

let scratch: Scratch;
let data: Data;

before(async () => {
  scratch = await createScratch('chainfire-history');
  data = await openDatabase(scratch.dir);
});
after(async () => {
  await data.close();
  await scratch.close();
});

const bytes = (text: string): Buffer => Buffer.from(text);

async function empty(): Promise<History> {
  for (const tree of [data.history, data.live, data.gone]) await tree.clearAsync();
  return new History(data, 1);
}

/** Each change creates a revision: it puts the key, or deletes it if it exists. */
function change(history: History, key: string, isPut: boolean): void {
  const place = { revision: history.revision + 1, sub: 0 };
  const head = history.head(bytes(key));
  if (isPut) history.put(place, bytes(key), bytes(String(place.revision)), 0n);
  else if (head) history.delete(place, { key: bytes(key), ...head });
  history.revision = place.revision;
}

/** The keys and values at a revision, read `limit` keys at a time. */
function read(history: History, revision: number, limit: number): Record<string, string> {
  const found: Record<string, string> = {};
  for (let rest: KeyRange | undefined = everything; rest;) {
    const page = history.page(rest, { revision: revision + 1, sub: 0 }, limit);
    for (const { key, value } of page.found)
      found[key.toString()] = KeyValue.decode(history.kv(readPlace(value))).value.toString();
    rest = page.rest;
  }
  return found;
}

test('reads at a revision return the same with any page size, even after compaction', async () => {
  const changes = fc.array(
    fc.record({
      key: fc.constantFrom('a', 'b', 'c', 'd', 'e'),
      isPut: fc.integer({ min: 0, max: 4 }).map((number) => number > 0),
    }),
    {
      minLength: 1,
      maxLength: 120,
    },
  );
  const property = fc.property(changes, fc.nat(120), fc.integer({ min: 1, max: 6 }), async (all, back, limit) => {
    const history = await empty();
    const states: Record<string, string>[] = [{}, {}];
    data.root.transactionSync(() => {
      for (const { key, isPut } of all) {
        change(history, key, isPut);
        const { [key]: _, ...others } = states.at(-1) ?? {};
        states.push(isPut ? { ...others, [key]: String(history.revision) } : others);
      }
    });
    const oldest = Math.max(1, history.revision - back);
    if (back % 2 === 0) data.root.transactionSync(() => history.compactSome(oldest, { revision: 0, sub: 0 }, 10_000));
    for (let revision = oldest; revision <= history.revision; revision++)
      assert.deepEqual(read(history, revision, limit), states[revision]);
  });
  await fc.assert(property, { numRuns: roundsOf(200) });
});

test('everything that an interrupted change has written is removed', async () => {
  const key = fc.constantFrom('a', 'b', 'c', 'd', 'e');
  const changes = fc.array(fc.record({ key, isPut: fc.boolean() }), { minLength: 1, maxLength: 40 });
  const stored = () => [data.history, data.live, data.gone].map((tree) => [...tree.getRange({})]);
  const property = fc.property(changes, changes, fc.integer({ min: 1, max: 6 }), async (all, interrupted, limit) => {
    const history = await empty();
    data.root.transactionSync(() => {
      for (const step of all) change(history, step.key, step.isPut);
      if (limit % 2 === 0) history.compactSome(history.revision, { revision: 0, sub: 0 }, 10_000);
    });
    const before = stored();
    data.root.transactionSync(() => {
      for (const [sub, step] of interrupted.entries()) {
        const place = { revision: history.revision + 1, sub };
        const head = history.head(bytes(step.key));
        if (step.isPut) history.put(place, bytes(step.key), bytes('new'), 0n);
        else if (head) history.delete(place, { key: bytes(step.key), ...head });
      }
    });
    const again = new History(data, history.revision);
    while (data.root.transactionSync(() => again.undoSome(limit, () => undefined)));
    assert.deepEqual(stored(), before);
  });
  await fc.assert(property, { numRuns: roundsOf(200) });
});

test('a read at an old revision reads few of the later versions', async () => {
  const history = await empty();
  data.root.transactionSync(() => {
    for (let at = 0; at < 20_000; at++) change(history, 'key', at % 100 !== 50);
  });
  let reads = 0;
  const counted = new Proxy(data.history, {
    get: (tree, name) => {
      const member: unknown = Reflect.get(tree, name);
      if (typeof member !== 'function') return member;
      return (...args: unknown[]): unknown => {
        reads++;
        return Reflect.apply(member, tree, args);
      };
    },
  });
  const trees: Trees = { history: counted, live: data.live, gone: data.gone, shares: data.shares };
  const leases = { has: () => false, keysOf: () => [], moveKey: () => undefined };
  const keyspace = new Keyspace(new History(trees, history.revision), leases, -1);
  for (const revision of [2, 3, 4097, 10_000, 19_999]) {
    reads = 0;
    keyspace.range(RangeRequest.decode(encoded(RangeRequest, { key: bytes('key'), revision })));
    assert.ok(reads > 0 && reads < 200, `${reads} reads at revision ${revision}`);
  }
});
