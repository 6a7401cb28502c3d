// The text of one share of a sealed master key. Pure.
// Guarantees: a mistyped share is refused, as Shamir's scheme would give a wrong key without an error. No error
// contains a part of a share.
import { sha256Hex } from '#model/core/digest.ts';
import { PhotonError } from '#model/core/errors.ts';

export const shareCount = 5;
export const sharesNeeded = 3;

export interface Share {
  keyId: string;
  /** In hex. Its last byte is its number. */
  data: string;
}

const checksumOf = ({ data, keyId }: Share): string => sha256Hex(`${keyId}-${data}`).slice(0, 8);

export const shareText = (share: Share): string => `share-${share.keyId}-${share.data}-${checksumOf(share)}`;

/** Parses a share and verifies its checksum. Throws `invalid_argument`. */
export function parseShare(text: string): Share {
  const [, keyId = '', data = '', checksum] =
    /^share-([0-9a-f]{16})-([0-9a-f]{66})-([0-9a-f]{8})$/.exec(text.trim().toLowerCase()) ?? [];
  if (checksum === checksumOf({ keyId, data })) return { keyId, data };
  throw new PhotonError('invalid_argument', 'the share is mistyped or incomplete', {
    expected: 'share-…, as cluster seal has printed it',
  });
}
