import assert from 'node:assert/strict';
import { describe, test } from 'node:test';
import { type Claim, type Claimant, claimLiveness, type CurrentRecord, type Holder } from './liveness-claim.ts';

const own: Holder = { session: 's2', agent_uid: 'us', machine_id: 'here', boot_id: 'b' };
const previous: Holder = { ...own, session: 's1' };
const other: Holder = { session: 's9', agent_uid: 'them', machine_id: 'there', boot_id: 'b' };
const claiming: Holder = { ...own, session: 's3', claims: true };
const starting: Claimant = { ...own, lease: '7', leaseMs: 15_000, wrote: undefined };
const held: Claimant = { ...starting, wrote: { createRevision: 10, version: 3 } };
const stands = (holder: Holder | undefined, lease: string, more: Partial<CurrentRecord> = {}): CurrentRecord => ({
  holder,
  lease,
  createRevision: 10,
  version: 9,
  seenForMs: 0,
  ...more,
});

describe('the owner of a liveness record', () => {
  const table: [string, Claimant, CurrentRecord | undefined, Claim['action']][] = [
    ['no record', starting, undefined, 'take'],
    ['our own record', held, stands(own, '7'), 'hold'],
    ['our own, put under another lease by hand', held, stands(own, '8', { version: 4 }), 'take'],
    ['of a previous run, or of the agent whose directory was copied', starting, stands(previous, '7'), 'claim'],
    ['of a previous run, its lease expired', starting, stands(previous, '0'), 'claim'],
    [
      'our own claim, whose answer was lost',
      { ...starting, wrote: held.wrote },
      stands({ ...own, claims: true }, '7'),
      'claim',
    ],
    ['the claim of a copy, in place of our own record', held, stands(claiming, '7', { version: 4 }), 'take'],
    ['the claim of another agent that starts', starting, stands(claiming, '7', { seenForMs: 5999 }), 'wait'],
    ['the claim of another agent that has died since', starting, stands(claiming, '7', { seenForMs: 6000 }), 'claim'],
    ['of a second process with our directory', held, stands({ ...own, session: 's3' }, '7', { version: 4 }), 'refuse'],
    [
      'of a copy of our directory on another machine',
      starting,
      stands({ ...previous, machine_id: 'copy' }, '7'),
      'refuse',
    ],
    ['of another living agent', starting, stands(other, '8', { seenForMs: 1e9 }), 'refuse'],
    ['of another agent, without a lease', starting, stands(other, '0'), 'wait'],
    [
      'of another agent, without a lease, unchanged for a lease time',
      starting,
      stands(other, '0', { seenForMs: 15_000 }),
      'take',
    ],
    ['unreadable', starting, stands(undefined, '0', { seenForMs: 14_999 }), 'wait'],
    ['unreadable, unchanged for a lease time', starting, stands(undefined, '0', { seenForMs: 15_000 }), 'take'],
    ['unreadable, under our lease', starting, stands(undefined, '7'), 'wait'],
    ['unreadable, under another valid lease', starting, stands(undefined, '8', { seenForMs: 1e9 }), 'wait'],
    ['unreadable, in place of our own record', held, stands(undefined, '0', { version: 4 }), 'take'],
    ['of another agent without a lease, in place of our own record', held, stands(other, '0', { version: 4 }), 'take'],
    ['unreadable, in place of a successor of our own record', held, stands(undefined, '0', { version: 5 }), 'wait'],
    ['unreadable, after our own was deleted', held, stands(undefined, '0', { createRevision: 20, version: 4 }), 'wait'],
    ['an older record of ours, restored by hand', held, stands(previous, '0', { version: 4 }), 'take'],
  ];
  for (const [name, claimant, existing, expected] of table) {
    test(name, () => {
      assert.equal(claimLiveness(claimant, existing).action, expected, name);
    });
  }
});

test('a wait has the remaining time, if it is known', () => {
  assert.deepEqual(claimLiveness(starting, stands(undefined, '0', { seenForMs: 5000 })), {
    action: 'wait',
    leftMs: 10_000,
  });
  assert.deepEqual(claimLiveness(starting, stands(undefined, '8')), { action: 'wait', leftMs: undefined });
});
