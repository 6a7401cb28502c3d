// Reads the policies of the cluster, for calls that stay in the kernel.
// Guarantees: an unreadable policy keeps its last valid version. The result is the same object until a record changes.
import { parseEntry } from '#model/validation/parse-entry.ts';
import type { ClusterMeta, MTLSPolicy } from '#model/core/generated.ts';
import { prefixOf } from '#model/core/keys.ts';
import type { CallRules } from '#plan/network/firewall/local-targets.ts';
import { meshAccessOf } from '#plan/network/policies/access-policy.ts';
import type { KeyValue } from '#platform/ports.ts';
import type { Mirror } from '#store/mirror.ts';

export class CallRulesReader {
  readonly #clusterId: string;
  #read = new Map<string, { kv: KeyValue; policy: MTLSPolicy | undefined }>();
  #last: { meta: ClusterMeta; rules: CallRules } | undefined;

  constructor(clusterId: string) {
    this.#clusterId = clusterId;
  }

  read(mirror: Pick<Mirror, 'entries'>, meta: ClusterMeta): CallRules {
    const kvs = [...mirror.entries(prefixOf(this.#clusterId, 'policy'))];
    const isSame = kvs.length === this.#read.size && kvs.every((kv) => this.#read.get(kv.key)?.kv === kv);
    if (isSame && this.#last?.meta === meta) return this.#last.rules;
    this.#read = new Map(kvs.map((kv) => [kv.key, { kv, policy: this.#policyOf(kv) }]));
    const policies = [...this.#read.values()].flatMap(({ policy }) => policy ?? []);
    const rules = { environment: meta.environment, meshAccess: meshAccessOf(meta), policies, hasUnknown: policies.length < kvs.length };
    this.#last = { meta, rules };
    return rules;
  }

  #policyOf(kv: KeyValue): MTLSPolicy | undefined {
    const previous = this.#read.get(kv.key);
    const parsed = previous?.kv === kv ? undefined : parseEntry(this.#clusterId, kv);
    return parsed?.ok && parsed.kind === 'policy' ? parsed.entry.record : previous?.policy;
  }
}
