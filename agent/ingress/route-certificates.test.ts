import assert from 'node:assert/strict';
import { X509Certificate } from 'node:crypto';
import { test } from 'node:test';
import { issueServerCertificate } from '#pki/ca/issue.ts';
import { createRouteCa, issueForRoute, readRouteCa } from '#pki/ca/route-ca.ts';
import { generateKey } from '#pki/x509/keys.ts';
import { readRouteCertificate } from './route-certificates.ts';

const now = Date.now();
const [ca, other] = [readRouteCa(createRouteCa('demo', now)), readRouteCa(createRouteCa('demo', now))];
const { privateKey, privateKeyPem } = generateKey();
const leaf = issueForRoute(ca, { host: 'shop.org', publicKey: privateKey, now });

test('a certificate is trusted only if each link of its chain leads to a root', () => {
  const isTrusted = (chain: string, roots: string): boolean =>
    readRouteCertificate(privateKeyPem + chain, roots).isTrusted;
  assert.deepEqual(
    [isTrusted(leaf, ca.certPem), isTrusted(leaf + ca.certPem, ''), isTrusted(leaf + other.certPem, other.certPem)],
    [true, false, false],
  );
});

test('a secret without a key, or with the key of another certificate, is refused without its text', () => {
  assert.throws(() => readRouteCertificate(leaf, ''), {
    message: 'it must have a certificate and its unencrypted key, in PEM',
  });
  assert.throws(() => readRouteCertificate(ca.certPem + privateKeyPem, ''), {
    message: 'its first certificate does not belong to its key',
  });
});

test('the names of a certificate include those that only Caddy reads as a host', () => {
  const { certPem } = issueServerCertificate(ca, {
    name: 'wİki.org',
    dns: ['*.org', 'mail.orgx'],
    ips: [],
    publicKey: privateKey,
    now,
  });
  // Turns the second name into a URI with an empty fragment.
  const der = new X509Certificate(certPem).raw.toString('latin1').replace('\x82\tmail.orgx', '\x86\tmail.org#');
  const forged = new X509Certificate(Buffer.from(der, 'latin1')).toString();
  assert.deepEqual(readRouteCertificate(privateKeyPem + forged, '').names, ['*.org', 'mail.org', 'wiki.org']);
});
