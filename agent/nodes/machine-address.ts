// Checks whether this machine still has the address in its node's record, and finds the current one.
// Guarantees: asks only the kernel, at most every ten seconds.
import type { Clock } from '#platform/ports.ts';
import { isIp } from '#model/core/address.ts';
import type { AddressView } from '#plan/nodes/lost-address.ts';
import type { MachineAddresses } from '#agent/core/interfaces.ts';

const everyMs = 10_000;

/** Returns the machine's own address towards the store. Host names are skipped, because a lookup may take long. */
export function currentAddress(
  addresses: MachineAddresses,
  storeEndpoints: readonly string[],
): Promise<string | undefined> {
  return addresses.towards(addressesIn(storeEndpoints));
}

/** Returns a text that changes if the machine loses or gets an address of the store, or another default route. */
export async function describeAddress(addresses: MachineAddresses, storeEndpoints: readonly string[]): Promise<string> {
  const hasStoreAddresses = await Promise.all(addressesIn(storeEndpoints).map((address) => addresses.has(address)));
  return [...hasStoreAddresses, await addresses.towards([])].join();
}

function addressesIn(endpoints: readonly string[]): string[] {
  return endpoints.map((endpoint) => new URL(endpoint).hostname.replace(/^\[|\]$/g, '')).filter(isIp);
}

export interface AddressOptions {
  addresses: MachineAddresses;
  clock: Clock;
  storeEndpoints: () => readonly string[];
  /** Whether the operator permits a change of the address. */
  mayMove: boolean;
}

export class AddressCheck {
  readonly #options: AddressOptions;
  #last: { view: AddressView; atMs: number } | undefined;

  constructor(options: AddressOptions) {
    this.#options = options;
  }

  /**
   * Checks whether the machine still has its recorded address, and finds the current one if not. Results are cached.
   */
  async check(recorded: string): Promise<AddressView> {
    const { addresses, clock, storeEndpoints, mayMove } = this.#options;
    const atMs = clock.monotonic();
    if (this.#last?.view.recorded === recorded && atMs - this.#last.atMs < everyMs) return this.#last.view;
    const isHere = await addresses.has(recorded);
    const view = {
      recorded,
      isHere,
      current: isHere ? recorded : await currentAddress(addresses, storeEndpoints()),
      mayMove,
    };
    this.#last = { view, atMs };
    return view;
  }
}
