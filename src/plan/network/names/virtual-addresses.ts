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

/** Decides which address records to create, release, renew and delete. */
export function decideAddresses(facts: AddressFacts): AddressDecisions {
  const decisions: AddressDecisions = {
    creations: [],
    releases: [],
    renewals: [],
    deletions: [],
    unaddressed: new Map(),
  };
  const addressed = new Set<string>();
  const takeShare = shareCounter(facts);
  const reserved: AddressEntry[] = [];
  const byName = new Map<string, AddressEntry[]>();
  for (const entry of facts.addresses) {
    const name = calledName(entry.record);
    const row = byName.get(name);
    if (row) row.push(entry);
    else byName.set(name, [entry]);
  }
  const hasUnreadable = unreadableTest(facts);
  for (const [name, entries] of byName) {
    const isNeeded = facts.names.has(name);
    if (!isNeeded && facts.unknownSince !== undefined) {
      decisions.renewals.push(...entries.flatMap((entry) => renewInUse(facts, entry)));
      continue;
    }
    const kept = isNeeded ? preferred(facts.range, entries) : undefined;
    if (kept) addressed.add(name);
    const renewed = kept && renew(facts, kept);
    const isReleased = kept?.record.released_at !== undefined;
    if (isReleased && hasUnreadable(name)) decisions.unaddressed.set(name, 'unreadable');
    else if (isReleased && !takeShare(name)) decisions.unaddressed.set(name, 'share');
    else if (renewed) decisions.renewals.push({ entry: kept, record: renewed });
    for (const entry of entries.filter((entry) => entry !== kept)) {
      const step = retirementOf(facts, entry);
      if (step) decisions[step].push(entry);
      else reserved.push(entry);
    }
  }
  const remaining = ownNamesFirst([...facts.names.keys()].filter((name) => !addressed.has(name)));
  for (const name of remaining) {
    if (hasUnreadable(name)) decisions.unaddressed.set(name, 'unreadable');
    else if (!takeShare(name)) decisions.unaddressed.set(name, 'share');
  }
  const free = remaining.filter((name) => !decisions.unaddressed.has(name));
  create(facts, free, decisions);
  const missing = free.length - decisions.creations.length - decisions.deletions.length;
  decisions.deletions = decisions.deletions.concat(freedEarly(facts, reserved, missing));
  for (const entries of [decisions.releases, decisions.deletions]) entries.sort((a, b) => (a.key < b.key ? -1 : 1));
  decisions.renewals.sort((a, b) => (a.entry.key < b.entry.key ? -1 : 1));
  return decisions;
}

/** Sorts names so that each service gets an address before the ports and slots of any other one. */
function ownNamesFirst(names: readonly string[]): string[] {
  const { own = [], others = [] } = Object.groupBy(names, (name) =>
    parseCalledName(name).service === name ? 'own' : 'others',
  );
  return [...own.sort(), ...others.sort()];
}

/** Returns a function that counts one more address for the stack of a name; it returns false beyond the share. */
function shareCounter(facts: AddressFacts): (name: string) => boolean {
  const { addresses, names, namings, range, shareOf, stackOf, unknownSince } = facts;
  const counts = new Map<string | undefined, number>();
  const count = (stack: string | undefined): unknown => counts.set(stack, (counts.get(stack) ?? 0) + 1);
  for (const { record } of addresses) {
    if (record.released_at !== undefined || !isUsable(range, record.address)) continue;
    const name = calledName(record);
    const naming = namings.get(record.service);
    if (names.has(name)) count(stackOf(name));
    // While a record is unreadable or frozen, no address is released.
    else if (unknownSince !== undefined && naming) count(naming.stack);
  }
  return (name) => {
    const stack = stackOf(name);
    const hasRoom = (counts.get(stack) ?? 0) < shareOf(stack);
    if (hasRoom) count(stack);
    return hasRoom;
  };
}

/**
 * Returns the released addresses whose day ends early: those beyond the share of their stack, and then as many as are
 * `missing` in the range, from the stack that has the most. So the deletions of one stack free its own addresses.
 */
function freedEarly(facts: AddressFacts, reserved: readonly AddressEntry[], missing: number): AddressEntry[] {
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
  const beyond = [...byStack].flatMap(([stack, own]) => own.splice(0, own.length - facts.shareOf(stack)));
  const largestFirst = [...byStack.values()].sort((a, b) => b.length - a.length).flat();
  return [...beyond, ...largestFirst.slice(0, Math.max(0, missing - beyond.length))];
}

/**
 * Returns the stack, aliases and networks for the address of a port. Only the main port of the service's own name has
 * them.
 */
function namingOf(namings: AddressFacts['namings'], { part, port, service }: CalledPort): Naming {
  return (port === undefined && part === undefined && namings.get(service)) || {};
}

/** Returns the updated record of an address in use, or undefined if it is up to date. */
function renew({ namings }: AddressFacts, { record }: AddressEntry): ServiceAddress | undefined {
  const { released_at: _released, stack, aliases, networks, fixed_addresses, every_port, ...rest } = record;
  const before: Naming = {
    ...(stack !== undefined && { stack }),
    ...(aliases && { aliases }),
    ...(networks && { networks }),
    ...(fixed_addresses && { fixed_addresses }),
    ...(every_port && { every_port }),
  };
  const naming = namingOf(namings, record);
  const isCurrent = record.released_at === undefined && canonicalJson(naming) === canonicalJson(before);
  return isCurrent ? undefined : { ...rest, ...naming };
}

/** Updates an address that stays only because a record is unreadable: it can still lose an alias. */
function renewInUse(facts: AddressFacts, entry: AddressEntry): AddressDecisions['renewals'] {
  const record = entry.record.released_at === undefined ? renew(facts, entry) : undefined;
  return record ? [{ entry, record }] : [];
}

/**
 * Returns a test of whether an unreadable record may hold a name's address, which is so for any name older than that
 * record.
 */
function unreadableTest({
  names,
  range,
  unknownSince = Number.POSITIVE_INFINITY,
  unreadable,
}: AddressFacts): (name: string) => boolean {
  const revisions = [...unreadable]
    .filter(([address]) => isInServiceRange(range, address))
    .map(([, modRevision]) => modRevision);
  const brokenAt = Math.max(0, ...revisions);
  return (name) => Math.min(names.get(name) ?? 0, unknownSince) < brokenAt;
}

/**
 * Returns how many names can have an address: the network's first and last address and the DNS server's are reserved.
 */
export function addressCapacityOf({ size }: ServiceRange): number {
  return size - 3;
}

/**
 * Checks whether a name can have this address of the range. False for a text that is not an IPv4 address: its number is
 * NaN.
 */
function isUsable(range: ServiceRange, address: string): boolean {
  const at = numberOfAddress(address) - range.first;
  return at >= 2 && at < range.size - 1;
}

/**
 * Returns the address that a name keeps if it has several: one in use, and among these the one that was written first.
 */
function preferred(range: ServiceRange, entries: readonly AddressEntry[]): AddressEntry | undefined {
  const rank = ({ record }: AddressEntry): number => (record.released_at === undefined ? 0 : 1);
  const usable = entries.filter(({ record }) => isUsable(range, record.address));
  if (usable.length < 2) return usable[0];
  return usable.sort((a, b) => rank(a) - rank(b) || a.modRevision - b.modRevision || (a.key < b.key ? -1 : 1))[0];
}

/** Returns the next step for an address that no name needs; undefined while it stays reserved. */
function retirementOf(
  { nowMs, confirmedNowMs }: AddressFacts,
  entry: AddressEntry,
): 'releases' | 'deletions' | undefined {
  const releasedMs = parseTimestamp(entry.record.released_at ?? '');
  // A clock that was far ahead must not reserve the address for longer.
  if (releasedMs === undefined || releasedMs - nowMs > dayMs) return 'releases';
  return confirmedNowMs - releasedMs >= dayMs ? 'deletions' : undefined;
}

/** Gives each name a free address of the range and adds it to `to`, or notes there that the range is full. */
function create(
  { addresses, namings, range, unreadable }: AddressFacts,
  names: readonly string[],
  to: AddressDecisions,
): void {
  if (names.length === 0) return;
  const all = [...addresses.map(({ record }) => record.address), ...unreadable.keys()];
  const used = new Set(all.filter((address) => isUsable(range, address)).map(numberOfAddress));
  for (const name of names) {
    if (used.size >= addressCapacityOf(range)) to.unaddressed.set(name, 'full');
    else {
      const number = freeAddress(range, name, used);
      used.add(number);
      const called = parseCalledName(name);
      to.creations.push({ address: addressOfNumber(number), ...called, ...namingOf(namings, called) });
    }
  }
}

/** Returns the first free address from the hash of the name on, so that a name usually gets the same address again. */
function freeAddress(range: ServiceRange, name: string, used: ReadonlySet<number>): number {
  const count = addressCapacityOf(range);
  let at = Number.parseInt(sha256Hex(name).slice(0, 12), 16) % count;
  while (used.has(range.first + 2 + at)) at = (at + 1) % count;
  return range.first + 2 + at;
}
