// Sends the same random requests to etcd and to Chainfire and compares the responses.
import assert from 'node:assert/strict';
import { after, before, test } from 'node:test';
import fc from '#model/testing/fast-check.ts';
import { startEtcd } from '#testing/etcd.ts';
import { createScratch, type Scratch } from '#testing/scratch.ts';
import { silentLog } from '#platform/silent-log.ts';
import { type ChainfireServer, startServer } from './server.ts';
import { Client, RefusedCall } from './testing/client.ts';
import type { Draft } from './wire/protobuf.ts';
import * as wire from './wire/etcd.ts';

const runs = Number(process.env['RUNS'] ?? 100);

let etcd: Awaited<ReturnType<typeof startEtcd>>;
let server: ChainfireServer;
let clients: Client[];
/** Errors inside the server; there must be none. */
const faults: unknown[] = [];
let scratch: Scratch;

before(async () => {
  scratch = await createScratch('chainfire');
  etcd = await startEtcd();
  server = await startServer({
    dir: scratch.dir,
    name: 'default',
    quotaBytes: 2 ** 33,
    listen: [{ host: '127.0.0.1', port: 0 }],
    log: { ...silentLog, error: (fields: unknown) => void faults.push(fields) },
  });
  clients = [new Client(etcd.endpoints[0] as string), new Client(server.url)];
});

after(async () => {
  for (const client of clients ?? []) client.close();
  await server?.close();
  await etcd?.stop();
  await scratch?.close();
});

// ---------------------------------------------------------------- requests

const toTheEnd = Buffer.from([0]);
const key = fc.constantFrom('a', 'ab', 'b', 'b/1', 'b/2', 'c', 'c\u00ff').map((text) => Buffer.from(text, 'latin1'));
const rangeEnd = fc.oneof(
  { weight: 3, arbitrary: fc.constant(Buffer.alloc(0)) },
  { weight: 2, arbitrary: key },
  fc.constant(toTheEnd),
);
const value = fc.constantFrom('', '1', '2', 'long value').map((text) => Buffer.from(text));
/** Counted back from the newest revision; 0 is the newest. */
const past = fc.oneof({ weight: 3, arbitrary: fc.constant(0) }, fc.integer({ min: -1, max: 12 }));

const range = fc.record({
  key,
  range_end: rangeEnd,
  limit: fc.constantFrom(0, 0, 1, 2),
  revision: past,
  sort_order: fc.constantFrom(0, 0, 1, 2),
  sort_target: fc.constantFrom(0, 0, 1, 2, 3, 4),
  keys_only: fc.boolean(),
  count_only: fc.boolean(),
  min_mod_revision: fc.constant(0),
  serializable: fc.boolean(),
});
const leaseId = fc.constantFrom(1n, 2n);
const put = fc.record({
  key,
  value,
  lease: fc.oneof({ weight: 4, arbitrary: fc.constant(0n) }, leaseId),
  prev_kv: fc.boolean(),
  ignore_value: fc.constantFrom(false, false, false, true),
  ignore_lease: fc.constantFrom(false, false, false, true),
});
const remove = fc.record({ key, range_end: rangeEnd, prev_kv: fc.boolean() });
/**
 * etcd does not detect a put after a deletion to the end of all keys, and crashes if that put keeps the lease of a key
 * that was just deleted.
 */
const removeWithin = remove.map((request) =>
  request.range_end.equals(toTheEnd) ? { ...request, range_end: Buffer.alloc(0) } : request,
);
const compare = fc.oneof(
  fc.record({ key, range_end: rangeEnd, result: fc.nat(3), target: fc.constant(0), version: fc.nat(3) }),
  fc.record({ key, range_end: rangeEnd, result: fc.nat(3), target: fc.constant(3), value }),
  fc.record({ key, range_end: rangeEnd, result: fc.nat(3), target: fc.constant(2), mod_revision: fc.nat(60) }),
  fc.record({ key, range_end: rangeEnd, result: fc.nat(3), target: fc.constant(1), create_revision: fc.nat(60) }),
  fc.record({ key, range_end: rangeEnd, result: fc.nat(3), target: fc.constant(4), lease: fc.constant(0n) }),
);
const { txn } = fc.letrec<{ txn: Draft<wire.TxnRequest>; op: Draft<wire.RequestOp> }>((tie) => ({
  txn: fc.record({
    compare: fc.array(compare, { maxLength: 2 }),
    success: fc.array(tie('op'), { maxLength: 3 }),
    failure: fc.array(tie('op'), { maxLength: 3 }),
  }),
  op: fc.oneof(
    { depthSize: 'small', withCrossShrink: true },
    put.map((request_put) => ({ request_put })),
    range.map((request_range) => ({ request_range: { ...request_range, revision: 0 } })),
    removeWithin.map((request_delete_range) => ({ request_delete_range })),
    tie('txn').map((request_txn) => ({ request_txn })),
  ),
}));

type Act =
  | { kind: 'range'; request: Draft<wire.RangeRequest> }
  | { kind: 'put'; request: Draft<wire.PutRequest> }
  | { kind: 'delete'; request: Draft<wire.DeleteRangeRequest> }
  | { kind: 'txn'; request: Draft<wire.TxnRequest> }
  | { kind: 'compact'; back: number }
  | { kind: 'grant'; ID: bigint }
  | { kind: 'revoke'; ID: bigint }
  | { kind: 'keys'; ID: bigint };
const act: fc.Arbitrary<Act> = fc.oneof(
  { weight: 4, arbitrary: range.map((request) => ({ kind: 'range' as const, request })) },
  { weight: 6, arbitrary: put.map((request) => ({ kind: 'put' as const, request })) },
  { weight: 2, arbitrary: remove.map((request) => ({ kind: 'delete' as const, request })) },
  { weight: 4, arbitrary: txn.map((request) => ({ kind: 'txn' as const, request })) },
  { weight: 1, arbitrary: fc.integer({ min: -1, max: 9 }).map((back) => ({ kind: 'compact' as const, back })) },
  { weight: 2, arbitrary: leaseId.map((ID) => ({ kind: 'grant' as const, ID })) },
  { weight: 1, arbitrary: leaseId.map((ID) => ({ kind: 'revoke' as const, ID })) },
  { weight: 1, arbitrary: leaseId.map((ID) => ({ kind: 'keys' as const, ID })) },
);

// ---------------------------------------------------------------- responses

/** The response without the server's ids, with KeyValues as text. */
function normal(answer: unknown): unknown {
  if (Buffer.isBuffer(answer)) return answer.toString('latin1');
  if (Array.isArray(answer)) return answer.map(normal);
  if (typeof answer !== 'object' || answer === null) return answer;
  return Object.fromEntries(
    Object.entries(answer).map(([name, field]: [string, unknown]) => {
      if (name === 'header') return [name, (field as wire.ResponseHeader | undefined)?.revision];
      if (name === 'prev_kv' || name === 'kv')
        return [name, (field as Buffer).length > 0 ? normal(wire.KeyValue.decode(field as Buffer)) : undefined];
      if (name === 'kvs' || name === 'prev_kvs')
        return [name, (field as Buffer[]).map((kv) => normal(wire.KeyValue.decode(kv)))];
      return [name, normal(field)];
    }),
  );
}

/** The keys of a lease, without the remaining time, which differs. */
async function keysOf(client: Client, ID: bigint): Promise<unknown> {
  const { keys, grantedTTL } = await client.call(
    'Lease/LeaseTimeToLive',
    wire.LeaseTimeToLiveRequest,
    wire.LeaseTimeToLiveResponse,
    {
      ID,
      keys: true,
    },
  );
  return { keys: keys.map(String).sort(), grantedTTL };
}

async function answerOf(client: Client, act: Act, newest: number): Promise<unknown> {
  const answered = (): Promise<unknown> => {
    if (act.kind === 'put') return client.call('KV/Put', wire.PutRequest, wire.PutResponse, act.request);
    if (act.kind === 'delete')
      return client.call('KV/DeleteRange', wire.DeleteRangeRequest, wire.DeleteRangeResponse, act.request);
    if (act.kind === 'txn') return client.call('KV/Txn', wire.TxnRequest, wire.TxnResponse, act.request);
    if (act.kind === 'compact')
      return client.call('KV/Compact', wire.CompactionRequest, wire.Done, {
        revision: newest - act.back,
        physical: true,
      });
    if (act.kind === 'grant')
      return client.call('Lease/LeaseGrant', wire.LeaseGrantRequest, wire.LeaseGrantResponse, {
        ID: act.ID,
        TTL: 1000,
      });
    if (act.kind === 'revoke')
      return client.call('Lease/LeaseRevoke', wire.LeaseRevokeRequest, wire.Done, { ID: act.ID });
    if (act.kind === 'keys') return keysOf(client, act.ID);
    const back = act.request.revision ?? 0;
    return client.call('KV/Range', wire.RangeRequest, wire.RangeResponse, {
      ...act.request,
      revision: back === 0 ? 0 : Math.max(0, newest - back),
    });
  };
  try {
    return normal(await answered());
  } catch (thrown) {
    assert.deepEqual(faults, []);
    if (thrown instanceof RefusedCall) return thrown.status;
    throw thrown;
  }
}

async function revisionOf(client: Client): Promise<number> {
  const { header } = await client.call('KV/Range', wire.RangeRequest, wire.RangeResponse, { key: Buffer.from('x') });
  return header?.revision ?? 0;
}

/** Brings both servers to the same revision, without keys and leases. */
async function beginAlike(...both: [Client, Client]): Promise<void> {
  for (const client of both)
    for (const ID of [1n, 2n])
      await client.call('Lease/LeaseRevoke', wire.LeaseRevokeRequest, wire.Done, { ID }).catch(() => undefined);
  const put = (client: Client): Promise<wire.PutResponse> =>
    client.call('KV/Put', wire.PutRequest, wire.PutResponse, { key: Buffer.from('z') });
  const reached = await Promise.all(both.map(async (client) => (await put(client)).header?.revision ?? 0));
  const most = Math.max(...reached);
  for (const [at, client] of both.entries())
    for (let revision = reached[at] ?? 0; revision < most; revision++) await put(client);
  const all = { key: Buffer.from([0]), range_end: Buffer.from([0]) };
  for (const client of both)
    await client.call('KV/DeleteRange', wire.DeleteRangeRequest, wire.DeleteRangeResponse, all);
}

test('Chainfire answers ranges, puts, deletions, transactions and compactions like etcd', async () => {
  await fc.assert(
    fc.property(fc.array(act, { minLength: 1, maxLength: 25 }), async (acts) => {
      const [first, second] = clients as [Client, Client];
      await beginAlike(first, second);
      for (const act of acts) {
        const newest = await revisionOf(first);
        const expected = await answerOf(first, act, newest);
        const found = await answerOf(second, act, newest);
        assert.deepEqual(found, expected, act.kind);
      }
    }),
    { numRuns: runs },
  );
  assert.deepEqual(faults, []);
});
