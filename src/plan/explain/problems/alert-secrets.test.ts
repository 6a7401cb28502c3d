import assert from 'node:assert/strict';
import { test } from 'node:test';
import { alertSecret } from '#model/secrets/secrets.ts';
import { personRoles } from '#plan/access/person.ts';
import { secretRefusal } from '#plan/access/secrets.ts';

test('only an operator sets the URL of a channel, and no person reads it', () => {
  const allowed = (isChange: boolean) =>
    personRoles.filter((role) => secretRefusal(role, alertSecret('ops'), isChange) === undefined);
  assert.deepEqual([allowed(true), allowed(false)], [['operator', 'admin'], []]);
});
