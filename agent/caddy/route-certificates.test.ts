import assert from 'node:assert/strict';
import { test } from 'node:test';
import { createRouteCa, issueForRoute, readRouteCa } from '#pki/ca/route-ca.ts';
import { generateKey } from '#pki/x509/keys.ts';
import { readRouteCertificate } from './route-certificates.ts';

const now = Date.now();
const [ca, other] = [readRouteCa(createRouteCa('demo', now)), readRouteCa(createRouteCa('demo', now))];
const { privateKey, privateKeyPem } = generateKey();
const leaf = issueForRoute(ca, { host: 'shop.org', publicKey: privateKey, now });

test('a certificate is trusted only if each link of its chain leads to a root', () => {
  const isTrusted = (chain: string, roots: string): boolean => readRouteCertificate(privateKeyPem + chain, roots).isTrusted;
  assert.deepEqual(
    [isTrusted(leaf, ca.certPem), isTrusted(leaf + ca.certPem, ''), isTrusted(leaf + other.certPem, other.certPem)],
    [true, false, false],
  );
});

test('a secret without a key, or with the key of another certificate, is refused without its text', () => {
  assert.throws(() => readRouteCertificate(leaf, ''), { message: 'it must have a certificate and its unencrypted key, in PEM' });
  assert.throws(() => readRouteCertificate(ca.certPem + privateKeyPem, ''), {
    message: 'its first certificate does not belong to its key',
  });
});
