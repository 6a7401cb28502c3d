// Revokes certificates now, or has them replaced and revokes them some minutes later.
// Guarantees: covers all valid certificates of the holder, including previous ones. Revoking needs no controller.
import { advise, commandFor } from '#model/core/advice.ts';
import { PhotonError } from '#model/core/errors.ts';
import { encodeRecord } from '#model/validation/validate.ts';
import type { RevokedCertificate } from '#model/core/generated.ts';
import { keyOf } from '#model/core/keys.ts';
import { timestamp } from '#model/core/time.ts';
import type { CertificateRecords } from '#plan/certificates/inventory.ts';
import { type IssuanceRecords, renewed, type Revocation, revocationsOf } from '#plan/certificates/revocation.ts';
import type { Write } from '#store/commit.ts';
import { commitAudited, retryOnConflict } from '#ops/store/audited-commit.ts';
import type { OpContext } from '#ops/core/context.ts';
import { readCertificateRecords } from './inventory.ts';
import { findJoinTarget } from './join-target.ts';
import { readOne } from '#ops/store/read.ts';
import { revocationWrites } from './revocation-records.ts';
import { count } from '#model/core/count.ts';
import { validated } from '#ops/store/change.ts';
import { idOf } from '#ops/store/kinds.ts';
import { stream, type WarningEvent } from '#ops/core/stream.ts';

/** Selects certificates by holder, by node, or by the first digits of a fingerprint. */
export interface CertificateSelector {
  /** `service/NAME` or `node/ID`. */
  holder?: string | undefined;
  /** Only certificates on this node; without a holder, those of the node and all its services. */
  node?: string | undefined;
  fingerprint?: string | undefined;
}

/** The result of a revocation or renewal. */
export interface CertificatesChanged {
  /** The selection, as in audit records. */
  holder: string;
  action: 'revoked' | 'renewed';
  /** The new revocations; the existing ones if there is no new one. */
  certificates: RevokedCertificate[];
}

/** The result of a revocation. */
export interface CertificatesRevoked extends CertificatesChanged {
  /** For `waitEnforced`. */
  revocation: { keys: string[] };
}

/** The result of a renewal. */
export interface CertificatesRenewed extends CertificatesChanged {
  /** When the old certificates end. Absent if all were revoked already, and their owners only get new ones again. */
  revoked_from?: string;
}

/** Enough time for a live owner to get a new certificate, even if the controllers are unreachable for a while. */
const renewWithinMs = 600_000;
/** Writes in one transaction; leaves room for their audit record. */
const maxAtOnce = 100;
const tenYearsMs = 10 * 365 * 86_400_000;

/**
 * Revokes certificates now. `reissue`: their owners get new ones. Throws `invalid_argument`, and `not_found` if no
 * valid certificate or several fingerprints match.
 * @role operator, changes
 */
export function revokeCertificates(
  context: OpContext,
  { reason, reissue, ...selector }: CertificateSelector & { reason: string; reissue: boolean },
): AsyncGenerator<WarningEvent, CertificatesRevoked> {
  return stream(context.signal, async (emit) => {
    const selection = checkedSelector(selector);
    const revocation = { reason, by: context.operator, atMs: context.clock.now(), reissue };
    const revoke = async (): Promise<RevokedCertificate[]> => {
      const records = await readCertificateRecords(context, emit);
      const found =
        selection.fingerprint === undefined
          ? certificatesOfHolder(context, records, selection, revocation)
          : byFingerprint(context, records, selection.fingerprint, revocation);
      const writes = await revocationWrites(
        context,
        found.map((certificate) => validated('revoked-certificate', certificate)),
      );
      await commitInBatches(context, selectorName(selection), reason, writes);
      return changedOf(found, writes);
    };
    const first = await retryOnConflict(revoke);
    // Without reissue, the first pass prevents new certificates, and the second revokes those issued in the meantime.
    const certificates = reissue ? first : await retryOnConflict(revoke);
    if (reissue && certificates.some(({ subject }) => subject.includes('/node/'))) {
      const message =
        'if the key of the node was stolen, use --no-reissue: otherwise the thief can request the next certificate';
      emit({ type: 'warning', message });
    }
    const keys = [...first, ...certificates].map(({ fingerprint_sha256: fingerprint }) =>
      keyOf(context.clusterId, 'revoked-certificate', fingerprint),
    );
    return {
      holder: selectorName(selection),
      action: 'revoked',
      certificates,
      revocation: { keys: [...new Set(keys)] },
    };
  });
}

/**
 * Validates which certificates a user has selected: by holder, by node, or by fingerprint. Throws `invalid_argument`.
 */
function checkedSelector({ holder, node, fingerprint }: CertificateSelector): CertificateSelector {
  const [kind = '', id = '', ...more] = holder?.split('/') ?? [];
  const isHolder = (kind === 'service' || kind === 'node') && id !== '' && more.length === 0;
  const isValid =
    holder === undefined ? (fingerprint === undefined) !== (node === undefined) : isHolder && fingerprint === undefined;
  if (isValid) return { holder, fingerprint, node: node === undefined ? undefined : idOf('node', node) };
  throw new PhotonError(
    'invalid_argument',
    holder === undefined ? 'no certificate was specified' : `${JSON.stringify(holder)} is not a holder`,
    { expected: 'service/NAME or node/ID, --node ID, or --fingerprint SHA256' },
  );
}

/** Returns the revocations that `writes` store; all of `found` if there are none, because all existed already. */
function changedOf(found: RevokedCertificate[], writes: readonly Write[]): RevokedCertificate[] {
  const changed = found.filter(({ fingerprint_sha256: fingerprint }) =>
    writes.some(({ key }) => key.endsWith(fingerprint)),
  );
  return changed.length > 0 ? changed : found;
}

/**
 * Makes the owners replace their certificates. Services that a revocation without reissue excluded can get certificates
 * again. Throws `invalid_argument`, and `not_found` if no valid certificate matches or no controller signs.
 * @role operator, changes
 */
export function renewCertificates(
  context: OpContext,
  { holder, node }: Omit<CertificateSelector, 'fingerprint'>,
): AsyncGenerator<WarningEvent, CertificatesRenewed> {
  return stream(context.signal, async (emit) => {
    const selection = checkedSelector({ holder, node });
    // Without a signing controller, the certificates would be revoked before they are replaced.
    await findJoinTarget(context);
    // A renewal is a revocation that takes effect later: the owners see it, and get new certificates before then.
    const atMs = context.clock.now() + renewWithinMs;
    const revocation = { reason: renewed, by: context.operator, atMs, reissue: true };
    return retryOnConflict(async () => {
      const records = await readCertificateRecords(context, emit);
      const barred = revocationsWithoutReissue(context, records, selection);
      const found = certificatesOfHolder(context, records, selection, revocation, barred.length > 0);
      const reissueWrites = await Promise.all(barred.map((record) => allowReissueWrite(context, record)));
      const writes = [...reissueWrites, ...(await revocationWrites(context, found))];
      await commitInBatches(context, selectorName(selection), revocation.reason, [
        ...new Map(writes.map((write) => [write.key, write])).values(),
      ]);
      const barredFingerprints = new Set(barred.map(({ fingerprint_sha256 }) => fingerprint_sha256));
      const wereAllRevoked = found.every(({ fingerprint_sha256 }) => barredFingerprints.has(fingerprint_sha256));
      return {
        holder: selectorName(selection),
        action: 'renewed',
        certificates: changedOf(found, writes),
        ...(!wereAllRevoked && { revoked_from: timestamp(atMs) }),
      };
    });
  });
}

function selectorName({ holder, node, fingerprint }: CertificateSelector): string {
  if (fingerprint !== undefined) return `certificate/${fingerprint}`;
  return [holder, holder?.startsWith('node/') ? undefined : node && `node/${node}`]
    .filter((part) => part !== undefined)
    .join('/');
}

/** Keeps only the certificates of the selected holder and node. */
function heldBy({ nodes, issued }: IssuanceRecords, { holder, node }: CertificateSelector): IssuanceRecords {
  const isHolder = ({ subject }: { subject: string }): boolean =>
    holder === undefined || subject.endsWith(`/${holder}`);
  return {
    nodes: nodes.filter(
      (candidate) => isHolder(candidate) && (node === undefined || candidate.subject.endsWith(`/node/${node}`)),
    ),
    issued: issued.filter(
      (certificate) => isHolder(certificate) && (node === undefined || certificate.node_id === node),
    ),
  };
}

/** Returns the revocations of a holder's valid certificates. Throws if it has none, unless `mayBeNone`. */
function certificatesOfHolder(
  { clusterId }: OpContext,
  records: CertificateRecords,
  selection: CertificateSelector,
  revocation: Revocation,
  mayBeNone = false,
): RevokedCertificate[] {
  const found = revocationsOf(heldBy(records, selection), revocation);
  if (found.length > 0 || mayBeNone) return found;
  throw new PhotonError('not_found', `${selectorName(selection)} has no valid certificate in cluster ${clusterId}`, {
    next: advise`List the holders: ${commandFor('listCertificates')}`,
  });
}

/**
 * Returns the revocation of the certificate with this fingerprint, or its first digits. An unknown one needs all
 * digits.
 */
function byFingerprint(
  { clock, clusterId }: OpContext,
  records: CertificateRecords,
  fingerprintText: string,
  revocation: Revocation,
): RevokedCertificate[] {
  const digits = fingerprintText.replace(/^sha256:/, '').toLowerCase();
  const found = revocationsOf(records, revocation).filter(({ fingerprint_sha256 }) =>
    fingerprint_sha256.startsWith(digits),
  );
  if (found.length === 1) return found;
  if (found.length > 1 || digits.length < 64) {
    throw new PhotonError(
      'not_found',
      `the fingerprint ${digits} matches ${count(found.length, 'certificate')} in cluster ${clusterId}`,
      {
        expected: 'the first digits of a single fingerprint, or all 64',
      },
    );
  }
  // No record has this certificate. Its owner is unknown, so it can't be reissued; it expires no later than its CA.
  const caExpiries = records.authorities?.authorities.map(({ not_after }) => not_after).sort() ?? [];
  const { reason, by } = revocation;
  return [
    {
      fingerprint_sha256: digits,
      subject: `spiffe://photoncloud/${clusterId}/certificate/unknown`,
      reason,
      revoked_at: timestamp(revocation.atMs),
      until: caExpiries.at(-1) ?? timestamp(clock.now() + tenYearsMs),
      revoked_by: by,
      reissue: false,
    },
  ];
}

/**
 * Returns the revocations that prevent a service from getting certificates. A node in this state must join again
 * instead.
 */
function revocationsWithoutReissue(
  { clusterId }: OpContext,
  { revoked }: CertificateRecords,
  { holder, node }: CertificateSelector,
): RevokedCertificate[] {
  const subject = `spiffe://photoncloud/${clusterId}/${holder}`;
  return revoked.filter(
    (certificate) =>
      certificate.reissue === false &&
      certificate.subject === subject &&
      !subject.includes('/node/') &&
      (node === undefined || certificate.node_id === node),
  );
}

async function allowReissueWrite(context: OpContext, record: RevokedCertificate): Promise<Write> {
  const found = await readOne(context, 'revoked-certificate', [record.fingerprint_sha256]);
  const key = keyOf(context.clusterId, 'revoked-certificate', record.fingerprint_sha256);
  return { key, value: encodeRecord({ ...record, reissue: true }), expect: found?.ok ? found.entry.modRevision : 0 };
}

async function commitInBatches(
  context: OpContext,
  subject: string,
  reason: string,
  writes: readonly Write[],
): Promise<void> {
  for (let at = 0; at < writes.length; at += maxAtOnce) {
    const batch = writes.slice(at, at + maxAtOnce);
    await commitAudited(context, { writes: batch }, [
      { action: 'certificate_revoked', subject, reason, count: batch.length },
    ]);
  }
}
