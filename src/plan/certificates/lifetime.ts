// Validity and renewal times of certificates. Pure: times are Unix milliseconds, `jitter` is a random number in [0, 1).
import { dayMs, parseTimestamp } from '#model/core/time.ts';

const secondMs = 1000;

/** Default lifetime of a leaf. */
export const leafLifetimeMs = 90 * dayMs;
/** Lifetime of a CA. */
export const authorityLifetimeMs = 3652 * dayMs;
/** No certificate outlives its issuer, so the next CA must sign before the lifetimes of new certificates get short. */
export const rotateBeforeMs = 2 * leafLifetimeMs;
/** Lifetime of an operator's certificate for the store. */
export const operatorLifetimeMs = 365 * dayMs;
/** Operators of their own etcd copy its certificate by hand, so it is valid as long as the CA. */
export const memberLifetimeMs = 3650 * dayMs;
/** How far notBefore is in the past, for peers whose clocks are slow. */
export const backdateMs = 5 * 60 * secondMs;
/** The start of 2025, before the first release: a clock that shows an earlier time is wrong. */
export const earliestPlausibleMs = 1_735_689_600_000;

/**
 * Returns how far a CA's notBefore is in the past: ten years, or more if the clock is so far ahead. If a wrong clock
 * has dated a leaf into the future, it is simply replaced. A CA cannot be, so it must be valid once the clock is right.
 */
export function authorityBackdateMs(nowMs: number): number {
  return Math.max(3652 * dayMs, nowMs - earliestPlausibleMs);
}

/** Both times are ms since 1970. */
export interface Validity {
  notBefore: number;
  notAfter: number;
}

/**
 * Returns the validity of a new certificate, in whole seconds. It starts in the past and stays within the issuer's
 * validity. Returns undefined if the issuer has expired or is not yet valid.
 */
export function validityOf(request: {
  now: number;
  lifetimeMs: number;
  backdateMs?: number | undefined;
  issuer?: Validity;
}): Validity | undefined {
  const { now, lifetimeMs, issuer } = request;
  const startMs = now - (request.backdateMs ?? backdateMs);
  const notBefore = Math.max(wholeSecond(startMs), issuer?.notBefore ?? Number.NEGATIVE_INFINITY);
  const notAfter = Math.min(wholeSecond(now + lifetimeMs), issuer?.notAfter ?? Number.POSITIVE_INFINITY);
  return notBefore <= now && notAfter > now ? { notBefore, notAfter } : undefined;
}

export function isValidAt({ notBefore, notAfter }: Validity, now: number): boolean {
  return notBefore <= now && now < notAfter;
}

/**
 * Returns when to renew a certificate, in ms since 1970: after two thirds of its lifetime, or up to a tenth of the
 * lifetime earlier, so that certificates that were issued together are not renewed together. `jitter`, in [0, 1),
 * selects how much earlier, and must be constant for a certificate.
 */
export function renewalAt(certificate: Validity & { issuedAt?: number }, jitter: number): number {
  const issuedAt = certificate.issuedAt ?? issuedAtOf(certificate);
  const lifetimeMs = certificate.notAfter - issuedAt;
  // The fraction is 2/3 - jitter/10.
  return issuedAt + Math.floor((lifetimeMs * (20 - 3 * jitter)) / 30);
}

/** Returns the state of a certificate at a time. An expired one is never served, even if there is no other. */
export function certificateState(
  certificate: Validity & { issuedAt?: number },
  jitter: number,
  now: number,
): 'good' | 'renew' | 'expired' | 'not_yet_valid' {
  if (now >= certificate.notAfter) return 'expired';
  if (now < certificate.notBefore) return 'not_yet_valid';
  return now >= renewalAt(certificate, jitter) ? 'renew' : 'good';
}

/** A certificate on a node's disk. `sequence` counts those of one holder in the order of their arrival. */
export interface SequencedCertificate extends Validity {
  sequence: number;
}

/** Sorts the certificates of a holder by their arrival, the latest first. Their dates decide only if that is unknown. */
export function latestFirst<C extends SequencedCertificate>(certificates: readonly C[]): C[] {
  return certificates.toSorted(
    (a, b) => b.sequence - a.sequence || b.notBefore - a.notBefore || b.notAfter - a.notAfter,
  );
}

/**
 * Returns the certificate that a node presents: the latest one that is valid now, or else the latest one. So a node
 * that has renewed its certificate while the clocks were wrong falls back to the previous one.
 */
export function nodeCertificateInUse<C extends SequencedCertificate>(
  certificates: readonly C[],
  now: number,
): C | undefined {
  const sorted = latestFirst(certificates);
  return sorted.find((certificate) => isValidAt(certificate, now)) ?? sorted[0];
}

/** Derives a certificate's jitter from its fingerprint (lower-case hex), so that a restart does not change it. */
export function jitterOf(fingerprint: string): number {
  return Number.parseInt(fingerprint.slice(0, 8), 16) / 0x1_0000_0000;
}

const maxReplacementDelayMs = 3_600_000;

/**
 * Returns how long a holder waits before it replaces its certificate when all are replaced at once, so that the
 * requests are spread. The longest delay is a tenth of the lifetime, at most one hour; `jitter`, in [0, 1), selects 10
 * to 100 % of that.
 */
export function replacementDelayMs({ notAfter }: Validity, issuedAt: number, jitter: number): number {
  return Math.min(maxReplacementDelayMs, (notAfter - issuedAt) / 10) * (0.1 + 0.9 * jitter);
}

/**
 * Estimates when a certificate was issued, assuming that `notBefore` was backdated by `backdateMs`. Counting from
 * `notBefore` would renew short-lived certificates too early.
 */
export function issuedAtOf({ notBefore, notAfter }: Validity): number {
  return Math.min(notBefore + backdateMs, notAfter);
}

function wholeSecond(ms: number): number {
  return Math.floor(ms / secondMs) * secondMs;
}

/** A certificate in a record. */
export interface NamedCertificate {
  fingerprint_sha256: string;
  expires_at: string;
  /** The issuing CA. */
  ca_id: string;
}

/**
 * Valid certificates of one holder. A holder that loses the answers requests again and again; then its oldest ones are
 * revoked.
 */
const maxValid = 16;

/**
 * Decides which earlier certificates of a holder stay valid when it gets a new one. `before` is its record so far.
 * Returns the unexpired ones, newest first: `previous` to keep, and `tooMany`, beyond the limit, to revoke. The
 * certificate with the fingerprint `inUse` comes first, even if it has expired: the holder may never receive the new
 * one, and the clock may be ahead.
 */
export function previousCertificates(
  before: (NamedCertificate & { previous?: readonly NamedCertificate[] }) | undefined,
  nowMs: number,
  inUse?: string,
): { previous: NamedCertificate[]; tooMany: NamedCertificate[] } {
  if (!before) return { previous: [], tooMany: [] };
  const { fingerprint_sha256, expires_at, ca_id, previous = [] } = before;
  const all = [{ fingerprint_sha256, expires_at, ca_id }, ...previous];
  const used = all.filter((certificate) => certificate.fingerprint_sha256 === inUse);
  const unexpired = all.filter((certificate) => (parseTimestamp(certificate.expires_at) ?? 0) > nowMs);
  const candidates = [...new Set([...used, ...unexpired])];
  // The new certificate takes one of the places.
  return { previous: candidates.slice(0, maxValid - 1), tooMany: candidates.slice(maxValid - 1) };
}

/** Checks whether the record of a holder lists a certificate, as the latest one or as a previous one. */
export function isOnRecord(
  record: NamedCertificate & { previous?: readonly NamedCertificate[] },
  fingerprint: string,
): boolean {
  return [record, ...(record.previous ?? [])].some((certificate) => certificate.fingerprint_sha256 === fingerprint);
}
