// Passes the logs of nodes on to the cluster's receiver (ADR 42).
// Guarantees: a node learns neither the URL nor the login, and its lines have its own id as the label `node`. Keeps at
// most one batch of each node, and nothing after its response.
import { logReceiverSecret } from '#model/secrets/secrets.ts';
import { keyOf } from '#model/core/keys.ts';
import { parseRecord } from '#model/validation/parse-entry.ts';
import type { Delivery, LogStream } from '#plan/logs/forwarding.ts';
import { FailureLimit } from '#platform/net/rate-limit.ts';
import type { ClusterPorts } from '#platform/ports.ts';
import type { Vault } from '#store/secrets/vault.ts';
import { pushLogs } from './receiver.ts';

type RelayOptions = Pick<ClusterPorts, 'clock' | 'clusterId' | 'store'> & { vault: Pick<Vault, 'value'> };

const atOnce = 64;

export class LogRelay {
  readonly #options: RelayOptions;
  /** The nodes whose batches are under way. */
  readonly #sending = new Set<string>();
  readonly #batches: FailureLimit;

  constructor(options: RelayOptions) {
    this.#options = options;
    this.#batches = new FailureLimit({ clock: options.clock, burst: 100, refillMs: 100, maxAddresses: 4096 });
  }

  /**
   * Forwards a node's batch of logs to the receiver, labelled with the cluster and the node. Returns undefined if the
   * node exceeds a limit. The caller must authenticate the node. Throws as `Vault.value`.
   */
  async pass(nodeId: string, streams: readonly LogStream[]): Promise<Delivery | undefined> {
    const { clusterId, store, vault } = this.#options;
    if (this.#sending.has(nodeId) || this.#sending.size >= atOnce || this.#batches.fail(nodeId) === 'limited')
      return undefined;
    this.#sending.add(nodeId);
    try {
      const [meta, node] = await Promise.all([
        store.get(keyOf(clusterId, 'cluster')),
        store.get(keyOf(clusterId, 'node', nodeId)),
      ]);
      const setting = parseRecord(clusterId, 'cluster', meta.kv)?.log_forwarding;
      if (!setting || !node.kv) return { problem: 'the cluster forwards no logs of this node' };
      const labelled = streams.map(({ stream, values }) => ({
        stream: { ...stream, cluster: clusterId, node: nodeId },
        values,
      }));
      return await pushLogs(await vault.value({ ...logReceiverSecret, version: setting.version }), labelled);
    } finally {
      this.#sending.delete(nodeId);
    }
  }
}
