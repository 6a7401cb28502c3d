// The virtual addresses of the cluster's services, as the store last returned them.
// Guarantees: without the store, the saved addresses stay in effect, even after a restart; an address that was released
// leads to its previous service only, whose name no longer resolves.
import { calledName, parseCalledName } from '#model/core/address.ts';
import { joinedNetworksOf } from '#model/network/defaults.ts';
import { contain } from '#platform/exceptions.ts';
import type { Clock } from '#platform/ports.ts';
import type { ServiceAddress } from '#model/core/generated.ts';
import { isInServiceRange, type ServiceRange } from '#model/network/service-range.ts';
import { networksInAddresses } from '#plan/network/policies/networks.ts';
import type { Discovery } from '#mesh-agent/discovery/discovery.ts';
import type { Records } from '#mesh-agent/discovery/record-watch.ts';
import { type ComposeName, ComposeNames, shortNamesOf } from './compose-names.ts';

export interface AddressTableOptions {
  discovery: Discovery;
  clusterId: string;
  /** Undefined if this sidecar serves no virtual addresses. */
  range: ServiceRange | undefined;
  clock: Clock;
}

/** Services by the names that only their own stack knows: short names and aliases. */
export type StackNames = ReadonlyMap<string, string>;

/** Each takes a socket, and any stack can join a network. */
const maxUdpPorts = 256;

export const noStack: StackNames = new Map();

export class AddressTable {
  readonly clusterId: string;
  readonly #options: AddressTableOptions;
  readonly #records: Records;
  readonly #listeners = new Set<() => void>();
  #nameByAddress = new Map<string, string>();
  #addressByName = new Map<string, string>();
  /** Of services, sorted by their name. */
  #inUse: readonly ServiceAddress[] = [];
  /** By service. */
  #udpPorts = new Map<string, ServiceAddress[]>();
  /** Filled on demand: a sidecar serves few of all stacks. */
  readonly #stacks = new Map<string, StackNames>();
  #composeNames: ComposeNames | undefined;

  constructor(options: AddressTableOptions) {
    this.clusterId = options.clusterId;
    this.#options = options;
    this.#records = options.discovery.records('service-address', () => this.#rebuild());
  }

  /** Loads the saved addresses, and starts to follow the store. */
  open(): Promise<void> {
    return this.#records.open();
  }

  /** Checks whether any addresses are known. Before that, a missing name may exist. */
  get isKnown(): boolean {
    return this.#records.isKnown;
  }

  /** Returns the text of an address's record, in the version that is in effect. */
  textOf(key: string): string | undefined {
    return this.#records.get(key)?.text;
  }

  /** Returns the address of a service, or of one of its parts: `db.0`. */
  addressOf(service: string): string | undefined {
    return this.#addressByName.get(service);
  }

  /** Returns the names that only services of this stack know. */
  namesIn(stack: string | undefined): StackNames {
    if (stack === undefined) return noStack;
    const names = this.#stacks.get(stack) ?? stackNames(stack, this.#inUse);
    this.#stacks.set(stack, names);
    return names;
  }

  /** Returns what a name of Docker Compose means to a calling service; undefined for any other name. */
  composeName(host: string, caller: string): ComposeName | undefined {
    this.#composeNames ??= new ComposeNames(this.#inUse);
    return this.#composeNames.find(host, caller);
  }

  /**
   * Returns the UDP ports that a service can call, each as its virtual address and its name: those of the service's
   * stack, then those of stacks on a common network. At most `maxUdpPorts`.
   */
  udpPortsFor(service: string): [address: string, target: string][] {
    if (this.#udpPorts.size === 0) return [];
    const reachableServices = new Set(this.namesIn(this.stackOf(service)).values());
    const portRecords = [...reachableServices].flatMap((name) => this.#udpPorts.get(name) ?? []);
    return portRecords.slice(0, maxUdpPorts).map((record) => [record.address, calledName(record)]);
  }

  /** Returns the service, or its extra port, that has, or had, this address. */
  serviceAt(address: string): string | undefined {
    return this.#nameByAddress.get(address);
  }

  /** Returns the stack of a called service, or of its port or part; undefined if it has none, or is deleted. */
  stackOf(called: string): string | undefined {
    const { service } = parseCalledName(called);
    return this.#inUse.find((record) => record.service === service)?.stack;
  }

  /** Calls `listener` after each change of the addresses. */
  onChange(listener: () => void): { cancel(): void } {
    this.#listeners.add(listener);
    return { cancel: () => void this.#listeners.delete(listener) };
  }

  /** Resolves when the condition holds, or after `ms`. */
  waitFor(condition: () => boolean, ms: number): Promise<void> {
    if (condition()) return Promise.resolve();
    return new Promise((resolve) => {
      const finish = (): void => {
        timer.cancel();
        this.#listeners.delete(check);
        resolve();
      };
      const check = (): void => (condition() ? finish() : undefined);
      const timer = this.#options.clock.after(ms, contain('names', { destroy: finish }, finish));
      this.#listeners.add(check);
    });
  }

  close(): Promise<void> {
    return this.#records.close({ keep: true });
  }

  /**
   * Rebuilds the tables of names and virtual addresses from the records, and notifies the listeners. A released address
   * still leads to its previous service, but that name no longer resolves to it. An extra port has an address, but no
   * name that resolves.
   */
  #rebuild(): void {
    const nameByAddress = new Map<string, string>();
    const addressByName = new Map<string, string>();
    const inUse: ServiceAddress[] = [];
    const udpPorts: ServiceAddress[] = [];
    for (const { kind, record } of this.#records.all()) {
      if (kind !== 'service-address') continue;
      const { address, part, port, released_at: released, udp } = record as ServiceAddress;
      if (port === undefined && part === undefined && released === undefined) inUse.push(record as ServiceAddress);
      const { range } = this.#options;
      if (!range || !isInServiceRange(range, address)) continue;
      if (udp) {
        if (released === undefined) udpPorts.push(record as ServiceAddress);
        continue;
      }
      const name = calledName(record as ServiceAddress);
      nameByAddress.set(address, name);
      const other = addressByName.get(name);
      // Should a service have two, all sidecars choose the same one.
      if (port === undefined && released === undefined && (other === undefined || address < other))
        addressByName.set(name, address);
    }
    this.#nameByAddress = nameByAddress;
    this.#addressByName = addressByName;
    this.#inUse = inUse.sort((a, b) => (a.service < b.service ? -1 : 1));
    this.#udpPorts = Map.groupBy(udpPorts, ({ service }) => service);
    this.#stacks.clear();
    this.#composeNames = undefined;
    this.#options.discovery.takeNetworks(networksInAddresses(inUse));
    for (const listener of this.#listeners) listener();
  }
}

/**
 * Maps the host names that a stack's containers may use to their services. A short name (without the stack's prefix)
 * wins over an alias, and of equal aliases the first service's. The names of other stacks on a common network come
 * last, and are left out if they would hide a service of the cluster or a container of this stack (`NAME-NUMBER`), or
 * if they have a dot, for which a stack would need a grant.
 */
function stackNames(stack: string, addresses: readonly ServiceAddress[]): StackNames {
  const names = new Map<string, string>();
  const add = (services: readonly ServiceAddress[], isAllowed: (name: string) => boolean): void => {
    for (const [name, service] of shortNamesOf(services))
      if (!names.has(name) && isAllowed(name)) names.set(name, service);
  };
  const inStack = addresses.filter((address) => address.stack === stack);
  add(inStack, () => true);
  const joinedNetworks = new Set(inStack.flatMap(joinedNetworksOf));
  const clusterServices = new Set(addresses.map(({ service }) => service));
  const neighbours = addresses.filter((address) =>
    joinedNetworksOf(address).some((network) => joinedNetworks.has(network)),
  );
  const stackServices = new Set(inStack.map(({ service }) => service));
  add(
    neighbours,
    (name) => !name.includes('.') && !clusterServices.has(name) && !stackServices.has(name.replace(/-\d+$/, '')),
  );
  return names;
}
