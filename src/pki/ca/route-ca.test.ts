import assert from 'node:assert/strict';
import { X509Certificate } from 'node:crypto';
import { test } from 'node:test';
import { dayMs } from '#model/core/time.ts';
import { isIssuedBy } from '#pki/verify.ts';
import { generateKey } from '#pki/x509/keys.ts';
import { createRouteCa, issueForRoute, previousRootEndOf, readRouteCa, renewRouteCa } from './route-ca.ts';

test('after a renewal of the CA for routes, a certificate has its full lifetime and is valid below both roots', () => {
  const created = createRouteCa('demo', Date.UTC(2027, 0, 1));
  const previous = readRouteCa(created);
  const previousEndMs = previous.certificate.validToDate.getTime();
  const now = previousEndMs - 10 * dayMs;

  const renewed = renewRouteCa(previous, 'demo', now);
  const current = readRouteCa(renewed);
  const leaf = new X509Certificate(
    issueForRoute(current, { host: 'shop.internal', publicKey: generateKey().privateKey, now }),
  );
  assert.equal(leaf.validToDate.getTime(), now + 90 * dayMs);
  assert.ok(isIssuedBy(leaf, previous.certificate) && isIssuedBy(leaf, current.certificate));
  assert.deepEqual([previousRootEndOf(created), previousRootEndOf(renewed)], [undefined, previousEndMs]);
});
