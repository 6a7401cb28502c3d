// Decides which virtual address each name has.
// Guarantees: pure; the order of the facts does not matter. An address belongs to one name at a time: its record has
// the address as its key. A name keeps its address as long as records need it and the range has it. A stack gets no
// address beyond its share. After its release, no other name gets an address for a day, unless the range is full or its
// stack has released more than its share. What an unreadable record may describe stays as it is.
import { addressOfNumber, type CalledPort, calledName, numberOfAddress, parseCalledName } from '#model/core/address.ts';
import { canonicalJson, sha256Hex } from '#model/core/digest.ts';
import type { Entry } from '#model/store/entry.ts';
import type { ServiceAddress } from '#model/core/generated.ts';
import { isInServiceRange, type ServiceRange } from '#model/network/service-range.ts';
import { dayMs, parseTimestamp } from '#model/core/time.ts';

type AddressEntry = Entry<ServiceAddress>;

/** Under which other names a service is reached: only within its stack. */
export type Naming = Pick<ServiceAddress, 'stack' | 'aliases' | 'networks' | 'fixed_addresses' | 'every_port'>;

/** The input of `decideAddresses`. */
export interface AddressFacts {
  range: ServiceRange;
  /** Wall clock, ms. */
  nowMs: number;
  /** The time that is certainly over, ms: a wrong clock must not free a released address. */
  confirmedNowMs: number;
  /** Names that need an address, with the lowest create_revision of the records that contain them. */
  names: ReadonlyMap<string, number>;
  /** The stack for whose share a name counts; undefined: that of the services outside of stacks. */
  stackOf: (name: string) => string | undefined;
  shareOf: (stack: string | undefined) => number;
  /** Of services in a stack, also of deleted ones that still have an address. */
  namings: ReadonlyMap<string, Naming>;
  /** The lowest create_revision of unreadable records that may contain any name; undefined if all are readable. */
  unknownSince: number | undefined;
  addresses: readonly AddressEntry[];
  /** Addresses with an unreadable record, and its mod_revision. */
  unreadable: ReadonlyMap<string, number>;
}

/** The result of `decideAddresses`. */
export interface AddressDecisions {
  creations: ServiceAddress[];
  releases: AddressEntry[];
  /** Released addresses that their service needs again, and those of services with another stack or other aliases. */
  renewals: { entry: AddressEntry; record: ServiceAddress }[];
  deletions: AddressEntry[];
  /**
   * Names that get no address, and why: the range is full, their stack has its share, or an unreadable record may have
   * their address.
   */
  unaddressed: Map<string, 'full' | 'share' | 'unreadable'>;
}

/**
 * Decides which virtual address records to create, release, renew and delete, so that each name in `facts.names` has
 * exactly one. An address that no name needs is first released, stays reserved for a day, and is then deleted. A
 * renewal takes a released address back into use, or updates its stack and aliases. Names that can get no address are
 * listed in `unaddressed`.
 */
export function decideAddresses(facts: AddressFacts): AddressDecisions {
  const decisions: AddressDecisions = {
    creations: [],
    releases: [],
    renewals: [],
    deletions: [],
    unaddressed: new Map(),
  };
  const namesWithRecord = new Set<string>();
  const claimShare = shareCounter(facts);
  const mayOwnUnreadableAddress = unreadableAddressTest(facts);
  const stillReserved: AddressEntry[] = [];

  // Existing records: a needed name keeps one, and all others are retired.
  const entriesByName = Map.groupBy(facts.addresses, ({ record }) => calledName(record));
  for (const [name, entries] of entriesByName) {
    const isNeeded = facts.names.has(name);
    // An unreadable service or policy may still need this name.
    if (!isNeeded && facts.unknownSince !== undefined) {
      decisions.renewals.push(...entries.flatMap((entry) => renewInUse(facts, entry)));
      continue;
    }

    const chosen = isNeeded ? preferredAddress(facts.range, entries) : undefined;
    if (chosen) namesWithRecord.add(name);
    const renewed = chosen && renewedRecordOf(facts, chosen);
    const isReleased = chosen?.record.released_at !== undefined;
    if (isReleased && mayOwnUnreadableAddress(name)) decisions.unaddressed.set(name, 'unreadable');
    else if (isReleased && !claimShare(name)) decisions.unaddressed.set(name, 'share');
    else if (renewed) decisions.renewals.push({ entry: chosen, record: renewed });

    for (const unneeded of entries.filter((entry) => entry !== chosen)) {
      const step = retirementOf(facts, unneeded);
      if (step) decisions[step].push(unneeded);
      else stillReserved.push(unneeded);
    }
  }

  // Names without a record get a new address.
  const namesWithoutRecord = serviceNamesFirst([...facts.names.keys()].filter((name) => !namesWithRecord.has(name)));
  for (const name of namesWithoutRecord) {
    if (mayOwnUnreadableAddress(name)) decisions.unaddressed.set(name, 'unreadable');
    else if (!claimShare(name)) decisions.unaddressed.set(name, 'share');
  }
  const eligibleNames = namesWithoutRecord.filter((name) => !decisions.unaddressed.has(name));
  allocateAddresses(facts, eligibleNames, decisions);

  // If the range is full, reservations end early, so that a later plan finds free addresses.
  const shortfall = eligibleNames.length - decisions.creations.length - decisions.deletions.length;
  decisions.deletions = decisions.deletions.concat(freedEarly(facts, stillReserved, shortfall));

  for (const entries of [decisions.releases, decisions.deletions]) entries.sort((a, b) => (a.key < b.key ? -1 : 1));
  decisions.renewals.sort((a, b) => (a.entry.key < b.entry.key ? -1 : 1));
  return decisions;
}

/** Sorts names so that each service gets an address before the ports and slots of any other one. */
function serviceNamesFirst(names: readonly string[]): string[] {
  const { own: serviceNames = [], others = [] } = Object.groupBy(names, (name) =>
    parseCalledName(name).service === name ? 'own' : 'others',
  );
  return [...serviceNames.sort(), ...others.sort()];
}

/**
 * Counts the addresses that each stack has in use, and returns a function that claims one more for the stack of a name.
 * That function returns false, and claims nothing, if the stack has used its share.
 */
function shareCounter(facts: AddressFacts): (name: string) => boolean {
  const { addresses, names, namings, range, shareOf, stackOf, unknownSince } = facts;
  const countByStack = new Map<string | undefined, number>();
  const increment = (stack: string | undefined): unknown => countByStack.set(stack, (countByStack.get(stack) ?? 0) + 1);
  for (const { record } of addresses) {
    if (record.released_at !== undefined || !isUsable(range, record.address)) continue;
    const name = calledName(record);
    const naming = namings.get(record.service);
    if (names.has(name)) increment(stackOf(name));
    // While a record is unreadable or frozen, no address is released.
    else if (unknownSince !== undefined && naming) increment(naming.stack);
  }
  return (name) => {
    const stack = stackOf(name);
    const hasRoom = (countByStack.get(stack) ?? 0) < shareOf(stack);
    if (hasRoom) increment(stack);
    return hasRoom;
  };
}

/**
 * Returns the released addresses to delete before their day of reservation is over. First, those by which the
 * `reserved` addresses of a stack exceed its share. Then more, until they cover the `shortfall` of free addresses, from
 * the stack that has the most: so a stack that releases many frees its own. Within a stack, addresses of ports go
 * first, then the earliest released.
 */
function freedEarly(facts: AddressFacts, reserved: readonly AddressEntry[], shortfall: number): AddressEntry[] {
  // No app has cached the address of a port: only the firewall uses it.
  const rank = ({ key, record }: AddressEntry): string =>
    `${record.port === undefined ? 1 : 0} ${record.released_at} ${key}`;
  const ranked = reserved
    .filter(({ record }) => isUsable(facts.range, record.address))
    .map((entry) => ({ entry, rank: rank(entry) }))
    .sort((a, b) => (a.rank < b.rank ? -1 : 1));
  const byStack = Map.groupBy(
    ranked.map(({ entry }) => entry),
    ({ record }) => facts.namings.get(record.service)?.stack,
  );
  const beyondShare: AddressEntry[][] = [];
  // Removes them from `byStack`. A negative count removes nothing.
  for (const [stack, entries] of byStack) beyondShare.push(entries.splice(0, entries.length - facts.shareOf(stack)));
  const excess = beyondShare.flat();

  const largestStackFirst = [...byStack.values()].sort((a, b) => b.length - a.length).flat();
  return [...excess, ...largestStackFirst.slice(0, Math.max(0, shortfall - excess.length))];
}

/**
 * Returns the stack, aliases and networks to store in the address record of a name. Only the plain name of a service
 * has them: the result is empty for a port, a subset or a slot.
 */
function namingOf(namings: AddressFacts['namings'], { part, port, service }: CalledPort): Naming {
  return (port === undefined && part === undefined && namings.get(service)) || {};
}

/**
 * Returns the record of an address that stays in use: without `released_at`, and with the current stack, aliases and
 * networks of its service. Returns undefined if the stored record is like that already.
 */
function renewedRecordOf({ namings }: AddressFacts, { record }: AddressEntry): ServiceAddress | undefined {
  const { released_at: _released, stack, aliases, networks, fixed_addresses, every_port, ...rest } = record;
  const storedNaming: Naming = {
    ...(stack !== undefined && { stack }),
    ...(aliases && { aliases }),
    ...(networks && { networks }),
    ...(fixed_addresses && { fixed_addresses }),
    ...(every_port && { every_port }),
  };
  const naming = namingOf(namings, record);
  const isCurrent = record.released_at === undefined && canonicalJson(naming) === canonicalJson(storedNaming);
  return isCurrent ? undefined : { ...rest, ...naming };
}

/**
 * Returns the update, if any, of an address that stays only because a service or policy is unreadable: it can still
 * lose an alias. A released address stays released.
 */
function renewInUse(facts: AddressFacts, entry: AddressEntry): AddressDecisions['renewals'] {
  const record = entry.record.released_at === undefined ? renewedRecordOf(facts, entry) : undefined;
  return record ? [{ entry, record }] : [];
}

/**
 * Returns a test of whether an unreadable address record may belong to a name, which must then get no second address.
 * That is so if the name may have existed before such a record was last written, by store revisions.
 */
function unreadableAddressTest({
  names,
  range,
  unknownSince = Number.POSITIVE_INFINITY,
  unreadable,
}: AddressFacts): (name: string) => boolean {
  const revisions = [...unreadable]
    .filter(([address]) => isInServiceRange(range, address))
    .map(([, modRevision]) => modRevision);
  const lastUnreadableWrite = Math.max(0, ...revisions);
  return (name) => Math.min(names.get(name) ?? 0, unknownSince) < lastUnreadableWrite;
}

/**
 * Returns how many names can have an address: the network's first and last address and the DNS server's are reserved.
 */
export function addressCapacityOf({ size }: ServiceRange): number {
  return size - 3;
}

/**
 * Checks whether a name can have this address: it is in the range, and not its first (the network), second (the DNS
 * server) or last address. False for a text that is not an IPv4 address, whose number is NaN.
 */
function isUsable(range: ServiceRange, address: string): boolean {
  const offset = numberOfAddress(address) - range.first;
  return offset >= 2 && offset < range.size - 1;
}

/**
 * Returns the address that a name keeps among its records: one in use before a released one, then the one that was
 * written first. Returns undefined if none is in the range.
 */
function preferredAddress(range: ServiceRange, entries: readonly AddressEntry[]): AddressEntry | undefined {
  const rank = ({ record }: AddressEntry): number => (record.released_at === undefined ? 0 : 1);
  const usable = entries.filter(({ record }) => isUsable(range, record.address));
  if (usable.length < 2) return usable[0];
  return usable.sort((a, b) => rank(a) - rank(b) || a.modRevision - b.modRevision || (a.key < b.key ? -1 : 1))[0];
}

/**
 * Returns the list of decisions into which an address goes that no name needs: `releases` if it is not released yet,
 * `deletions` a day after its release, and undefined in between, while it stays reserved.
 */
function retirementOf(
  { nowMs, confirmedNowMs }: AddressFacts,
  entry: AddressEntry,
): 'releases' | 'deletions' | undefined {
  const releasedMs = parseTimestamp(entry.record.released_at ?? '');
  // A clock that was far ahead must not reserve the address for longer.
  if (releasedMs === undefined || releasedMs - nowMs > dayMs) return 'releases';
  return confirmedNowMs - releasedMs >= dayMs ? 'deletions' : undefined;
}

/**
 * Adds a record with a free address to `decisions.creations` for each name. Once the range is full, notes the remaining
 * names in `decisions.unaddressed`.
 */
function allocateAddresses(
  { addresses, namings, range, unreadable }: AddressFacts,
  names: readonly string[],
  decisions: AddressDecisions,
): void {
  if (names.length === 0) return;
  const all = [...addresses.map(({ record }) => record.address), ...unreadable.keys()];
  const used = new Set(all.filter((address) => isUsable(range, address)).map(numberOfAddress));
  for (const name of names) {
    if (used.size >= addressCapacityOf(range)) decisions.unaddressed.set(name, 'full');
    else {
      const number = freeAddress(range, name, used);
      used.add(number);
      const called = parseCalledName(name);
      decisions.creations.push({ address: addressOfNumber(number), ...called, ...namingOf(namings, called) });
    }
  }
}

/**
 * Returns a free address as a number. The search starts at the hash of the name, so that a name usually gets the same
 * address again, and skips the range's first two addresses. The range must have a free one.
 */
function freeAddress(range: ServiceRange, name: string, used: ReadonlySet<number>): number {
  const count = addressCapacityOf(range);
  let at = Number.parseInt(sha256Hex(name).slice(0, 12), 16) % count;
  while (used.has(range.first + 2 + at)) at = (at + 1) % count;
  return range.first + 2 + at;
}
