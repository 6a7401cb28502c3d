import assert from 'node:assert/strict';
import { test } from 'node:test';
import { isData } from './files.ts';

test('the entries that a file system keeps for itself are no data of a store', () => {
  const ofFileSystems = ['lost+found', '.snapshot', '.snapshots', '.zfs', 'aquota.user', 'aquota.group'];
  assert.deepEqual([...ofFileSystems, 'data.mdb', 'member'].filter(isData), ['data.mdb', 'member']);
});
