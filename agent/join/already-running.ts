// Checks whether the agent of a configuration is already running on this machine.
import { parseListen } from '#platform/net/health-server.ts';
import { isUnspecified } from '#model/core/address.ts';
import type { AgentConfig } from '#agent/config/config.ts';
import { exchange } from '#platform/net/http-request.ts';
import { infoLine } from '#agent/core/metrics.ts';

/**
 * Checks whether the agent of this configuration runs, by asking its metrics port. It compares cluster and node in the
 * answer, because another agent or program may use this port.
 */
export async function runsAlready({
  health,
  cluster,
  node,
}: Pick<AgentConfig, 'health' | 'cluster' | 'node'>): Promise<boolean> {
  const { host, port } = parseListen(health.listen);
  if (port === 0) return false;
  const request = { host: isUnspecified(host) ? '127.0.0.1' : host, port, path: '/metrics' };
  const answer = await exchange(request, { timeoutMs: 2000, maxAnswerBytes: 4 * 1024 * 1024 }).catch(() => undefined);
  return answer?.text.includes(infoLine({ cluster: cluster.cluster_id, node: node.node_id })) === true;
}
