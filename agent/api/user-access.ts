// Decides which services users may reach, by the policies in the store. For all other callers, sidecars do.
// Guarantees: an invalid record keeps its last valid version. While the store is unreachable, the last known policies
// apply.
// The caller must: call `close`.
import { commandLine } from '#model/core/advice.ts';
import type { ClusterPorts } from '#platform/ports.ts';
import { systemClock } from '#platform/time/clock.ts';
import { parseEntry } from '#model/validation/parse-entry.ts';
import { PhotonError } from '#model/core/errors.ts';
import type { ClusterMeta, MTLSPolicy } from '#model/core/generated.ts';
import { keyOf, prefixOf } from '#model/core/keys.ts';
import { portForwardCaller } from '#model/network/rules.ts';
import { decideAccess, describeAccess, meshAccessOf } from '#plan/network/policies/access-policy.ts';
import type { Change } from '#store/follow.ts';
import { type Mirror, openMirror } from '#store/mirror.ts';

export interface UserAccessOptions extends ClusterPorts {
  /** Called after each change. */
  onChange: () => void;
}

const storeMs = 5000;

export class UserAccess {
  readonly #options: UserAccessOptions;
  /** By key. */
  readonly #policies = new Map<string, MTLSPolicy>();
  #meta: ClusterMeta | undefined;
  /** Opened for the first question: most nodes never get one. */
  #mirror: Mirror | undefined;

  constructor(options: UserAccessOptions) {
    this.#options = options;
  }

  /** Waits until the policies are known. Throws `store_timeout` if they stay unknown. */
  async ready(): Promise<void> {
    const { ready } = (this.#mirror ??= this.#follow());
    await new Promise<void>((resolve, reject) => {
      const unknown = new PhotonError(
        'store_timeout',
        'the policies of the cluster are unknown: the store does not respond',
      );
      void ready.then(resolve, reject).finally(systemClock.deadline(storeMs, () => reject(unknown)));
    });
    if (!this.#meta)
      throw new PhotonError(
        'invalid_record',
        'the policies of the cluster are unknown: its record is missing or invalid',
      );
  }

  /** Returns why users may not reach a service; undefined if they may. Call `ready` before. */
  refusal(service: string): string | undefined {
    if (!this.#meta) return undefined;
    const { environment } = this.#meta;
    const query = {
      environment,
      policies: [...this.#policies.values()],
      meshAccess: meshAccessOf(this.#meta),
      target: service,
    };
    const { allowed, rule } = decideAccess({ ...query, networksOf: () => [] }, portForwardCaller);
    if (allowed) return undefined;
    const explain = commandLine('explainPolicy', { source: portForwardCaller, target: service });
    return `${portForwardCaller} may not call ${service}: ${describeAccess(rule)}. To see why: ${explain}`;
  }

  close(): void {
    this.#mirror?.close();
  }

  /** Starts to watch the cluster's record and its network policies in the store. */
  #follow(): Mirror {
    const { clusterId, onChange, store } = this.#options;
    const mirror = openMirror(store, [keyOf(clusterId, 'cluster'), prefixOf(clusterId, 'policy')], this.#options);
    mirror.onChange(({ changes }) => {
      for (const change of changes) this.#applyChange(change);
      if (changes.length > 0) onChange();
    });
    return mirror;
  }

  /** Updates the cached policies or the cluster's record. A change without `after` is a deletion. */
  #applyChange({ after, key }: Change): void {
    const parsed = after && parseEntry(this.#options.clusterId, after);
    if (!after) this.#policies.delete(key);
    else if (parsed?.ok && parsed.kind === 'policy') this.#policies.set(key, parsed.entry.record);
    else if (parsed?.ok && parsed.kind === 'cluster') this.#meta = parsed.entry.record;
  }
}
