import assert from 'node:assert/strict';
import { generateKeyPairSync, X509Certificate } from 'node:crypto';
import { test } from 'node:test';
import { issueServerCertificate } from '#pki/ca/issue.ts';
import { createRouteCa, issueForRoute, readRouteCa } from '#pki/ca/route-ca.ts';
import * as der from '#pki/x509/der.ts';
import { generateKey } from '#pki/x509/keys.ts';
import { writePem } from '#pki/x509/pem.ts';
import { readRouteCertificate } from './route-certificates.ts';

const now = Date.now();
const ca = readRouteCa(createRouteCa('demo', now));
const other = readRouteCa(createRouteCa('demo', now));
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

test('a key that takes OpenSSL long to read is refused before that, under any label', () => {
  const huge = der.integer(Buffer.alloc(3000, 0x7f));
  const two = der.integer(Buffer.of(2));
  const dsa = der.sequence(der.oid('1.2.840.10040.4.1'), der.sequence(huge, huge, two));
  const key = der.encodeDer(der.sequence(der.integer(Buffer.of(0)), dsa, der.octetString(der.encodeDer(huge))));

  for (const label of ['PRIVATE KEY', 'RSA PRIVATE KEY', 'EC PRIVATE KEY'])
    assert.throws(() => readRouteCertificate(leaf + writePem(key, label) + privateKeyPem, ''), {
      message: 'its key must be RSA, ECDSA or Ed25519',
    });
});

test('each kind of key that Caddy supports is read, in each of its formats', () => {
  const rsa = generateKeyPairSync('rsa', { modulusLength: 2048 }).privateKey;
  const others = [
    rsa.export({ type: 'pkcs1', format: 'pem' }),
    rsa.export({ type: 'pkcs8', format: 'pem' }),
    generateKeyPairSync('ed25519').privateKey.export({ type: 'pkcs8', format: 'pem' }),
  ];
  for (const key of others)
    assert.throws(() => readRouteCertificate(leaf + key, ''), { message: /does not belong to its key/ });

  const parameters = writePem(der.encodeDer(der.oid('1.2.840.10045.3.1.7')), 'EC PARAMETERS');
  const text = `Bag Attributes\n${parameters}${privateKey.export({ type: 'sec1', format: 'pem' })}${leaf}`;
  assert.equal(readRouteCertificate(text.replaceAll('\n', '\r\n'), '').key, privateKeyPem);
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
  const bytes = new X509Certificate(certPem).raw.toString('latin1').replace('\x82\tmail.orgx', '\x86\tmail.org#');
  const forged = new X509Certificate(Buffer.from(bytes, 'latin1')).toString();
  assert.deepEqual(readRouteCertificate(privateKeyPem + forged, '').names, ['*.org', 'mail.org', 'wiki.org']);
});
