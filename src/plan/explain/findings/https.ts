// The certificate of each host on each ingress node, and what is wrong with it.
// Guarantees: pure. A report counts only for its own node, and only for the hosts in the node's table.
import type { ParsedEntry } from '#model/store/entry.ts';
import type { IngressTable, TlsReport } from '#model/core/generated.ts';
import { explain, type Explained } from '#model/explain/reasons.ts';
import { parseTimestamp } from '#model/core/time.ts';
import { isCertificateSecret } from '#model/ingress/dns-certificates.ts';
import { byId, validRecordsOf } from '#plan/core/entries.ts';

export interface HostCertificate {
  host: string;
  /** As in a route, or `dns` for a certificate that the cluster has ordered with a DNS challenge. */
  tls: NonNullable<IngressTable['https']>['hosts'][number]['tls'] | 'dns';
  node_id: string;
  /** `unknown`: the node has no agent now. `http_only`: its Caddy does not listen on port 443. */
  state: 'valid' | 'expired' | 'pending' | 'failed' | 'http_only' | 'unknown';
  expires_at?: string;
  issuer?: string;
  problems: Explained[];
}

type Seen = TlsReport['hosts'][number];

/** Returns the state of each host's HTTPS certificate on each ingress node, sorted by host, then by node. */
export function hostCertificates(all: readonly ParsedEntry[], nowMs: number): HostCertificate[] {
  const reports = byId(all, 'tls-report');
  const liveness = byId(all, 'liveness');
  const ingressTables = byId(all, 'ingress');
  const ingressAddresses = new Set(
    validRecordsOf(all, 'node').flatMap(({ ip, node_id: id }) => (ingressTables.has(id) ? [ip] : [])),
  );
  // An ingress node in the WireGuard mesh is also reached at its endpoint outside the mesh.
  for (const { address, endpoint } of validRecordsOf(all, 'peer'))
    if (endpoint !== undefined && ingressAddresses.has(address)) ingressAddresses.add(endpoint);
  const rows = [...ingressTables].flatMap(([node, table]) => {
    const report = reports.get(node);
    const reportByHost = new Map(report?.hosts.map((host) => [host.host, host]));
    return (table?.https?.hosts ?? []).map(({ host, secret, tls: source }): HostCertificate => {
      const tls: HostCertificate['tls'] = isCertificateSecret(secret) ? 'dns' : source;
      const entry = reportByHost.get(host) ?? { host };
      const row = {
        host,
        tls,
        node_id: node,
        ...(entry.expires_at && { expires_at: entry.expires_at }),
        ...(entry.issuer && { issuer: entry.issuer }),
      };
      if (!liveness.has(node)) return { ...row, state: 'unknown', problems: [] };
      return report?.is_http_only
        ? { ...row, state: 'http_only', problems: [] }
        : { ...row, ...stateOf(entry, tls, ingressAddresses, nowMs) };
    });
  });
  // If a host works on any node, it is no problem that its DNS name points elsewhere: it may lead to a load balancer,
  // or to a public address of another node.
  const workingHosts = new Set(
    rows.flatMap(({ host, state, problems }) => (state === 'valid' && problems.length === 0 ? [host] : [])),
  );
  return rows
    .map((row) =>
      workingHosts.has(row.host)
        ? { ...row, problems: row.problems.filter(({ reason }) => reason !== 'host_elsewhere') }
        : row,
    )
    .sort((a, b) => (`${a.host} ${a.node_id}` < `${b.host} ${b.node_id}` ? -1 : 1));
}

/** Returns the state of a host's certificate on one node, and its problems. */
function stateOf(
  report: Seen,
  tls: HostCertificate['tls'],
  ingressAddresses: ReadonlySet<string>,
  nowMs: number,
): Pick<HostCertificate, 'problems' | 'state'> {
  const { addresses, expires_at: expiresAt, host, problem } = report;
  const problems: Explained[] = [];
  // `addresses` are those to which the host name resolves.
  if (addresses && !addresses.some((address) => ingressAddresses.has(address)))
    problems.push(explain('host_elsewhere', { host, addresses }));
  if (problem !== undefined)
    problems.push(explain(tls === 'acme' ? 'https_failed' : 'https_unusable', { host, problem }));
  if (expiresAt === undefined)
    return problem === undefined
      ? { state: 'pending', problems: [explain('https_pending', { host })] }
      : { state: 'failed', problems };
  if ((parseTimestamp(expiresAt) ?? 0) > nowMs) return { state: 'valid', problems };
  return { state: 'expired', problems: [explain('https_expired', { host, expired_at: expiresAt }), ...problems] };
}
