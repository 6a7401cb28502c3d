// Finds the API of a node's agent through the store, with the certificates that prove its identity.
import type { Store } from '#platform/ports.ts';
import { parseEntry } from '#model/validation/parse-entry.ts';
import { PhotonError } from '#model/core/errors.ts';
import { keyOf } from '#model/core/keys.ts';
import { parseTimestamp } from '#model/core/time.ts';
import type { AgentServer } from './agent-client.ts';

/** Returns the address and certificates of a node's agent. Throws `unsupported` if the agent serves no API. */
export async function findAgent(store: Store, clusterId: string, nodeId: string, nowMs: number): Promise<AgentServer> {
  const read = async (kind: 'node' | 'node-certificate') => {
    const { kv } = await store.get(keyOf(clusterId, kind, nodeId));
    return kv && parseEntry(clusterId, kv);
  };
  const [node, binding] = await Promise.all([read('node'), read('node-certificate')]);
  if (!node?.ok || node.kind !== 'node' || !binding?.ok || binding.kind !== 'node-certificate' || node.entry.record.api_port === undefined)
    throw new PhotonError('unsupported', `the agent of ${nodeId} serves no API`, {
      next: 'Update it, and check agent_api.enabled in its configuration',
    });
  const { api_port: port, ip: host } = node.entry.record;
  const { record } = binding.entry;
  const valid = [record, ...(record.previous ?? [])].filter(({ expires_at }) => (parseTimestamp(expires_at) ?? 0) > nowMs);
  return { name: `the agent of ${nodeId}`, host, port, certificates: valid.map(({ fingerprint_sha256 }) => fingerprint_sha256) };
}
