// Certificate requests that must be refused, each with its reason.
import { generateKeyPairSync, type KeyObject, sign } from 'node:crypto';
import { createCsr } from '#pki/x509/csr.ts';
import * as der from '#pki/x509/der.ts';
import { oids } from '#pki/x509/extensions.ts';
import { generateKey, publicKeyInfo } from '#pki/x509/keys.ts';
import { readPem, writePem } from '#pki/x509/pem.ts';

export const label = 'CERTIFICATE REQUEST';
/** The first request in the PEM; empty if it has none. */
export const derOf = (pem: string): Buffer => readPem(pem, label)[0] ?? Buffer.alloc(0);

export const invalidRequests: [name: string, reason: RegExp, make: () => string][] = [
  ['nothing', /must contain exactly one/, () => ''],
  [
    'P-384',
    /another curve than P-256/,
    () => createCsr(generateKeyPairSync('ec', { namedCurve: 'secp384r1' }).privateKey),
  ],
  [
    'secp256k1, of the same size',
    /another curve/,
    () => createCsr(generateKeyPairSync('ec', { namedCurve: 'secp256k1' }).privateKey),
  ],
  ['an attribute twice', /duplicate attribute /, () => request([extensionRequest(), extensionRequest()])],
  [
    'two lists of extensions in one attribute',
    /lists its extensions more than once/,
    () => request([extensionRequest(2)]),
  ],
  ['a signature of another key', /signature .* does not match its key/, () => request([], generateKey().privateKey)],
  ['two requests', /must contain exactly one/, () => createCsr(generateKey().privateKey).repeat(2)],
  ['text before the request', /not PEM/, () => `x\n${createCsr(generateKey().privateKey)}`],
  ['text after the request', /not PEM/, () => `${createCsr(generateKey().privateKey)}x`],
  [
    'bytes after the request',
    /invalid DER/,
    () => writePem(Buffer.concat([derOf(createCsr(generateKey().privateKey)), Buffer.from([0])]), label),
  ],
  ['a point that is not on the curve', /not a point on P-256/, offCurve],
  ['five hundred levels', /invalid DER/, () => writePem(der.encodeDer(deep(500)), label)],
  [
    'five hundred levels in an attribute',
    /invalid DER/,
    () => request([der.sequence(der.oid('1.2.3'), der.setOf(deep(500)))]),
  ],
  ['indefinite lengths', /invalid DER/, () => writePem(indefinite(derOf(createCsr(generateKey().privateKey))), label)],
  ['a length of 2 GiB', /invalid DER/, () => writePem(Buffer.from('30847fffffff', 'hex'), label)],
  [
    'a thousand empty elements',
    /must have three parts/,
    () => writePem(der.encodeDer(der.sequence(...Array.from({ length: 1000 }, () => der.sequence()))), label),
  ],
  ['endless blocks', /not PEM/, () => `-----BEGIN ${label}-----\n`.repeat(110)],
  ['line breaks only', /not PEM/, () => `-----BEGIN ${label}-----${'\r\n'.repeat(2000)}`],
];

/** Sequences in each other. */
function deep(levels: number): der.Asn1 {
  let node = der.sequence();
  for (let level = 1; level < levels; level++) node = der.sequence(node);
  return node;
}

/** The same request with an indefinite outer length, as BER allows. */
function indefinite(request: Buffer): Buffer {
  return Buffer.concat([Buffer.from([0x30, 0x80]), request.subarray(4), Buffer.from([0, 0])]);
}

function extensionRequest(lists = 1): der.Asn1 {
  return der.sequence(
    der.oid(oids.extensionRequest),
    der.setOf(...Array.from({ length: lists }, () => der.sequence())),
  );
}

/** A request with these attributes, signed by its own key or by `signer`. */
function request(attributes: der.Asn1[], signer?: KeyObject): string {
  const { privateKey } = generateKey();
  return assemble(der.parseDer(publicKeyInfo(privateKey)), attributes, (bytes) =>
    sign('sha256', bytes, signer ?? privateKey),
  );
}

function offCurve(): string {
  const { privateKey } = generateKey();
  const info = publicKeyInfo(privateKey);
  info[info.length - 1] = (info.at(-1) ?? 0) ^ 1;
  return assemble(der.parseDer(info), [], (bytes) => sign('sha256', bytes, privateKey));
}

function assemble(publicKey: der.Asn1, attributes: der.Asn1[], signature: (bytes: Buffer) => Buffer): string {
  const info = der.sequence(der.integer(Buffer.from([0])), der.sequence(), publicKey, der.explicit(0, ...attributes));
  const all = der.sequence(
    info,
    der.sequence(der.oid(oids.ecdsaWithSha256)),
    der.bitString(signature(der.encodeDer(info))),
  );
  return writePem(der.encodeDer(all), label);
}
