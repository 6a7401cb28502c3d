import assert from 'node:assert/strict';
import { test } from 'node:test';
import type { PoolDisk } from './disks.ts';
import { checkStillListed, parseDiskList } from './import.ts';

const diskOf = (digit: number): PoolDisk => ({
  uuid: `0000000${digit}-0000-4000-8000-000000000000`,
  device: `/dev/sd${digit}`,
  description: '1 GiB Disk',
});
const named = diskOf(1);
const other = diskOf(2);

test('a list that is missing, of another disk, or could add lines to a unit is refused', () => {
  assert.deepEqual(parseDiskList(named, JSON.stringify([named, other])), [named, other]);

  const hostile = [{ ...other, uuid: `${other.uuid}\nExecStart=sh` }, { ...other, description: '\u001B[2J' }, null];
  const lists = [{}, [other], ...hostile.map((disk) => [named, disk])];
  for (const text of ['', ...lists.map((list) => JSON.stringify(list))])
    assert.throws(() => parseDiskList(named, text), /\/dev\/sd1 is no disk of a pool/, text);
});

test('a disk that the others no longer list imports no pool', () => {
  checkStillListed(named, other, [named, other]);
  assert.throws(() => checkStillListed(named, other, [other]), /\/dev\/sd1 was removed/);
});
