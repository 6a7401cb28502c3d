// Lists the certificates in the cluster's records, and finds them by holder or fingerprint.
import { PhotonError } from '#model/core/errors.ts';
import type { Kind, RecordByKind } from '#model/core/kinds.ts';
import { nearest } from '#model/validation/did-you-mean.ts';
import { certificateInventory, type CertificateRecords, type InventoryEntry } from '#plan/certificates/inventory.ts';
import type { OpContext } from '#ops/core/context.ts';
import { checkExists, listKind, readOne } from '#ops/store/read.ts';
import { parseTimestamp } from '#model/core/time.ts';
import { isIssuing } from '#plan/certificates/ca-record.ts';
import { stream, type WarningEvent } from '#ops/core/stream.ts';
import { recordIn } from '#plan/core/entries.ts';

/** Reads all certificate records. Skips invalid ones, with a warning. */
export async function readCertificateRecords(
  context: OpContext,
  emit: (event: WarningEvent) => void,
): Promise<CertificateRecords> {
  const all = async <K extends Kind>(kind: K): Promise<RecordByKind[K][]> =>
    (await listKind(context, kind)).flatMap((found) => {
      if (found.ok) return [found.entry.record];
      emit({
        type: 'warning',
        message: `skipped an invalid record, so its certificates are missing here: ${found.invalid.key}`,
      });
      return [];
    });
  const [nodes, issued, revoked, ca] = await Promise.all([
    all('node-certificate'),
    all('issued-certificate'),
    all('revoked-certificate'),
    readOne(context, 'ca', []),
  ]);
  return { nodes, issued, revoked, authorities: recordIn(ca) };
}

const fingerprintForm = /^(?:sha256:)?([0-9a-f]{8,64})$/i;

/**
 * Returns the certificates that match `service/web`, `node/node-1`, `web`, or the first digits of a fingerprint. Throws
 * `not_found`.
 */
function certificatesNamed(held: readonly InventoryEntry[], name: string, clusterId: string): InventoryEntry[] {
  const byHolder = held.filter(({ holder }) => holder === name || holder.slice(holder.indexOf('/') + 1) === name);
  if (byHolder.length > 0) return byHolder;
  const digits = fingerprintForm.exec(name)?.[1]?.toLowerCase();
  const byDigits =
    digits === undefined ? [] : held.filter(({ fingerprint_sha256 }) => fingerprint_sha256.startsWith(digits));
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

/** The certificate of a holder, or of a CA with its state in the cluster. */
export type ListedCertificate = Omit<InventoryEntry, 'state' | 'previous'> & { state: string; previous?: boolean };

/** Selects the certificates to list. */
export interface CertificateFilter {
  /** Only certificates that expire within this time. */
  expiringMs?: number | undefined;
  /** A holder such as `service/web`, `node/node-1` or `web`, or the first digits of a fingerprint. */
  name?: string | undefined;
}

/**
 * Returns the current certificate of each holder; without a name also the CAs. Throws `not_found` if the name matches
 * none, and `invalid_argument` if the cluster does not exist.
 * @role viewer for stacks
 */
export function listCertificates(
  context: OpContext,
  { expiringMs, name }: CertificateFilter,
): AsyncGenerator<WarningEvent, ListedCertificate[]> {
  const { clock, clusterId } = context;
  return stream(context.signal, async (emit) => {
    const records = await readCertificateRecords(context, emit);
    const held = certificateInventory(records, clock.now());
    const listed: ListedCertificate[] = (
      name === undefined ? [...authoritiesOf(records), ...held] : certificatesNamed(held, name, clusterId)
    )
      .filter(({ previous }) => previous !== true)
      .filter(
        ({ expires_at }) => expiringMs === undefined || (parseTimestamp(expires_at) ?? 0) <= clock.now() + expiringMs,
      );
    if (listed.length === 0) await checkExists(context);
    return listed;
  });
}

/** Lists the cluster's roots and issuing CAs as certificates. */
function authoritiesOf({ authorities }: CertificateRecords): ListedCertificate[] {
  return (authorities?.authorities ?? []).map((authority) => {
    const { ca_id, root_id, state, not_after: expires_at, fingerprint_sha256 } = authority;
    const issuer = isIssuing(authority) && root_id !== undefined ? { ca_id: root_id } : {};
    return {
      holder: `${isIssuing(authority) ? 'ca' : 'root'}/${ca_id}`,
      state,
      expires_at,
      ...issuer,
      fingerprint_sha256,
    };
  });
}

/**
 * Returns all certificates of a holder or a fingerprint, including previous ones. Throws `not_found`.
 * @role viewer for stacks
 */
export function findCertificates(
  context: OpContext,
  { name }: { name: string },
): AsyncGenerator<WarningEvent, InventoryEntry[]> {
  return stream(context.signal, async (emit) => {
    const records = await readCertificateRecords(context, emit);
    return certificatesNamed(certificateInventory(records, context.clock.now()), name, context.clusterId);
  });
}
