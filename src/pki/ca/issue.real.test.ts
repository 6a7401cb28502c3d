// What is issued, read back by OpenSSL, which knows nothing of this code.
import assert from 'node:assert/strict';
import { type KeyObject, X509Certificate } from 'node:crypto';
import { after, describe, test } from 'node:test';
import fc from '#model/testing/fast-check.ts';
import { OpensslWorkshop } from '#testing/openssl.ts';
import { createAuthorities } from './authority.ts';
import { readCertificates } from '#pki/x509/certificate.ts';
import * as der from '#pki/x509/der.ts';
import { issueLeaf, issueServerCertificate, issueStoreCertificate } from './issue.ts';
import { generateKey, keyIdentifier, publicKeyInfo } from '#pki/x509/keys.ts';
import type { SpiffeIdentity } from '#pki/spiffe.ts';
import { identities, lifetimes, moments } from '#pki/testing/leaves.ts';
import { trustAnchors, verifyPeer } from '#pki/verify.ts';

const openssl = new OpensslWorkshop();
after(() => openssl.close());

const now = Date.now();
const authorities = createAuthorities({ clusterId: 'demo', now });
const rootFile = openssl.write(authorities.root.certPem);
const issuingFile = openssl.write(authorities.issuing.certPem);
const key = generateKey();
const iam: SpiffeIdentity = { clusterId: 'demo', kind: 'service', name: 'iam' };
const dayMs = 86_400_000;

/** What `openssl verify` has against a certificate, or undefined. */
function doubts(certPem: string, ...more: string[]): string | undefined {
  return openssl.failure(
    'verify',
    '-x509_strict',
    ...more,
    '-CAfile',
    rootFile,
    '-untrusted',
    issuingFile,
    openssl.write(certPem),
  );
}

const text = (pem: string): string => openssl.run('x509', '-in', openssl.write(pem), '-noout', '-text');

describe('issuing', () => {
  test('OpenSSL accepts, strictly, an SVID for both purposes and a server certificate for its names', () => {
    const leaf = issueLeaf(authorities.issuing, { identity: iam, publicKey: key.privateKey, now });
    assert.equal(doubts(leaf.certPem, '-purpose', 'sslserver'), undefined);
    assert.equal(doubts(leaf.certPem, '-purpose', 'sslclient'), undefined);
    const node = issueLeaf(authorities.issuing, {
      identity: { ...iam, kind: 'node', name: 'node-1.rack' },
      publicKey: key.privateKey,
      now,
    });
    for (const purpose of ['sslserver', 'sslclient'])
      assert.equal(doubts(node.certPem, '-purpose', purpose), undefined);
    const server = issueServerCertificate(authorities.issuing, {
      dns: ['api.example'],
      ips: ['127.0.0.1', '2001:db8::1'],
      publicKey: key.privateKey,
      now,
    });
    assert.equal(doubts(server.certPem, '-purpose', 'sslserver', '-verify_hostname', 'api.example'), undefined);
    assert.equal(doubts(server.certPem, '-verify_ip', '2001:db8::1'), undefined);
    assert.match(doubts(server.certPem, '-verify_hostname', 'other.example') ?? '', /hostname mismatch/i);
    assert.match(
      doubts(server.certPem, '-purpose', 'sslclient') ?? '',
      /unsuitable certificate purpose|unsupported certificate purpose/,
    );
    assert.equal(openssl.failure('verify', '-x509_strict', '-CAfile', rootFile, rootFile, issuingFile), undefined);
  });

  test('an SVID is to the letter', () => {
    const leaf = text(issueLeaf(authorities.issuing, { identity: iam, publicKey: key.privateKey, now }).certPem);
    assert.match(leaf, /Version: 3/);
    assert.match(leaf, /Basic Constraints: critical\n\s+CA:FALSE\n/);
    assert.match(leaf, /Key Usage: critical\n\s+Digital Signature\n/);
    assert.match(leaf, /Extended Key Usage: ?\n\s+TLS Web Server Authentication, TLS Web Client Authentication\n/);
    assert.match(leaf, /Subject Alternative Name: ?\n\s+URI:spiffe:\/\/photoncloud\/demo\/service\/iam\n/);
    assert.doesNotMatch(leaf, /CN = .*iam|Certificate Sign/);
    const authority = text(authorities.issuing.certPem);
    assert.match(authority, /Basic Constraints: critical\n\s+CA:TRUE, pathlen:0\n/);
    assert.match(authority, /Key Usage: critical\n\s+Certificate Sign, CRL Sign\n/);
    assert.match(text(authorities.root.certPem), /CA:TRUE, pathlen:1\n/);
  });

  test('the common name is the user of etcd, and says nothing of who a peer is', () => {
    const common = (pem: string) => /CN=(\S+)/.exec(new X509Certificate(pem).subject)?.[1];
    const request = { publicKey: key.privateKey, now };
    const node: SpiffeIdentity = { clusterId: 'demo', kind: 'node', name: `${'n'.repeat(30)}.${'o'.repeat(32)}` };
    const service = issueLeaf(authorities.issuing, { ...request, identity: { ...iam, name: 'root' } });
    assert.equal(common(service.certPem), 'mesh@demo');
    const long = issueLeaf(authorities.issuing, { ...request, identity: node });
    assert.match(common(long.certPem) ?? '', /^node-[0-9a-f]{40}$/);
    const client = issueStoreCertificate(authorities.issuing, {
      ...request,
      clusterId: 'demo',
      client: { kind: 'controller' },
      lifetimeMs: dayMs,
    });
    const names = { dns: ['localhost'], ips: ['10.0.0.1'] };
    const member = issueStoreCertificate(authorities.issuing, {
      ...request,
      clusterId: 'demo',
      client: { kind: 'etcd' },
      names,
      lifetimeMs: dayMs,
    });
    assert.deepEqual(
      [client, member].map(({ certPem }) => common(certPem)),
      ['controller@demo', 'etcd@demo'],
    );
    for (const { certPem } of [long, client, member]) assert.equal(doubts(certPem, '-purpose', 'sslclient'), undefined);
    assert.equal(doubts(member.certPem, '-purpose', 'sslserver', '-verify_ip', '10.0.0.1'), undefined);
    const rules = {
      anchors: trustAnchors(authorities.root.certPem),
      clusterId: 'demo',
      now,
      revoked: new Set<string>(),
    };
    const check = (pem: string) => verifyPeer([...readCertificates(pem), authorities.issuing.certificate.raw], rules);
    const one = check(client.certPem);
    const other = check(member.certPem);
    const identity = check(service.certPem);
    assert.equal(!one.ok && one.reason, 'wrong_extended_key_usage');
    assert.equal(!other.ok && other.reason, 'not_one_uri_san');
    assert.equal(identity.ok && identity.identity.name, 'root');
  });

  test('what was encoded is what OpenSSL reads, element by element', async () => {
    await fc.assert(
      fc.property(identities, lifetimes, moments, (identity, lifetimeMs, later) => {
        const at = now + later;
        const { issuing } = createAuthorities({ clusterId: 'demo', now: at });
        const { privateKey } = generateKey();
        const leaf = issueLeaf(issuing, { identity, publicKey: privateKey, now: at, lifetimeMs });
        const file = openssl.write(leaf.certPem);
        const read = openssl.run(
          'x509',
          '-in',
          file,
          '-noout',
          '-serial',
          '-dates',
          '-dateopt',
          'iso_8601',
          '-ext',
          extensionNames,
        );
        const keyId = (key: KeyObject) =>
          keyIdentifier(publicKeyInfo(key))
            .toString('hex')
            .toUpperCase()
            .replace(/..(?=.)/g, '$&:');
        const date = (ms: number) => new Date(ms).toISOString().replace('T', ' ').replace('.000', '');
        assert.deepEqual(
          read.split('\n').map((line) => line.trim()),
          [
            `serial=${leaf.serial.toUpperCase()}`,
            `notBefore=${date(leaf.notBefore)}`,
            `notAfter=${date(leaf.notAfter)}`,
            'X509v3 Subject Alternative Name:',
            `URI:${leaf.subject}`,
            'X509v3 Subject Key Identifier:',
            keyId(privateKey),
            'X509v3 Authority Key Identifier:',
            keyId(issuing.key),
            '',
          ],
        );
        assert.deepEqual(
          elementsByOpenssl(file),
          elementsOf(der.parseDer(readCertificates(leaf.certPem)[0] ?? Buffer.alloc(0))),
        );
      }),
      { numRuns: 20 },
    );
  });
});

const extensionNames = 'subjectAltName,subjectKeyIdentifier,authorityKeyIdentifier';

/** Depth, form and length of every element, in order. */
function elementsOf(node: der.Asn1, depth = 0): string[] {
  const below = typeof node.value === 'string' ? [] : node.value.flatMap((element) => elementsOf(element, depth + 1));
  const { length } = der.encodeDer(node);
  return [`${depth} ${node.constructed ? 'cons' : 'prim'} ${length}`, ...below];
}

function elementsByOpenssl(file: string): string[] {
  const lines = openssl.run('asn1parse', '-in', file).trim().split('\n');
  return lines.map((line) => {
    const [, depth, header, length, form] = /^ *\d+:d=(\d+) +hl=(\d+) +l= *(\d+) +(cons|prim)/.exec(line) ?? [];
    return `${depth} ${form} ${Number(header) + Number(length)}`;
  });
}
