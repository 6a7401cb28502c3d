// Decides when the controller orders a certificate, and what it records about the result (ADR 66). Pure.
// Guarantees: a job has one order at a time. A failed order keeps the issued certificate, and is repeated only after a
// pause, as CAs limit orders. An invalid job keeps its certificate.
import { revisionOfStored } from '#model/apps/revision.ts';
import type { JobRun, Service } from '#model/core/generated.ts';
import { keyOf } from '#model/core/keys.ts';
import { parseTimestamp, timestamp } from '#model/core/time.ts';
import {
  certificateSecret,
  type DnsCertificate,
  isCertificateSecret,
  orderedDomainsOf,
  orderKeySecret,
} from '#model/ingress/dns-certificates.ts';
import { type SecretId, secretKey } from '#model/secrets/secrets.ts';
import type { Entry } from '#model/store/entry.ts';
import type { ClusterTables } from '#plan/core/cluster/snapshot.ts';
import { oldestFirst } from '#plan/core/entries.ts';
import { hasOrder, isCertificateJob } from './job.ts';

/**
 * `collect` evaluates a run that has ended, and `mark` records whether a certificate has expired.
 * `forget` and `delete` remove what is left of a deleted job.
 */
export type CertificateStep =
  | { type: 'order'; job: Entry<Service> }
  | { type: 'collect'; job: Service; run: JobRun }
  | { type: 'mark'; name: string; isExpired: boolean }
  | { type: 'forget'; name: string }
  | { type: 'delete'; secret: SecretId };

/** The validity of a new certificate in ms since 1970, or why the order has brought none. */
export type OrderResult = { notBeforeMs: number; notAfterMs: number } | { problem: string };

/** Each order registers an account, and Let's Encrypt allows an address ten of them in three hours. */
const firstPauseMs = 15 * 60_000;
const maxPauseMs = 120 * 60_000;
const maxProblemLength = 600;

/** Returns the valid jobs that order certificates. */
export function certificateJobsOf({ services }: ClusterTables): Entry<Service>[] {
  return [...services.values()].filter(({ record }) => isCertificateJob(record));
}

/** Returns what the controller has recorded about a job. */
export function recordedFor({ meta }: ClusterTables, job: string): DnsCertificate | undefined {
  return meta?.record.dns_certificates?.find((certificate) => certificate.job === job);
}

/** Returns the newest run of a job, but none of a deleted job of the same name. */
export function latestRunOf({ jobRuns }: ClusterTables, job: Entry<Service>): JobRun | undefined {
  const runs = [...(jobRuns.get(job.record.name)?.values() ?? [])];
  return oldestFirst(runs.filter(({ createRevision }) => createRevision > job.createRevision)).at(-1);
}

/** Returns the steps that are due now. */
export function planCertificates(clusterId: string, tables: ClusterTables, nowMs: number): CertificateStep[] {
  if (!tables.meta) return [];
  const jobs = certificateJobsOf(tables);
  const recorded = (tables.meta.record.dns_certificates ?? []).map(({ job }) => job);
  const names = jobs.map(({ record }) => record.name);

  const deleted = recorded.filter(
    (name) => !names.includes(name) && !tables.invalid.has(keyOf(clusterId, 'service', name)),
  );
  const needed = [...names, ...recorded].flatMap((job) => [certificateSecret(job).name, orderKeySecret(job).name]);
  const unneeded = [...tables.secrets.values()]
    .map(({ record: { name, scope } }) => ({ scope, name }))
    .filter((secret) => isCertificateSecret(secret) && !needed.includes(secret.name));

  return [
    ...(tables.meta.record.dns_certificates ?? []).flatMap((certificate) => markStep(certificate, nowMs) ?? []),
    ...jobs.flatMap((job) => nextStep(tables, job, nowMs) ?? []),
    ...deleted.map((name) => ({ type: 'forget', name }) as const),
    ...unneeded.map((secret) => ({ type: 'delete', secret }) as const),
  ];
}

function markStep({ issued, job }: DnsCertificate, nowMs: number): CertificateStep | undefined {
  if (!issued) return undefined;
  const isExpired = nowMs >= (parseTimestamp(issued.expires_at) ?? 0);
  return isExpired === (issued.is_expired ?? false) ? undefined : { type: 'mark', name: job, isExpired };
}

/** Returns what to record about a certificate that has expired, or that is valid again after a wrong clock. */
export function withExpiry(recorded: DnsCertificate | undefined, isExpired: boolean): DnsCertificate | undefined {
  if (!recorded?.issued) return recorded;
  const { is_expired: _mark, ...issued } = recorded.issued;
  return { ...recorded, issued: isExpired ? { ...issued, is_expired: true } : issued };
}

function nextStep(tables: ClusterTables, entry: Entry<Service>, nowMs: number): CertificateStep | undefined {
  const job = entry.record;
  const recorded = recordedFor(tables, job.name);
  const run = latestRunOf(tables, entry);
  if (run && run.ended_at === undefined) return undefined;
  if (!hasOrder(job)) return { type: 'order', job: entry };

  // A run that has never begun has no revision.
  const isOfOrder = run && (run.revision === undefined || run.revision === revisionOfStored(job));
  if (isOfOrder && run.run_id !== recorded?.run_id) return { type: 'collect', job, run };
  return isDue(tables, job, nowMs) ? { type: 'order', job: entry } : undefined;
}

/** Checks whether a job needs a new order: to retry, for other settings or a lost certificate, or to renew. */
function isDue(tables: ClusterTables, job: Service, nowMs: number): boolean {
  const recorded = recordedFor(tables, job.name);
  if (recorded?.failure) {
    const pauseMs = (parseTimestamp(recorded.failure.retry_at) ?? 0) - nowMs;
    // A longer one is from a clock that was ahead.
    return pauseMs <= 0 || pauseMs > maxPauseMs;
  }
  // That includes an order whose run is missing, as after a restore of the cluster.
  if (!recorded?.issued || recorded.revision !== revisionOfStored(job)) return true;
  // After the theft or the loss of the master key, the cluster deletes its own keys.
  if (!tables.secrets.has(secretKey(certificateSecret(job.name)))) return true;
  return nowMs >= (parseTimestamp(recorded.issued.renew_at) ?? 0);
}

/** Returns when a certificate is renewed: after two thirds of its lifetime, however long that is. */
export function renewalTimeMs({ notAfterMs, notBeforeMs }: { notBeforeMs: number; notAfterMs: number }): number {
  return notAfterMs - Math.round((notAfterMs - notBeforeMs) / 3);
}

/** Returns why a run has failed: lego's last line, or else what kept it from exiting. */
export function runProblem(run: JobRun, output: string): string {
  const lastLine = output.trim().split('\n').at(-1) ?? '';
  if (run.exit_code === undefined || lastLine === '') return run.message ?? `its run has ${run.state}`;
  // lego begins with the time, or with the domain twice.
  return lastLine.replace(/^[\d/]{10} [\d:]{8} /, '').replace(/^(\[[^ \]]+\] )\1/, '$1');
}

/** Returns what to record about a job after one of its runs. */
export function afterRun(
  before: DnsCertificate | undefined,
  { job, run }: { job: Service; run: JobRun },
  result: OrderResult,
  nowMs: number,
): DnsCertificate {
  const evaluated = { job: job.name, revision: revisionOfStored(job) ?? '', run_id: run.run_id };
  if (!('problem' in result)) {
    const times = { renew_at: timestamp(renewalTimeMs(result)), expires_at: timestamp(result.notAfterMs) };
    return { ...evaluated, issued: { domains: orderedDomainsOf(job), ...times } };
  }

  const count = (before?.failure?.count ?? 0) + 1;
  const failure = {
    problem: result.problem.replaceAll(/\p{C}/gu, ' ').slice(0, maxProblemLength).toWellFormed(),
    count,
    since: before?.failure?.since ?? timestamp(nowMs),
    retry_at: timestamp(nowMs + Math.min(maxPauseMs, firstPauseMs * 2 ** (count - 1))),
  };
  return { ...evaluated, ...(before?.issued && { issued: before.issued }), failure };
}
