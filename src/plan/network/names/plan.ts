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
import { addressCapacityOf, type AddressFacts, decideAddresses, type Naming } from './virtual-addresses.ts';
import { calledName, parseCalledName } from '#model/core/address.ts';
import { dependenciesOf } from '#model/apps/defaults.ts';
import { declaredPortsOf, hasEveryPort } from '#model/network/ports.ts';
import { explain, type Explained } from '#model/explain/reasons.ts';
import { defaultServiceRange, serviceRangeOf } from '#model/network/service-range.ts';
import { peopleCaller, reservedService } from '#model/network/rules.ts';
import { nameAccessOf } from '#plan/grants/reserved.ts';
import { reservedIn } from '#plan/grants/cluster-reserved.ts';
import { accessBeyond } from '#plan/grants/host-access.ts';
import { partsOf, withRunningSubsets } from '#plan/network/sidecars/subsets.ts';

/** Plans the writes of address records, as one transaction for each service. */
export function planAddresses(snapshot: ClusterSnapshot): ClusterAction[] {
  const facts = addressFactsOf(snapshot, confirmedNowMs(snapshot));
  if (!facts) return [];
  const { creations, releases, renewals, deletions } = decideAddresses(facts);
  const byName = new Map<string, ClusterAction>();
  const add = (service: string, reason: string, write: RecordWrite): void => {
    const action = byName.get(service);
    if (action) action.writes.push(write);
    else byName.set(service, { kind: 'address_write', key: write.key, reason, writes: [write], guards: [] });
  };
  for (const record of creations)
    add(record.service, `${record.service} has none`, {
      key: keyOf(snapshot.tables.clusterId, 'service-address', record.address),
      record,
      expect: 0,
    });
  for (const { entry, record } of renewals)
    add(
      record.service,
      `${record.service} ${entry.record.released_at === undefined ? 'has another stack or other aliases' : 'needs it again'}`,
      replace(entry, record),
    );
  for (const entry of releases)
    add(
      entry.record.service,
      `${entry.record.service} no longer needs it`,
      replace(entry, { ...entry.record, released_at: timestamp(snapshot.nowMs) }),
    );
  for (const entry of deletions) add(entry.record.service, 'it was released a day ago', remove(entry));
  return [...byName.values()];
}

/**
 * Finds the services that get no address, and why. It is cheap while addresses are free and all their records are
 * valid.
 */
export function findUnaddressed(snapshot: ClusterSnapshot): ReadonlyMap<string, Explained> {
  const { addresses, invalid, meta } = snapshot.tables;
  const broken = [...invalid.values()].filter(({ kind }) => kind === 'service-address').map(({ key }) => key);
  const isFull = addresses.size + broken.length >= addressCapacityOf(serviceRangeOf(meta?.record));
  const facts = isFull || broken.length > 0 ? addressFactsOf(snapshot, snapshot.nowMs) : undefined;
  if (!facts) return new Map();
  const reasons = {
    full: explain('addresses_used_up', { range: meta?.record.service_range ?? defaultServiceRange }),
    unreadable: explain('address_unknown', { keys: broken.sort().slice(0, 5) }),
  };
  return new Map(
    [...decideAddresses(facts).unaddressed].map(([name, why]) => [parseCalledName(name).service, reasons[why]]),
  );
}

/** Collects the facts for deciding about addresses; undefined if the service range is unknown. */
function addressFactsOf(snapshot: ClusterSnapshot, confirmedMs: number): AddressFacts | undefined {
  const { tables, nowMs } = snapshot;
  if (!tables.meta) return undefined;
  const broken = [...tables.invalid.values()];
  const unknown = broken
    .filter(({ kind }) => kind === 'service' || kind === 'policy')
    .map(({ createRevision }) => createRevision);
  const names = namesToAddress(tables);
  addListeningPorts(tables, names);
  const unreadable = new Set(broken.flatMap(({ ids, kind }) => (kind === 'service' ? (ids['name'] ?? []) : [])));
  return {
    range: serviceRangeOf(tables.meta.record),
    nowMs,
    confirmedNowMs: confirmedMs,
    names,
    namings: namingsOf(tables, (name) => unreadable.has(name) || !names.has(name)),
    unknownSince: unknown.length === 0 ? undefined : Math.min(...unknown),
    addresses: [...tables.addresses.values()],
    unreadable: new Map(
      broken.flatMap(({ kind, ids, modRevision }) =>
        kind === 'service-address' ? [[ids['address'] ?? '', modRevision]] : [],
      ),
    ),
  };
}

/**
 * Returns each service's stack, aliases and networks, without aliases that lack their grant. `isKept`: the service has
 * no valid record, and keeps the names of its address.
 */
function namingsOf(tables: ClusterTables, isKept: (service: string) => boolean): Map<string, Naming> {
  const [namings, reserved] = [new Map<string, Naming>(), reservedIn(tables)];
  const kept = [...tables.addresses.values()].flatMap(({ record }) =>
    isKept(record.service) ? [[record.service, { record }] as const] : [],
  );
  for (const [name, { record }] of [...tables.services, ...kept]) {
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

/**
 * Returns all services, their parts and ports (`db.0`, `back:9443`) and the names that records mention, with the lowest
 * create_revision.
 */
function namesToAddress(tables: ClusterTables): Map<string, number> {
  const { policies, services } = tables;
  const names = new Map<string, number>();
  const add = (name: string, revision: number): void => {
    if (revision < (names.get(name) ?? Number.POSITIVE_INFINITY)) names.set(name, revision);
  };
  for (const { createRevision, record: stored } of services.values()) {
    const record = withRunningSubsets(tables, stored);
    const ports = hasEveryPort(record) ? declaredPortsOf(record) : (record.extra_ports ?? []).map(({ port }) => port);
    for (const host of [
      { service: record.name },
      ...partsOf(tables, record).map((part) => ({ service: record.name, part })),
    ]) {
      add(calledName(host), createRevision);
      for (const port of ports) add(calledName({ ...host, port }), createRevision);
    }
    for (const port of record.udp_ports ?? [])
      add(calledName({ service: record.name, port, udp: true }), createRevision);
    for (const { service } of record.upstreams ?? []) add(service, createRevision);
    for (const name of dependenciesOf(record)) add(name, createRevision);
  }
  for (const { createRevision, record } of policies.values())
    for (const name of [record.source_service, record.target_service]) if (name !== '*') add(name, createRevision);
  names.delete(reservedService);
  names.delete(peopleCaller);
  return names;
}

/** With released ones, which stay reserved for a day: an app with random ports gets new ones with each instance. */
const mostAddressesOfService = 128;

/**
 * Adds the ports that nodes report. They get new addresses only from the first half of the range, so that services
 * still get theirs.
 */
function addListeningPorts({ addresses, instances, meta, services }: ClusterTables, names: Map<string, number>): void {
  const owned = Map.groupBy(addresses.values(), ({ record }) => record.service);
  let free = addressCapacityOf(serviceRangeOf(meta?.record)) / 2 - addresses.size;
  for (const [service, { createRevision, record }] of [...services].sort(([a], [b]) => (a < b ? -1 : 1))) {
    if (!hasEveryPort(record)) continue;
    const own = new Set(owned.get(service)?.map((one) => calledName(one.record)));
    const ports = [...(instances.get(service)?.values() ?? [])].flatMap((one) => one.record.listening_ports ?? []);
    for (const port of ports.sort((a, b) => a - b)) {
      const name = calledName({ service, port });
      const isNew = !own.has(name);
      if (names.has(name) || (isNew && (free < 1 || own.size >= mostAddressesOfService))) continue;
      if (isNew) free--;
      own.add(name);
      names.set(name, createRevision);
    }
  }
}
