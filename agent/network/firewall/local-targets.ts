// Follows in the store which services of this node may call each other in the kernel, and where their instances are ready.
// Guarantees: only a trusted store changes the result. Nothing is watched on a machine that cannot forward such calls.
import { parseEntry } from '#model/validation/parse-entry.ts';
import type { ServiceInstance } from '#model/core/generated.ts';
import { sameJson } from '#model/core/json.ts';
import { prefixOf } from '#model/core/keys.ts';
import { bridgedServices, callersAfter, type CallRules, readyHere } from '#plan/network/firewall/local-targets.ts';
import type { ByTarget, PacketFilterSnapshot } from '#plan/core/node/network-view.ts';
import { retryOnce } from '#platform/exceptions.ts';
import type { NodePorts } from '#platform/ports.ts';
import { type Mirror, openMirror } from '#store/mirror.ts';
import type { Part, StoreReading } from '#agent/core/part.ts';

/** How long the first table waits for the instances, so that a restart of the agent loses no UDP packet. */
const firstListMs = 1000;

export interface LocalTargetsOptions extends NodePorts {
  onChange: () => void;
}

interface Watched {
  mirror: Mirror;
  /** Undefined while it is unknown. */
  ready: string[] | undefined;
}

export class LocalTargets implements Part {
  readonly #options: LocalTargetsOptions;
  readonly #watched = new Map<string, Watched>();
  #callers: ByTarget = new Map();
  #ready: ByTarget = new Map();
  #decided: { rules: CallRules; services: string[] } | undefined;

  constructor(options: LocalTargetsOptions) {
    this.#options = options;
  }

  async observe({ callRules: rules, desired }: StoreReading, { view }: PacketFilterSnapshot): Promise<PacketFilterSnapshot['local']> {
    if (rules && view.known && view.value.forwarding !== undefined) {
      const isFirst = this.#decided === undefined;
      const services = bridgedServices([...desired.assignments, ...desired.leaving]);
      if (this.#decided?.rules !== rules || !sameJson(this.#decided.services, services))
        this.#callers = callersAfter(this.#callers, services, rules);
      this.#decided = { rules, services };
      this.#watch(services.filter((service) => this.#callers.get(service)?.length));
      if (isFirst) await this.#listed();
      this.#ready = new Map([...this.#watched].map(([service, { ready }]) => [service, ready ?? this.#ready.get(service) ?? []]));
    }
    return this.#decided && { callers: this.#callers, ready: this.#ready };
  }

  close(): void {
    this.#watch([]);
  }

  #watch(services: readonly string[]): void {
    for (const [service, { mirror }] of this.#watched) {
      if (services.includes(service)) continue;
      mirror.close();
      this.#watched.delete(service);
    }
    for (const service of services) if (!this.#watched.has(service)) this.#watched.set(service, this.#open(service));
  }

  #open(service: string): Watched {
    const { clusterId, nodeId, onChange, store } = this.#options;
    const watched: Watched = { mirror: openMirror(store, [prefixOf(clusterId, 'instance', service)], this.#options), ready: undefined };
    const records = new Map<string, ServiceInstance | undefined>();
    watched.mirror.onChange(({ changes }) =>
      retryOnce('record', () => {
        for (const { key, after } of changes) {
          const parsed = after && parseEntry(clusterId, after);
          if (!parsed) records.delete(key);
          else records.set(key, parsed.ok && parsed.kind === 'instance' ? parsed.entry.record : undefined);
        }
        const ready = readyHere(nodeId, [...records.values()])?.sort();
        if (sameJson(ready, watched.ready)) return;
        watched.ready = ready;
        onChange();
      }),
    );
    return watched;
  }

  async #listed(): Promise<void> {
    const late = Promise.withResolvers<void>();
    const timer = this.#options.clock.after(firstListMs, late.resolve);
    await Promise.race([late.promise, Promise.allSettled([...this.#watched.values()].map(({ mirror }) => mirror.ready))]);
    timer.cancel();
  }
}
