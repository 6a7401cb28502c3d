import assert from 'node:assert/strict';
import { test } from 'node:test';
import type { RevokedCertificate } from '#model/core/generated.ts';
import { isReplaceDue, revokedView } from './replace-revoked.ts';

const record: RevokedCertificate = {
  fingerprint_sha256: '0'.repeat(64),
  subject: 'spiffe://photoncloud/demo/service/web',
  reason: 'x',
  revoked_at: '2026-12-01T00:00:00Z',
  until: '2027-01-01T00:00:00Z',
};
const certificate = { fingerprint: '', state: 'good', notAfter: 0, certFile: '', keyFile: '' } as const;

test('one revoked certificate is replaced at once, many are spread over time, and none if reissue is off', () => {
  const due = (together: number, chance: number, afterMs: number, change: Partial<RevokedCertificate> = {}): boolean =>
    isReplaceDue(
      { ...certificate, revoked: revokedView({ ...record, ...change }, { seenMs: 1000, together, chance }) },
      1000 + afterMs,
    );
  assert.deepEqual([due(1, 0.99, 0), due(1, 0, 0, { reissue: false })], [true, false]);
  assert.deepEqual([due(2001, 0.5, 4999), due(2001, 0.5, 5000), due(2001, 0, 0)], [false, true, true]);
  assert.equal(due(1_000_000, 0.99, 60_000), true);
  assert.equal(isReplaceDue(certificate, 0), false);
});
