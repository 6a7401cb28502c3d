// A small request cannot keep the server busy for long: meanwhile, no other client gets an answer.
import assert from 'node:assert/strict';
import { after, before, test } from 'node:test';
import { permitLease } from '#chainfire/auth/permissions.ts';
import { checkTransaction } from './checks.ts';
import { keyRange } from './range.ts';
import { Client } from '#chainfire/testing/client.ts';
import { type RunningServer, startChainfire } from '#chainfire/testing/subjects.ts';
import { encoded } from '#chainfire/wire/protobuf.ts';
import * as wire from '#chainfire/wire/etcd.ts';

const bytes = (text: string): Buffer => Buffer.from(text);

let server: RunningServer;
let client: Client;

const transact = (request: object): Promise<wire.TxnResponse> =>
  client.call('KV/Txn', wire.TxnRequest, wire.TxnResponse, request);

before(async () => {
  server = await startChainfire();
  client = new Client(server.url);
  const put = (at: number): object => ({ request_put: { key: bytes(`a/${at}`) } });
  for (let first = 0; first < 6144; first += 128)
    await transact({ success: Array.from({ length: 128 }, (_, at) => put(first + at)) });
});

after(async () => {
  client.close();
  await server.stop();
});

test('a transaction with thousands of nested operations is refused', () => {
  const operations = Array.from({ length: 8 }, () => ({ request_delete_range: { key: bytes('a') } }));
  const nested = (success: object[]): object[] =>
    Array.from({ length: 8 }, () => ({ request_txn: { success, failure: success } }));
  const check = (success: object[]): void =>
    checkTransaction(wire.TxnRequest.decode(encoded(wire.TxnRequest, { success })));
  check(nested(operations));
  assert.throws(() => check(nested(nested(operations))), /too many operations/);
});

test('the comparisons of a transaction read a limited number of keys', async () => {
  const compare = { key: bytes('a/'), range_end: bytes('a0'), result: wire.compareResults.greater, version: 0 };
  assert.ok((await transact({ compare: [compare] })).succeeded);
  await assert.rejects(transact({ compare: [compare, compare] }), /too many keys in the comparisons/);
});

test('while a client sends thousands of requests at once, others are answered', async () => {
  const read = (from: Client, request: object) => from.call('KV/Range', wire.RangeRequest, wire.RangeResponse, request);
  const other = new Client(server.url, { localAddress: '127.0.0.2' });
  await read(other, { key: bytes('a') });
  let answered = 0;
  const counts = Array.from({ length: 2000 }, async () => {
    await read(client, { key: bytes('a/'), range_end: bytes('a0'), count_only: true });
    answered++;
  });
  await Promise.race(counts);
  await read(other, { key: bytes('a') });
  assert.ok(answered < 500, `${answered} answered before`);
  await Promise.all(counts);
  other.close();
});

test('permission for a lease is checked without reading all of its keys', () => {
  const keys = ['a', ...Array.from({ length: 1000 }, (_, at) => `b/${at}`), 'c']
    .map(bytes)
    .sort((a, b) => a.compare(b));
  let read = 0;
  const keysOf = function* (_: bigint, from = bytes('')): Generator<Buffer> {
    for (const key of keys) {
      if (key.compare(from) < 0) continue;
      read++;
      yield key;
    }
  };
  const actorOf = (...ranges: [string, string][]) => {
    const all = ranges.map(([key, end]) => keyRange(bytes(key), bytes(end)));
    const rangeAround = (_: unknown, key: Buffer) =>
      all.find((range) => range && range.from.compare(key) <= 0 && key.compare(range.to ?? key) < 0);
    return { name: 'node', isRoot: false, isManager: false, may: () => false, rangeAround };
  };
  permitLease(actorOf(['a', ''], ['b/', 'b0'], ['c', '']), 1n, { keysOf });
  assert.ok(read <= 3, `${read} keys`);
  assert.throws(() => permitLease(actorOf(['a', ''], ['b/', 'b0']), 1n, { keysOf }), /permission denied/);
  assert.throws(() => permitLease(actorOf(['b/', 'b0'], ['c', '']), 1n, { keysOf }), /permission denied/);
});
