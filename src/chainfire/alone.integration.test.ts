// Guarantees of this store for which etcd has no equivalent to compare with, or a weaker one.
import assert from 'node:assert/strict';
import { once } from 'node:events';
import { after, before, test } from 'node:test';
import { maxKeyBytes } from './data/records.ts';
import { Client } from './testing/client.ts';
import { type RunningServer, startChainfire } from './testing/subjects.ts';
import type { Draft } from './wire/protobuf.ts';
import * as wire from './wire/etcd.ts';

let server: RunningServer;
let client: Client;

before(async () => {
  server = await startChainfire();
  client = new Client(server.url);
});
after(async () => {
  client.close();
  await server.stop();
});

const put = (key: Buffer | string, value: Buffer | string = ''): Promise<wire.PutResponse> =>
  client.call('KV/Put', wire.PutRequest, wire.PutResponse, { key: Buffer.from(key), value: Buffer.from(value) });
const read = (request: Draft<wire.RangeRequest>): Promise<wire.RangeResponse> =>
  client.call('KV/Range', wire.RangeRequest, wire.RangeResponse, request);
const remove = (key: string, end = ''): Promise<wire.DeleteRangeResponse> =>
  client.call('KV/DeleteRange', wire.DeleteRangeRequest, wire.DeleteRangeResponse, {
    key: Buffer.from(key),
    range_end: Buffer.from(end),
  });
const watch = (from: Client = client) => from.open('Watch/Watch', wire.WatchRequest, wire.WatchResponse);
async function many<T>(count: number, make: (at: number) => Promise<T>): Promise<T[]> {
  return Promise.all(Array.from({ length: count }, (_, at) => make(at)));
}

test('a key that is too long is refused with the limit, and the other writes of its transaction are done', async () => {
  const long = (more: number): Buffer => Buffer.alloc(maxKeyBytes + more, 'x');
  const { ID } = await client.call('Lease/LeaseGrant', wire.LeaseGrantRequest, wire.LeaseGrantResponse, { TTL: 60 });
  await client.call('KV/Put', wire.PutRequest, wire.PutResponse, { key: long(0), lease: ID });
  const outcomes = await Promise.allSettled([put('before'), put(long(1)), put('after')]);
  assert.deepEqual(
    outcomes.map(({ status }) => status),
    ['fulfilled', 'rejected', 'fulfilled'],
  );
  await assert.rejects(put(long(1)), /key is too long.* up to 1970 bytes/);
  assert.equal((await read({ key: long(0) })).kvs.length, 1);
  assert.equal((await read({ key: long(1) })).kvs.length, 0);
  assert.equal((await read({ key: long(0), range_end: long(9000) })).kvs.length, 1);
  assert.equal((await read({ key: long(1), range_end: long(9000) })).kvs.length, 0);
  const compare = [{ key: long(1), target: wire.compareTargets.version, version: 0 }];
  assert.ok((await client.call('KV/Txn', wire.TxnRequest, wire.TxnResponse, { compare })).succeeded);
  // Its expiry would add a revision during a later test that counts them.
  await client.call('Lease/LeaseRevoke', wire.LeaseRevokeRequest, wire.Done, { ID });
});

test('reads and watches continue while the data file is rewritten', async () => {
  const first = (await put('defrag/0')).header?.revision ?? 0;
  for (let at = 0; at < 20; at++) await many(200, (index) => put(`defrag/${index}`, 'value'));
  const over = new AbortController();
  const reading = (async () => {
    while (!over.signal.aborted) assert.equal((await read({ key: Buffer.from('defrag/7') })).kvs.length, 1);
  })();
  for (let at = 0; at < 5; at++) {
    const behind = watch();
    behind.send({
      create_request: { key: Buffer.from('defrag/'), range_end: Buffer.from('defrag0'), start_revision: first },
    });
    await client.call('Maintenance/Defragment', wire.Nothing, wire.Done, {});
    for (let seen = 0; seen < 4001;) seen += (await behind.next()).events.length;
    behind.end();
  }
  over.abort();
  await reading;
});

test('the first write after the data file was rewritten may be a large one', async () => {
  const success = (from: number) =>
    Array.from({ length: 100 }, (_, at) => ({
      request_put: { key: Buffer.from(`large/${from}/${at}`), value: Buffer.alloc(200, 'x') },
    }));
  await many(300, (from) => client.call('KV/Txn', wire.TxnRequest, wire.TxnResponse, { success: success(from) }));
  await client.call('Maintenance/Defragment', wire.Nothing, wire.Done, {});
  assert.equal((await remove('large/', 'large0')).deleted, 30_000);
});

test('a watch from the compacted revision gets the deletions of that revision, even after a second compaction', async () => {
  const compact = (revision: number) =>
    client.call('KV/Compact', wire.CompactionRequest, wire.Done, { revision, physical: true });
  await put('compacted', '1');
  const deleted = (await remove('compacted')).header?.revision ?? 0;
  await compact(deleted);
  const stream = watch();
  stream.send({ create_request: { key: Buffer.from('compacted'), start_revision: deleted } });
  assert.ok((await stream.next()).created);
  assert.deepEqual(
    (await stream.next()).events.map((event) => wire.Event.decode(event).type),
    [wire.eventTypes.delete],
  );
  stream.end();
  const { revision = 0 } = (await put('compacted', '2')).header ?? {};
  await compact(revision);
  assert.equal((await read({ key: Buffer.from('compacted') })).kvs.length, 1);
});

test('a response may be longer than the limit for a client, and a client may request many at once', async () => {
  await put('long', Buffer.alloc(1_000_000, 'x'));
  const own = new Client(server.url);
  const copies = (count: number): Draft<wire.RequestOp>[] =>
    Array.from({ length: count }, () => ({ request_range: { key: Buffer.from('long') } }));
  const ask = (success: Draft<wire.RequestOp>[]) => own.call('KV/Txn', wire.TxnRequest, wire.TxnResponse, { success });
  try {
    const whole = await ask([1, 2, 3].map(() => ({ request_txn: { success: copies(100) } })));
    const lengths = whole.responses.map(
      (response) => response.response_txn?.responses.map((inner) => inner.response_range?.kvs[0]?.length ?? 0) ?? [],
    );
    assert.deepEqual([lengths.flat().length, lengths.flat().every((length) => length > 1_000_000)], [300, true]);
    const parts = await many(120, () => ask(copies(3)));
    assert.ok(parts.every(({ responses }) => responses.length === 3));
  } finally {
    own.close();
  }
});

test('during a long list other requests are answered, and the list shows one revision despite writes, deletions and compaction', async () => {
  const all = { key: Buffer.from('list/'), range_end: Buffer.from('list0') };
  const write = (value: string, keys: (at: number) => string) =>
    many(100, (from) => {
      const success = Array.from({ length: 100 }, (_, at) => ({
        request_put: { key: Buffer.from(keys(100 * from + at)), value: Buffer.from(value.padEnd(600, '.')) },
      }));
      return own.call('KV/Txn', wire.TxnRequest, wire.TxnResponse, { success });
    });
  const own = new Client(server.url);
  try {
    await write('previous', (at) => `list/${at}`);
    const began: string[] = [];
    const begin = (name: string, request: Draft<wire.RangeRequest>) => {
      const call = own.open('KV/Range', wire.RangeRequest, wire.RangeResponse);
      call.stream.once('response', () => began.push(name));
      call.send(request);
      call.end();
      return call;
    };
    const long = begin('long', all);
    const answer = long.next();
    await begin('short', { key: Buffer.from('list/1') }).next();
    long.stream.pause();
    await write('new', (at) => `list/${2 * at}`);
    await remove('list/5', 'list/7');
    const { header } = await put('list/last');
    await own.call('KV/Compact', wire.CompactionRequest, wire.Done, { revision: header?.revision ?? 0 });
    long.stream.resume();
    const { kvs, count } = await answer;
    const values = kvs.map((kv) => wire.KeyValue.decode(kv).value.toString('latin1', 0, 8));
    assert.deepEqual([count, values.length, new Set(values)], [10_000, 10_000, new Set(['previous'])]);
    assert.equal(began[0], 'short');
  } finally {
    own.close();
  }
  await remove('list/', 'list0');
});

const manyKeys = 20_000;
const removals: Record<string, (lease: bigint) => Promise<Buffer[]>> = {
  'a range': async () => {
    const all = { key: Buffer.from('many/'), range_end: Buffer.from('many0'), prev_kv: true };
    const { deleted, prev_kvs: before } = await client.call(
      'KV/DeleteRange',
      wire.DeleteRangeRequest,
      wire.DeleteRangeResponse,
      all,
    );
    assert.equal(deleted, manyKeys);
    return before;
  },
  'a range in a transaction': async () => {
    const all = { key: Buffer.from('many/'), range_end: Buffer.from('many0'), prev_kv: true };
    const success = [{ request_txn: { success: [{ request_delete_range: all }] } }, { request_range: all }];
    const { responses } = await client.call('KV/Txn', wire.TxnRequest, wire.TxnResponse, { success });
    assert.equal(responses[1]?.response_range?.count, 0);
    return responses[0]?.response_txn?.responses[0]?.response_delete_range?.prev_kvs ?? [];
  },
  'a lease': async (ID) => {
    await client.call('Lease/LeaseRevoke', wire.LeaseRevokeRequest, wire.Done, { ID });
    return [];
  },
};

for (const [name, removeAll] of Object.entries(removals)) {
  test(`while ${name} with many keys is deleted, other requests are answered, and see all keys or none`, async () => {
    const { ID } = await client.call('Lease/LeaseGrant', wire.LeaseGrantRequest, wire.LeaseGrantResponse, { TTL: 600 });
    await many(manyKeys / 100, (from) => {
      const success = Array.from({ length: 100 }, (_, at) => ({
        request_put: { key: Buffer.from(`many/${100 * from + at}`), value: Buffer.alloc(100, 'x'), lease: ID },
      }));
      return client.call('KV/Txn', wire.TxnRequest, wire.TxnResponse, { success });
    });
    const { revision = 0 } = (await put('before')).header ?? {};
    const all = { key: Buffer.from('many/'), range_end: Buffer.from('many0') };
    const stream = watch();
    for (const fragment of [false, true]) {
      stream.send({ create_request: { ...all, fragment, prev_kv: true } });
      assert.ok((await stream.next()).created);
    }
    const over = new AbortController();
    const removing = removeAll(ID).finally(() => over.abort());
    const later = put('later');
    const seen: string[] = [];
    while (!over.signal.aborted) {
      const { header, count } = await read({ key: Buffer.from('many/1') });
      seen.push(`${count} at ${(header?.revision ?? 0) - revision}`);
      if (seen.length === 2) assert.equal((await read({ ...all, revision, count_only: true })).count, manyKeys);
    }
    const before = await removing;
    if (before.length > 0)
      assert.equal(new Set(before.map((kv) => wire.KeyValue.decode(kv).key.toString())).size, manyKeys);
    assert.ok(
      seen.filter((state) => state === '1 at 0').length > 1,
      `no other request was answered in the meantime: ${seen.join(', ')}`,
    );
    assert.deepEqual(
      seen.filter((state) => !['1 at 0', '0 at 1', '0 at 2'].includes(state)),
      [],
    );
    assert.equal((await later).header?.revision, revision + 2);
    const events = new Map<number, Buffer[][]>();
    while ([0, 1].some((id) => (events.get(id) ?? []).flat().length < manyKeys)) {
      const answer = await stream.next();
      events.set(answer.watch_id, [...(events.get(answer.watch_id) ?? []), answer.events]);
      const isLast = (events.get(answer.watch_id) ?? []).flat().length === manyKeys;
      assert.equal(answer.fragment, !isLast);
    }
    assert.equal(events.get(0)?.length, 1);
    assert.ok((events.get(1)?.length ?? 0) > 1);
    for (const bytes of events.get(0)?.[0] ?? []) {
      const event = wire.Event.decode(bytes);
      assert.deepEqual(
        [event.type, wire.KeyValue.decode(event.kv).mod_revision],
        [wire.eventTypes.delete, revision + 1],
      );
      assert.equal(wire.KeyValue.decode(event.prev_kv).value.length, 100);
    }
    stream.end();
  });
}

test('long ranges in a transaction show the state between its changes', async () => {
  await many(100, (from) => {
    const success = Array.from({ length: 100 }, (_, at) => ({
      request_put: { key: Buffer.from(`between/${100 * from + at}`), value: Buffer.alloc(600, 'x') },
    }));
    return client.call('KV/Txn', wire.TxnRequest, wire.TxnResponse, { success });
  });
  const all = { key: Buffer.from('between/'), range_end: Buffer.from('between0') };
  const part = { key: Buffer.from('between/3'), range_end: Buffer.from('between/5') };
  const success = [
    { request_range: all },
    { request_delete_range: part },
    { request_range: all },
    { request_put: { key: Buffer.from('x') } },
  ];
  const answer = await client.call('KV/Txn', wire.TxnRequest, wire.TxnResponse, { success });
  const [before, deleted, after] = answer.responses;
  const count = deleted?.response_delete_range?.deleted ?? 0;
  assert.deepEqual(
    [before, after].map((response) => [response?.response_range?.count, response?.response_range?.kvs.length]),
    [
      [10_000, 10_000],
      [10_000 - count, 10_000 - count],
    ],
  );
  assert.equal(count, 2222);
  await remove('between/', 'between0');
});

test('requests that wait for the client to read a long response are answered when it cancels that response', async () => {
  const asking = new Client(server.url);
  const ask = (request: Draft<wire.RangeRequest>) => {
    const call = asking.open('KV/Range', wire.RangeRequest, wire.RangeResponse);
    call.send(request);
    call.end();
    return call;
  };
  const answeredAfter = async (
    unread: Draft<wire.RangeRequest>[],
    request: Draft<wire.RangeRequest>,
  ): Promise<number> => {
    const streams = unread.map((query) => ask(query).stream.pause());
    await Promise.all(streams.map((stream) => once(stream, 'response')));
    const next = ask(request);
    await once(next.stream, 'finish');
    // The server answers the ping after it has read the request.
    await new Promise((resolve) => next.stream.session?.ping(resolve));
    for (const stream of streams) stream.close(8);
    return (await next.next()).kvs.length;
  };
  for (let at = 0; at < 10; at++) await put(`given-up/${at}`, 'x'.repeat(1_000_000));
  const single = { key: Buffer.from('given-up/1') };
  const all = { key: Buffer.from('given-up/'), range_end: Buffer.from('given-up0') };
  assert.equal(await answeredAfter([all, all, all, all], all), 10, 'four long responses at a time');
  // With the last of these, the unread bytes exceed the limit.
  assert.equal(
    await answeredAfter(
      Array.from({ length: 68 }, () => single),
      single,
    ),
    1,
  );
  asking.close();
  await remove('given-up/', 'given-up0');
});

test('if a client cancels its waiting requests, the store reads its connection again', async () => {
  const asking = new Client(server.url);
  const value = 'x'.repeat(1_000_000);
  await put('cancelled', value);
  const ask = () => {
    const call = asking.open('KV/Range', wire.RangeRequest, wire.RangeResponse);
    call.send({ key: Buffer.from('cancelled') });
    call.end();
    return call.stream.pause();
  };
  const unread = Array.from({ length: 68 }, ask);
  await Promise.all(unread.map((stream) => once(stream, 'response')));
  const waiting = ask();
  const { session } = waiting;
  await once(waiting, 'finish');
  for (const streams of [[waiting], unread]) {
    await new Promise((resolve) => session?.ping(resolve));
    for (const stream of streams) stream.close(8);
    await Promise.all(streams.map((stream) => once(stream.resume(), 'close')));
  }
  // More than the window of the connection.
  for (let at = 0; at < 20; at++)
    await asking.call('KV/Put', wire.PutRequest, wire.PutResponse, {
      key: Buffer.from('cancelled'),
      value: Buffer.from(value),
    });
  asking.close();
  await remove('cancelled', 'cancelled0');
});

test('requests on a stream that were answered no longer count toward the memory limit', async () => {
  const talking = watch();
  const large = { create_request: { key: Buffer.alloc(1_000_000, 'x') } };
  for (let at = 0; at < 280; at++) {
    talking.send(large);
    await talking.next();
  }
  await put('still/here');
  talking.end();
});

test('a client with thousands of watches that are behind gets all events, and does not block others', async () => {
  const first = (await put('old/0')).header?.revision ?? 0;
  for (let at = 0; at < 20; at++) await many(500, (index) => put(`old/${index}`));
  const greedy = new Client(server.url);
  try {
    const behind = watch(greedy);
    const watches = 2000;
    for (let at = 0; at < watches; at++) {
      behind.send({ create_request: { key: Buffer.from(`old/${at % 500}`), start_revision: first + (at % 7) } });
    }
    let events = 0;
    const over = new AbortController();
    const stream = (async () => {
      while (events < watches * 19) events += (await behind.next()).events.length;
      over.abort();
    })();
    let reads = 0;
    while (!over.signal.aborted) {
      await read({ key: Buffer.from('old/0') });
      reads++;
    }
    await stream;
    assert.ok(reads > 50, `only ${reads} reads were answered in the meantime`);
  } finally {
    greedy.close();
  }
});

test('thousands of watches that are opened and canceled, each on its own stream, do not close the connection', async () => {
  const busy = new Client(server.url);
  try {
    const kept = watch(busy);
    kept.send({ create_request: { key: Buffer.from('kept') } });
    assert.ok((await kept.next()).created);
    for (let round = 0; round < 21; round++) {
      await many(500, async (at) => {
        const short = watch(busy);
        short.send({ create_request: { key: Buffer.from(`short/${at}`) } });
        assert.ok((await short.next()).created);
        short.stream.close(8);
      });
    }
    await put('kept');
    assert.equal((await kept.next()).events.length, 1);
  } finally {
    busy.close();
  }
});
