// Finds certificates in the cluster's records by holder or fingerprint.
import { PhotonError } from '#model/errors.ts';
import type { CertificateAuthorities } from '#model/generated.ts';
import type { Kind, RecordByKind } from '#model/kinds.ts';
import { nearest } from '#model/validation/did-you-mean.ts';
import type { CertificateRecords, InventoryEntry } from '#plan/security/certificate-inventory.ts';
import type { Context } from '#cli/context.ts';
import { entryOf, listKind, readOne } from '#ops/records/read.ts';

/** Reads all certificate records. Reports unreadable ones and skips them. */
export async function readCertificateRecords(context: Context): Promise<CertificateRecords> {
  const all = async <K extends Kind>(kind: K): Promise<RecordByKind[K][]> =>
    (await listKind(context, kind)).flatMap((found) => {
      if (found.ok) return [found.entry.record as RecordByKind[K]];
      context.terminal.err(`skipped an invalid record, so its certificates are missing here: ${found.invalid.key}\n`);
      return [];
    });
  const [nodes, issued, revoked, ca] = await Promise.all([
    all('node-certificate'),
    all('issued-certificate'),
    all('revoked-certificate'),
    readOne(context, 'ca', []),
  ]);
  return { nodes, issued, revoked, authorities: ca && (entryOf(ca)?.record as CertificateAuthorities | undefined) };
}

const fingerprintForm = /^(?:sha256:)?([0-9a-f]{8,64})$/i;

/** Certificates that match `service/web`, `node/node-1`, `web`, or the first digits of a fingerprint. Throws `not_found`. */
export function certificatesNamed(held: readonly InventoryEntry[], name: string, clusterId: string): InventoryEntry[] {
  const byHolder = held.filter(({ holder }) => holder === name || holder.slice(holder.indexOf('/') + 1) === name);
  if (byHolder.length > 0) return byHolder;
  const digits = fingerprintForm.exec(name)?.[1]?.toLowerCase();
  const byDigits = digits === undefined ? [] : held.filter(({ fingerprint_sha256 }) => fingerprint_sha256.startsWith(digits));
  if (byDigits.length > 0) return byDigits;
  const near = nearest(name, new Set(held.map(({ holder }) => holder)));
  throw new PhotonError(
    'not_found',
    `${JSON.stringify(name)} has no certificate in cluster ${clusterId}${near ? `; did you mean ${near}?` : ''}`,
    {
      expected: 'service/NAME, node/ID, or a fingerprint',
    },
  );
}
