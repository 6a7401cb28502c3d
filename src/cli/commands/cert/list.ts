// cert list, cert show: prints certificates with their holders and expiry.
import { exitCodes } from '#model/errors.ts';
import { parseTimestamp } from '#model/time.ts';
import { isIssuing } from '#plan/security/ca-record.ts';
import { certificateInventory, type CertificateRecords, type InventoryEntry } from '#plan/security/certificate-inventory.ts';
import { ageOf, stateCell, untilOf } from '#cli/output/columns.ts';
import type { Context } from '#cli/context.ts';
import { certificatesNamed, readCertificateRecords } from './find-certificates.ts';
import { checkExists } from '#ops/records/read.ts';
import { renderData } from '#cli/output/result.ts';
import { type Cell, renderTable, visible } from '#cli/output/table.ts';

export interface CertificateFilter {
  /** Only certificates that expire within this time. */
  expiringMs?: number;
  name?: string;
}

/** Lists the current certificate of each holder; without a name also the CAs. */
export async function listCertificates(context: Context, { expiringMs, name }: CertificateFilter): Promise<number> {
  const { clock, clusterId, output, terminal } = context;
  const records = await readCertificateRecords(context);
  const held = certificateInventory(records, clock.now());
  const rows: Row[] = (name === undefined ? [...authorityRows(records), ...held] : certificatesNamed(held, name, clusterId))
    .filter(({ previous }) => previous !== true)
    .filter(({ expires_at }) => expiringMs === undefined || (parseTimestamp(expires_at) ?? 0) <= clock.now() + expiringMs);
  if (rows.length === 0) await checkExists(context);
  if (output === 'json' || output === 'yaml') terminal.out(renderData(output, rows));
  else if (rows.length === 0) terminal.err('no certificates found\n');
  else {
    const cells = rows.map((one): Cell[] => [
      { text: one.holder },
      { text: one.node_id ?? '' },
      stateCell(one.state),
      untilOf(one.expires_at, clock.now()),
      { text: one.ca_id ?? '' },
      { text: one.fingerprint_sha256 },
    ]);
    terminal.out(renderTable(['HOLDER', 'NODE', 'STATE', 'EXPIRES', 'CA', 'FINGERPRINT'], cells, terminal.colour));
  }
  return exitCodes.done;
}

/** The certificate of a holder, or of a CA with its state in the cluster. */
type Row = Omit<InventoryEntry, 'state' | 'previous'> & { state: string; previous?: boolean };

function authorityRows({ authorities }: CertificateRecords): Row[] {
  return (authorities?.authorities ?? []).map((authority) => {
    const { ca_id, root_id, state, not_after: expires_at, fingerprint_sha256 } = authority;
    const issuer = isIssuing(authority) && root_id !== undefined ? { ca_id: root_id } : {};
    return { holder: `${isIssuing(authority) ? 'ca' : 'root'}/${ca_id}`, state, expires_at, ...issuer, fingerprint_sha256 };
  });
}

/** Prints all details of the matching certificates, including previous ones. */
export async function showCertificates(context: Context, name: string): Promise<number> {
  const { clock, clusterId, output, terminal } = context;
  const found = certificatesNamed(certificateInventory(await readCertificateRecords(context), clock.now()), name, clusterId);
  if (output === 'json' || output === 'yaml') terminal.out(renderData(output, found));
  else terminal.out(found.map((one) => describeCertificate(one, clock.now())).join('\n'));
  return exitCodes.done;
}

function describeCertificate(one: InventoryEntry, nowMs: number): string {
  const { holder, node_id, previous, fingerprint_sha256, ca_id, issued_at, expires_at, revocation, state } = one;
  const place = node_id === undefined || holder.startsWith('node/') ? '' : ` on ${node_id}`;
  const note = previous ? ', a previous one' : '';
  const lines = [
    `${holder}${place}${note}`,
    `  fingerprint  ${fingerprint_sha256}`,
    `  state        ${state}`,
    ...(issued_at === undefined ? [] : [`  issued       ${ageOf(issued_at, nowMs)} ago, ${issued_at}`]),
    `  expires      ${untilOf(expires_at, nowMs).text}, ${expires_at}`,
    ...(ca_id === undefined ? [] : [`  ca           ${ca_id}`]),
  ];
  if (revocation) {
    const { reason, revoked_at, revoked_by, reissue } = revocation;
    lines.push(`  revoked      from ${revoked_at} on${revoked_by === undefined ? '' : `, by ${visible(revoked_by)}`}: ${visible(reason)}`);
    if (reissue === false) lines.push('               and its owner gets no new one');
  }
  return `${lines.join('\n')}\n`;
}
