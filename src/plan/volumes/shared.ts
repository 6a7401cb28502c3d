// Services that share a volume run on one node: finds the data of other services in the volumes of an instance.
// Guarantees: is asked only about slots without data of their own, so nothing that exists moves.
// Slot 1 of a service shares with slot 1 of the other. Slots for which another service has no replica that writes share
// with slot 0.
// A service that is scaled to 0 or deleted still counts, with the slots that have data.
import { replicasOf } from '#model/apps/defaults.ts';
import { compareTexts } from '#model/core/compare.ts';
import { dataVolumes, shareableVolumes } from '#model/volumes/mounts.ts';
import { serviceKindOf } from '#model/jobs/defaults.ts';
import type { Assignment, Run, Service } from '#model/core/generated.ts';
import { keyOf } from '#model/core/keys.ts';
import type { Explained } from '#model/explain/reasons.ts';
import { isPlaceable } from '#plan/nodes/node-health.ts';
import type { NodeViews } from '#plan/core/cluster/node-view.ts';
import type { ClusterTables } from '#plan/core/cluster/snapshot.ts';
import { normalizePath } from '#model/core/path.ts';
import { outlivesNode } from './copies.ts';

/** A slot whose volumes are looked for. */
export interface Subject {
  service: string;
  slot: number;
  run: Pick<Run, 'image_volumes' | 'volumes'> | undefined;
}

export type SlotId = Pick<Subject, 'service' | 'slot'>;

/**
 * `node`: the only one for the instance; `volume`: the service and slot that use its volumes there. `isOptional`:
 * another node is possible. `apart`: its volumes have data on several nodes. `unreadable`: key of an invalid volume
 * record, which may name the node.
 * `unrecorded`: why a node may have data that no record names.
 */
export type SharedHome =
  | { node: string; volume: string; isOptional?: true }
  | { apart: string[] }
  | { unreadable: string }
  | { unrecorded: Explained };

/** The instance that another one replaces, if the next one may stay on its node. */
export interface Previous {
  node: string;
  run: Subject['run'];
}

/** Where a slot of a service uses a volume. */
interface Place {
  service: string;
  slot: number;
  node: string;
  /** When the data was recorded; absent if there is no record yet. */
  since?: string;
  /** An instance uses the volume there, but no data is recorded. */
  isUnrecorded?: true;
}

/** A service that mounts a volume. */
interface User {
  /** All volumes that it mounts. */
  sources: readonly string[];
  writes: boolean;
  /** For a job: its tasks. */
  replicas: number;
  isJob: boolean;
  /** At most one replica runs on a node, so that each has data of its own. */
  isApart: boolean;
}

/** The users and the data of each shareable volume, for one plan. */
export class SharedVolumes {
  readonly #tables: ClusterTables;
  readonly #nodes: NodeViews;
  readonly #joined: ReadonlyMap<string, readonly Service[]>;
  readonly #volumes = new Map<string, SharedVolume>();

  /** Indexes the consumers and the data of all volumes. `joined`: the result of `joinGroupsOf`. */
  constructor(tables: ClusterTables, nodes: NodeViews, joined: ReadonlyMap<string, readonly Service[]>) {
    this.#joined = joined;
    this.#tables = tables;
    this.#nodes = nodes;
    for (const { record } of tables.services.values()) this.#addUser(record);
    for (const row of tables.volumes.values())
      for (const { record } of row.values()) {
        const { created_at: since, node_id: node, service, slot, sources } = record;
        if (!this.#isLost(node) || outlivesNode(tables, record))
          for (const source of sources)
            this.#volumeNamed(source).data.push({ service, slot: Number(slot), node, since });
      }
    for (const row of tables.assignments.values())
      for (const { record } of row.values()) if (record.desired === 'running') this.add(record, true);
    for (const row of tables.jobRuns.values())
      for (const { record } of row.values())
        for (const { index: slot, node_id: node } of record.tasks ?? [])
          if (node !== undefined)
            this.#addMounts(tables.services.get(record.service)?.record.run, { service: record.service, slot, node });
  }

  /**
   * Adds an instance, which may be one that the plan creates. `isRecorded`: a volume record has its data, or an
   * operator released it.
   */
  add({ job, node_id: node, run, service, slot }: Assignment, isRecorded = false): void {
    if (slot === undefined || this.#isLost(node)) return;
    const place = { service, slot, node };
    if (!job && !isRecorded) for (const { source } of dataVolumes(run)) this.#volumeNamed(source).data.push(place);
    this.#addMounts(run, place);
    // Its joiners start later, and only on this node: services that share their volumes must not start elsewhere
    // before.
    for (const other of this.#joined.get(service) ?? [])
      if (other.run?.join && !this.#tables.assignments.get(other.name)?.size)
        this.#addMounts(other.run, { ...place, service: other.name });
  }

  /**
   * Returns where an instance without data of its own must run: on a node with the data of all volumes that it shares
   * (`apart` if no node has them all), or else beside other services that mount them. Undefined if any node will do.
   * `previous`: it keeps using the same volumes on that node.
   */
  homeOf(subject: Subject, previous?: Previous): SharedHome | undefined {
    const kept = this.#keptBy(subject, previous);
    const shared = this.#sharedBy(subject);
    const unreadable = this.#invalidRecordKey(subject, kept);
    if (unreadable !== undefined) return { unreadable };
    const placesByVolume = shared
      .map((volume) => (previous && kept.has(volume) ? volume.dataAt(subject, previous.node) : volume.dataFor(subject)))
      .filter((places) => places.length > 0);
    const [first = [], ...others] = placesByVolume;
    const commonPlace = first.find(({ node }) => others.every((places) => places.some((other) => other.node === node)));
    if (commonPlace) {
      const recorded = placesByVolume
        .flat()
        .find(({ isUnrecorded, node }) => node === commonPlace.node && !isUnrecorded);
      return recorded ? homeAt(recorded) : { node: commonPlace.node, volume: nameOf(commonPlace), isOptional: true };
    }
    if (first.length > 0) return apartAt(placesByVolume.flatMap(([place]) => place ?? []));
    return (
      this.#homeOfOtherMount(shared, subject) ??
      this.#homeOfIndirectSharer(shared, subject) ??
      this.#homeOfEarlierRun(subject)
    );
  }

  /**
   * Returns the conflict if an instance would miss data of other services on the node of its own data. `written`: its
   * volumes there.
   */
  missingAt(subject: Subject, node: string, written: readonly string[]): SharedHome | undefined {
    const own = new Set(written.map((source) => this.#volumeNamed(source)));
    const others = this.#sharedBy(subject).filter((volume) => !own.has(volume));
    const missing = others.flatMap((volume) => this.#missedBy(subject, volume, node) ?? []);
    return missing.length > 0
      ? apartAt([{ service: subject.service, slot: subject.slot, node }, ...missing])
      : undefined;
  }

  /** Returns the slots of other services whose data an instance uses on its node, as `service/slot`. */
  dataAt(subject: Subject, node: string): string[] {
    const places = this.#sharedBy(subject).flatMap((volume) => volume.dataFor(subject));
    const names = places.filter((place) => place.node === node && place.since !== undefined).map(nameOf);
    return [...new Set(names)].filter((name) => name !== nameOf(subject)).sort();
  }

  #volumeNamed(source: string): SharedVolume {
    const name = source.startsWith('/') ? normalizePath(source) : source;
    let volume = this.#volumes.get(name);
    if (!volume) {
      volume = new SharedVolume();
      this.#volumes.set(name, volume);
    }
    return volume;
  }

  /**
   * Returns the volumes that an instance may keep using on its predecessor's node: those written there, or whose data
   * is not elsewhere.
   */
  #keptBy(subject: Subject, previous: Previous | undefined): Set<SharedVolume> {
    if (!previous) return new Set();
    const isKept = (volume: SharedVolume): boolean =>
      this.#writes(previous.run, volume) || this.#missedBy(subject, volume, previous.node) === undefined;
    const used = shareableVolumes(previous.run).map((source) => this.#volumeNamed(source));
    return new Set(used.filter(isKept));
  }

  /**
   * Returns the data on another node that an instance would miss on this one. A reader may use the data of any slot.
   */
  #missedBy(subject: Subject, volume: SharedVolume, node: string): Place | undefined {
    const places = volume.dataFor(subject);
    const usable = this.#writes(subject.run, volume) ? places : volume.data;
    return usable.some((place) => place.node === node) ? undefined : places[0];
  }

  #writes(run: Subject['run'], volume: SharedVolume): boolean {
    return dataVolumes(run).some(({ source }) => this.#volumeNamed(source) === volume);
  }

  #sharedBy({ run, service }: Subject): SharedVolume[] {
    const volumes = new Set(shareableVolumes(run).map((source) => this.#volumeNamed(source)));
    return [...volumes].filter((volume) => volume.isSharedWith(service));
  }

  /** Checks whether the node was deleted, and the data on its disk is lost. */
  #isLost(id: string): boolean {
    const { entry, health } = this.#nodes.get(id);
    return !entry && health === 'failed';
  }

  #addUser(service: Service): void {
    const sources = shareableVolumes(service.run);
    const written = new Set(dataVolumes(service.run).map(({ source }) => source));
    const common = { sources, replicas: replicasOf(service), isJob: serviceKindOf(service) === 'job' };
    const isApart = service.mode === 'global' || service.placement?.max_per_node === 1;
    for (const source of sources)
      this.#volumeNamed(source).users.set(service.name, { ...common, writes: written.has(source), isApart });
  }

  #addMounts(run: Subject['run'], place: Place): void {
    if (isPlaceable(this.#nodes.get(place.node)))
      for (const source of shareableVolumes(run)) this.#volumeNamed(source).mounts.push(place);
  }

  /**
   * Returns the key of an invalid record that may name the node with the data. `kept`: volumes whose place is known.
   */
  #invalidRecordKey(subject: Subject, kept: ReadonlySet<SharedVolume>): string | undefined {
    const { clusterId, invalid } = this.#tables;
    if (invalid.size === 0) return undefined;
    const sources = shareableVolumes(subject.run).filter((source) => !kept.has(this.#volumeNamed(source)));
    const shared = this.#sharedBy(subject).filter((volume) => !kept.has(volume));
    const keys = shared
      .flatMap((volume) => volume.recordsFor(subject))
      .map((ids) => keyOf(clusterId, 'volume', ...ids));
    // The service of the record may be deleted.
    const names = (text: string): boolean => sources.some((source) => text.includes(JSON.stringify(source)));
    const naming = [...invalid.values()].find(({ kind, text = '' }) => kind === 'volume' && names(text));
    return keys.find((key) => invalid.has(key)) ?? naming?.key;
  }

  /**
   * Returns the node where another service mounts the volumes without data: one that only reads, or a job that has run.
   */
  #homeOfOtherMount(shared: readonly SharedVolume[], subject: Subject): ReturnType<typeof homeAt> {
    return homeAt(
      shared.flatMap((volume) => volume.mountsFor(subject)).find(({ service }) => service !== subject.service),
    );
  }

  /** Returns the node where an earlier run of a job has written to the same volumes. */
  #homeOfEarlierRun(subject: Subject): SharedHome | undefined {
    const written = shareableVolumes(subject.run)
      .map((source) => this.#volumeNamed(source))
      .filter(({ users }) => users.get(subject.service)?.isJob && users.get(subject.service)?.writes);
    const home = homeAt(
      written.flatMap((volume) => volume.mountsFor(subject)).findLast(({ service }) => service === subject.service),
    );
    return home && { ...home, isOptional: true };
  }

  /**
   * Returns the node of a service that shares no volume with this one, but shares with the same others: those may start
   * later.
   */
  #homeOfIndirectSharer(shared: readonly SharedVolume[], subject: Subject): SharedHome | undefined {
    const reached = new Set(shared);
    for (const volume of reached)
      for (const [name, { sources }] of volume.users)
        for (const source of sources)
          if (this.#volumeNamed(source).isSharedWith(name)) reached.add(this.#volumeNamed(source));
    const home = this.#homeOfOtherMount([...reached], subject);
    return home && { ...home, isOptional: true };
  }
}

/** All uses of one volume name or path. */
class SharedVolume {
  readonly users = new Map<string, User>();
  /** Where it has data. */
  readonly data: Place[] = [];
  /** Where it is mounted, on nodes that take new instances. */
  readonly mounts: Place[] = [];
  #apart: ReadonlySet<string> | undefined;
  /** For each service: how many slots the others have at least that write. */
  readonly #minWriters = new Map<string, number>();

  /** Checks whether the volume is written at all, and has another consumer than this service. */
  isSharedWith(service: string): boolean {
    const isWritten = this.data.length > 0 || [...this.users.values()].some(({ writes }) => writes);
    return (
      isWritten &&
      (this.users.size > Number(this.users.has(service)) || this.data.some((place) => place.service !== service))
    );
  }

  /** Returns the places of the data that a slot shares, the oldest first. */
  dataFor(subject: Pick<Place, 'service' | 'slot'>): Place[] {
    return this.#sharing(this.data, subject).sort(
      (a, b) => compareTexts(a.since ?? '~', b.since ?? '~') || compareTexts(nameOf(a), nameOf(b)),
    );
  }

  /** Returns the places of the data on a node where an instance already uses the volume. */
  dataAt(subject: Pick<Place, 'service' | 'slot'>, node: string): Place[] {
    const found = this.dataFor(subject).filter((place) => place.node === node);
    return found.length > 0 ? found : [{ service: subject.service, slot: subject.slot, node, isUnrecorded: true }];
  }

  mountsFor(subject: Pick<Place, 'service' | 'slot'>): Place[] {
    return this.#sharing(this.mounts, subject);
  }

  /** Returns the service and slot of all records that may name the node with the data. */
  recordsFor(subject: Pick<Place, 'service' | 'slot'>): [string, string][] {
    return [...this.users.keys()].map((name) => [name, String(this.#sharedSlot(subject, subject.service))]);
  }

  #sharing(places: readonly Place[], subject: Pick<Place, 'service' | 'slot'>): Place[] {
    const slot = this.#sharedSlot(subject, subject.service);
    return places.filter((place) => this.#sharedSlot(place, subject.service) === slot);
  }

  /** Returns the slot whose data this slot shares: the same number, or 0. `asker`: the service that looks for data. */
  #sharedSlot({ service, slot }: Pick<Place, 'service' | 'slot'>, asker: string): number {
    this.#apart ??= this.#servicesWithDataPerReplica();
    let least = this.#minWriters.get(asker);
    if (least === undefined) this.#minWriters.set(asker, (least = this.#minWritersFor(asker)));
    return slot < least || this.#apart.has(service) ? slot : 0;
  }

  #servicesWithDataPerReplica(): ReadonlySet<string> {
    const apart = new Set([...this.users].filter(([, { isApart }]) => isApart).map(([name]) => name));
    // Replicas with data on several nodes have shown that each has its own.
    for (const [name, places] of Map.groupBy(this.data, ({ service }) => service))
      if (new Set(places.map(({ node }) => node)).size > 1) apart.add(name);
    return apart;
  }

  /**
   * Returns how many slots have data of their own in this volume; higher slots share that of slot 0. That is the lowest
   * number of replicas among the services that write. If no service but `asker` writes, the recorded slots of others
   * count too, and jobs count only if nothing else does.
   */
  #minWritersFor(asker: string): number {
    const writers = [...this.users].filter(([, { replicas, writes }]) => writes && replicas > 0);
    const running = writers.filter(([, { isJob }]) => !isJob);
    const least = Math.min(...running.map(([, { replicas }]) => replicas));
    if (running.some(([name]) => name !== asker)) return least;
    const others = Map.groupBy(
      this.data.filter(({ service }) => service !== asker),
      ({ service }) => service,
    );
    if (others.size > 0)
      return Math.min(least, ...[...others.values()].map((places) => 1 + Math.max(...places.map(({ slot }) => slot))));
    return running.length > 0 ? least : Math.min(...writers.map(([, { replicas }]) => replicas));
  }
}

function apartAt(places: readonly Place[]): SharedHome {
  return { apart: places.map((place) => `${nameOf(place)} on ${place.node}`) };
}

function homeAt(place: Place | undefined): { node: string; volume: string } | undefined {
  return place && { node: place.node, volume: nameOf(place) };
}

function nameOf({ service, slot }: Pick<Place, 'service' | 'slot'>): string {
  return `${service}/${slot}`;
}
