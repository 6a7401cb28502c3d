import assert from 'node:assert/strict';
import { test } from 'node:test';
import { type MachinePool, planNewDisks, type ReadDisk } from './disks.ts';

const description = '1 GiB Disk 1';
const pool: MachinePool = {
  name: 'bulk',
  isEncrypted: false,
  disks: [{ uuid: 'member', device: '/dev/sdb', description }],
  unfinished: [{ uuid: 'begun', device: '/dev/sdc', description }],
};

function diskOf(device: string, facts: Partial<ReadDisk> = {}): ReadDisk {
  const empty = { isReadOnly: false, isBusy: false, children: [], signatures: [], isBlank: true };
  return { device, number: device, sizeBytes: 1024 ** 3, model: 'Disk 1', ...empty, ...facts };
}

const formatted = (uuid: string): Partial<ReadDisk> => ({ isBlank: false, signatures: [{ type: 'ext4', uuid }] });

test('a disk of the pool is not formatted again, under any name', () => {
  const member = diskOf('/dev/sdx', { ...formatted('member'), isBusy: true, mountPoint: '/mnt' });
  assert.deepEqual(planNewDisks(pool, [member, diskOf('/dev/sdb')]), [{ device: '/dev/sdb', description }]);
});

test('a disk of an interrupted run keeps its UUID', () => {
  for (const disk of [diskOf('/dev/sdx', formatted('begun')), diskOf('/dev/sdc', { isBlank: false })])
    assert.deepEqual(planNewDisks(pool, [disk]), [{ device: disk.device, description, uuid: 'begun' }]);
});

test('the name of an unfinished disk excuses no other data, and no use', () => {
  const cases: [Partial<ReadDisk>, RegExp][] = [
    [formatted('foreign'), /has data \(ext4\)/],
    [{ isBlank: false, model: 'Disk 2' }, /unknown kind/],
    [{ ...formatted('begun'), isBusy: true }, /is in use/],
    [{ children: ['/dev/sdc1'] }, /has partitions/],
    [{ isReadOnly: true }, /is read-only/],
    [{ sizeBytes: 0 }, /is smaller/],
  ];
  for (const [facts, message] of cases)
    assert.throws(() => planNewDisks(pool, [diskOf('/dev/sdd'), diskOf('/dev/sdc', facts)]), { message });
});

test('the advice to erase a disk comes only if a disk has data', () => {
  const mistyped = { device: 'sdd', unreadable: 'it does not exist' };
  assert.throws(() => planNewDisks(pool, [mistyped, diskOf('/dev/sde')]), { next: /lists all$/ });
  assert.throws(() => planNewDisks(pool, [diskOf('/dev/sde', formatted('foreign'))]), { next: /sudo wipefs/ });
});
