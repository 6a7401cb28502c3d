// Decides what an ingress node reports about the certificates of its hosts, and when it checks them again. Pure.
import type { TlsReport } from '#model/core/generated.ts';
import { isObject, parseJsonObject } from '#model/core/json.ts';
import { parseTimestamp } from '#model/core/time.ts';

export type HostReport = TlsReport['hosts'][number];

const maxHosts = 2000;

/** Truncates a problem to the length that a report has room for. */
export const shortProblem = (problem: string | undefined): string | undefined => problem?.slice(0, 400);

/** Returns the organization and the common name in the lines of a distinguished name, such as `Let's Encrypt R11`. */
export function issuerName(lines = ''): string {
  const parts = ['O', 'CN'].flatMap((field) => new RegExp(`^${field}=(.+)$`, 'm').exec(lines)?.[1] ?? []);
  return parts.join(' ').replaceAll('\\,', ',').slice(0, 100).toWellFormed();
}

/**
 * Reads the result of each host's last ACME order from Caddy's log: the CA's reason for a failure, or undefined after a
 * success.
 */
export function orderResults(log: string): Map<string, string | undefined> {
  const results = new Map<string, string | undefined>();
  for (const line of log.split('\n')) {
    const {
      error,
      identifier,
      msg,
      problem,
      problem_type: debianType,
    } = line.includes('"identifier"') ? fieldsOf(line) : {};
    if (typeof identifier !== 'string') continue;
    const fail = (reason: string): void => void results.set(identifier, shortProblem(reason));
    if (msg === 'certificate obtained successfully' || msg === 'certificate renewed successfully')
      results.set(identifier, undefined);
    // Debian's build has other fields.
    const { detail = error, type = debianType } = isObject(problem) ? problem : {};
    if (msg === 'challenge failed') fail(`${String(type)} - ${String(detail)}`);
    // A reload cancels an order, and starts it again.
    if (
      msg !== 'could not get certificate from issuer' ||
      typeof error !== 'string' ||
      error.includes('context canceled')
    )
      continue;
    // After a failed challenge, Caddy only says that it has no other type of challenge.
    if (!error.includes('no solvers available') || results.get(identifier) === undefined) fail(error);
  }
  return results;
}

function fieldsOf(line: string): Record<string, unknown> {
  return parseJsonObject(line) ?? {};
}

/** Returns the pause until the next handshake, so that a renewal shows within a twentieth of the remaining time. */
export function checkAgainInMs({ expires_at: expiresAt = '', problem }: HostReport, nowMs: number): number {
  return problem !== undefined ? 60_000 : Math.min(600_000, ((parseTimestamp(expiresAt) ?? 0) - nowMs) / 20);
}

/** Builds a node's report about certificates. If there are too many hosts, it keeps those with a problem. */
export function tlsReport(nodeId: string, hosts: readonly HostReport[], isHttpOnly: boolean): TlsReport {
  const isFine = (report: HostReport): number =>
    Number(report.problem === undefined && report.expires_at !== undefined);
  const kept = hosts.toSorted((a, b) => isFine(a) - isFine(b)).slice(0, maxHosts);
  return { node_id: nodeId, ...(isHttpOnly && { is_http_only: true }), hosts: kept };
}
