// Follows this node's records in the store: its assignments, orders, ingress table, node and liveness, the cluster's
// record, grants, policies, ranges and service addresses.
import { PhotonError } from '#model/core/errors.ts';
import { keyOf, prefixOf } from '#model/core/keys.ts';
import { retryOnce } from '#platform/exceptions.ts';
import type { KeyValue, NodePorts } from '#platform/ports.ts';
import type { ChangeSet } from '#store/follow.ts';
import { type Mirror, openMirror } from '#store/mirror.ts';
import type { Part } from '#agent/core/part.ts';

interface NodeRecordsOptions extends NodePorts {
  /** Called if the liveness record has changed, with the store's revision. */
  onLiveness: (kv: KeyValue | undefined, revision: number) => void;
  /** Called if another record has changed; without a key if any may have, or if the store's state has. */
  onChange: (key?: string) => void;
}

/** The mirror from which each pass reads the desired state. */
export class NodeRecords implements Part {
  readonly #options: NodeRecordsOptions;
  #mirror: Mirror | undefined;

  constructor(options: NodeRecordsOptions) {
    this.#options = options;
  }

  /** Returns the mirror of the records. Throws `internal` before `start`. */
  get mirror(): Mirror {
    if (!this.#mirror)
      throw new PhotonError('internal', "could not read the node's records: the agent has not started");
    return this.#mirror;
  }

  /** Starts to mirror the records that concern this node. */
  start(): void {
    const { store, clock, random, log, clusterId, nodeId } = this.#options;
    const liveness = keyOf(clusterId, 'liveness', nodeId);
    const history = keyOf(clusterId, 'history');
    const prefixes = [
      prefixOf(clusterId, 'assignment', nodeId),
      prefixOf(clusterId, 'volume-order', nodeId),
      prefixOf(clusterId, 'grant'),
      prefixOf(clusterId, 'policy'),
      prefixOf(clusterId, 'container-range'),
      prefixOf(clusterId, 'service-address'),
      keyOf(clusterId, 'ingress', nodeId),
      keyOf(clusterId, 'node', nodeId),
      keyOf(clusterId, 'cluster'),
      history,
      liveness,
    ];
    this.#mirror = openMirror(store, prefixes, { clock, random, log, proof: history });
    this.#mirror.onChange((change) => retryOnce('record', () => this.#take(change, liveness)));
  }

  close(): void {
    this.#mirror?.close();
  }

  #take({ changes, revision, relisted }: ChangeSet, liveness: string): void {
    const { log, onChange, onLiveness } = this.#options;
    if (changes.length > 0) log.debug({ keys: changes.map(({ key }) => key), revision }, 'records changed');
    for (const { key, after } of changes) {
      if (key === liveness) onLiveness(after, revision);
      else onChange(key);
    }
    if (changes.length === 0 || relisted) onChange();
  }
}
