import assert from 'node:assert/strict';
import { test } from 'node:test';
import type { IRangeRequest } from 'etcd3';
import { PhotonError } from '#model/core/errors.ts';
import type { EtcdConnection } from './connection.ts';
import { readPages } from './pages.ts';

/**
 * Keys with values of these sizes, on a connection that refuses responses above 256 MB; `asked`: the page size of each
 * call.
 */
function storeOf(sizes: readonly number[], asked: number[]): EtcdConnection {
  const all = sizes.map((length, at) => ({
    key: Buffer.from(String(at).padStart(6, '0')),
    value: { length } as Buffer,
  }));
  const range = (request: IRangeRequest): Promise<object> => {
    const limit = Number(request.limit);
    asked.push(limit);
    const from = all.findIndex(({ key }) => key.compare(request.key as Buffer) >= 0);
    const kvs = all.slice(from, from + limit);
    if (kvs.reduce((sum, { value }) => sum + value.length, 0) > 256_000_000)
      throw new PhotonError('too_large', 'larger than max');
    return Promise.resolve({ header: { revision: '7' }, kvs, more: from + limit < all.length });
  };
  const connection = {
    findServingMember: () => Promise.resolve(),
    call: (_: object, run: (client: object, limit: object) => Promise<object>) => run({ kv: { range } }, {}),
  };
  return connection as unknown as EtcdConnection;
}

async function read(sizes: readonly number[], firstKeys: number): Promise<{ asked: number[]; largest: number }> {
  const asked: number[] = [];
  const keys: string[] = [];
  let largest = 0;
  for await (const { kvs, revision } of readPages(
    storeOf(sizes, asked),
    { key: Buffer.from('0') },
    { what: '', where: '', firstKeys },
  )) {
    assert.equal(revision, 7);
    keys.push(...kvs.map(({ key }) => key.toString()));
    largest = Math.max(
      largest,
      kvs.reduce((sum, { value }) => sum + value.length, 0),
    );
  }
  assert.deepEqual(
    keys,
    sizes.map((_, at) => String(at).padStart(6, '0')),
    'each once, in order',
  );
  return { asked, largest };
}

test('pages contain many small values or few large ones, and a response that is too large is split', async () => {
  const small = await read(Array<number>(20_000).fill(100), 100);
  assert.ok(small.asked.length < 20, `${small.asked.length} calls`);
  const large = await read(Array<number>(300).fill(1_000_000), 100);
  assert.ok(large.largest <= 100_000_000 && Math.max(...large.asked.slice(1)) <= 16, JSON.stringify(large));
  const hidden = await read([...Array<number>(5000).fill(100), ...Array<number>(300).fill(1_000_000)], 2000);
  assert.ok(hidden.largest <= 256_000_000, JSON.stringify(hidden));
});
