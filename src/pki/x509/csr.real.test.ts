// Requests that OpenSSL makes and reads.
import assert from 'node:assert/strict';
import { after, describe, test } from 'node:test';
import { OpensslWorkshop } from '#testing/openssl.ts';
import { createCsr, readCsr } from './csr.ts';
import { generateKey } from './keys.ts';

const openssl = new OpensslWorkshop();
after(() => openssl.close());

describe('certificate requests', () => {
  test('OpenSSL verifies ours', () => {
    const pem = createCsr(generateKey().privateKey);
    assert.match(openssl.run('req', '-in', openssl.write(pem), '-verify', '-noout', '-text'), /ASN1 OID: prime256v1/);
  });

  test("OpenSSL's are read, with the names that they ask for", () => {
    const extensions = [
      'subjectAltName = URI:spiffe://photoncloud/demo/service/iam,DNS:a.example,IP:10.0.0.1,email:x@y.z',
      'keyUsage = digitalSignature',
    ];
    assert.deepEqual(readCsr(openssl.request({ extensions, subject: '/CN=x/O=y' })).askedNames, {
      uris: ['spiffe://photoncloud/demo/service/iam'],
      dns: ['a.example'],
      ips: ['10.0.0.1'],
      others: 1,
    });
  });

  const bad: [name: string, reason: RegExp, make: () => string][] = [
    ['RSA', /not an elliptic curve key/, () => openssl.request({ key: 'rsa' })],
    ['RSA of 512 bits', /not an elliptic curve key/, () => newRequest('rsa:512')],
    ['Ed25519', /not an elliptic curve key/, () => newRequest('ed25519')],
    [
      'an authority',
      /asks for the rights of an authority/,
      () => openssl.request({ extensions: ['basicConstraints = CA:true'] }),
    ],
    [
      'an extension twice',
      /duplicate extension 2\.5\.29\.17/,
      () => openssl.request({ extensions: ['2.5.29.17 = ASN1:NULL', 'subjectAltName = DNS:a'] }),
    ],
    ['a certificate', /contains a CERTIFICATE, expected/, () => openssl.certificate(undefined, {}).certPem],
  ];
  for (const [name, reason, make] of bad) {
    test(`refused: ${name}`, () =>
      assert.throws(() => readCsr(make()), { code: 'certificate_invalid', message: reason }));
  }

  test('refused before it is parsed: more than 4 KiB', () => {
    const names = Array.from({ length: 200 }, (_, at) => `DNS:host-${at}.example`).join(',');
    assert.throws(() => readCsr(openssl.request({ extensions: [`subjectAltName = ${names}`] })), { code: 'too_large' });
  });
});

function newRequest(key: string): string {
  return openssl.run('req', '-new', '-newkey', key, '-nodes', '-keyout', openssl.write(''), '-subj', '/');
}
