import assert from 'node:assert/strict';
import { test } from 'node:test';
import type { User } from '#model/core/generated.ts';
import { remainsOf } from './remaining-access.ts';

test('an ended invitation is named even if a controller has deleted it already', () => {
  const invited: User = {
    name: 'mallory',
    roles: [{ role: 'admin' }],
    login_id: 'a'.repeat(16),
    created_at: '2026-01-01T00:00:00Z',
    invited_by: 'dora',
  };
  const records = { clusterId: 'demo', users: [invited], valid: [], ended: [], certificates: [] };
  assert.deepEqual(remainsOf({ user: 'dora', kept: [] }, records).endedInvitations, ['mallory']);
});
