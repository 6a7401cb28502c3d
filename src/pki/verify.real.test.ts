// Valid and invalid peers with certificates made by OpenSSL, and the verdict for each; then the same over a real
// handshake.
import assert from 'node:assert/strict';
import { once } from 'node:events';
import type { AddressInfo } from 'node:net';
import { after, describe, test } from 'node:test';
import { connect, createServer, type TLSSocket } from 'node:tls';
import fc from '#model/testing/fast-check.ts';
import { OpensslWorkshop, type Pair } from '#testing/openssl.ts';
import { caExtensions, id, leafOf, shown, svid, vectors } from '#testing/certificate-cases.ts';
import { createAuthorities } from './ca/authority.ts';
import { fingerprintSha256, readCertificates } from './x509/certificate.ts';
import * as der from './x509/der.ts';
import { issueLeaf, issueServerCertificate } from './ca/issue.ts';
import { generateKey } from './x509/keys.ts';
import {
  type PeerRefusal,
  type PeerRules,
  type PeerVerdict,
  presentedChain,
  type TlsFacts,
  trustAnchors,
  verifyPeer,
} from './verify.ts';

const openssl = new OpensslWorkshop();
after(() => openssl.close());

const now = Date.now();
const root = openssl.certificate(undefined, { subject: '/CN=root', extensions: caExtensions });
const issuing = openssl.certificate(root, { subject: '/CN=issuing', extensions: caExtensions });
const makers = { openssl, root, issuing };
const anchors = trustAnchors(root.certPem);

const chainOf = (...pairs: Pair[]): Buffer[] => pairs.flatMap((pair) => readCertificates(pair.certPem));
const goodChain = (): Buffer[] => chainOf(leafOf(makers), issuing);

/** Created once: each is tested without a connection, as a client and as a server. */
const peers = vectors.map((vector) => ({ ...vector, pairs: shown(makers, vector) }));

function verdictOf(chain: Uint8Array[], rules: Partial<PeerRules> = {}): PeerVerdict {
  return verifyPeer(chain, {
    anchors,
    clusterId: 'demo',
    expect: { kind: 'service', name: 'iam' },
    now,
    revoked: new Set(),
    ...rules,
  });
}

function reasonOf(verdict: PeerVerdict): PeerRefusal | 'accepted' {
  return verdict.ok ? 'accepted' : verdict.reason;
}

describe('peers with certificates made by OpenSSL', () => {
  test('a valid peer is accepted, with its identity', () => {
    const leaf = leafOf(makers);
    const verdict = verdictOf(chainOf(leaf, issuing));
    assert.ok(verdict.ok, JSON.stringify(verdict));
    assert.deepEqual(verdict.identity, { clusterId: 'demo', kind: 'service', name: 'iam' });
    assert.equal(verdict.spiffeId, id);
    assert.equal(verdict.fingerprintSha256, fingerprintSha256(leaf.certPem));
    assert.equal(verdict.notAfter, Date.parse('2099-12-31T23:59:59Z'));
  });

  const node = () =>
    chainOf(leafOf(makers, { extensions: svid('URI:spiffe://photoncloud/demo/node/node-1.rack') }), issuing);
  const cases: [name: string, expected: PeerRefusal | 'accepted', chain: () => Buffer[], rules?: Partial<PeerRules>][] =
    [
      ...peers.map(({ name, verdict, pairs }): [string, PeerRefusal | 'accepted', () => Buffer[]] => [
        name,
        verdict,
        () => chainOf(...pairs),
      ]),
      ['a node, if any identity is accepted', 'accepted', node, { expect: undefined } as never],
      ['no certificate', 'no_certificate', () => []],
      ['bytes that are not a certificate', 'malformed_certificate', () => [Buffer.from('hello')]],
      [
        'a certificate with a byte after it',
        'malformed_certificate',
        () => goodChain().with(0, Buffer.concat([...chainOf(leafOf(makers)), Buffer.from([0])])),
      ],
      [
        'an endless chain',
        'malformed_certificate',
        () => Array.from({ length: 7 }, () => chainOf(issuing)[0] ?? Buffer.alloc(0)),
      ],
      ['an extension twice', 'malformed_certificate', () => goodChain().with(0, withExtensionTwice(goodChain()[0]))],
      ['revoked', 'revoked', goodChain, { revoked: { has: () => true } }],
      ['another certificate is revoked', 'accepted', goodChain, { revoked: new Set(['0'.repeat(64)]) }],
      [
        'TLS refuses for a reason of its own',
        'tls_unauthorized',
        goodChain,
        { tls: { authorized: false, error: 'CERT_SIGNATURE_FAILURE' } },
      ],
      ['TLS refuses without a reason', 'tls_unauthorized', goodChain, { tls: { authorized: false } }],
    ];
  for (const [name, expected, chain, rules] of cases) {
    test(`${name}: ${expected}`, () => {
      const verdict = verdictOf(chain(), rules);
      assert.equal(reasonOf(verdict), expected, JSON.stringify(verdict));
      if (!verdict.ok) assert.match(verdict.message, /^[\x20-\x7e…]{10,}$/, 'the message is one readable line');
    });
  }

  test('an invalid signature does not make an issuer', () => {
    const [leaf = Buffer.alloc(0), ...rest] = goodChain();
    leaf[leaf.length - 1] = (leaf.at(-1) ?? 0) ^ 1;
    assert.equal(reasonOf(verdictOf([leaf, ...rest])), 'issuer_missing');
  });

  test('no changed byte of a leaf is accepted, and each is refused without an exception', async () => {
    const [leaf = Buffer.alloc(0), ...rest] = goodChain();
    await fc.assert(
      fc.property(fc.nat({ max: leaf.length - 1 }), fc.integer({ min: 1, max: 255 }), (at, mask) => {
        const changed = Buffer.from(leaf);
        changed[at] = (changed[at] ?? 0) ^ mask;
        assert.equal(verdictOf([changed, ...rest]).ok, false);
      }),
      { numRuns: 1000 },
    );
  });

  test('random bytes as a chain are refused', async () => {
    await fc.assert(
      fc.property(fc.array(fc.uint8Array({ maxLength: 200 }), { maxLength: 4 }), (chain) => {
        assert.equal(verdictOf(chain).ok, false);
      }),
      { numRuns: 500 },
    );
  });
});

interface Shown {
  key?: string;
  cert?: string;
  ciphers?: string;
}

/** What one side of a connection knows of the other. */
interface Seen {
  chain: Buffer[];
  tls: TlsFacts;
}

/** A handshake between two sides that trust the same roots. */
async function handshake(roots: string, server: Shown, client: Shown): Promise<{ byServer: Seen; byClient: Seen }> {
  const trust = { ca: roots, minVersion: 'TLSv1.3', rejectUnauthorized: false } as const;
  const listener = createServer({ ...trust, ...server, requestCert: true });
  listener.listen(0, '127.0.0.1');
  await once(listener, 'listening');
  const accepted = once(listener, 'secureConnection') as Promise<[TLSSocket]>;
  const { port } = listener.address() as AddressInfo;
  const socket = connect({ ...trust, ...client, host: '127.0.0.1', port, checkServerIdentity: () => undefined });
  try {
    await once(socket, 'secureConnect');
    const [peer] = await accepted;
    const seen = { byServer: seenOf(peer), byClient: seenOf(socket) };
    peer.destroy();
    return seen;
  } finally {
    socket.destroy();
    listener.close();
  }
}

function seenOf(socket: TLSSocket): Seen {
  const { authorized, authorizationError: error } = socket;
  return { chain: presentedChain(socket), tls: { authorized, error: error ? String(error) : undefined } };
}

describe('the same peers over a handshake', () => {
  const leaf = leafOf(makers);
  const good: Shown = { key: leaf.keyPem, cert: leaf.certPem + issuing.certPem };
  for (const { name, verdict, overTls = verdict, pairs } of peers) {
    test(`${name}: ${overTls}, as client and as server`, async () => {
      // A side that presents a weak certificate accepts weak ones itself.
      const shown: Shown = {
        key: pairs[0]?.keyPem ?? '',
        cert: pairs.map(({ certPem }) => certPem).join(''),
        ciphers: 'DEFAULT@SECLEVEL=0',
      };
      const { byServer } = await handshake(root.certPem, good, shown);
      const { byClient } = await handshake(root.certPem, shown, good);
      for (const { chain, tls } of [byServer, byClient])
        assert.equal(reasonOf(verdictOf(chain, { tls })), overTls, tls.error);
    });
  }
});

describe('peers with certificates of ours over a handshake', () => {
  const authorities = createAuthorities({ clusterId: 'demo', now: now - 3_600_000 });
  const leafKey = generateKey();
  const svidOf = (name: string, at = now, lifetimeMs?: number) => {
    const identity = { clusterId: 'demo', kind: 'service' as const, name };
    const leaf = issueLeaf(authorities.issuing, {
      identity,
      publicKey: leafKey.privateKey,
      now: at,
      ...(lifetimeMs && { lifetimeMs }),
    });
    return { key: leafKey.privateKeyPem, cert: leaf.certPem + authorities.issuing.certPem };
  };
  const trusted = trustAnchors(authorities.root.certPem);
  const checked = ({ chain, tls }: Seen, name: string): PeerVerdict =>
    verdictOf(chain, { anchors: trusted, expect: { kind: 'service', name }, tls });

  async function verdicts(client: Shown): Promise<{ atServer: PeerVerdict; atClient: PeerVerdict }> {
    const { byServer, byClient } = await handshake(authorities.root.certPem, svidOf('iam'), client);
    return { atServer: checked(byServer, 'billing'), atClient: checked(byClient, 'iam') };
  }

  test('each side identifies the other', async () => {
    const { atServer, atClient } = await verdicts(svidOf('billing'));
    assert.equal(
      atServer.ok && atServer.spiffeId,
      'spiffe://photoncloud/demo/service/billing',
      JSON.stringify(atServer),
    );
    assert.equal(atClient.ok && atClient.spiffeId, id, JSON.stringify(atClient));
  });

  test('each invalid client is refused for its own reason', async () => {
    const expired = svidOf('billing', now - 20 * 60_000, 60_000);
    const server = issueServerCertificate(authorities.issuing, {
      dns: ['billing'],
      ips: [],
      publicKey: leafKey.privateKey,
      now,
    });
    const others = createAuthorities({ clusterId: 'demo', now });
    const foreign = issueLeaf(others.issuing, {
      identity: { clusterId: 'demo', kind: 'service', name: 'billing' },
      publicKey: leafKey.privateKey,
      now,
    });
    const bad: [PeerRefusal, Shown][] = [
      ['no_certificate', {}],
      ['wrong_name', svidOf('iam')],
      [
        'issuer_missing',
        {
          key: leafKey.privateKeyPem,
          cert: svidOf('billing').cert.split('-----END CERTIFICATE-----\n')[0] + '-----END CERTIFICATE-----\n',
        },
      ],
      [
        'untrusted_ca',
        { key: leafKey.privateKeyPem, cert: foreign.certPem + others.issuing.certPem + others.root.certPem },
      ],
      ['expired', expired],
      ['wrong_extended_key_usage', { key: leafKey.privateKeyPem, cert: server.certPem + authorities.issuing.certPem }],
    ];
    for (const [reason, client] of bad) assert.equal(reasonOf((await verdicts(client)).atServer), reason);
  });
});

function withExtensionTwice(certificate: Buffer | undefined): Buffer {
  const [body, ...signed] = der.elementsOf(der.parseDer(certificate ?? Buffer.alloc(0)), der.tags.sequence, 'x');
  const fields = der.elementsOf(body, der.tags.sequence, 'x');
  const extensions = der.elementsOf(der.contextElementsOf(fields.at(-1), 3, 'x')[0], der.tags.sequence, 'x');
  const twice = der.explicit(3, der.sequence(...extensions, extensions.at(-1)));
  return der.encodeDer(der.sequence(der.sequence(...fields.slice(0, -1), twice), ...signed));
}
