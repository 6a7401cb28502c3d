import assert from 'node:assert/strict';
import { test } from 'node:test';
import type { CertificateBinding, IssuedCertificate } from '#model/core/generated.ts';
import { validateRecord } from '#model/validation/validate.ts';
import { checkReissue, isRefused, revocationsOf } from './revocation.ts';

const atMs = Date.UTC(2026, 11, 1);
const fingerprint = (digit: string) => digit.repeat(64);
const past = '2026-11-30T23:59:59Z';
const ahead = '2026-12-24T00:00:00Z';

test('all valid certificates of a holder are revoked, replaced ones too, but no expired ones', () => {
  const binding: CertificateBinding = {
    subject: 'spiffe://photoncloud/demo/node/node-1.rack-2',
    ca_id: 'a',
    expires_at: ahead,
    last_rotated_at: past,
    fingerprint_sha256: fingerprint('1'),
    previous: [
      { fingerprint_sha256: fingerprint('2'), expires_at: ahead, ca_id: 'a' },
      { fingerprint_sha256: fingerprint('3'), expires_at: past, ca_id: 'a' },
    ],
  };
  const issued: IssuedCertificate = {
    subject: 'spiffe://photoncloud/demo/service/web',
    node_id: 'node-1.rack-2',
    ca_id: 'a',
    serial: '01',
    not_before: past,
    expires_at: past,
    fingerprint_sha256: fingerprint('4'),
    previous: [{ fingerprint_sha256: fingerprint('5'), expires_at: ahead, ca_id: 'a' }],
  };
  const revoked = revocationsOf(
    { nodes: [binding], issued: [issued] },
    { reason: 'the machine was stolen', by: 'anna@ops-1', atMs, reissue: false },
  );
  assert.deepEqual(
    revoked.map((certificate) => [
      certificate.fingerprint_sha256[0],
      certificate.subject,
      certificate.node_id,
      certificate.until,
    ]),
    [
      ['1', binding.subject, 'node-1.rack-2', ahead],
      ['2', binding.subject, 'node-1.rack-2', ahead],
      ['5', issued.subject, 'node-1.rack-2', ahead],
    ],
  );
  assert.ok(
    revoked.every(
      (certificate) =>
        validateRecord('revoked-certificate', certificate, { unknownFields: 'refuse' }).ok &&
        certificate.reissue === false,
    ),
  );
});

test('a node can use a revoked certificate once to get its own new one, but not if reissue is off', () => {
  const record = { fingerprint_sha256: fingerprint('1'), subject: 's', reason: 'r', revoked_at: past, until: ahead };
  const checked = (what: Parameters<typeof checkReissue>[0], isShown: boolean, ofService: boolean) =>
    checkReissue(what, { isShown, ofService }, atMs);
  assert.deepEqual(
    [checked(record, true, false), checked(record, true, true), checked(record, false, true)],
    ['once', 'denied', 'allowed'],
  );
  assert.equal(checked({ ...record, reason: 'renewed', revoked_at: ahead }, true, true), 'allowed');
  assert.equal(checked({ ...record, reissue: false }, false, false), 'denied');
  assert.deepEqual([checked('broken', true, false), checked('broken', false, false)], ['denied', 'allowed']);
});

test('a revocation that a wrong clock has dated into the future applies at once; only a renewal waits', () => {
  const revocation = {
    fingerprint_sha256: 'a'.repeat(64),
    subject: 'spiffe://photoncloud/demo/service/web',
    revoked_at: '2027-03-01T00:00:00Z',
    until: '2027-05-01T00:00:00Z',
  };
  const nowMs = Date.parse('2027-01-01T00:00:00Z');
  assert.equal(isRefused({ ...revocation, reason: 'stolen' }, nowMs), true);
  assert.equal(isRefused({ ...revocation, reason: 'renewed' }, nowMs), false);
});
