import assert from 'node:assert/strict';
import { test } from 'node:test';
import { alertSecret } from '#model/secrets/secrets.ts';
import { userRoles } from '#plan/access/principal.ts';
import { secretRefusal } from '#plan/access/secrets.ts';

test('only an operator sets the URL of a channel, and no user reads it', () => {
  const allowed = (isChange: boolean) =>
    userRoles.filter((role) => secretRefusal(role, alertSecret('ops'), isChange) === undefined);
  assert.deepEqual([allowed(true), allowed(false)], [['operator', 'admin'], []]);
});
