import assert from 'node:assert/strict';
import { test } from 'node:test';
import type { ClientCertificate, User } from '#model/core/generated.ts';
import { storeUser } from './access-roles.ts';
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

test('the certificate of a user is not offered for revocation with another user of a similar name', () => {
  const user = storeUser('demo', { kind: 'operator', name: 'anna-b' });
  const certificates = [{ user, role: 'operator' } as ClientCertificate];
  const certificateOf = (name: string, others: string[]) => {
    const users = [name, ...others].map((name) => ({ name }) as User);
    const records = { clusterId: 'demo', users, valid: [], ended: [], certificates };
    return remainsOf({ user: name, kept: [] }, records).certificate;
  };
  assert.equal(certificateOf('anna.b', []), 'anna-b');
  assert.equal(certificateOf('anna.b', ['anna-b']), undefined);
  assert.equal(certificateOf('anna.b', ['anna_b']), undefined);
  assert.equal(certificateOf('anna-b', ['anna.b']), 'anna-b');
});
