// Reads the node's desired state, and checks whether to trust the store.
// Guarantees: only a live, complete mirror of a trusted store changes the desired state. Otherwise the last one stays,
// even after a restart of the agent. After a boot it counts once the store has had time to answer. An unreadable record
// keeps its last valid version.
import type { ConditionView } from '#plan/core/conditions.ts';
import type { LocalInstance } from '#plan/core/node/local-instance.ts';
import type { ParsedEntry } from '#model/store/entry.ts';
import { parseEntry } from '#model/validation/parse-entry.ts';
import { appAddrOf, timingsOf } from '#model/nodes/defaults.ts';
import type {
  Assignment,
  ClusterMeta,
  ContainerRange,
  DriverName,
  Grant,
  IngressTable,
  Node,
} from '#model/core/generated.ts';
import { keyOf, prefixOf } from '#model/core/keys.ts';
import { explain, reasonOf, sentenceOf } from '#model/explain/reasons.ts';
import { withRunSpec } from '#model/apps/run-specs.ts';
import { defaultServiceRange } from '#model/network/service-range.ts';
import type { StateFiles } from '#platform/system/state-files.ts';
import type { KeyValue, NodePorts } from '#platform/ports.ts';
import { sameJson } from '#model/core/json.ts';
import { streamAccessOf } from '#plan/grants/host-access.ts';
import {
  afterBoot,
  type DesiredRecords,
  type DesiredState,
  desiredStateAfter,
  withBegun,
  withEnded,
  withInterrupted,
  withoutGone,
  withResting,
} from '#plan/apps/instances/remembered.ts';
import type { NodeSnapshot } from '#plan/core/node/snapshot.ts';
import { refusalText, type StoreMemory, type StoreRefusal, trustStore, viewOfStore } from '#plan/store/store-trust.ts';
import type { Mirror } from '#store/mirror.ts';
import type { AgentPaths } from '#agent/config/config.ts';
import { CallRulesReader } from './call-rules.ts';
import { desiredStateText, readDesiredState, readKnownStore, writeKnownStore } from './persisted-state.ts';
import type { StoreReading } from '#agent/core/part.ts';

export interface DesiredStateOptions extends Pick<NodePorts, 'clock' | 'clusterId' | 'log' | 'nodeId'> {
  /** Environment in the agent's configuration, if it names one. */
  environment: string | undefined;
  /** Drivers that this agent runs. */
  drivers: ReadonlySet<DriverName>;
  files: StateFiles;
  paths: AgentPaths;
  bootId: string;
  /** Whether the node's own certificate is revoked without a replacement. */
  isBarred: () => boolean;
  /** Whether it has expired, or controllers have refused it. */
  isRefused: () => Promise<boolean>;
}

interface Read {
  kv: KeyValue;
  parsed: ParsedEntry | undefined;
}

/**
 * A missing ingress record counts as deleted only after this time: if the whole store was emptied, the agent may notice
 * that later.
 */
const tableGoneAfterMs = 3000;
/** How long an agent tries the store after a boot: its instances may have moved while the machine was off. */
const bootPatienceMs = 10_000;
const keepRevisionEveryMs = 30_000;
/** The deletion of a node also revokes its certificate. The agent learns of that within this time. */
export const deletionKnownAfterMs = 1000;

export class DesiredStateReader {
  readonly #options: DesiredStateOptions;
  readonly #parsed = new Map<string, Read>();
  readonly #callRules: CallRulesReader;
  #knownStore: StoreMemory | undefined;
  /** The last valid version of the cluster's record. */
  #meta: ClusterMeta | undefined;
  #loggedBrokenRevision = 0;
  #desired: DesiredState | undefined;
  /** Whether the agent may act on `#desired`. */
  #isInEffect = false;
  #loadedAtMs = 0;
  #tableSeenAtMs = Number.NEGATIVE_INFINITY;
  #savedText = '';
  #savedStore: { memory: StoreMemory; format: number | undefined; atMs: number } | undefined;
  #refusal: StoreRefusal['code'] | undefined;
  #nodeGoneAtMs: number | undefined;
  #wasRefused = false;
  #nodeDeleted: boolean | undefined = false;

  constructor(options: DesiredStateOptions) {
    this.#options = options;
    this.#callRules = new CallRulesReader(options.clusterId);
  }

  async load(): Promise<void> {
    const { files, paths, bootId } = this.#options;
    const known = await readKnownStore(files, paths);
    this.#knownStore = known?.memory;
    this.#meta = known?.meta;
    const kept = await readDesiredState(files, paths, bootId);
    this.#desired = kept && (kept.sameBoot ? kept.desired : afterBoot(kept.desired));
    this.#isInEffect = kept?.sameBoot ?? false;
    this.#loadedAtMs = this.#options.clock.monotonic();
  }

  /**
   * Reads the desired state from the mirror of the store, with how far the agent trusts it. If the store is unreachable
   * or untrusted, it returns the last desired state: as `frozen` if the agent may act on it, else as `waiting`.
   */
  read(mirror: Mirror): StoreReading {
    const { clusterId, nodeId, environment } = this.#options;
    const live = mirror.state() === 'live';
    const clusterEntry = this.#readEntry(mirror, keyOf(clusterId, 'cluster'));
    const nodeEntry = this.#readEntry(mirror, keyOf(clusterId, 'node', nodeId));
    const refusal = live ? this.#findRefusal(mirror, nodeEntry) : undefined;
    const distrustReason = live ? refusal && sentenceOf(refusal) : 'it does not respond';
    const cluster = this.#cluster(clusterEntry, distrustReason === undefined && live);
    const timings = timingsOf(cluster);
    const nodeDeleted = live ? this.#nodeDeleted : false;
    const common = {
      leaseS: timings.lease_s,
      heartbeatS: timings.heartbeat_s,
      eventsTtlS: timings.events_ttl_s,
      serviceRange: (cluster ?? this.#meta)?.service_range ?? defaultServiceRange,
      nodeDeleted,
    };
    if (
      distrustReason !== undefined ||
      !clusterEntry ||
      !cluster ||
      !nodeEntry?.parsed?.ok ||
      nodeEntry.parsed.kind !== 'node'
    ) {
      const trustLevel = this.#isInEffect ? 'frozen' : 'waiting';
      const desired = this.#desired ?? {
        environment: environment ?? '',
        appAddr: '127.0.0.1',
        assignments: [],
        broken: [],
        leaving: [],
      };
      return { ...common, trustLevel, reason: distrustReason, refusal, desired, conditions: [] };
    }
    const conditions: ConditionView[] = [];
    const view = this.#readDesiredRecords(mirror, cluster, nodeEntry.parsed.entry.record, conditions);
    this.#desired = desiredStateAfter(this.#desired, view, this.#options.drivers);
    this.#isInEffect = true;
    if (environment !== undefined && environment !== cluster.environment) {
      const details = { agent: environment, cluster: cluster.environment };
      conditions.push({ type: 'environment_mismatch', ...explain('environment_mismatch', details) });
    }
    const records = {
      node: nodeEntry.parsed.entry.record,
      meta: { key: clusterEntry.kv.key, modRevision: clusterEntry.kv.modRevision, record: cluster },
      restore: cluster.restore,
      callRules: this.#callRules.read(mirror, cluster),
      addresses: this.#callRules.addresses,
    };
    return { ...common, trustLevel: 'trusted', reason: undefined, desired: this.#desired, ...records, conditions };
  }

  /**
   * Updates the desired state with what a pass has found, such as instances of which nothing is left, and saves it if
   * it has changed. Also saves what identifies the trusted store; a change of only its revision is saved less often.
   */
  async settle(work: readonly LocalInstance[], snapshot: NodeSnapshot): Promise<void> {
    const { isShuttingDown, monotonicMs } = snapshot;
    const { files, paths, bootId } = this.#options;
    this.#isInEffect ||= await this.#mayUseSaved();
    if (!this.#desired || !this.#isInEffect) return;
    const remaining = withInterrupted(withoutGone(this.#desired, work, snapshot), work, monotonicMs);
    this.#desired = withResting(withEnded(withBegun(remaining, work), work), work, isShuttingDown);
    const text = desiredStateText(bootId, this.#desired);
    if (text !== this.#savedText) {
      await files.write(paths.desired, text, 0o600);
      this.#savedText = text;
    }
    const memory = this.#knownStore;
    const saved = this.#savedStore;
    if (!memory || (saved && sameJson(saved.memory, memory))) return;
    // An upgrade of this machine reads the format there.
    const onlyRevisionChanged =
      saved && saved.format === this.#meta?.format && sameJson({ ...saved.memory, revision: memory.revision }, memory);
    if (onlyRevisionChanged && monotonicMs - saved.atMs < keepRevisionEveryMs) return;
    await writeKnownStore(files, paths, { memory, ...(this.#meta && { meta: this.#meta }) });
    this.#savedStore = { memory, format: this.#meta?.format, atMs: monotonicMs };
  }

  /** Checks whether the saved state may be used without the store. Not on a deleted node: its apps run elsewhere. */
  async #mayUseSaved(): Promise<boolean> {
    const { clock, isRefused } = this.#options;
    if (!this.#desired || this.#nodeGoneAtMs !== undefined || clock.monotonic() - this.#loadedAtMs < bootPatienceMs)
      return false;
    // After it has joined again, only the store knows which of its copies are outdated.
    this.#wasRefused ||= await isRefused();
    return !this.#wasRefused;
  }

  #readEntry(mirror: Mirror, key: string): Read | undefined {
    const kv = mirror.get(key);
    return kv && { kv, parsed: this.#parse(kv) };
  }

  #parse(kv: KeyValue): ParsedEntry | undefined {
    const known = this.#parsed.get(kv.key);
    // Compares the object, not its store revision: after a restore, a different record can have the same revision.
    if (known?.kv === kv) return known.parsed;
    const parsed = parseEntry(this.#options.clusterId, kv);
    this.#parsed.set(kv.key, { kv, parsed });
    return parsed;
  }

  /** Returns the cluster's record. If it is unreadable, the last valid version counts. */
  #cluster(meta: Read | undefined, trusted: boolean): ClusterMeta | undefined {
    if (!meta) return undefined;
    const { kv, parsed } = meta;
    if (parsed?.ok && parsed.kind === 'cluster') {
      if (trusted) this.#meta = parsed.entry.record;
      return parsed.entry.record;
    }
    // A record of another format is not damaged: the refusal of the store reports it.
    if (
      parsed &&
      !parsed.ok &&
      parsed.invalid.unsupportedFormat === undefined &&
      kv.modRevision !== this.#loggedBrokenRevision
    ) {
      this.#loggedBrokenRevision = kv.modRevision;
      const [problem] = parsed.invalid.problems;
      this.#options.log.error(
        { key: kv.key, path: problem?.path, problem: problem?.message },
        `could not read the cluster record${this.#meta ? '; the agent uses its last valid version' : ''}`,
      );
    }
    return this.#meta;
  }

  /**
   * Returns why the store is not trusted, or undefined if it is, and logs each change. Also updates what the agent
   * remembers of the store, and whether its node is deleted.
   */
  #findRefusal(mirror: Mirror, node: Read | undefined): StoreRefusal | undefined {
    const { clusterId, log } = this.#options;
    const view = viewOfStore(clusterId, mirror.revision, (key) => this.#readEntry(mirror, key)?.parsed);
    const trust = trustStore(this.#knownStore, {
      ...view,
      node: node ? (node.parsed?.ok ? 'present' : 'invalid') : 'absent',
    });
    this.#knownStore = trust.memory;
    const isUnreadable = view.meta === 'invalid' && !this.#meta;
    const refusal = trust.trusted ? (isUnreadable ? reasonOf('invalid_meta') : undefined) : trust.refusal;
    this.#nodeDeleted = this.#isNodeDeleted(refusal?.code === 'no_node_record');
    // A deleted node is reported with its certificate, together with the fix.
    if (this.#nodeDeleted !== false || refusal?.code === this.#refusal) return refusal;
    if (refusal) log.error({ code: refusal.code }, refusalText(refusal));
    else log.info({}, 'the store is trusted again');
    this.#refusal = refusal?.code;
    return refusal;
  }

  /**
   * Checks whether the node is deleted: its record is missing (`isGone`), and its certificate is revoked. Returns
   * undefined while the revocation may still arrive. After that time, the record counts as missing by mistake.
   */
  #isNodeDeleted(isGone: boolean): boolean | undefined {
    const { clock, isBarred } = this.#options;
    this.#nodeGoneAtMs = isGone ? (this.#nodeGoneAtMs ?? clock.monotonic()) : undefined;
    if (this.#nodeGoneAtMs === undefined) return false;
    if (isBarred()) return true;
    return clock.monotonic() - this.#nodeGoneAtMs < deletionKnownAfterMs ? undefined : false;
  }

  /** Reads this node's assignments, grants, routes and address ranges. Adds a condition for each invalid assignment. */
  #readDesiredRecords(mirror: Mirror, meta: ClusterMeta, node: Node, conditions: ConditionView[]): DesiredRecords {
    const { clusterId, nodeId } = this.#options;
    const assignments: Assignment[] = [];
    const broken: string[] = [];
    const prefix = prefixOf(clusterId, 'assignment', nodeId);
    const keys = new Set<string>();
    for (const kv of mirror.entries(prefix)) {
      keys.add(kv.key);
      const stored = this.#parse(kv);
      const parsed = stored && withRunSpec(clusterId, stored, (key) => this.#readEntry(mirror, key)?.parsed);
      if (parsed?.ok && parsed.kind === 'assignment') assignments.push(parsed.entry.record);
      else if (parsed && !parsed.ok && parsed.invalid.kind === 'assignment') {
        broken.push(kv.key.slice(prefix.length));
        conditions.push(conditionOf('invalid_assignment', parsed));
      }
    }
    for (const key of this.#parsed.keys()) if (key.startsWith(prefix) && !keys.has(key)) this.#parsed.delete(key);
    const routesWithHostAccess = assignments
      .flatMap(({ mesh }) => mesh.streams ?? [])
      .filter((route) => streamAccessOf(route).length > 0);
    const assignedServices = [...keys].map((key) => key.slice(prefix.length).split('/', 1)[0] ?? '');
    const grants = this.#grants(
      mirror,
      new Set([...assignedServices, ...routesWithHostAccess.map(({ service }) => service)]),
    );
    const table = this.#table(mirror, conditions);
    const ranges = this.#ranges(mirror);
    return { environment: meta.environment, appAddr: appAddrOf(node), assignments, broken, grants, table, ranges };
  }

  /** Returns each node's range for containers, or `broken` for an invalid record. */
  #ranges(mirror: Mirror): Map<string, ContainerRange | 'broken'> {
    const prefix = prefixOf(this.#options.clusterId, 'container-range');
    const ranges = new Map<string, ContainerRange | 'broken'>();
    for (const kv of mirror.entries(prefix)) {
      const parsed = this.#parse(kv);
      ranges.set(
        kv.key.slice(prefix.length),
        parsed?.ok && parsed.kind === 'container-range' ? parsed.entry.record : 'broken',
      );
    }
    return ranges;
  }

  /** Returns the grant of each of these services that has one, and forgets the parsed grants of the others. */
  #grants(mirror: Mirror, services: ReadonlySet<string>): DesiredRecords['grants'] {
    const { clusterId } = this.#options;
    const prefix = prefixOf(clusterId, 'grant');
    for (const key of this.#parsed.keys())
      if (key.startsWith(prefix) && !services.has(key.slice(prefix.length))) this.#parsed.delete(key);
    const grants = new Map<string, Grant | 'broken'>();
    for (const service of services) {
      const parsed = this.#readEntry(mirror, keyOf(clusterId, 'grant', service))?.parsed;
      if (parsed) grants.set(service, parsed.ok && parsed.kind === 'grant' ? parsed.entry.record : 'broken');
    }
    return grants;
  }

  /**
   * Returns the node's ingress table, or undefined if it has none. Returns `broken` if the record is invalid, which
   * adds a condition, or if it has disappeared only just now: the whole store may have been emptied.
   */
  #table(mirror: Mirror, conditions: ConditionView[]): IngressTable | undefined | 'broken' {
    const { clusterId, nodeId, clock } = this.#options;
    const found = this.#readEntry(mirror, keyOf(clusterId, 'ingress', nodeId));
    const now = clock.monotonic();
    if (!found) return now - this.#tableSeenAtMs < tableGoneAfterMs ? 'broken' : undefined;
    this.#tableSeenAtMs = now;
    if (found.parsed?.ok && found.parsed.kind === 'ingress') return found.parsed.entry.record;
    if (found.parsed && !found.parsed.ok) conditions.push(conditionOf('invalid_ingress', found.parsed));
    return 'broken';
  }
}

/** Returns the node's condition for an invalid record, with its first problem. */
function conditionOf(
  type: 'invalid_assignment' | 'invalid_ingress',
  { invalid }: Extract<ParsedEntry, { ok: false }>,
): ConditionView {
  const [problem] = invalid.problems;
  const details = { key: invalid.key, path: problem?.path, problem: problem?.message };
  return {
    type,
    ...explain('invalid_record', details),
    key: invalid.key,
    ...(problem && { path: problem.path.slice(0, 512) }),
  };
}
