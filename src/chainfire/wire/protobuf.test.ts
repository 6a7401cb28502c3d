import assert from 'node:assert/strict';
import { test } from 'node:test';
import fc from '#model/testing/fast-check.ts';
import { Elements } from './encoded-list.ts';
import * as wire from './etcd.ts';
import { type Draft, encoded, framed, noBytes, WireError } from './protobuf.ts';

const hex = (text: string): Buffer => Buffer.from(text.replaceAll(' ', ''), 'hex');

test('a KeyValue has the bytes that stores have on disk, without defaults', () => {
  const kv = {
    key: Buffer.from('a'),
    create_revision: 2,
    mod_revision: 300,
    version: 1,
    value: Buffer.from('b'),
    lease: -2n,
  };
  const bytes = hex('0a0161 1002 18ac02 2001 2a0162 30feffffffffffffffff01');
  assert.deepEqual(encoded(wire.KeyValue, kv), bytes);
  assert.deepEqual(wire.KeyValue.decode(bytes), kv);
  assert.deepEqual(
    encoded(wire.KeyValue, { ...kv, create_revision: 0, version: 0, value: hex(''), lease: 0n }),
    hex('0a0161 18ac02'),
  );
});

test('ids keep all 64 bits, and other numbers are refused beyond 53', async () => {
  await fc.assert(
    fc.property(
      fc.bigInt(-(2n ** 63n), 2n ** 63n - 1n),
      fc.bigInt(0n, 2n ** 64n - 1n),
      fc.maxSafeInteger(),
      (ID, member, TTL) => {
        const found = wire.LeaseGrantResponse.decode(
          encoded(wire.LeaseGrantResponse, { header: { member_id: member }, ID, TTL }),
        );
        assert.deepEqual([found.ID, found.header?.member_id, found.TTL], [ID, member, TTL]);
      },
    ),
  );
  assert.throws(() => wire.CompactionRequest.decode(hex('08 8080808080808010')), {
    message: /^9007199254740992 is out of range/,
  });
});

test('a member of a oneof is undefined if it is absent, and sent if it is 0', () => {
  const { version, mod_revision: modRevision, key } = wire.Compare.decode(encoded(wire.Compare, { version: 0 }));
  assert.deepEqual([version, modRevision, key], [0, undefined, noBytes]);
});

test('unknown fields are skipped, and a truncated message is refused wherever it is cut', () => {
  assert.equal(wire.AuthUserGetRequest.decode(hex('f80101 0a0161 7a020102')).name, 'a');
  const cases = [
    [wire.AuthUserGetRequest, '0a03616263'],
    [wire.LeaseRevokeRequest, '08ffffffffffffffff7f'],
    [wire.TxnRequest, '12051203 0a0161'],
  ] as const;
  for (const [type, text] of cases) {
    const bytes = hex(text);
    type.decode(bytes);
    for (let end = 1; end < bytes.length; end++)
      assert.throws(() => type.decode(bytes.subarray(0, end)), WireError, `${text}: ${end}`);
  }
});

test('transactions may be nested 256 deep; deeper ones and endless groups are refused', () => {
  const nested = (depth: number): Draft<wire.TxnRequest> =>
    depth === 0 ? {} : { success: [{ request_txn: nested(depth - 1) }] };
  const deepest = encoded(wire.TxnRequest, nested(256));
  assert.equal(wire.TxnRequest.decode(deepest).success.length, 1);
  // The encoder has the same limit, so two more levels are added by hand.
  const wrap = (tag: number, inner: Buffer): Buffer =>
    Buffer.concat([Buffer.of(tag), encoded(wire.KeyValue, { key: inner }).subarray(1)]);
  assert.throws(() => wire.TxnRequest.decode(wrap(0x12, wrap(0x22, deepest))), {
    message: 'maximum nesting depth exceeded',
  });
  assert.throws(() => wire.TxnRequest.decode(Buffer.alloc(2_000_000, 0x7b)), {
    message: 'maximum nesting depth exceeded',
  });
});

test('random bytes are a message or a WireError', async () => {
  const likely = fc.oneof(fc.nat(255), fc.constantFrom(0, 1, 2, 3, 0x08, 0x0a, 0x12, 0x1a, 0x22, 0x2a, 0xff));
  await fc.assert(
    fc.property(
      fc.constantFrom(wire.TxnRequest, wire.WatchRequest, wire.RangeRequest),
      fc.array(likely),
      (type, bytes) => {
        try {
          type.decode(Buffer.from(bytes));
        } catch (thrown) {
          assert.ok(thrown instanceof WireError);
        }
      },
    ),
    { numRuns: 2000 },
  );
});

test('encoded lists give the same bytes as arrays, and a large one is not copied into the message', () => {
  const lists = [[], [hex(''), hex('01'), Buffer.alloc(5000, 2)], [Buffer.alloc(9_000_000, 3), hex('04')], [hex('05')]];
  const collected = (kvs: Buffer[]): Elements => {
    const elements = new Elements(wire.RangeResponse.fields.kvs);
    for (const kv of kvs) elements.add(kv, 0);
    return elements;
  };
  const answer = (all: (Buffer[] | Elements)[]) => ({
    responses: all.map((kvs) => ({ response_range: { kvs, count: 7 } })),
  });
  const { length, parts } = framed(wire.TxnResponse, answer(lists.map(collected)));
  const sent = Buffer.concat(parts.flatMap((part) => (Buffer.isBuffer(part) ? [part] : [...part.pieces()])));
  assert.equal(parts.filter((part) => !Buffer.isBuffer(part)).length, 1);
  assert.deepEqual([sent[0], sent.readUInt32BE(1), sent.length - 5], [0, length, length]);
  assert.ok(sent.subarray(5).equals(encoded(wire.TxnResponse, answer(lists))));
});
