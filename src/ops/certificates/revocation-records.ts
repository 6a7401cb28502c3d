// Turns revocations into writes to the store.
import { encodeRecord } from '#model/validation/validate.ts';
import type { RevokedCertificate } from '#model/core/generated.ts';
import { keyOf } from '#model/core/keys.ts';
import { refusedFrom } from '#plan/certificates/revocation.ts';
import type { Write } from '#store/commit.ts';
import type { OpContext } from '#ops/core/context.ts';
import { readOne } from '#ops/store/read.ts';
import { recordIn, modRevisionOf } from '#plan/core/entries.ts';

/**
 * Returns the writes that store these revocations. Skips a certificate that is already revoked from the same or an
 * earlier time, unless only the new revocation forbids a reissue.
 */
export async function revocationWrites(context: OpContext, revoked: readonly RevokedCertificate[]): Promise<Write[]> {
  const writes = await Promise.all(
    revoked.map(async (record): Promise<Write[]> => {
      const found = await readOne(context, 'revoked-certificate', [record.fingerprint_sha256]);
      const existing = recordIn(found);
      const isEarlyEnough = existing !== undefined && refusedFrom(existing) <= refusedFrom(record);
      const isStrictEnough = existing?.reissue === false || record.reissue !== false;
      if (isEarlyEnough && isStrictEnough) return [];

      const expect = modRevisionOf(found);
      return [
        {
          key: keyOf(context.clusterId, 'revoked-certificate', record.fingerprint_sha256),
          value: encodeRecord(record),
          expect,
        },
      ];
    }),
  );
  return writes.flat();
}
