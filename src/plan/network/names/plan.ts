// Gives each service a virtual address, and each name that a service or policy mentions, so that names resolve before
// their service exists. Runs beside the cluster planner.
// Guarantees: pure; without a valid record of the cluster, nothing changes. All writes for one name are one
// transaction.
import { keyOf } from '#model/core/keys.ts';
import { timestamp } from '#model/core/time.ts';
import { remove, replace } from '#plan/core/cluster/context.ts';
import { confirmedNowMs } from '#plan/nodes/clock-skew.ts';
import type { ClusterAction, RecordWrite } from '#plan/core/cluster/actions.ts';
import type { ClusterSnapshot, ClusterTables } from '#plan/core/cluster/snapshot.ts';
import {
  addressCapacityOf,
  type AddressDecisions,
  type AddressFacts,
  decideAddresses,
  type Naming,
} from './virtual-addresses.ts';
import { calledName, parseCalledName } from '#model/core/address.ts';
import { dependenciesOf } from '#model/apps/defaults.ts';
import type { ServiceAddress } from '#model/core/generated.ts';
import { shareOf } from '#model/placement/shares.ts';
import { declaredPortsOf, hasEveryPort } from '#model/network/ports.ts';
import { explain, type Explained } from '#model/explain/reasons.ts';
import { defaultServiceRange, serviceRangeOf } from '#model/network/service-range.ts';
import { portForwardCaller, reservedService } from '#model/network/rules.ts';
import { payerOfPolicy } from '#plan/network/policies/policy-payer.ts';
import { nameAccessOf } from '#plan/grants/reserved.ts';
import { reservedIn } from '#plan/grants/cluster-reserved.ts';
import { accessBeyond } from '#plan/grants/host-access.ts';
import { partsOf, withRunningSubsets } from '#plan/network/sidecars/subsets.ts';

/** A transaction has room for 128 guards, and the controller adds its own. */
const maxWrites = 100;

interface AddressWrite {
  record: ServiceAddress;
  reason: string;
  write: RecordWrite;
}

/**
 * Plans the writes that create, update, release and delete the virtual addresses of services. The writes of one service
 * are one transaction, if they fit into one.
 */
export function planAddresses(snapshot: ClusterSnapshot): ClusterAction[] {
  const facts = addressFactsOf(snapshot, confirmedNowMs(snapshot));
  if (!facts) return [];
  const byService = Map.groupBy(writesOf(snapshot, decideAddresses(facts)), ({ record }) => record.service);
  return [...byService.values()].flatMap(transactionsOf).flatMap((transaction): ClusterAction[] => {
    const [first] = transaction;
    const writes = transaction.map(({ write }) => write);
    return first ? [{ kind: 'address_write', key: first.write.key, reason: first.reason, writes, guards: [] }] : [];
  });
}

/** Converts the decisions about virtual addresses into writes, each with its reason. */
function writesOf({ nowMs, tables }: ClusterSnapshot, decisions: AddressDecisions): AddressWrite[] {
  const { creations, releases, renewals, deletions } = decisions;
  return [
    ...creations.map((record) => ({
      record,
      reason: `${record.service} has none`,
      write: { key: keyOf(tables.clusterId, 'service-address', record.address), record, expect: 0 },
    })),
    ...renewals.map(({ entry, record }) => ({
      record,
      reason: `${record.service} ${entry.record.released_at === undefined ? 'has another stack or other aliases' : 'needs it again'}`,
      write: replace(entry, record),
    })),
    ...releases.map((entry) => ({
      record: entry.record,
      reason: `${entry.record.service} no longer needs it`,
      write: replace(entry, { ...entry.record, released_at: timestamp(nowMs) }),
    })),
    ...deletions.map((entry) => ({ record: entry.record, reason: 'its reservation has ended', write: remove(entry) })),
  ];
}

/** Splits the writes of one service into transactions. Those of one name stay together. */
function transactionsOf(writes: readonly AddressWrite[]): AddressWrite[][] {
  const transactions: AddressWrite[][] = [];
  for (const sameName of Map.groupBy(writes, ({ record }) => calledName(record)).values()) {
    const last = transactions.at(-1);
    if (last && last.length + sameName.length <= maxWrites) last.push(...sameName);
    else transactions.push(sameName);
  }
  return transactions;
}

/** The last result of `findUnaddressed` for some tables, and their `nameChanges` then. */
const lastUnaddressed = new WeakMap<ClusterTables, { changes: number; found: ReadonlyMap<string, Explained> }>();

/**
 * Returns, by service, why one of its names gets no virtual address. Returns at once while all address records are
 * valid, and they are fewer than the range and any stack's share allow. Otherwise the result is cached until
 * `tables.nameChanges` changes.
 */
export function findUnaddressed(snapshot: ClusterSnapshot): ReadonlyMap<string, Explained> {
  const { tables } = snapshot;
  const invalidKeys = [...tables.invalid.values()]
    .filter(({ kind }) => kind === 'service-address')
    .map(({ key }) => key);
  const capacity = addressCapacityOf(serviceRangeOf(tables.meta?.record));
  // No stack has the empty name, so it has the default share.
  const shares = ['', ...tables.quotas.keys()].map((stack) => addressShareOf(tables, stack));
  if (invalidKeys.length === 0 && tables.addresses.size < Math.min(capacity, ...shares)) return new Map();

  const cached = lastUnaddressed.get(tables);
  if (cached?.changes === tables.nameChanges) return cached.found;

  const found = explainUnaddressed(snapshot, invalidKeys);
  lastUnaddressed.set(tables, { changes: tables.nameChanges, found });
  return found;
}

/**
 * Returns, by service, why the first of its names without a virtual address has none: the range is full, its stack has
 * used its share, or an address record is unreadable. `invalidKeys` are the keys of those records.
 */
function explainUnaddressed(snapshot: ClusterSnapshot, invalidKeys: readonly string[]): Map<string, Explained> {
  const facts = addressFactsOf(snapshot, snapshot.nowMs);
  const found = new Map<string, Explained>();
  if (!facts) return found;
  const reasons = {
    full: explain('addresses_used_up', { range: snapshot.tables.meta?.record.service_range ?? defaultServiceRange }),
    unreadable: explain('address_unknown', { keys: invalidKeys.toSorted().slice(0, 5) }),
  };
  const beyondShare = (name: string): Explained => {
    const stack = facts.stackOf(name);
    const share = { pool: 'virtual_addresses', share: facts.shareOf(stack), stack };
    return explain('share_exceeded', { ...share, what: `an address for the name ${name}` });
  };
  for (const [name, why] of decideAddresses(facts).unaddressed) {
    const { service } = parseCalledName(name);
    if (!found.has(service)) found.set(service, why === 'share' ? beyondShare(name) : reasons[why]);
  }
  return found;
}

/** Returns how many virtual addresses a stack may have. `undefined` means the services outside of stacks. */
function addressShareOf({ meta, quotas }: ClusterTables, stack: string | undefined): number {
  return shareOf('virtual_addresses', addressCapacityOf(serviceRangeOf(meta?.record)), stack, quotas);
}

/**
 * Collects the input of `decideAddresses`; undefined without a valid cluster record, which has the range. `confirmedMs`
 * is a time that has certainly passed, even if this clock is wrong.
 */
function addressFactsOf(snapshot: ClusterSnapshot, confirmedMs: number): AddressFacts | undefined {
  const { tables, nowMs } = snapshot;
  if (!tables.meta) return undefined;
  const broken = [...tables.invalid.values()];
  const unreadableRevisions = broken
    .filter(({ kind }) => kind === 'service' || kind === 'policy')
    .map(({ createRevision }) => createRevision);
  const toAddress = namesToAddress(tables);
  addListeningPorts(tables, toAddress);
  const { revisions: names, stackOf } = toAddress;
  const unreadableServices = new Set(
    broken.flatMap(({ ids, kind }) => (kind === 'service' ? (ids['name'] ?? []) : [])),
  );
  return {
    range: serviceRangeOf(tables.meta.record),
    nowMs,
    confirmedNowMs: confirmedMs,
    names,
    stackOf,
    shareOf: (stack) => addressShareOf(tables, stack),
    namings: namingsOf(tables, (name) => unreadableServices.has(name) || !names.has(name)),
    unknownSince: unreadableRevisions.length === 0 ? undefined : Math.min(...unreadableRevisions),
    addresses: [...tables.addresses.values()],
    unreadable: new Map(
      broken.flatMap(({ kind, ids, modRevision }) =>
        kind === 'service-address' ? [[ids['address'] ?? '', modRevision]] : [],
      ),
    ),
  };
}

/**
 * Returns, for each service in a stack, the data by which the other services of that stack find it: its aliases,
 * networks and fixed addresses. Aliases and fixed addresses that need a grant and lack it are left out. If
 * `lacksValidRecord` holds for a service, the data comes from its existing address record instead.
 */
function namingsOf(tables: ClusterTables, lacksValidRecord: (service: string) => boolean): Map<string, Naming> {
  const namings = new Map<string, Naming>();
  const reserved = reservedIn(tables);
  const fromAddresses = [...tables.addresses.values()].flatMap(({ record }) =>
    lacksValidRecord(record.service) ? [[record.service, { record }] as const] : [],
  );
  for (const [name, { record }] of [...tables.services, ...fromAddresses]) {
    if (record.stack === undefined) continue;
    const ungranted = accessBeyond(tables.grants.get(name)?.record.access ?? [], nameAccessOf(record, reserved));
    const aliases = (record.aliases ?? []).filter((alias) => !ungranted.includes(`name:${alias}`));
    const fixed = Object.entries(record.fixed_addresses ?? {}).filter(
      ([, address]) => !ungranted.includes(`name:${address}`),
    );
    const isEveryPort = 'address' in record ? record.every_port : hasEveryPort(withRunningSubsets(tables, record));
    namings.set(name, {
      stack: record.stack,
      ...(aliases.length > 0 && { aliases }),
      ...(record.networks && { networks: record.networks }),
      ...(fixed.length > 0 && { fixed_addresses: Object.fromEntries(fixed) }),
      ...(isEveryPort && { every_port: true }),
    });
  }
  return namings;
}

/** The names that need an address. */
class Names {
  /** With the lowest create_revision of the records that contain them. */
  readonly revisions = new Map<string, number>();
  readonly #tables: ClusterTables;
  /** The stack that has first mentioned a name without a service. */
  readonly #firstMentionedBy = new Map<string, string | undefined>();
  readonly #nameCountByStack = new Map<string | undefined, number>();

  constructor(tables: ClusterTables) {
    this.#tables = tables;
  }

  /** Returns the stack in whose share a name counts: that of its service, or else the first to mention it. */
  readonly stackOf = (name: string): string | undefined => {
    const service = this.#tables.services.get(parseCalledName(name).service);
    return service ? service.record.stack : this.#firstMentionedBy.get(name);
  };

  /**
   * Returns the stack in whose share of addresses the service `name` counts. If there is no such service, the stack is
   * guessed from the form `STACK-SERVICE`: the longest prefix that is a stack with names, or else the first word.
   */
  payingStackOf(name: string): string | undefined {
    const service = this.#tables.services.get(name);
    if (service) return service.record.stack;

    const prefixes = [...name.matchAll(/-/g)].map(({ index }) => name.slice(0, index));
    return prefixes.findLast((prefix) => this.#nameCountByStack.has(prefix)) ?? prefixes[0];
  }

  /** Checks whether a stack has fewer names so far than its share of virtual addresses. */
  hasRoom(stack: string | undefined): boolean {
    return (this.#nameCountByStack.get(stack) ?? 0) < addressShareOf(this.#tables, stack);
  }

  /**
   * Adds a name and counts it for `stack`, even beyond its share. A name that is added again keeps its lowest
   * `revision`. The built-in names of the ingress and of port forwarding are ignored.
   */
  add(name: string, revision: number, stack: string | undefined): void {
    if (name === reservedService || name === portForwardCaller) return;
    const knownRevision = this.revisions.get(name);
    if (knownRevision === undefined) this.#nameCountByStack.set(stack, (this.#nameCountByStack.get(stack) ?? 0) + 1);
    this.revisions.set(name, Math.min(revision, knownRevision ?? revision));
  }

  /**
   * Adds a name that a record refers to. A new one, which has no service, is dropped if the stack has used its share.
   */
  mention(name: string, revision: number, stack: string | undefined): void {
    if (!this.revisions.has(name)) {
      if (!this.hasRoom(stack)) return;
      this.#firstMentionedBy.set(name, stack);
    }
    this.add(name, revision, stack);
  }
}

const byAge = <T extends { createRevision: number; key: string }>(entries: Iterable<T>): T[] =>
  [...entries].sort((a, b) => a.createRevision - b.createRevision || (a.key < b.key ? -1 : 1));

/**
 * Returns the names that need a virtual address: all services, their subsets and slots (`db.0`), their ports
 * (`back:9443`), and then the names that upstreams, dependencies and policies refer to. Older records come first, and
 * so win if a stack's share is used up.
 */
function namesToAddress(tables: ClusterTables): Names {
  const names = new Names(tables);
  const services = byAge(tables.services.values());
  for (const { createRevision, record: stored } of services) {
    const record = withRunningSubsets(tables, stored);
    const { name: service, stack } = record;
    const ports = hasEveryPort(record) ? declaredPortsOf(record) : (record.extra_ports ?? []).map(({ port }) => port);
    for (const host of [{ service }, ...partsOf(tables, record).map((part) => ({ service, part }))]) {
      names.add(calledName(host), createRevision, stack);
      for (const port of ports) names.add(calledName({ ...host, port }), createRevision, stack);
    }
    for (const port of record.udp_ports ?? [])
      names.add(calledName({ service, port, udp: true }), createRevision, stack);
  }

  for (const { createRevision, record } of services)
    for (const name of [...(record.upstreams ?? []).map(({ service }) => service), ...dependenciesOf(record)])
      names.mention(name, createRevision, record.stack);
  for (const { createRevision, record } of byAge(tables.policies.values())) {
    const { source_service: source, target_service: target } = record;
    const stack = record.stack ?? names.payingStackOf(payerOfPolicy(record, tables.services.get(target)?.record));
    for (const name of [source, target]) if (name !== '*') names.mention(name, createRevision, stack);
  }
  return names;
}

/** With released ones, which stay reserved for a day: an app with random ports gets new ones with each instance. */
const maxAddressesOfService = 128;

/**
 * Adds a name (`SERVICE:PORT`) for each port at which instances are reported to listen, for services whose name leads
 * to every port. A port that has an address keeps it. A new one is added only while less than half of the range is in
 * use, so that services still get theirs, and only up to `maxAddressesOfService`.
 */
function addListeningPorts({ addresses, instances, meta, services }: ClusterTables, names: Names): void {
  const addressesByService = Map.groupBy(addresses.values(), ({ record }) => record.service);
  // The released addresses of names without a service count for no stack, and are freed early if the range is full.
  const counted = [...addresses.values()].filter(({ record }) => !record.released_at || services.has(record.service));
  let remainingCapacity = addressCapacityOf(serviceRangeOf(meta?.record)) / 2 - counted.length;
  for (const [service, { createRevision, record }] of [...services].sort(([a], [b]) => (a < b ? -1 : 1))) {
    if (!hasEveryPort(record)) continue;
    const addressedNames = new Set(addressesByService.get(service)?.map((entry) => calledName(entry.record)));
    const ports = [...(instances.get(service)?.values() ?? [])].flatMap(
      (instance) => instance.record.listening_ports ?? [],
    );
    for (const port of ports.sort((a, b) => a - b)) {
      const name = calledName({ service, port });
      const isNew = !addressedNames.has(name);
      const isAtLimit = remainingCapacity < 1 || addressedNames.size >= maxAddressesOfService;
      if (names.revisions.has(name) || (isNew && isAtLimit)) continue;

      // Beyond its share, a stack gets no address for the name.
      if (isNew && names.hasRoom(record.stack)) remainingCapacity--;
      addressedNames.add(name);
      names.add(name, createRevision, record.stack);
    }
  }
}
