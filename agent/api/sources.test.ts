import assert from 'node:assert/strict';
import { test } from 'node:test';
import type { LogItem, LogQuery } from '#api/agent-protocol.ts';
import { type ErrorCode, PhotonError } from '#model/core/errors.ts';
import { continueAfterRemoval } from './sources.ts';

async function* lines(positions: string[], code?: ErrorCode): AsyncGenerator<LogItem[]> {
  for (const at of positions) yield [{ time: '', text: at, at }];
  if (code) throw new PhotonError(code, 'interrupted');
}

async function read(current: AsyncGenerator<LogItem[]>, query: LogQuery, kept?: string[]): Promise<string> {
  const readKept = async ({ after = '', tail }: LogQuery) => kept && lines(kept.filter((at) => at > after).slice(-(tail ?? 0)));
  let text = '';
  for await (const items of continueAfterRemoval(current, query, readKept)) for (const item of items) if ('text' in item) text += item.text;
  return text;
}

test('if a container is removed while it is read, the archive gives the remaining lines', async () => {
  const kept = ['a', 'b', 'c', 'd'];
  for (const follow of [true, false]) {
    assert.equal(await read(lines([], 'not_found'), { follow, tail: 2 }, kept), 'cd');
    assert.equal(await read(lines(['b'], 'not_found'), { follow, tail: 1 }, kept), 'bcd');
  }
});

test('without an archive, only a follower succeeds; the archive hides no other failure', async () => {
  assert.equal(await read(lines(['a'], 'not_found'), { follow: true }), 'a');
  await assert.rejects(read(lines(['a'], 'not_found'), { follow: false }), { code: 'not_found' });
  await assert.rejects(read(lines(['a'], 'engine_failed'), { follow: true }, ['a', 'b']), { code: 'engine_failed' });
});
