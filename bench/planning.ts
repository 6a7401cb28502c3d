// The cost of planning: a full pass over 1,000 nodes with 10,000 instances and nothing to do, how it grows up to 5,000
// nodes, the cost of one change, and the placement of 10,000 new instances including the commit to a real etcd. The
// commit is compared with the same puts alone. Also the placement with a constraint in CEL on 5,000 nodes.
import { ClusterView } from '#controller/cluster-view.ts';
import { startEtcd } from '#testing/etcd.ts';
import { systemClock } from '#platform/time/clock.ts';
import { silentLog } from '#platform/silent-log.ts';
import { cronSchedules } from '#platform/time/cron.ts';
import { systemRandom } from '#platform/random.ts';
import type { KeyValue, Store } from '#platform/ports.ts';
import { encodeRecord } from '#model/validation/validate.ts';
import { parseEntry } from '#model/validation/parse-entry.ts';
import type { Node, Service, ServiceInstance } from '#model/core/generated.ts';
import { keyOf, parseKey } from '#model/core/keys.ts';
import type { AnyRecord } from '#model/core/kinds.ts';
import { type ClusterAction, runSpecWritesOf } from '#plan/core/cluster/actions.ts';
import { timestamp } from '#model/core/time.ts';
import { planCluster } from '#plan/loops/cluster/cluster.ts';
import { eventsOfAction, findingsOf } from '#plan/loops/cluster/events.ts';
import { PlanCache } from '#plan/loops/cluster/plan-cache.ts';
import {
  type ClusterSnapshot,
  type ClusterTables,
  emptyMemory,
  emptyTables,
  putParsed,
  removeKey,
} from '#plan/core/cluster/snapshot.ts';
import { commit, type WriteGroup } from '#store/commit.ts';
import { openEtcd } from '#store/etcd/client.ts';
import { type Figure, median } from '#bench/harness/report.ts';

const perNode = 10;
const replicas = 100;
const nodes = 1_000;
const services = (nodes * perNode) / replicas;
const rounds = 5;
/** Rounds before the measurement, until the code is compiled, as in a controller that runs for months. */
const warmUpRounds = 15;
const measuredRounds = 15;
const nowMs = Date.UTC(2026, 0, 1);

class Model {
  readonly tables: ClusterTables;
  readonly clusterId: string;
  /** The key-value pairs as in the store. */
  readonly kvs = new Map<string, KeyValue>();
  revision = 1;

  constructor(clusterId: string) {
    this.clusterId = clusterId;
    this.tables = emptyTables(clusterId);
  }

  put(key: string, record: AnyRecord): KeyValue {
    this.revision += 1;
    const createRevision = this.kvs.get(key)?.createRevision ?? this.revision;
    const kv: KeyValue = {
      key,
      value: encodeRecord(record),
      createRevision,
      modRevision: this.revision,
      version: 1,
      lease: parseKey(this.clusterId, key)?.kind === 'liveness' ? '1' : '0',
    };
    const parsed = parseEntry(this.clusterId, kv);
    if (!parsed?.ok) throw new Error(`invalid record at ${key}`);
    putParsed(this.tables, parsed);
    this.kvs.set(key, kv);
    return kv;
  }

  apply(actions: readonly ClusterAction[]): void {
    for (const { key, record } of [...runSpecWritesOf(actions), ...actions.flatMap((action) => action.writes)]) {
      if (record) this.put(key, record);
      else this.remove(key);
    }
  }

  remove(key: string): undefined {
    this.revision += 1;
    removeKey(this.tables, key);
    this.kvs.delete(key);
  }

  snapshot(): ClusterSnapshot {
    return {
      revision: this.revision,
      nowMs,
      monotonicMs: 1_000_000,
      nonce: systemRandom.hex(8),
      newUid: systemRandom.hex(16),
      schedules: cronSchedules,
      tables: this.tables,
      memory: emptyMemory(),
    };
  }
}

function createCluster(
  clusterId: string,
  nodeCount = nodes,
  serviceCount = (nodeCount * perNode) / replicas,
  constraintsOf?: (service: number) => string[],
): Model {
  const model = new Model(clusterId);
  model.put(keyOf(clusterId, 'cluster'), {
    cluster_id: clusterId,
    environment: 'dev',
    created_at: '2026-01-01T00:00:00Z',
    uid: systemRandom.hex(16),
  });
  for (let at = 0; at < nodeCount; at++) {
    const id = `node-${at}`;
    const node: Node = {
      node_id: id,
      ip: `10.${Math.floor(at / 62_500)}.${Math.floor(at / 250) % 250}.${(at % 250) + 1}`,
      roles: ['worker'],
      labels: { zone: `z${at % 5}` },
      arch: at % 4 === 0 ? 'arm64' : 'amd64',
      state: 'active',
      machine_id: id.padStart(32, '0'),
      capacity: { cpu_millicores: 64_000, memory_bytes: 2 ** 37 },
    };
    model.put(keyOf(clusterId, 'node', id), node);
    model.put(keyOf(clusterId, 'liveness', id), {
      session: id,
      agent_uid: id,
      machine_id: id.padStart(32, '0'),
      boot_id: id,
      version: '0.1.0',
    });
  }
  for (let at = 0; at < serviceCount; at++)
    model.put(keyOf(clusterId, 'service', `service-${at}`), createService(`service-${at}`, constraintsOf?.(at)));
  return model;
}

function createService(name: string, constraints: string[] | undefined): Service {
  return {
    name,
    ports: { http: 8080 },
    protocol: 'http',
    replicas,
    run: { driver: 'docker', image: 'bench:1' },
    resources: { cpu_millicores: 100, memory_bytes: 2 ** 26 },
    placement: { roles: ['worker'], spread: 'zone', ...(constraints && { constraints }) },
  };
}

/** Runs the plan until it has nothing left to do. Simulated agents make every instance ready. */
function settle(model: Model): void {
  for (let pass = 0; pass < 20; pass++) {
    const { actions } = planCluster(model.snapshot());
    const starting = readyRecords(model);
    if (actions.length === 0 && starting.length === 0) return;
    model.apply(actions);
    for (const { key, record } of readyRecords(model)) model.put(key, record);
  }
  throw new Error('the plan still has actions after 20 passes');
}

function readyRecords(model: Model): { key: string; record: ServiceInstance }[] {
  return [...model.tables.instances.values()]
    .flatMap((row) => [...row.values()])
    .filter((entry) => entry.record.state !== 'ready')
    .map((entry) => ({ key: entry.key, record: { ...entry.record, state: 'ready' } }));
}

/** Encodes what the controller writes for these actions, with their run specs. */
function groupsOf(actions: readonly ClusterAction[]): WriteGroup[] {
  return [...runSpecWritesOf(actions).map((spec) => [spec]), ...actions.map(({ writes }) => writes)].map((writes) => ({
    writes: writes.map(({ key, record }) => ({ key, expect: 0, ...(record && { value: encodeRecord(record) }) })),
  }));
}

async function committed(store: Store, groups: readonly WriteGroup[]): Promise<void> {
  const outcomes = await commit(store, groups, {});
  const failed = outcomes.find((outcome) => outcome.status !== 'done');
  if (failed) throw new Error(`commit: ${JSON.stringify(failed)}`);
}

/** Placements per second, with planning and commit, compared with puts of the same records alone. */
async function placing(): Promise<{ placed: number; putsOnly: number }> {
  const etcd = await startEtcd();
  const store = openEtcd({ endpoints: etcd.endpoints });
  try {
    const placed: number[] = [];
    const putsOnly: number[] = [];
    for (let round = 0; round < rounds; round++) {
      const model = createCluster(`place-${round}`);
      const begin = performance.now();
      const { actions } = planCluster(model.snapshot());
      const creating = actions.filter((action) => action.kind === 'instance_create');
      await committed(store, groupsOf(creating));
      placed.push(creating.length / ((performance.now() - begin) / 1000));
      if (creating.length !== services * replicas)
        throw new Error(`placed ${creating.length} of ${services * replicas}`);
      const again = groupsOf(creating).map((group) => ({
        writes: group.writes.map((write) => ({ ...write, key: `again/${round}/${write.key}` })),
      }));
      const putBegin = performance.now();
      await committed(store, again);
      putsOnly.push(creating.length / ((performance.now() - putBegin) / 1000));
    }
    return { placed: median(placed), putsOnly: median(putsOnly) };
  } finally {
    await store.close();
    await etcd.stop();
  }
}

/**
 * Instances per second that one plan places on 5,000 nodes, if 100 services have one of five expressions. No result is
 * known before.
 */
export function placingByExpression(): Figure {
  const expression = (at: number): string[] => [
    `= node.arch == "amd64" && node.labels.zone != "z${at % 5}" && node.capacity.memory_bytes >= 8 * 1024 * 1024 * 1024`,
  ];
  const rate = (constraintsOf?: typeof expression): number => {
    const model = createCluster('expression', 5_000, services, constraintsOf);
    const begin = performance.now();
    const created = planCluster(model.snapshot()).actions.filter(({ kind }) => kind === 'instance_create').length;
    if (created !== services * replicas) throw new Error(`placed ${created} of ${services * replicas}`);
    return created / ((performance.now() - begin) / 1000);
  };
  const [value = 0, peerValue = 0] = [expression, undefined].map((rule) =>
    median([rate(rule), rate(rule), rate(rule)]),
  );
  const name = 'placements planned with a constraint in CEL, 5000 nodes';
  return { name, value, unit: '1/s', peer: 'without it', peerValue, compared: 'value', target: { at_least: 5_000 } };
}

/** Median time in ms of a pass without changes. */
function idlePassMs(model: Model): number {
  const passes: number[] = [];
  for (let round = 0; round < warmUpRounds + measuredRounds; round++) {
    const begin = performance.now();
    const { actions } = planCluster(model.snapshot());
    if (round >= warmUpRounds) passes.push(performance.now() - begin);
    if (actions.length > 0) throw new Error('the plan of an idle cluster has actions');
  }
  return median(passes);
}

/** A settled cluster from the controller's view, with its plan cache, to measure the reaction to changes. */
class ControllerView {
  readonly #view: ClusterView;
  readonly #planCache = new PlanCache();
  readonly #model: Model;

  constructor(model: Model) {
    this.#model = model;
    // Lets the controller lead for long enough to regard agents as lost.
    let ledMs = 0;
    const clock = { ...systemClock, monotonic: () => systemClock.monotonic() + ledMs };
    this.#view = new ClusterView(model.clusterId, { clock, random: systemRandom, log: silentLog });
    this.#view.lead();
    ledMs = 120_000;
    for (const kv of model.kvs.values()) this.#take(kv.key, kv);
    this.plan();
  }

  plan(): ClusterAction[] {
    const plan = planCluster(this.#view.snapshot(this.#model.revision), this.#planCache);
    findingsOf(this.#view.tables, plan);
    for (const action of plan.actions) eventsOfAction(action, this.#view.tables);
    groupsOf(plan.actions);
    return plan.actions;
  }

  /** Milliseconds from the change of a record (deletion if absent) until the resulting writes are ready. */
  changeMs(key: string, record?: AnyRecord): number {
    const kv = record ? this.#model.put(key, record) : this.#model.remove(key);
    const begin = performance.now();
    this.#take(key, kv);
    const actions = this.plan();
    const taken = performance.now() - begin;
    for (const write of [...runSpecWritesOf(actions), ...actions.flatMap((action) => action.writes)]) {
      if (write.record) this.#take(write.key, this.#model.put(write.key, write.record));
      else throw new Error(`${write.key} would be deleted`);
    }
    this.plan();
    return taken;
  }

  #take(key: string, after: KeyValue | undefined): void {
    this.#view.apply({ changes: [{ key, ...(after && { after }) }] });
  }
}

/** Median time in ms of the controller's reaction to each kind of change. */
function changes(model: Model): Record<string, number> {
  const watched = new ControllerView(model);
  const instances = [...model.tables.instances.values()].flatMap((row) => [...row.values()]);
  const nodeRecords = [...model.tables.nodes.values()];
  const [service] = model.tables.services.values();
  const taken: Record<string, number[]> = {};
  const note = (what: string, ms: number): void => void (taken[what] ??= []).push(ms);
  for (let round = 0; round < warmUpRounds + measuredRounds; round++) {
    const instance = instances[(round * 997) % instances.length];
    const node = nodeRecords[(round * 499) % nodeRecords.length];
    if (!instance || !node || !service) throw new Error('the cluster is empty');
    for (const state of ['unhealthy', 'ready'] as const)
      note('instance unhealthy or ready', watched.changeMs(instance.key, { ...instance.record, state }));
    const last_heartbeat = timestamp(nowMs + 1000 * round);
    note('heartbeat of a node', watched.changeMs(node.key, { ...node.record, last_heartbeat }));
    note('service scaled by one', watched.changeMs(service.key, { ...service.record, replicas: replicas + 1 + round }));
    const liveness = model.tables.liveness.get(node.record.node_id);
    if (!liveness) throw new Error('an agent has no liveness record');
    note('lease of an agent lost', watched.changeMs(liveness.key));
    note('lease of an agent restored', watched.changeMs(liveness.key, liveness.record));
  }
  return Object.fromEntries(Object.entries(taken).map(([name, times]) => [name, median(times.slice(-measuredRounds))]));
}

/** Time of a pass per instance for each size, and the reaction to one change for the largest size. */
function growth(): Figure[] {
  const sizes = [100, 1_000, 5_000].map((count) => {
    const model = createCluster(`grow-${count}`, count);
    settle(model);
    const passMs = idlePassMs(model);
    return { count, model, microseconds: (1000 * passMs) / (count * perNode) };
  });
  const [smallest] = sizes;
  const largest = sizes.at(-1);
  if (!smallest || !largest) throw new Error('no sizes');
  const figures: Figure[] = sizes.slice(1).map(({ count, microseconds }) => ({
    name: `pass per instance, ${count} nodes × ${perNode}`,
    value: microseconds,
    unit: 'µs',
    peer: `${smallest.count} nodes`,
    peerValue: smallest.microseconds,
    compared: 'ratio',
    // Linear growth, with a margin for other load on the machine.
    target: { at_most: 1.15 },
  }));
  for (const [name, value] of Object.entries(changes(largest.model))) {
    const limit = { unit: 'ms', peer: 'limit', peerValue: 20, compared: 'value', target: { at_most: 20 } } as const;
    figures.push({ name: `${name}, ${largest.count} nodes × ${perNode}`, value, ...limit });
  }
  return figures;
}

export async function planning(): Promise<Figure[]> {
  const model = createCluster('bench');
  settle(model);
  const passMs = idlePassMs(model);
  const grown = growth();
  const { placed, putsOnly } = await placing();
  return [
    {
      name: `pass without changes, ${nodes} nodes × ${perNode}`,
      value: passMs,
      unit: 'ms',
      peer: 'limit',
      peerValue: 50,
      compared: 'value',
      target: { at_most: 50 },
    },
    ...grown,
    placingByExpression(),
    {
      name: 'placements committed',
      value: placed,
      unit: '1/s',
      peer: 'the same puts alone',
      peerValue: putsOnly,
      compared: 'value',
      target: { at_least: 5_000 },
    },
  ];
}
