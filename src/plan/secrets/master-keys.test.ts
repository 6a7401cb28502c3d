// controller/secrets/keys.integration.test.ts tests the rotation with controllers.
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { keysToRecover, planKeys, startRotation } from './master-keys.ts';

const oldCopy = { id: 'old', jwe: 'jwe.of.old' };
const newCopy = { id: 'new', jwe: 'jwe.of.new' };
const rotating = { current: 'new', previous: 'old', sealed: ['old', 'new'], bound: [oldCopy, newCopy] };

test("a rotation keeps each key's copy for tang for as long as it needs the key", () => {
  const before = { current: 'old', sealed: ['old'], bound: [oldCopy] };
  assert.deepEqual(startRotation(before, { ...newCopy, isSealed: true }, []).bound, [oldCopy, newCopy]);
  assert.deepEqual(planKeys(rotating, { inMemory: ['old', 'new'], onDisk: [] }, [], true), [
    { type: 'retire', id: 'old', record: { current: 'new', sealed: ['new'], bound: [newCopy], retired: ['old'] } },
  ]);
});

test('a login recovers all keys that an interrupted rotation needs, or none if one needs shares', () => {
  assert.deepEqual(keysToRecover(rotating, []), [oldCopy, newCopy]);
  assert.deepEqual(keysToRecover(rotating, ['old']), [newCopy]);
  assert.deepEqual(keysToRecover(rotating, ['old', 'new']), []);
  assert.deepEqual(keysToRecover({ ...rotating, bound: [newCopy] }, []), []);
});
