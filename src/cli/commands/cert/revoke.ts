// cert revoke, cert renew: revokes certificates now, or has them replaced and revokes them some minutes later.
// Guarantees: covers all valid certificates of the holder, including previous ones. Revoking needs no controller.
import { exitCodes, PhotonError } from '#model/errors.ts';
import { encodeRecord } from '#model/entry.ts';
import type { RevokedCertificate } from '#model/generated.ts';
import { keyOf } from '#model/keys.ts';
import { timestamp } from '#model/time.ts';
import type { CertificateRecords } from '#plan/security/certificate-inventory.ts';
import { type IssuanceRecords, type Revocation, revocationsOf } from '#plan/security/revocation.ts';
import type { Write } from '#store/commit.ts';
import { commitAudited, retryOnConflict } from '#ops/audit/commit.ts';
import type { Context } from '#cli/context.ts';
import { readCertificateRecords } from './find-certificates.ts';
import { findJoinTarget } from '#cli/commands/node/join-target.ts';
import { readOne } from '#ops/records/read.ts';
import { renderData } from '#cli/output/result.ts';
import { revocationWrites } from './revocation-records.ts';
import { count } from '#model/count.ts';

/** Selects certificates by holder, by node, or by the first digits of a fingerprint. */
export interface CertificateSelector {
  holder?: string;
  node?: string;
  fingerprint?: string;
}

/** Enough time for a live owner to get a new certificate, even if the controllers are unreachable for a while. */
const renewWithinMs = 600_000;
/** Writes in one transaction; leaves room for their audit record. */
const mostAtOnce = 100;
const yearsMs = 10 * 365 * 86_400_000;

export async function revokeCertificates(
  context: Context,
  whose: CertificateSelector,
  { reason, reissue }: { reason: string; reissue: boolean },
): Promise<number> {
  const how = { reason, by: context.operator, atMs: context.clock.now(), reissue };
  const revoke = async (): Promise<RevokedCertificate[]> => {
    const records = await readCertificateRecords(context);
    const found =
      whose.fingerprint === undefined ? ofHolder(context, records, whose, how) : byFingerprint(context, records, whose.fingerprint, how);
    const writes = await revocationWrites(context, found);
    await write(context, nameOf(whose), reason, writes);
    return changedOf(found, writes);
  };
  const first = await retryOnConflict(revoke);
  // With --no-reissue, the first pass prevents new certificates, and the second revokes those issued in the meantime.
  const revoked = reissue ? first : await retryOnConflict(revoke);
  const ofNode = revoked.some(({ subject }) => subject.includes('/node/'));
  tell(context, whose, 'revoked', revoked, reissue ? 'their owners get new ones' : 'their owners get no new ones');
  if (reissue && ofNode) {
    context.terminal.err('if the key of the node was stolen, use --no-reissue: otherwise the thief can request the next certificate\n');
  }
  return exitCodes.done;
}

/** Omits certificates that were revoked before, unless there are no others. */
function changedOf(found: RevokedCertificate[], writes: readonly Write[]): RevokedCertificate[] {
  const changed = found.filter(({ fingerprint_sha256: fingerprint }) => writes.some(({ key }) => key.endsWith(fingerprint)));
  return changed.length > 0 ? changed : found;
}

/** Makes the owners replace their certificates. Services that `--no-reissue` excluded can get certificates again. */
export async function renewCertificates(context: Context, whose: CertificateSelector): Promise<number> {
  // Without a signing controller, the certificates would be revoked before they are replaced.
  await findJoinTarget(context);
  const atMs = context.clock.now() + renewWithinMs;
  const how = { reason: 'renewed', by: context.operator, atMs, reissue: true };
  const renewed = await retryOnConflict(async () => {
    const records = await readCertificateRecords(context);
    const barred = barredOf(context, records, whose);
    const found = ofHolder(context, records, whose, how, barred.length > 0);
    const freed = await Promise.all(barred.map((record) => freedWrite(context, record)));
    const writes = [...freed, ...(await revocationWrites(context, found))];
    await write(context, nameOf(whose), how.reason, [...new Map(writes.map((one) => [one.key, one])).values()]);
    const freedOnes = new Set(barred.map(({ fingerprint_sha256 }) => fingerprint_sha256));
    return { found: changedOf(found, writes), isFreed: found.every(({ fingerprint_sha256 }) => freedOnes.has(fingerprint_sha256)) };
  });
  const what = renewed.isFreed
    ? 'the old ones stay revoked, and their owners get new ones again'
    : `their owners replace them now, and the old ones are revoked from ${timestamp(atMs)} on`;
  tell(context, whose, 'renewed', renewed.found, what);
  return exitCodes.done;
}

/** The name for audit records and messages. */
function nameOf({ holder, node, fingerprint }: CertificateSelector): string {
  if (fingerprint !== undefined) return `certificate/${fingerprint}`;
  return [holder, holder?.startsWith('node/') ? undefined : node && `node/${node}`].filter((part) => part !== undefined).join('/');
}

function heldBy({ nodes, issued }: IssuanceRecords, { holder, node }: CertificateSelector): IssuanceRecords {
  const isHolder = ({ subject }: { subject: string }): boolean => holder === undefined || subject.endsWith(`/${holder}`);
  return {
    nodes: nodes.filter((one) => isHolder(one) && (node === undefined || one.subject.endsWith(`/node/${node}`))),
    issued: issued.filter((one) => isHolder(one) && (node === undefined || one.node_id === node)),
  };
}

function ofHolder(
  { clusterId }: Context,
  records: CertificateRecords,
  whose: CertificateSelector,
  how: Revocation,
  mayBeNone = false,
): RevokedCertificate[] {
  const found = revocationsOf(heldBy(records, whose), how);
  if (found.length > 0 || mayBeNone) return found;
  throw new PhotonError('not_found', `${nameOf(whose)} has no valid certificate in cluster ${clusterId}`, {
    next: 'List the holders: photoncloud-ctl cert list',
  });
}

function byFingerprint({ clock, clusterId }: Context, records: CertificateRecords, given: string, how: Revocation): RevokedCertificate[] {
  const digits = given.replace(/^sha256:/, '').toLowerCase();
  const found = revocationsOf(records, how).filter(({ fingerprint_sha256 }) => fingerprint_sha256.startsWith(digits));
  if (found.length === 1) return found;
  if (found.length > 1 || digits.length < 64) {
    throw new PhotonError('not_found', `the fingerprint ${digits} matches ${count(found.length, 'certificate')} in cluster ${clusterId}`, {
      expected: 'the first digits of a single fingerprint, or all 64',
    });
  }
  // No record has this certificate. Its owner is unknown, so it can't be reissued; it expires no later than its CA.
  const ends = records.authorities?.authorities.map(({ not_after }) => not_after).sort() ?? [];
  const { reason, by } = how;
  return [
    {
      fingerprint_sha256: digits,
      subject: `spiffe://photoncloud/${clusterId}/certificate/unknown`,
      reason,
      revoked_at: timestamp(how.atMs),
      until: ends.at(-1) ?? timestamp(clock.now() + yearsMs),
      revoked_by: by,
      reissue: false,
    },
  ];
}

/** Revocations that prevent a service from getting certificates. A node in this state must join again instead. */
function barredOf({ clusterId }: Context, { revoked }: CertificateRecords, { holder, node }: CertificateSelector): RevokedCertificate[] {
  const subject = `spiffe://photoncloud/${clusterId}/${holder}`;
  return revoked.filter(
    (one) =>
      one.reissue === false && one.subject === subject && !subject.includes('/node/') && (node === undefined || one.node_id === node),
  );
}

async function freedWrite(context: Context, record: RevokedCertificate): Promise<Write> {
  const found = await readOne(context, 'revoked-certificate', [record.fingerprint_sha256]);
  const key = keyOf(context.clusterId, 'revoked-certificate', record.fingerprint_sha256);
  return { key, value: encodeRecord({ ...record, reissue: true }), expect: found?.ok ? found.entry.modRevision : 0 };
}

async function write(context: Context, subject: string, reason: string, writes: readonly Write[]): Promise<void> {
  for (let at = 0; at < writes.length; at += mostAtOnce) {
    const some = writes.slice(at, at + mostAtOnce);
    await commitAudited(context, { writes: some }, [{ action: 'certificate_revoked', subject, reason, count: some.length }]);
  }
}

function tell(
  { output, terminal }: Context,
  whose: CertificateSelector,
  action: string,
  revoked: readonly RevokedCertificate[],
  what: string,
): void {
  const name = nameOf(whose);
  if (output === 'json' || output === 'yaml') terminal.out(renderData(output, { holder: name, action, certificates: revoked }));
  else terminal.out(`${name}: ${count(revoked.length, 'certificate')} ${action}; ${what}\n`);
}
