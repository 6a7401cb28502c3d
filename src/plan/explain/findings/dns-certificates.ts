// The state of the certificates that the cluster orders with a DNS challenge, and what is wrong with them. Pure.
import { revisionOfStored } from '#model/apps/revision.ts';
import { adviceFields, advise, commandFor } from '#model/core/advice.ts';
import { parseTimestamp } from '#model/core/time.ts';
import { explain } from '#model/explain/reasons.ts';
import {
  certificateFor,
  certificateSecret,
  type DnsCertificate,
  orderedDomainsOf,
} from '#model/ingress/dns-certificates.ts';
import type { Progress } from '#plan/apps/rollouts/progress.ts';
import type { ClusterTables } from '#plan/core/cluster/snapshot.ts';
import { certificateJobsOf, latestRunOf, recordedFor } from '#plan/ingress/dns-certificates/steps.ts';
import { runProgress } from '#plan/jobs/progress.ts';
import type { IndexedFacts } from './facts.ts';
import { type ClusterFinding, findingOf } from './finding.ts';
import type { HostCertificate } from './https.ts';

/**
 * Finds the certificates whose last order has failed, and those that no order has renewed in time. Either is critical
 * in the second half of the time between the planned renewal and the expiry.
 */
export function dnsCertificateFindings({ nowMs, tables }: IndexedFacts): ClusterFinding[] {
  return certificateJobsOf(tables).flatMap(({ record: job }) => {
    const { failure, issued } = recordedFor(tables, job.name) ?? {};
    const [domain = ''] = orderedDomainsOf(job);
    const lateness = issued ? latenessOf(issued, nowMs) : 0;
    const more = { service: job.name, ...(lateness >= 0.5 && { severity: 'critical' as const }) };

    if (failure) {
      const details = { domain, problem: failure.problem, expires_at: issued?.expires_at };
      const times = { since: failure.since, retry_at: failure.retry_at };
      return findingOf('cluster', { ...explain('dns_order_failed', details), ...times }, more);
    }
    if (!issued || lateness < 0.25) return [];
    return findingOf('cluster', explain('dns_renewal_late', { domain, expires_at: issued.expires_at }), more);
  });
}

/** Returns how far the time is between the planned renewal, 0, and the expiry, 1. */
function latenessOf(
  { expires_at: end, renew_at: start }: NonNullable<DnsCertificate['issued']>,
  nowMs: number,
): number {
  const startMs = parseTimestamp(start) ?? 0;
  return (nowMs - startMs) / ((parseTimestamp(end) ?? 0) - startMs);
}

/**
 * Returns the progress of a job's current order. It is done when each live ingress node presents the certificate for
 * all hosts that use it. `hosts`: what the nodes report.
 */
export function orderProgress(tables: ClusterTables, name: string, hosts: readonly HostCertificate[]): Progress {
  const entry = tables.services.get(name);
  if (!entry) return { state: 'failed', text: 'its job was deleted, or is invalid' };

  const recorded = recordedFor(tables, name);
  if (!recorded || recorded.revision !== revisionOfStored(entry.record)) {
    const run = latestRunOf(tables, entry);
    const isActive = run !== undefined && run.ended_at === undefined;
    return { state: 'waiting', text: isActive ? `ordering: ${runProgress(run).text}` : 'waiting for a controller' };
  }
  const { failure, issued } = recorded;
  if (issued && !failure) return deliveryProgress(tables, name, issued.expires_at, hosts);
  const advice = advise`correct that, and run the command again. To see lego's whole log: ${commandFor('readJobOutput', { run: name })}`;
  return { state: 'failed', text: failure?.problem ?? '', ...adviceFields(advice) };
}

/** Returns how far the ingress nodes are in presenting the certificate that expires at this time. */
function deliveryProgress(
  tables: ClusterTables,
  job: string,
  expiresAt: string,
  hosts: readonly HostCertificate[],
): Progress {
  const rows = hosts.filter(({ state }) => state !== 'unknown' && state !== 'http_only');
  const sourceOf = ({ host, node_id: node }: HostCertificate) =>
    tables.ingress.get(node)?.record.https?.hosts.find((source) => source.host === host);
  const using = rows.filter((row) => sourceOf(row)?.secret?.name === certificateSecret(job).name);

  const lagging = unservedHost(tables, job);
  if (lagging !== undefined) return { state: 'waiting', text: `issued; waiting for the routes of ${lagging}` };
  const behind = using.find(
    ({ expires_at: end = '' }) => (parseTimestamp(end) ?? 0) < (parseTimestamp(expiresAt) ?? 0),
  );
  if (behind) {
    const advice = adviceFields(advise`see why: ${commandFor('listHostCertificates')}`);
    return { state: 'waiting', text: `issued; waiting for ${behind.node_id}`, ...advice };
  }

  const nodes = [...new Set(using.map(({ node_id: node }) => node))].sort();
  const use = nodes.length === 0 ? 'no route uses it yet' : `served by ${nodes.join(', ')}`;
  return { state: 'done', text: `valid until ${expiresAt}; ${use}` };
}

/** Returns a host that will use the certificate of a job, and has another source in the table of a live node. */
function unservedHost({ ingress, liveness, meta, services }: ClusterTables, job: string): string | undefined {
  const routes = [...services.values()].flatMap(({ record }) => record.routes ?? []);
  const withOwnChoice = new Set(routes.flatMap(({ host, tls }) => (tls === undefined ? [] : host)));
  for (const [node, { record: table }] of ingress) {
    if (!liveness.has(node)) continue;
    const secrets = new Map(table.https?.hosts.map(({ host, secret }) => [host, secret?.name]));
    const lagging = [...table.routes, ...(table.dashboard ? [table.dashboard] : [])].find(
      ({ host }) =>
        !withOwnChoice.has(host) &&
        certificateFor(host, meta?.record)?.job === job &&
        secrets.get(host) !== certificateSecret(job).name,
    );
    if (lagging) return lagging.host;
  }
  return undefined;
}
