// Checks the signatures that `cosign sign --key` stores beside an image, with ECDSA: the Sigstore bundles of cosign 3,
// and the payloads of earlier versions. Without I/O.
// Guarantees: any text may be passed. Only signed bytes decide that an image is signed: lists and annotations merely
// say where to look.
import { type KeyObject, verify } from 'node:crypto';
import type { MissingSignature } from '#model/grants/reasons.ts';
import { isDigest, parsedObject } from './protocol.ts';

/**
 * Something unverified that a registry has beside an image. `signature` is in base64. `skipped`: not worth a download.
 */
export type ImageSignature =
  | { form: 'payload'; payload: string; signature: string }
  | { form: 'bundle'; text: string }
  | { form: 'skipped'; found: 'attestation' | 'unsupported' | 'too_many' };

/** A hostile registry may list any number. */
const maxSignatures = 16;
/** In bytes. A signature with its proof of a transparency log has about ten thousand. */
const maxBundleBytes = 1_000_000;

const bundleFamily = 'application/vnd.dev.sigstore.bundle';
const bundleType = `${bundleFamily}.v0.3+json`;
const statementType = 'application/vnd.in-toto+json';
/** Attestations are signed in the same way, but do not say that an image may run. */
const signaturePredicate = 'https://sigstore.dev/cosign/sign/v1';

type Fields = Record<string, unknown>;
const fieldsOf = (value: unknown): Fields => (typeof value === 'object' && value !== null ? (value as Fields) : {});
const listOf = (value: unknown): Fields[] => (Array.isArray(value) ? value.map(fieldsOf) : []);
const isOfSigstore = (type: unknown): boolean => typeof type === 'string' && type.startsWith(bundleFamily);

/** Returns the tag of the manifest that lists the signed payloads of an image. */
export function signatureTagOf(digest: string): string {
  return `${referrersTagOf(digest)}.sig`;
}

/** Returns the tag that lists what refers to an image, in a registry without the referrers API. */
export function referrersTagOf(digest: string): string {
  return digest.replace(':', '-');
}

/** Returns the signatures that a manifest lists, each with the digest of its payload. */
export function listedSignatures(manifest: string): { payloadDigest: string; signature: string }[] {
  const listed = listOf(parsedObject(manifest)?.['layers']).flatMap(({ annotations, digest }) => {
    const signature = fieldsOf(annotations)['dev.cosignproject.cosign/signature'];
    return isDigest(digest) && typeof signature === 'string' ? [{ payloadDigest: digest, signature }] : [];
  });
  return listed.slice(0, maxSignatures);
}

function isAttestation({ annotations }: Fields): boolean {
  return (fieldsOf(annotations)['dev.sigstore.bundle.predicateType'] ?? signaturePredicate) !== signaturePredicate;
}

/**
 * Returns the digests of the manifests in a list of referrers, the likely signatures first. Under the tag, cosign lists
 * no true type.
 */
export function listedReferrers(index: string): string[] {
  const listed = listOf(parsedObject(index)?.['manifests']);
  const likely = listed.filter((fields) => isOfSigstore(fields['artifactType']) && !isAttestation(fields));
  return [...new Set([...likely, ...listed].map(({ digest }) => digest).filter(isDigest))];
}

/**
 * Returns the digest of the bundle in the manifest of a referrer, or why it is skipped. Undefined if it is nothing like
 * a signature.
 */
export function bundleIn(manifest: string): string | ImageSignature | undefined {
  const fields = parsedObject(manifest) ?? {};
  const { digest, size } = listOf(fields['layers']).find(({ mediaType }) => isOfSigstore(mediaType)) ?? {};
  if (!isDigest(digest)) {
    const type = fields['artifactType'] ?? fieldsOf(fields['config'])['mediaType'];
    return typeof type === 'string' && /signature|\.sig\./.test(type)
      ? { form: 'skipped', found: 'unsupported' }
      : undefined;
  }
  if (isAttestation(fields)) return { form: 'skipped', found: 'attestation' };
  return typeof size === 'number' && size <= maxBundleBytes ? digest : { form: 'skipped', found: 'unsupported' };
}

type Finding = 'signed' | MissingSignature;

/** What helps the operator most comes first. */
const ranking: readonly MissingSignature[] = ['too_many', 'other_key', 'other_image', 'unsupported', 'attestation'];

/**
 * Returns `signed` if one of the keys signed the image with this digest, or else what was found. Reads no further than
 * to the first good signature.
 */
export async function checkSignatures(
  keys: readonly KeyObject[],
  digest: string,
  signatures: AsyncIterable<ImageSignature>,
): Promise<Finding> {
  const findings = new Set<Finding>();
  for await (const signature of signatures) {
    if (signature.form === 'skipped') findings.add(signature.found);
    else
      findings.add(
        signature.form === 'bundle' ? checkBundle(keys, digest, signature.text) : checkPayload(keys, digest, signature),
      );
    if (findings.has('signed')) return 'signed';
  }
  return ranking.find((finding) => findings.has(finding)) ?? 'none';
}

function checkPayload(
  keys: readonly KeyObject[],
  digest: string,
  { payload, signature }: { payload: string; signature: string },
): Finding {
  const { image, type } = fieldsOf(parsedObject(payload)?.['critical']);
  if (type !== 'cosign container image signature') return 'unsupported';
  if (fieldsOf(image)['docker-manifest-digest'] !== digest) return 'other_image';
  return isSignedBy(keys, Buffer.from(payload), signature) ? 'signed' : 'other_key';
}

/** Checks whether a Sigstore bundle is a signature of this image by one of the keys, and otherwise says what it is. */
function checkBundle(keys: readonly KeyObject[], digest: string, text: string): Finding {
  const { dsseEnvelope, mediaType } = parsedObject(text) ?? {};
  const { payload, payloadType, signatures } = fieldsOf(dsseEnvelope);
  const [first, ...more] = listOf(signatures);
  const signature = first?.['sig'];
  // A bundle has exactly one signature.
  if (mediaType !== bundleType || payloadType !== statementType || more.length > 0) return 'unsupported';
  if (typeof payload !== 'string' || typeof signature !== 'string') return 'unsupported';
  const statement = Buffer.from(payload, 'base64');
  const { _type: type, predicateType, subject } = parsedObject(statement.toString()) ?? {};
  if (typeof predicateType === 'string' && predicateType !== signaturePredicate) return 'attestation';
  if (type !== 'https://in-toto.io/Statement/v1' || predicateType !== signaturePredicate) return 'unsupported';
  const [algorithm = '', hex] = digest.split(':');
  if (hex === undefined || !listOf(subject).some((fields) => fieldsOf(fields['digest'])[algorithm] === hex))
    return 'other_image';
  // DSSE signs the type together with the payload.
  const signed = Buffer.concat([
    Buffer.from(`DSSEv1 ${statementType.length} ${statementType} ${statement.length} `),
    statement,
  ]);
  return isSignedBy(keys, signed, signature) ? 'signed' : 'other_key';
}

/** cosign 3 chooses the hash by the curve; earlier versions use SHA-256 for all. */
const longHashes: Readonly<Record<string, string[]>> = { secp384r1: ['sha384'], secp521r1: ['sha512'] };

function isSignedBy(keys: readonly KeyObject[], bytes: Buffer, signature: string): boolean {
  return keys.some((key) => {
    const hashes = ['sha256', ...(longHashes[key.asymmetricKeyDetails?.namedCurve ?? ''] ?? [])];
    return hashes.some((hash) => verify(hash, bytes, key, Buffer.from(signature, 'base64')));
  });
}
