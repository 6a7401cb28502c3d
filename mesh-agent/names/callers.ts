// Finds the service that opened a connection or sent a query, by its source address.
// Guarantees: containers are known by the subnet of their bridge, processes by the virtual address that the firewall
// gives to their connections. An address that fits two services belongs to neither.
import { isIPv4, type Socket } from 'node:net';
import type { Duplex } from 'node:stream';
import { numberOfAddress } from '#model/core/address.ts';
import type { AddressTable } from './address-table.ts';
import type { NamesOfCaller } from './dns-server.ts';

export interface Caller {
  service: string;
  /** Subnets of its containers, in CIDR form. */
  subnets: readonly string[];
  addresses: AddressTable;
  names: NamesOfCaller;
  /** See `Client`. */
  hasOwnServers?: boolean;
  /** See `ServiceConfig`. */
  onlyStack?: string | undefined;
  /** Checks whether the service may open another connection; if so, counts it. */
  admits(socket: Duplex): boolean;
  /** Serves a connection to another service. */
  call(socket: Socket, target: string): Promise<void>;
  /** Carries the datagrams of a UDP client to the target. */
  carry(stream: Duplex, target: string): Promise<void>;
}

export class Callers {
  /** By the table of their cluster, then by name. */
  #byTable = new Map<AddressTable, Map<string, Caller>>();
  /** By prefix length, the longest first; then by network. Undefined if two services have the same subnet. */
  #subnets: [size: number, networks: Map<number, Caller | undefined>][] = [];

  /** Replaces the known callers, and indexes them by name and by subnet. A subnet that two claim belongs to neither. */
  replace(all: readonly Caller[]): void {
    const byTable = new Map<AddressTable, Map<string, Caller>>();
    const bySize = new Map<number, Map<number, Caller | undefined>>();
    for (const caller of all) {
      const byService = byTable.get(caller.addresses) ?? new Map<string, Caller>();
      byService.set(caller.service, caller);
      byTable.set(caller.addresses, byService);
      for (const subnet of caller.subnets) {
        const [address = '', prefix] = subnet.split('/');
        if (!isIPv4(address)) continue;
        // A subnet is keyed by its number of addresses, and by its index among all subnets of that size.
        const size = 2 ** (32 - Number(prefix));
        const networks = bySize.get(size) ?? new Map<number, Caller | undefined>();
        bySize.set(size, networks);
        const network = Math.floor(numberOfAddress(address) / size);
        networks.set(network, networks.has(network) ? undefined : caller);
      }
    }
    this.#byTable = byTable;
    this.#subnets = [...bySize].sort(([a], [b]) => a - b);
  }

  /** Returns the tables of all clusters that the callers belong to. */
  tables(): AddressTable[] {
    return [...this.#byTable.keys()];
  }

  /**
   * Returns the caller that has this IPv4 address: by the smallest subnet that contains it, or else by its virtual
   * address. Returns undefined if there is none, or if two callers claim that subnet.
   */
  at(address: string): Caller | undefined {
    if (!isIPv4(address)) return undefined;
    const number = numberOfAddress(address);
    for (const [size, networks] of this.#subnets) {
      const network = Math.floor(number / size);
      if (networks.has(network)) return networks.get(network);
    }
    for (const [table, byService] of this.#byTable) {
      const caller = byService.get(table.serviceAt(address) ?? '');
      if (caller) return caller;
    }
    return undefined;
  }
}
