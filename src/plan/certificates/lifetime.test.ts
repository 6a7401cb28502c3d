import assert from 'node:assert/strict';
import { describe, test } from 'node:test';
import fc from '#model/testing/fast-check.ts';
import { sha256Hex } from '#model/core/digest.ts';
import { timestamp } from '#model/core/time.ts';
import {
  backdateMs,
  certificateState,
  jitterOf,
  previousCertificates,
  leafLifetimeMs,
  renewalAt,
  validityOf,
} from './lifetime.ts';

const now = 1_800_000_000_000;
const dayMs = 86_400_000;
const times = fc.integer({ min: 0, max: 4_000_000_000_000 });
const lifetimes = fc.integer({ min: 1000, max: 3652 * dayMs });
const jitter = fc.double({ min: 0, max: 1, maxExcluded: true, noNaN: true });

describe('certificate timing', () => {
  test('a leaf is backdated, valid for 90 days, and never beyond the validity of its issuer', () => {
    assert.deepEqual(validityOf({ now, lifetimeMs: leafLifetimeMs }), {
      notBefore: now - backdateMs,
      notAfter: now + 90 * dayMs,
    });
    const issuer = { notBefore: now - 1000, notAfter: now + 2000 };
    assert.deepEqual(validityOf({ now, lifetimeMs: leafLifetimeMs, issuer }), issuer);
  });

  test('an issuer that has expired or is not yet valid issues nothing', () => {
    assert.equal(
      validityOf({ now, lifetimeMs: dayMs, issuer: { notBefore: now + 1, notAfter: now + dayMs } }),
      undefined,
    );
    assert.equal(validityOf({ now, lifetimeMs: dayMs, issuer: { notBefore: now - dayMs, notAfter: now } }), undefined);
  });

  test('a validity has whole seconds, includes now and stays within that of the issuer', async () => {
    await fc.assert(
      fc.property(times, lifetimes, times, lifetimes, (at, lifetimeMs, start, span) => {
        const issuer = {
          notBefore: Math.floor(start / 1000) * 1000,
          notAfter: Math.floor((start + span) / 1000) * 1000,
        };
        const validity = validityOf({ now: at, lifetimeMs, issuer });
        if (!validity) return;
        assert.ok(validity.notBefore <= at && at < validity.notAfter);
        assert.ok(validity.notBefore >= issuer.notBefore && validity.notAfter <= issuer.notAfter);
        assert.equal(validity.notBefore % 1000 || validity.notAfter % 1000, 0);
      }),
    );
  });

  test('a certificate is renewed at two thirds of its lifetime, or up to a tenth of the lifetime earlier', async () => {
    const leaf = { notBefore: now - backdateMs, notAfter: now + 90 * dayMs };
    assert.equal(renewalAt(leaf, 0), now + 60 * dayMs);
    assert.equal(renewalAt(leaf, 0.5), now + 55.5 * dayMs);
    await fc.assert(
      fc.property(times, lifetimes, jitter, (issuedAt, lifetimeMs, of) => {
        const notAfter = issuedAt + lifetimeMs;
        const at = renewalAt({ notBefore: issuedAt - backdateMs, notAfter }, of);
        assert.ok(at > issuedAt + 0.56 * lifetimeMs - 1 && at <= issuedAt + (2 / 3) * lifetimeMs);
        assert.equal(renewalAt({ notBefore: issuedAt - 1, notAfter, issuedAt }, of), at);
      }),
    );
  });

  test('the renewals of 2,500 certificates that were issued together are spread over a tenth of their lifetime', () => {
    const leaf = { notBefore: now - backdateMs, notAfter: now + 90 * dayMs };
    const perHour = new Map<number, number>();
    for (let at = 0; at < 2500; at++) {
      const hour = Math.floor(renewalAt(leaf, jitterOf(sha256Hex(`${at}`))) / 3_600_000);
      perHour.set(hour, (perHour.get(hour) ?? 0) + 1);
    }
    assert.ok(perHour.size > 200, `${perHour.size} of 216 hours`);
    assert.ok(Math.max(...perHour.values()) < 35, `${Math.max(...perHour.values())} in one hour, 12 on average`);
  });

  test('the oldest of too many valid certificates is dropped, but never the one in use', () => {
    const expires_at = timestamp(now + dayMs);
    const named = (at: number) => ({ fingerprint_sha256: `${at}`, expires_at, ca_id: 'a' });
    const before = { ...named(20), previous: Array.from({ length: 19 }, (_, at) => named(19 - at)) };
    const { previous, tooMany } = previousCertificates(before, now, '2');
    assert.deepEqual([previous.length, previous[0], tooMany.length], [15, named(2), 5]);
    assert.deepEqual(previousCertificates(before, now + dayMs), { previous: [], tooMany: [] });
    assert.deepEqual(previousCertificates(before, now + dayMs, '2'), { previous: [named(2)], tooMany: [] });
  });

  test('a certificate for ten seconds is not valid before its start, then good, due for renewal, and expired', () => {
    const leaf = { notBefore: now - backdateMs, notAfter: now + 10_000 };
    const states = [-backdateMs - 1, 0, 6600, 6700, 9999, 10_000].map((after) =>
      certificateState(leaf, 0, now + after),
    );
    assert.deepEqual(states, ['not_yet_valid', 'good', 'good', 'renew', 'renew', 'expired']);
  });
});
