// The history of the store, from its own watch, with one call per revision, in order. Guarantees: `stored` is the
// content of the store after the last reported revision, independent of what any program believes.
import type { Clock, WatchEvent } from '#platform/ports.ts';
import { updateSettingsOf } from '#model/apps/defaults.ts';
import type { ParsedEntry } from '#model/store/entry.ts';
import { parseEntry } from '#model/validation/parse-entry.ts';
import type { Assignment, Node, Service, ServiceInstance } from '#model/core/generated.ts';
import { keyOf, leaderKey, parseKey, prefixOf } from '#model/core/keys.ts';
import type { AnyRecord, Kind, RecordByKind } from '#model/core/kinds.ts';
import { withRunSpec } from '#model/apps/run-specs.ts';
import type { MemoryStore } from '#store/testing/memory-store.ts';
import { clusterId } from './world.ts';

export interface StoredRecord {
  value: string;
  lease: string;
  modRevision: number;
  writtenAtMs: number;
  parsed: ParsedEntry | undefined;
}

/**
 * Limits for the number of instances, from a Service record. Undefined if the service was deleted, is invalid or has no
 * `run`.
 */
export interface Bounds {
  most: number;
  /** Draining instances that do not count. */
  overlap: number;
  least: number;
}

export class History {
  readonly clock: Clock;
  readonly stored = new Map<string, StoredRecord>();
  /** The valid records in `stored`, by kind and key. */
  readonly #valid = new Map<Kind, Map<string, AnyRecord>>();
  /** Since when each node has no liveness record, and when it last had none. */
  readonly absentSinceMs = new Map<string, number>();
  readonly absentUntilMs = new Map<string, number>();
  /** When each instance was last ready, by key. */
  readonly readyAtMs = new Map<string, number>();
  /** Since when each service's record is invalid. */
  readonly #brokenSinceMs = new Map<string, number>();
  readonly #bounds = new Map<string, { fromMs: number; bounds: Bounds | undefined }[]>();
  /** When the operator last changed each key. */
  readonly editedAtMs = new Map<string, number>();
  leaderSinceMs = 0;
  leaderCreated = 0;
  readonly #sessionAtMs = new Map<string, number>();
  /** Client that wrote each revision by a transaction. */
  readonly #writers = new Map<number, string>();
  readonly #pending = new Set<string>();

  constructor(clock: Clock) {
    this.clock = clock;
  }

  follow(store: MemoryStore, onRevision: (revision: number, events: readonly WatchEvent[]) => void): void {
    store.onWritten = (client, revision) => this.#writers.set(revision, client);
    store.client('historian').watch('', 1, {
      onEvents: (events) => {
        for (const [revision, group] of Map.groupBy(events, (event) => event.kv.modRevision))
          onRevision(revision, group);
      },
      onEnd: ({ message }) => {
        throw new Error(`the history lost its watch: ${message}`);
      },
    });
  }

  /** Announces a write of the operator; undefined means a deletion. */
  expectEdit(key: string, value: string | undefined): void {
    this.#pending.add(`${key} ${value ?? ''}`);
  }

  /** Whether the operator made this change. Each announced write matches only one event. */
  takeEdit(event: WatchEvent): boolean {
    const made = this.#pending.delete(`${event.key} ${event.kv.value}`);
    if (made) this.editedAtMs.set(event.key, this.clock.monotonic());
    return made;
  }

  apply(event: WatchEvent): void {
    const { key, kv } = event;
    const now = this.clock.monotonic();
    if (event.type === 'put') {
      const own = parseEntry(clusterId, kv);
      const parsed = own && withRunSpec(clusterId, own, (spec) => this.stored.get(spec)?.parsed);
      this.stored.set(key, { value: kv.value, lease: kv.lease, modRevision: kv.modRevision, writtenAtMs: now, parsed });
    } else this.stored.delete(key);
    const found = parseKey(clusterId, key);
    if (found) this.#index(found.kind, key);
    if (found?.kind === 'liveness') this.#noteLiveness(found.ids['node_id'] ?? '', event.type === 'put');
    if (found?.kind === 'service') this.#noteBounds(found.ids['name'] ?? '');
    if (found?.kind === 'instance') {
      const record = this.record('instance', key);
      if (record?.state === 'ready') this.readyAtMs.set(key, Number.POSITIVE_INFINITY);
      else if (this.readyAtMs.get(key) === Number.POSITIVE_INFINITY) this.readyAtMs.set(key, now);
    }
    if (key === leaderKey(clusterId) && kv.createRevision !== this.leaderCreated) {
      this.leaderCreated = kv.createRevision;
      this.leaderSinceMs = now;
    }
  }

  /** The client that wrote a revision; undefined if an expired lease caused it. */
  writerOf(revision: number): string | undefined {
    return this.#writers.get(revision);
  }

  /** The leading controller, if any. */
  leader(): string | undefined {
    return this.stored.get(leaderKey(clusterId))?.value;
  }

  record<K extends Kind>(kind: K, key: string): RecordByKind[K] | undefined {
    const parsed = this.stored.get(key)?.parsed;
    return parsed?.ok && parsed.kind === kind ? (parsed.entry.record as RecordByKind[K]) : undefined;
  }

  records<K extends Kind>(kind: K): Iterable<{ key: string; record: RecordByKind[K] }> {
    return [...(this.#valid.get(kind) ?? [])].map(([key, record]) => ({ key, record: record as RecordByKind[K] }));
  }

  node(id: string): Node | undefined {
    return this.record('node', keyOf(clusterId, 'node', id));
  }

  instancesOf(service: string): { key: string; record: ServiceInstance }[] {
    return [...this.records('instance')].filter(({ record }) => record.service === service);
  }

  assignmentOf(instance: ServiceInstance): Assignment | undefined {
    return this.record(
      'assignment',
      keyOf(clusterId, 'assignment', instance.node_id, instance.service, instance.instance_id),
    );
  }

  /** Whether the service has an assignment on the node, even an invalid one. */
  isAssigned(service: string, nodeId: string): boolean {
    const prefix = prefixOf(clusterId, 'assignment', nodeId, service);
    for (const key of this.stored.keys()) if (key.startsWith(prefix)) return true;
    return false;
  }

  isAbsent(nodeId: string): boolean {
    return !this.stored.has(keyOf(clusterId, 'liveness', nodeId));
  }

  /** How long the node has had no liveness record; 0 if it has one. */
  absentMs(nodeId: string): number {
    const since = this.absentSinceMs.get(nodeId);
    return since === undefined ? 0 : this.clock.monotonic() - since;
  }

  /** Age of the node's current session. */
  sessionMs(nodeId: string): number {
    return this.clock.monotonic() - (this.#sessionAtMs.get(nodeId) ?? 0);
  }

  /** How long the service's record has been invalid; undefined if it is valid or missing. */
  brokenMs(service: string): number | undefined {
    const since = this.#brokenSinceMs.get(service);
    return since === undefined ? undefined : this.clock.monotonic() - since;
  }

  wasAbsentWithin(nodeId: string, ms: number): boolean {
    return (
      this.isAbsent(nodeId) ||
      this.clock.monotonic() - (this.absentUntilMs.get(nodeId) ?? Number.NEGATIVE_INFINITY) <= ms
    );
  }

  wasEditedWithin(key: string, ms: number): boolean {
    return this.clock.monotonic() - (this.editedAtMs.get(key) ?? Number.NEGATIVE_INFINITY) <= ms;
  }

  wasReadyWithin(key: string, ms: number): boolean {
    return this.clock.monotonic() - (this.readyAtMs.get(key) ?? Number.NEGATIVE_INFINITY) <= ms;
  }

  /** All limits that applied to the service within the given time, the newest last. */
  boundsWithin(service: string, ms: number): (Bounds | undefined)[] {
    const from = this.clock.monotonic() - ms;
    const all = this.#bounds.get(service) ?? [];
    return all
      .filter((_one, at) => (all[at + 1]?.fromMs ?? Number.POSITIVE_INFINITY) >= from)
      .map(({ bounds }) => bounds);
  }

  #index(kind: Kind, key: string): void {
    const records = this.#valid.get(kind) ?? new Map<string, AnyRecord>();
    const record = this.record(kind, key);
    if (record) records.set(key, record);
    else records.delete(key);
    this.#valid.set(kind, records);
  }

  #noteLiveness(nodeId: string, present: boolean): void {
    const now = this.clock.monotonic();
    if (present) this.#sessionAtMs.set(nodeId, now);
    if (!present) this.absentSinceMs.set(nodeId, now);
    else if (this.absentSinceMs.delete(nodeId)) this.absentUntilMs.set(nodeId, now);
  }

  #noteBounds(service: string): void {
    const key = keyOf(clusterId, 'service', service);
    const record = this.record('service', key);
    if (record || !this.stored.has(key)) this.#brokenSinceMs.delete(service);
    else if (!this.#brokenSinceMs.has(service)) this.#brokenSinceMs.set(service, this.clock.monotonic());
    const list = this.#bounds.get(service) ?? [];
    list.push({ fromMs: this.clock.monotonic(), bounds: record?.run ? boundsOf(record) : undefined });
    this.#bounds.set(service, list);
  }
}

function boundsOf(service: Service): Bounds {
  const { canary, max_surge: surge, max_unavailable: unavailable, order } = updateSettingsOf(service);
  const replicas = service.replicas ?? 1;
  return {
    most: replicas + surge + Math.min(canary, replicas),
    overlap: order === 'start-first' ? replicas : 0,
    least: Math.max(0, replicas - unavailable),
  };
}
