// The virtual addresses of the cluster's services, as the store last returned them.
// Guarantees: without the store, the saved addresses stay in effect, also after a restart; an address that was released leads to its
// previous service only, whose name no longer resolves.
import { calledName } from '#model/address.ts';
import { contain } from '#platform/exceptions.ts';
import type { Clock } from '#platform/ports.ts';
import type { ServiceAddress } from '#model/generated.ts';
import { isInServiceRange, type ServiceRange } from '#model/service-range.ts';
import type { Discovery } from '#mesh-agent/discovery/discovery.ts';
import type { Records } from '#mesh-agent/discovery/record-watch.ts';

export interface AddressTableOptions {
  discovery: Discovery;
  clusterId: string;
  /** Undefined if this sidecar serves no virtual addresses. */
  range: ServiceRange | undefined;
  clock: Clock;
}

/** Services by the names that only their own stack knows: short names and aliases. */
export type StackNames = ReadonlyMap<string, string>;

export const noStack: StackNames = new Map();

export class AddressTable {
  readonly clusterId: string;
  readonly #options: AddressTableOptions;
  readonly #records: Records;
  readonly #waiting = new Set<() => void>();
  #services = new Map<string, string>();
  #addresses = new Map<string, string>();
  #stacks = new Map<string, StackNames>();

  constructor(options: AddressTableOptions) {
    this.clusterId = options.clusterId;
    this.#options = options;
    this.#records = options.discovery.records('service-address', () => this.#changed());
  }

  /** Resolves when the saved addresses are loaded. */
  open(): Promise<void> {
    return this.#records.open();
  }

  /** Whether any addresses are known. Before that, a missing name may exist. */
  get isKnown(): boolean {
    return this.#records.isKnown;
  }

  addressOf(service: string): string | undefined {
    return this.#addresses.get(service);
  }

  /** The names that only services of this stack know. */
  namesIn(stack: string | undefined): StackNames {
    return (stack !== undefined && this.#stacks.get(stack)) || noStack;
  }

  /** The service, or its extra port, that has, or had, this address. */
  serviceAt(address: string): string | undefined {
    return this.#services.get(address);
  }

  /** Calls `listener` after each change of the addresses. */
  onChange(listener: () => void): { cancel(): void } {
    this.#waiting.add(listener);
    return { cancel: () => void this.#waiting.delete(listener) };
  }

  /** Resolves when the condition holds, or after `ms`. */
  waitFor(condition: () => boolean, ms: number): Promise<void> {
    if (condition()) return Promise.resolve();
    return new Promise((resolve) => {
      const finish = (): void => {
        timer.cancel();
        this.#waiting.delete(check);
        resolve();
      };
      const check = (): void => (condition() ? finish() : undefined);
      const timer = this.#options.clock.after(ms, contain('names', { destroy: finish }, finish));
      this.#waiting.add(check);
    });
  }

  close(): Promise<void> {
    return this.#records.close({ keep: true });
  }

  #changed(): void {
    const services = new Map<string, string>();
    const addresses = new Map<string, string>();
    const inUse: ServiceAddress[] = [];
    for (const { kind, record } of this.#records.all()) {
      if (kind !== 'service-address') continue;
      const { address, port, service, released_at: released } = record as ServiceAddress;
      if (port === undefined && released === undefined) inUse.push(record as ServiceAddress);
      const { range } = this.#options;
      if (!range || !isInServiceRange(range, address)) continue;
      services.set(address, calledName({ service, ...(port !== undefined && { port }) }));
      const other = addresses.get(service);
      // Should a service have two, all sidecars choose the same one.
      if (port === undefined && released === undefined && (other === undefined || address < other)) addresses.set(service, address);
    }
    this.#services = services;
    this.#addresses = addresses;
    this.#stacks = stackNames(inUse);
    for (const check of this.#waiting) check();
  }
}

/** A short name has precedence over an alias, and of equal aliases that of the first service in alphabetical order. */
function stackNames(addresses: readonly ServiceAddress[]): Map<string, StackNames> {
  const stacks = new Map<string, Map<string, string>>();
  const sorted = addresses.toSorted((a, b) => (a.service < b.service ? -1 : 1));
  const add = ({ service, stack = '' }: ServiceAddress, name: string): void => {
    const names = stacks.get(stack) ?? new Map<string, string>();
    if (!names.has(name)) stacks.set(stack, names.set(name, service));
  };
  const inStacks = sorted.filter(({ stack }) => stack !== undefined);
  for (const one of inStacks) add(one, one.service.slice(`${one.stack}-`.length));
  for (const one of inStacks) for (const alias of one.aliases ?? []) add(one, alias);
  return stacks;
}
