// Checks signatures that `cosign sign --key` stores beside an image: a payload that names the image's digest, signed with ECDSA. Pure.
// Guarantees: any text may be passed.
import { type KeyObject, verify } from 'node:crypto';
import { isDigest, parsedObject } from './protocol.ts';

/** An unverified signature from a registry. `payload`: the signed JSON text. */
export interface ImageSignature {
  payload: string;
  /** In base64. */
  signature: string;
}

/** A hostile registry may list any number. */
const mostSignatures = 16;

/** The tag of the manifest that lists the signatures of an image. */
export function signatureTagOf(digest: string): string {
  return `${digest.replace(':', '-')}.sig`;
}

/** The signatures that a manifest lists, each with the digest of its payload. */
export function listedSignatures(manifest: string): { payloadDigest: string; signature: string }[] {
  const layers = parsedObject(manifest)?.['layers'];
  const listed = (Array.isArray(layers) ? layers : []).flatMap((layer: unknown) => {
    const { annotations, digest } = (layer ?? {}) as { annotations?: Record<string, unknown>; digest?: unknown };
    const signature = annotations?.['dev.cosignproject.cosign/signature'];
    return isDigest(digest) && typeof signature === 'string' ? [{ payloadDigest: digest, signature }] : [];
  });
  return listed.slice(0, mostSignatures);
}

/** Whether the payload names this digest and one of the keys signed it. */
export function isSignedBy(keys: readonly KeyObject[], digest: string, { payload, signature }: ImageSignature): boolean {
  const { critical } = (parsedObject(payload) ?? {}) as { critical?: { image?: Record<string, unknown> | null; type?: unknown } | null };
  if (critical?.type !== 'cosign container image signature' || critical.image?.['docker-manifest-digest'] !== digest) return false;
  return keys.some((key) => verify('sha256', Buffer.from(payload), key, Buffer.from(signature, 'base64')));
}
