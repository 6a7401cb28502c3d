// The cost of an idle cluster: 100 agents (the real program on simulated machines) and a controller, each with its own
// connection to a real etcd. A watch counts the writes; only heartbeats are allowed.
import { SimulatedHost } from '#agent/testing/simulated/host.ts';
import { SimulatedAuthority } from '#agent/testing/simulated/signer.ts';
import { createController } from '#controller/controller.ts';
import { startEtcd } from '#e2e/harness/etcd.ts';
import { waitFor } from '#e2e/harness/scratch.ts';
import { systemClock } from '#platform/time/clock.ts';
import { silentLog } from '#platform/silent-log.ts';
import type { Store } from '#platform/ports.ts';
import { systemRandom } from '#platform/random.ts';
import type { Node, Service, ServiceStatus } from '#model/core/generated.ts';
import { clusterPrefix, keyOf } from '#model/core/keys.ts';
import type { AnyRecord } from '#model/core/kinds.ts';
import { openEtcd } from '#store/etcd/client.ts';
import { clusterId } from '#bench/harness/controller-api.ts';
import type { Figure } from '#bench/harness/report.ts';
import { image, type Running, startAgent } from '#bench/harness/simulated-agent.ts';

const nodes = 100;
const replicas = 200;
const heartbeatS = 30;
const instanceHeartbeatS = 300;
const measuredS = 90;

async function writeRecords(store: Store): Promise<void> {
  const put = (key: string, record: AnyRecord) =>
    store.transact([], [{ type: 'put', key, value: JSON.stringify(record) }]);
  const timings = { lease_s: 15, node_grace_s: 30, heartbeat_s: heartbeatS };
  await put(keyOf(clusterId, 'cluster'), {
    cluster_id: clusterId,
    environment: 'dev',
    created_at: '2026-01-01T00:00:00Z',
    timings,
  });
  for (let at = 0; at < nodes; at++) {
    const node: Node = { node_id: `node-${at}`, ip: `10.0.0.${at + 1}`, roles: ['worker'] };
    await put(keyOf(clusterId, 'node', node.node_id), node);
  }
  // Otherwise the first agent that starts gets all instances.
  const placement = { max_per_node: replicas / nodes };
  const service: Service = {
    name: 'app',
    ports: { http: 8080 },
    protocol: 'http',
    replicas,
    placement,
    run: { driver: 'docker', image },
  };
  await put(keyOf(clusterId, 'service', service.name), service);
}

interface Writes {
  /** Key → when it was written, in milliseconds. */
  timesMs: Map<string, number[]>;
  unchanged: string[];
  byPrefix: Map<string, number>;
}

/** Notes all writes below the cluster's prefix, and lists writes that changed nothing. */
async function watchWrites(store: Store): Promise<{ writes: Writes; cancel(): void }> {
  const prefix = clusterPrefix(clusterId);
  const { kvs, revision } = await store.list(prefix);
  const values = new Map(kvs.map((kv) => [kv.key, kv.value]));
  const writes: Writes = { timesMs: new Map(), unchanged: [], byPrefix: new Map() };
  const watch = store.watch(prefix, revision + 1, {
    onEvents: (events) => {
      for (const { key, kv, type } of events) {
        writes.timesMs.set(key, [...(writes.timesMs.get(key) ?? []), systemClock.monotonic()]);
        const group = key.slice(prefix.length).split('/')[0] ?? '';
        writes.byPrefix.set(group, (writes.byPrefix.get(group) ?? 0) + 1);
        if (type === 'put' && values.get(key) === kv.value) writes.unchanged.push(key);
        values.set(key, kv.value);
      }
    },
    onEnd: (end) => {
      throw new Error(`the watch ended: ${end.message}`);
    },
  });
  return { writes, cancel: () => watch.cancel() };
}

export async function idle(): Promise<Figure[]> {
  const etcd = await startEtcd();
  const store = openEtcd({ endpoints: etcd.endpoints });
  const running: Pick<Running, 'stop'>[] = [];
  try {
    await writeRecords(store);
    const ports = {
      store: openEtcd({ endpoints: etcd.endpoints }),
      clock: systemClock,
      random: systemRandom,
      log: silentLog,
      files: new SimulatedHost({ clock: systemClock, random: systemRandom }).ports({
        clusterId,
        nodeId: 'controller',
        dataDir: '/data',
      }).files,
    };
    const controller = await createController(ports, { clusterId, name: 'bench' });
    running.push({ stop: () => controller.close().then(() => ports.store.close()) });
    const authority = new SimulatedAuthority(clusterId, systemClock.now());
    for (let at = 0; at < nodes; at++) running.push(await startAgent(at, etcd.endpoints, authority));
    await waitFor(`${replicas} ready`, async () => (await readyCount(store)) === replicas, 180_000);
    // The last status updates and heartbeats of the start do not count as idle.
    await systemClock.sleep(20_000);
    return await measure(store);
  } finally {
    await Promise.all(running.map((part) => part.stop()));
    await store.close();
    await etcd.stop();
  }
}

async function readyCount(store: Store): Promise<number> {
  const { kv } = await store.get(keyOf(clusterId, 'service-status', 'app'));
  return kv ? (JSON.parse(kv.value) as ServiceStatus).ready : 0;
}

/**
 * Writes per second. All agents start at about the same time, so one more round of heartbeats may fall within the
 * measured time. For regular writes, the time between the first and the last one is therefore exact.
 */
function rateOf({ timesMs }: Writes): number {
  const rates = [...timesMs.values()].map((times) => {
    const betweenS = ((times.at(-1) ?? 0) - (times[0] ?? 0)) / 1000;
    return Math.min(
      times.length / measuredS,
      times.length > 1 ? (times.length - 1) / betweenS : Number.POSITIVE_INFINITY,
    );
  });
  return rates.reduce((sum, rate) => sum + rate, 0);
}

async function measure(store: Store): Promise<Figure[]> {
  const watch = await watchWrites(store);
  const before = process.cpuUsage();
  await systemClock.sleep(measuredS * 1000);
  const used = process.cpuUsage(before);
  watch.cancel();
  const { writes } = watch;
  process.stderr.write(`idle: writes by prefix ${JSON.stringify(Object.fromEntries(writes.byPrefix))}\n`);
  const cpuPercent = ((used.user + used.system) / 1e6 / measuredS) * 100;
  const allowed = nodes / heartbeatS + replicas / instanceHeartbeatS;
  return [
    {
      name: `writes of ${nodes} idle agents`,
      value: rateOf(writes),
      unit: '1/s',
      peer: 'heartbeats alone',
      peerValue: allowed,
      compared: 'ratio',
      target: { at_most: 1.3 },
    },
    {
      name: 'unchanged writes',
      value: writes.unchanged.length,
      unit: '',
      peer: 'limit',
      peerValue: 1,
      compared: 'value',
      target: { at_most: 0 },
    },
    {
      name: `CPU of ${nodes} idle agents and a controller`,
      value: cpuPercent,
      unit: '% of a core',
      peer: 'limit',
      peerValue: 100,
      compared: 'value',
      target: { at_most: 100 },
    },
  ];
}
