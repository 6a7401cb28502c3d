// What is issued, read back by node:crypto, which knows nothing of this code.
import assert from 'node:assert/strict';
import { createPublicKey, X509Certificate } from 'node:crypto';
import { describe, test } from 'node:test';
import fc from '#model/testing/fast-check.ts';
import { createAuthorities } from './authority.ts';
import { fingerprintSha256, readCertificate, readCertificates } from '#pki/x509/certificate.ts';
import { issueLeaf, issueServerCertificate } from './issue.ts';
import { caIdOf, generateKey } from '#pki/x509/keys.ts';
import type { SpiffeIdentity } from '#pki/spiffe.ts';
import { identities, lifetimes, moments } from '#pki/testing/leaves.ts';

const now = Date.now();
const authorities = createAuthorities({ clusterId: 'demo', now });
const key = generateKey();
const iam: SpiffeIdentity = { clusterId: 'demo', kind: 'service', name: 'iam' };
const dayMs = 86_400_000;
const factsOf = (pem: string) => readCertificate(readCertificates(pem)[0] ?? Buffer.alloc(0));

describe('issuing', () => {
  test('key ids link the chain; the CA id is of its public key', () => {
    const leaf = factsOf(issueLeaf(authorities.issuing, { identity: iam, publicKey: key.privateKey, now }).certPem);
    const issuing = factsOf(authorities.issuing.certPem);
    const root = factsOf(authorities.root.certPem);
    assert.equal(leaf.authorityKeyId, issuing.subjectKeyId);
    assert.equal(issuing.authorityKeyId, root.subjectKeyId);
    assert.equal(root.authorityKeyId, root.subjectKeyId);
    assert.equal(leaf.subjectKeyId?.length, 40);
    assert.equal(new Set([leaf.subjectKeyId, issuing.subjectKeyId, root.subjectKeyId]).size, 3);
    assert.equal(authorities.root.caId, caIdOf(createPublicKey(authorities.root.certPem)));
    assert.match(authorities.root.caId, /^[0-9a-f]{16}$/);
  });

  test('authorities from a clock that is decades ahead issue certificates once it is corrected', () => {
    const { issuing, root } = createAuthorities({ clusterId: 'demo', now: now + 40 * 365 * dayMs });
    assert.ok(factsOf(root.certPem).notBefore < now);
    assert.ok(issueLeaf(issuing, { identity: iam, publicKey: key.privateKey, now }).notBefore < now);
  });

  test('leaf and authorities have their configured lifetimes, and no leaf outlives its issuer', () => {
    const years = (a: number, b: number) => (b - a) / (365.25 * dayMs);
    for (const { certPem } of [authorities.root, authorities.issuing]) {
      const { notBefore, notAfter } = factsOf(certPem);
      for (const span of [years(notBefore, now), years(now, notAfter)]) assert.ok(Math.abs(span - 10) < 0.01);
    }
    const leaf = issueLeaf(authorities.issuing, { identity: iam, publicKey: key.privateKey, now });
    assert.equal(Math.round((leaf.notAfter - now) / dayMs), 90);
    assert.ok(leaf.notBefore < now - 60_000);
    const end = factsOf(authorities.issuing.certPem).notAfter;
    const last = issueLeaf(authorities.issuing, { identity: iam, publicKey: key.privateKey, now: end - dayMs });
    assert.equal(factsOf(last.certPem).notAfter, end);
    const expired = { identity: iam, publicKey: key.privateKey, now: end + 1000 };
    assert.throws(() => issueLeaf(authorities.issuing, expired), { code: 'certificate_invalid' });
  });

  test('what was encoded is what node reads', async () => {
    await fc.assert(
      fc.property(identities, lifetimes, moments, (identity, lifetimeMs, later) => {
        const at = now + later;
        const { issuing } = createAuthorities({ clusterId: 'demo', now: at });
        const leaf = issueLeaf(issuing, { identity, publicKey: key.privateKey, now: at, lifetimeMs });
        const read = new X509Certificate(leaf.certPem);
        assert.equal(read.subjectAltName, `URI:spiffe://photoncloud/demo/${identity.kind}/${identity.name}`);
        assert.equal(read.serialNumber.toLowerCase(), leaf.serial);
        assert.equal(read.serialNumber.length, 32);
        assert.equal(read.validFromDate.getTime(), leaf.notBefore);
        assert.equal(read.validToDate.getTime(), leaf.notAfter);
        assert.equal(read.fingerprint256.replaceAll(':', '').toLowerCase(), leaf.fingerprintSha256);
        assert.equal(fingerprintSha256(leaf.certPem), leaf.fingerprintSha256);
        assert.equal(read.ca, false);
        assert.ok(
          read.verify(issuing.certificate.publicKey) &&
            read.checkIssued(issuing.certificate) &&
            read.checkPrivateKey(key.privateKey),
        );
        const facts = factsOf(leaf.certPem);
        assert.deepEqual(
          [facts.notBefore, facts.notAfter, facts.serial, facts.names.uris],
          [leaf.notBefore, leaf.notAfter, leaf.serial, [leaf.subject]],
        );
      }),
      { numRuns: 60 },
    );
  });

  test('addresses of a server certificate read back as they are', async () => {
    await fc.assert(
      fc.property(fc.array(fc.oneof(fc.ipV4(), fc.ipV6()), { minLength: 1, maxLength: 5 }), (ips) => {
        const { certPem } = issueServerCertificate(authorities.issuing, {
          dns: [],
          ips,
          publicKey: key.privateKey,
          now,
        });
        const read = new X509Certificate(certPem);
        for (const ip of ips) assert.ok(read.checkIP(ip), `${ip}: ${read.subjectAltName}`);
      }),
      { numRuns: 100 },
    );
  });

  test('a thousand serials are positive, long and different', () => {
    const serials = Array.from(
      { length: 1000 },
      () => issueLeaf(authorities.issuing, { identity: iam, publicKey: key.privateKey, now }).serial,
    );
    assert.equal(new Set(serials).size, 1000);
    for (const serial of serials) assert.match(serial, /^[4-7][0-9a-f]{31}$/);
  });
});
