// Reads the policies, and the addresses and networks of the services, for the firewall.
// Guarantees: an unreadable record keeps its last valid version. The result is the same object until the cluster's
// record, a policy or the networks of a service change.
import { parseEntry } from '#model/validation/parse-entry.ts';
import type { ClusterMeta, ServiceAddress } from '#model/core/generated.ts';
import { prefixOf } from '#model/core/keys.ts';
import type { RecordByKind } from '#model/core/kinds.ts';
import type { CallRules } from '#plan/network/firewall/local-targets.ts';
import { meshAccessOf } from '#plan/network/policies/access-policy.ts';
import {
  isSameNetworks,
  type JoinedNetworks,
  networkLookup,
  networksInAddresses,
} from '#plan/network/policies/networks.ts';
import type { KeyValue } from '#platform/ports.ts';
import type { Mirror } from '#store/mirror.ts';

export class CallRulesReader {
  readonly #policies: LastValid<'policy'>;
  readonly #addresses: LastValid<'service-address'>;
  #networks: JoinedNetworks = new Map();
  #last: { meta: ClusterMeta; rules: CallRules } | undefined;

  constructor(clusterId: string) {
    this.#policies = new LastValid(clusterId, 'policy');
    this.#addresses = new LastValid(clusterId, 'service-address');
  }

  /** Returns the addresses of the services, as of the last `read`. */
  get addresses(): readonly ServiceAddress[] {
    return this.#addresses.records();
  }

  /** Returns the rules for calls between services. It is the same object as long as nothing has changed. */
  read(mirror: Pick<Mirror, 'entries'>, meta: ClusterMeta): CallRules {
    const networks = this.#addresses.update(mirror) ? networksInAddresses(this.#addresses.records()) : this.#networks;
    const isSame =
      !this.#policies.update(mirror) && (networks === this.#networks || isSameNetworks(networks, this.#networks));
    if (isSame && this.#last?.meta === meta) return this.#last.rules;
    const policies = this.#policies.records();
    const rules = {
      environment: meta.environment,
      meshAccess: meshAccessOf(meta),
      networksOf: networkLookup(networks),
      policies,
      hasUnknown: policies.length < this.#policies.size,
    };
    this.#networks = networks;
    this.#last = { meta, rules };
    return rules;
  }
}

/** The last valid version of each record of a kind. */
class LastValid<K extends 'policy' | 'service-address'> {
  readonly #clusterId: string;
  readonly #prefix: string;
  #read = new Map<string, { kv: KeyValue; record: RecordByKind[K] | undefined }>();
  #records: RecordByKind[K][] = [];

  constructor(clusterId: string, kind: K) {
    this.#clusterId = clusterId;
    this.#prefix = prefixOf(clusterId, kind);
  }

  /** Returns the number of records, with those that were never valid. */
  get size(): number {
    return this.#read.size;
  }

  records(): RecordByKind[K][] {
    return this.#records;
  }

  /** Reads the records again, and returns whether any has changed. */
  update(mirror: Pick<Mirror, 'entries'>): boolean {
    const kvs = [...mirror.entries(this.#prefix)];
    if (kvs.length === this.#read.size && kvs.every((kv) => this.#read.get(kv.key)?.kv === kv)) return false;
    this.#read = new Map(kvs.map((kv) => [kv.key, { kv, record: this.#recordOf(kv) }]));
    this.#records = [...this.#read.values()].map(({ record }) => record).filter((record) => record !== undefined);
    return true;
  }

  #recordOf(kv: KeyValue): RecordByKind[K] | undefined {
    const previous = this.#read.get(kv.key);
    const parsed = previous?.kv === kv ? undefined : parseEntry(this.#clusterId, kv);
    return parsed?.ok ? (parsed.entry.record as RecordByKind[K]) : previous?.record;
  }
}
