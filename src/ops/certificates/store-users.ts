// Revokes the certificates of a user with direct access to the store.
import type { ClientCertificate, RevokedCertificate } from '#model/core/generated.ts';
import { keyOf } from '#model/core/keys.ts';
import { timestamp } from '#model/core/time.ts';
import type { Entry } from '#model/store/entry.ts';
import { encodeRecord } from '#model/validation/validate.ts';
import type { OpContext } from '#ops/core/context.ts';
import { commitAudited, retryOnConflict } from '#ops/store/audited-commit.ts';
import { readEntries, readOne } from '#ops/store/read.ts';
import { isExpired } from '#plan/access/credentials.ts';
import { userFingerprint } from '#plan/certificates/revocation.ts';
import { modRevisionOf } from '#plan/core/entries.ts';
import { revocationWrites } from './revocation-records.ts';

/**
 * Revokes a user's certificates, which a later user of that name would otherwise revive. The user may have deleted
 * their records, or forged more than one commit can take. So the name is revoked first, until `lastMs`.
 */
export async function revokeStoreCertificates(context: OpContext, user: string, lastMs: number): Promise<void> {
  const { clock, clusterId, operator } = context;
  const revocationOf = (fingerprint: string, until: string): RevokedCertificate => ({
    fingerprint_sha256: fingerprint,
    subject: `spiffe://photoncloud/${clusterId}/certificate/${user}`,
    reason: 'access_revoked',
    revoked_at: timestamp(clock.now()),
    until,
    revoked_by: operator,
    reissue: false,
  });

  const fingerprint = userFingerprint(user);
  const nameRevocation = {
    key: keyOf(clusterId, 'revoked-certificate', fingerprint),
    value: encodeRecord(revocationOf(fingerprint, timestamp(lastMs))),
    expect: modRevisionOf(await readOne(context, 'revoked-certificate', [fingerprint])),
  };
  await commitAudited(context, { writes: [nameRevocation] }, [{ action: 'access_revoked', subject: `person/${user}` }]);

  await retryOnConflict(async () => {
    for (const { key, modRevision, record } of await certificatesOf(context, user)) {
      const revoked = isExpired(record, clock.now())
        ? []
        : [revocationOf(record.fingerprint_sha256, record.expires_at)];
      const deletion = { key, expect: modRevision };
      const writes = [deletion, ...(await revocationWrites(context, revoked))];
      await commitAudited(context, { writes }, []);
    }
  });
}

export async function certificatesOf(context: OpContext, user: string): Promise<Entry<ClientCertificate>[]> {
  return (await readEntries(context, 'client-certificate')).filter(({ record }) => record.user === user);
}
