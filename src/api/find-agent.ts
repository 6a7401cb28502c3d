// Finds the API of a node's agent through the store, with the certificates that prove its identity.
import type { ClusterStore } from '#platform/ports.ts';
import { PhotonError } from '#model/core/errors.ts';
import { parseTimestamp } from '#model/core/time.ts';
import { getRecord } from '#store/read.ts';
import type { AgentServer } from './agent-client.ts';

/** Returns the address and certificates of a node's agent. Throws `unsupported` if the agent serves no API. */
export async function findAgent(cluster: ClusterStore, nodeId: string, nowMs: number): Promise<AgentServer> {
  const [node, binding] = await Promise.all([
    getRecord(cluster, 'node', nodeId),
    getRecord(cluster, 'node-certificate', nodeId),
  ]);
  if (node?.api_port === undefined || !binding)
    throw new PhotonError('unsupported', `the agent of ${nodeId} serves no API`, {
      next: 'Check agent_api.enabled in its configuration',
    });
  const { api_port: port, ip: host } = node;
  const valid = [binding, ...(binding.previous ?? [])].filter(
    ({ expires_at }) => (parseTimestamp(expires_at) ?? 0) > nowMs,
  );
  return {
    name: `the agent of ${nodeId}`,
    host,
    port,
    certificates: valid.map(({ fingerprint_sha256 }) => fingerprint_sha256),
  };
}
