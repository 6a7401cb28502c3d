import assert from 'node:assert/strict';
import { test } from 'node:test';
import { testContext } from '#cli/testing/context.ts';
import type { VolumeRow } from '#plan/explain/usage/volume-rows.ts';
import { printPreviousData } from './previous-data.ts';

test('a copy is marked as earlier only if its own node has a later one, which may have the plain name', async () => {
  const bare = testContext();
  const copies = [
    { volume: 'data', node_id: 'a' },
    { volume: 'data.outdated-20261101T000000000Z', node_id: 'b' },
    { volume: 'data.outdated-20261201T000000000Z', node_id: 'a' },
  ] as VolumeRow[];
  const listPreviousData = async () => ({ copies, unanswered: [] });

  await printPreviousData({ ...bare, ops: { ...bare.ops, listPreviousData } }, 'notes');
  assert.deepEqual(bare.printed.out.split('\n').slice(1, 4), [
    '  data on a',
    '  data.outdated-20261101T000000000Z on b',
    '  data.outdated-20261201T000000000Z on a (an earlier copy)',
  ]);
});
