// The metrics of the mesh agent.
import type { Registry } from 'prom-client';
import { metricsIn } from '#platform/metrics.ts';
import { CallTally } from './call-counters.ts';

export type MeshMetrics = ReturnType<typeof createMeshMetrics>;

/** Registers the sidecar's metrics, and returns them. */
export function createMeshMetrics(registry: Registry) {
  const prefix = 'photoncloud_mesh_';
  const { counter, gauge } = metricsIn(registry, prefix);
  const calls = new CallTally();
  calls.register(registry, `${prefix}requests_total`, `${prefix}request_seconds`);
  return {
    inboundConnections: counter(
      'inbound_connections_total',
      'Number of connections that the sidecar accepted from callers.',
      ['service', 'transport'],
    ),
    inboundOpen: gauge('inbound_open', 'Number of open connections from callers.', ['service']),
    refusals: counter(
      'refusals_total',
      'Number of connections and calls that the sidecar refused, by reason. `rule`: the policy that refused the caller.',
      ['service', 'reason', 'rule'],
    ),
    handshakes: counter(
      'handshakes_total',
      'Number of TLS handshakes, with callers (`inbound`) or with called services (`outbound`).',
      ['service', 'side', 'result'],
    ),
    bytes: counter(
      'spliced_bytes_total',
      'Number of bytes on connections that the sidecar passes on without reading them, such as TCP. `forth`: from the caller. `back`: to the caller.',
      ['service', 'side', 'direction'],
    ),
    unreadBytes: gauge(
      'unread_bytes',
      'Number of bytes that the sidecar keeps in memory because a service or caller does not read them.',
      ['client'],
    ),
    calls,
    dnsQueries: counter('dns_queries_total', 'Number of DNS queries, by result.', ['result']),
    retries: counter('retries_total', 'Number of retries of calls.', ['source', 'target']),
    certificateExpiry: gauge(
      'certificate_expiry_seconds',
      'When the certificate of a service expires, in seconds since 1970.',
      ['service'],
      'min',
    ),
    staleSeconds: gauge(
      'stale_seconds',
      'Seconds since the sidecar last read policies and revoked certificates from the store. 0 while it is connected.',
      [],
      'max',
    ),
    problems: gauge('problems', 'Number of problems with the configuration of a service.', ['service'], 'max'),
  };
}
