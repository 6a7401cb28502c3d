// Follows in the store which services may call each other in the kernel, and where their containers are.
// Guarantees: only a trusted store changes the result. Nothing is watched on a machine that cannot forward such calls,
// and without WireGuard only the instances of the services on this node.
import { parseEntry } from '#model/validation/parse-entry.ts';
import type { CallTarget, ServiceInstance } from '#model/core/generated.ts';
import { sameJson } from '#model/core/json.ts';
import { prefixOf } from '#model/core/keys.ts';
import {
  bridgedServices,
  isolatedServices,
  calledServiceOf,
  callersAfter,
  type CallRules,
} from '#plan/network/firewall/local-targets.ts';
import type { ByTarget, CalledService, FirewallSnapshot } from '#plan/core/node/network-view.ts';
import { retryOnce } from '#platform/exceptions.ts';
import type { NodePorts } from '#platform/ports.ts';
import type { Change } from '#store/follow.ts';
import { type Mirror, openMirror } from '#store/mirror.ts';
import type { Part, StoreReading } from '#agent/core/part.ts';

/** How long the first pass waits for the instances. */
const firstListMs = 1000;

export interface LocalTargetsOptions extends NodePorts {
  onChange: () => void;
}

/** The records of a service. An unreadable instance is undefined. */
interface Records {
  instances: Map<string, ServiceInstance | undefined>;
  target?: CallTarget | undefined;
}

interface Watch {
  mirror: Mirror;
  records: Map<string, Records>;
  services: Map<string, CalledService>;
}

/** The key of the watch for all services. */
const allServices = '';

export class LocalTargets implements Part {
  readonly #options: LocalTargetsOptions;
  /** By service. */
  readonly #watches = new Map<string, Watch>();
  #callers: ByTarget = new Map();
  #services: ReadonlyMap<string, CalledService> = new Map();
  #decided: { rules: CallRules; services: { here: string[]; elsewhere: string[] } } | undefined;
  #hasListed = false;

  constructor(options: LocalTargetsOptions) {
    this.#options = options;
  }

  /**
   * Returns which services may call which without sidecars, and their instances, and adapts the watches of the store to
   * that. While the policies are unknown or this machine does not forward such calls, it returns the previous result,
   * which is undefined at first.
   */
  async observe(
    { callRules: rules, desired }: StoreReading,
    { ranges, view }: FirewallSnapshot,
  ): Promise<FirewallSnapshot['local']> {
    if (rules && view.known && view.value.forwarding !== undefined) {
      const assignments = [...desired.assignments, ...desired.leaving];
      const here = bridgedServices(assignments);
      const isolated = isolatedServices(assignments);
      // Without WireGuard, the callers decide what to watch. With it, the instances decide who may call.
      if (!ranges?.hasWireguard) this.#updateCallers(rules, here, isolated);
      const hasOtherCallers = (service: string) => this.#callers.get(service)?.some((caller) => caller !== service);
      this.#setWatches(ranges?.hasWireguard ? [allServices] : here.filter(hasOtherCallers));
      if (!this.#hasListed) await this.#awaitLists();

      const watches = [...this.#watches.values()];
      const listed = watches.flatMap(({ services }) => [...services]);
      // An emptied store has no instances before it is found to be untrusted.
      const retained = [...this.#services].filter(([service]) => listed.length === 0 || here.includes(service));
      this.#services = new Map([...retained, ...listed]);
      this.#hasListed ||= watches.every(({ mirror }) => mirror.state() !== 'listing');
      this.#updateCallers(rules, here, isolated);
    }
    return this.#decided && { callers: this.#callers, services: this.#services, isListed: this.#hasListed };
  }

  close(): void {
    this.#setWatches([]);
  }

  /**
   * Computes the allowed callers of each service, unless the rules and the services are the same as last time. `here`:
   * the services on this node. Services of other nodes count only while all services are watched (with WireGuard).
   */
  #updateCallers(rules: CallRules, here: string[], isolated: string[]): void {
    const remote = this.#watches.has(allServices)
      ? [...this.#services].filter(([, { instances }]) => instances.some(({ address }) => address))
      : [];
    const services = { here, isolated, elsewhere: remote.map(([service]) => service).sort() };
    if (this.#decided?.rules !== rules || !sameJson(this.#decided.services, services))
      this.#callers = callersAfter(this.#callers, services, rules);
    this.#decided = { rules, services };
  }

  /** Opens a watch for each of these services that lacks one, and closes all other watches. */
  #setWatches(services: readonly string[]): void {
    for (const [service, { mirror }] of this.#watches) {
      if (services.includes(service)) continue;
      mirror.close();
      this.#watches.delete(service);
    }
    for (const service of services)
      if (!this.#watches.has(service)) this.#watches.set(service, this.#openWatch(service));
  }

  /** Starts to watch the instances of a service, or of all services, and reports when their targets change. */
  #openWatch(service: string): Watch {
    const { clusterId, onChange, store } = this.#options;
    const prefixes =
      service === allServices
        ? [prefixOf(clusterId, 'instance'), prefixOf(clusterId, 'call-target')]
        : [prefixOf(clusterId, 'instance', service)];
    const watch: Watch = {
      mirror: openMirror(store, prefixes, this.#options),
      records: new Map(),
      services: new Map(),
    };
    watch.mirror.onChange(({ changes, relisted }) =>
      retryOnce('record', () => {
        const touched = new Set(changes.flatMap((change) => this.#applyChange(watch, change) ?? []));
        let hasChanged = false;
        for (const name of touched) if (this.#updateService(watch, name)) hasChanged = true;
        if (hasChanged || relisted) onChange();
      }),
    );
    return watch;
  }

  /**
   * Applies a change of an instance or call-target key to the watch's records, and returns the affected service. An
   * unreadable instance is stored as undefined. Returns undefined for a key that is not a record.
   */
  #applyChange({ records }: Watch, { after, before, key }: Change): string | undefined {
    const kv = after ?? before;
    const parsed = kv && parseEntry(this.#options.clusterId, kv);
    if (!parsed) return undefined;
    const {
      kind,
      ids: { service = '' },
    } = parsed.ok ? { kind: parsed.kind, ids: parsed.entry.record as { service?: string } } : parsed.invalid;

    const serviceRecords: Records = records.get(service) ?? { instances: new Map() };
    if (kind === 'call-target')
      serviceRecords.target = after && parsed.ok && parsed.kind === kind ? parsed.entry.record : undefined;
    else if (!after) serviceRecords.instances.delete(key);
    else serviceRecords.instances.set(key, parsed.ok && parsed.kind === 'instance' ? parsed.entry.record : undefined);

    if (serviceRecords.target || serviceRecords.instances.size > 0) records.set(service, serviceRecords);
    else records.delete(service);
    return service;
  }

  /** Updates what the firewall needs of a service, and returns whether that has changed. */
  #updateService({ records, services }: Watch, service: string): boolean {
    const { instances, target } = records.get(service) ?? {};
    const previous = services.get(service);
    const next = calledServiceOf(this.#options.nodeId, [...(instances?.values() ?? [])], target);
    if (next) services.set(service, next);
    else services.delete(service);
    return !sameJson(previous, next);
  }

  /** Waits until each watch has its initial list of records, or for `firstListMs` at most. */
  async #awaitLists(): Promise<void> {
    const timeout = Promise.withResolvers<void>();
    const timer = this.#options.clock.after(firstListMs, timeout.resolve);
    await Promise.race([
      timeout.promise,
      Promise.allSettled([...this.#watches.values()].map(({ mirror }) => mirror.ready)),
    ]);
    timer.cancel();
  }
}
