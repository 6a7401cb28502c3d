// cert list|show|revoke|renew|root|verify: calls the operations on certificates, and prints their results.
import { readFile } from 'node:fs/promises';
import { askForTrustedRoots } from '#api/find-root.ts';
import { count } from '#model/core/count.ts';
import { exitCodes, PhotonError } from '#model/core/errors.ts';
import type { Kind, RecordByKind } from '#model/core/kinds.ts';
import type { CertificateFilter } from '#ops/certificates/inventory.ts';
import type { CertificateSelector, CertificatesChanged } from '#ops/certificates/revoke.ts';
import { follow, type WarningEvent } from '#ops/core/stream.ts';
import type { InventoryEntry } from '#plan/certificates/inventory.ts';
import type { Context } from '#cli/core/context.ts';
import { ageOf, stateCell, untilOf } from '#cli/output/columns.ts';
import { finishRevocation } from '#cli/output/enforcement.ts';
import { printResult, printText, printWarnings } from '#cli/output/result.ts';
import { renderTable } from '#cli/output/table.ts';
import { paint, visible } from '#platform/terminal.ts';

function resultOf<R>(context: Context, operation: AsyncGenerator<WarningEvent, R>): Promise<R> {
  return follow(operation, ({ message }) => printWarnings(context, { warnings: [message] }));
}

/** Prints a table of the current certificates. */
export async function list(context: Context, filter: CertificateFilter): Promise<void> {
  const { clock, terminal } = context;
  printResult(context, await resultOf(context, context.ops.listCertificates(filter)), (rows) => {
    if (rows.length === 0) return terminal.err('no certificates found\n');
    const cells = rows.map(
      ({ ca_id: ca = '', expires_at: end, fingerprint_sha256: fingerprint, holder, node_id: node = '', state }) => [
        holder,
        node,
        stateCell(state),
        untilOf(end, clock.now()),
        ca,
        fingerprint,
      ],
    );
    terminal.out(renderTable(['HOLDER', 'NODE', 'STATE', 'EXPIRES', 'CA', 'FINGERPRINT'], cells, terminal.colour));
  });
}

/** Prints all details of the matching certificates. */
export async function show(context: Context, name: string): Promise<void> {
  const found = await resultOf(context, context.ops.findCertificates({ name }));
  printText(context, found, () =>
    found.map((certificate) => describeCertificate(certificate, context.clock.now())).join('\n'),
  );
}

/** Formats a certificate as a block of lines, with its revocation if it has one. */
function describeCertificate(certificate: InventoryEntry, nowMs: number): string {
  const { holder, node_id, previous, fingerprint_sha256, ca_id, issued_at, expires_at, revocation, state } =
    certificate;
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
    lines.push(
      `  revoked      from ${revoked_at} on${revoked_by === undefined ? '' : `, by ${visible(revoked_by)}`}: ${visible(reason)}`,
    );
    if (reissue === false) lines.push('               and its owner gets no new one');
  }
  return `${lines.join('\n')}\n`;
}

/** Revokes certificates, prints their number, and waits until the nodes refuse them. */
export async function revoke(
  context: Context,
  input: CertificateSelector & { reason: string; reissue: boolean },
  timeoutMs: number,
): Promise<number> {
  const result = await resultOf(context, context.ops.revokeCertificates(input));
  printChanged(context, result, input.reissue ? 'their owners get new ones' : 'their owners get no new ones');
  return finishRevocation(context, [result], timeoutMs);
}

/** Renews certificates, and prints their number. */
export async function renew(context: Context, input: Omit<CertificateSelector, 'fingerprint'>): Promise<void> {
  const result = await resultOf(context, context.ops.renewCertificates(input));
  const effect =
    result.revoked_from === undefined
      ? 'the old ones stay revoked, and their owners get new ones again'
      : `their owners replace them now, and the old ones are revoked from ${result.revoked_from} on`;
  printChanged(context, result, effect);
}

function printChanged(context: Context, result: CertificatesChanged, effect: string): void {
  printText(
    context,
    result,
    ({ holder, certificates, action }) =>
      `${holder}: ${count(certificates.length, 'certificate')} ${action}; ${effect}\n`,
  );
}

/** Checks the certificate in a file. Returns 1 if a peer would refuse it. */
export async function verify(context: Context, file: string, rootsFile: string | undefined): Promise<number> {
  const { out, colour } = context.terminal;
  const input = {
    certificate: await readPemFile(file),
    roots: rootsFile === undefined ? undefined : await readPemFile(rootsFile),
  };
  const result = await resultOf(context, context.ops.verifyCertificate(input));
  printResult(context, result, (verdict) => {
    if (verdict.accepted)
      out(`${paint('accepted', 'good', colour)}: ${verdict.spiffe_id}, until ${verdict.expires_at}\n`);
    else out(`${paint('refused', 'bad', colour)}: ${verdict.reason}: ${visible(verdict.message)}\n`);
  });
  return result.accepted ? exitCodes.done : exitCodes.failed;
}

/** Returns the valid records of a kind. */
export async function validRecords<K extends Kind>({ ops }: Context, kind: K): Promise<RecordByKind[K][]> {
  return (await ops.listRecords({ kind })).flatMap(({ record, valid }) =>
    valid ? [record as unknown as RecordByKind[K]] : [],
  );
}

/**
 * Prints the trusted roots. It is no operation: a client of the API has the roots already, and the store has only their
 * fingerprints.
 */
export async function root(context: Context): Promise<void> {
  const [authorities, controllers] = await Promise.all([
    validRecords(context, 'ca'),
    validRecords(context, 'controller'),
  ]);
  const pem = await askForTrustedRoots(controllers, authorities[0]);
  printText(context, { roots_pem: pem }, () => pem);
}

async function readPemFile(file: string): Promise<string> {
  try {
    return await readFile(file, 'utf8');
  } catch (thrown) {
    const cause = thrown as NodeJS.ErrnoException;
    throw new PhotonError('invalid_argument', `can't be read (${cause.code ?? cause.message})`, {
      where: file,
      expected: 'a PEM file',
      cause,
    });
  }
}
