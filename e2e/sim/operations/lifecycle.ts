// Dependencies, disconnect limits, liveness restarts, pre-stop hooks and reinstalled machines: the operations and the
// laws for them.
// Guarantees: each law allows for information that the writer could not have yet, and for manual changes by the
// operator.
import type { Operation, Scene } from './scene.ts';
import type { WatchEvent } from '#platform/ports.ts';
import type { Service, ServiceInstance } from '#model/core/generated.ts';
import { keyOf, parseKey, prefixOf } from '#model/core/keys.ts';
import { ownUnits } from '#e2e/sim/world/machines.ts';
import type { Operator } from '#e2e/sim/world/operator.ts';
import { clusterId, type SimulatedNode } from '#e2e/sim/world/world.ts';

/** Each service may depend on earlier ones. */
const order = ['iam', 'db', 'web', 'edge', 'worker'];

export const lifecycleOperations: readonly Operation[] = [
  {
    name: 'after',
    weight: 4,
    run: async ({ operator }, draw) => {
      const service = draw.of([...operator.services.values()].filter(({ name }) => order.indexOf(name) > 0));
      if (!service) return undefined;
      const { after: _previous, ...rest } = service;
      const before = order.slice(0, order.indexOf(service.name));
      const after = draw.chance(0.3) ? [] : [...new Set([draw.of(before) ?? '', draw.of(before) ?? ''])];
      await operator.put({ ...rest, ...(after.length > 0 && { after }) });
      return `${service.name} after ${after.join(', ') || 'nothing'}`;
    },
  },
  {
    name: 'liveness',
    weight: 4,
    run: async ({ operator }, draw) => {
      const service = draw.of([...operator.services.values()].filter(({ run }) => run));
      if (!service) return undefined;
      const { restart_after_s: _previous, ...health } = service.health ?? {};
      const limit = draw.chance(0.3) ? undefined : draw.whole(5, 40);
      await operator.put({ ...service, health: { ...health, ...(limit !== undefined && { restart_after_s: limit }) } });
      return `${service.name} ${limit === undefined ? 'is not restarted' : `is restarted after ${limit} s`}`;
    },
  },
  {
    name: 'hook',
    weight: 3,
    run: ({ world }, draw) => {
      const { id, host } = draw.of(world.nodes) as SimulatedNode;
      const status = draw.chance(0.3) ? 500 : 200;
      const afterMs = draw.between(0, 9000);
      host.hook = () => ({ status, afterMs });
      return `${id}: apps answer ${status} after ${Math.round(afterMs)} ms`;
    },
  },
  {
    name: 'reinstalled',
    weight: 3,
    run: async ({ world, machines }, draw) => {
      const alone = world.nodes.filter((node) =>
        world.nodes.every((other) => other === node || other.machine !== node.machine),
      );
      const node = draw.of(alone.filter((node) => !node.off && !machines.isCut(node)));
      if (!node) return undefined;
      machines.powerOff(node.machine);
      await wipe(node);
      world.data.wipe(node.id);
      node.machineId = `${node.machine}-${node.agentStarts.length}`;
      const forS = draw.between(1, draw.chance(0.5) ? 20 : 120);
      world.clock.after(forS * 1000, () => void machines.powerOn(node.machine));
      return `${node.id} becomes ${node.machineId}, off for ${Math.round(forS)} s`;
    },
  },
  {
    name: 'ledger disconnected for long',
    weight: 4,
    run: ({ world, machines }, draw) => {
      const runsLedger = (node: SimulatedNode): boolean =>
        ownUnits(node).some(({ labels }) => labels.service === 'ledger');
      const node = draw.of(world.nodes.filter((node) => !node.off && !machines.isCut(node) && runsLedger(node)));
      if (!node) return undefined;
      // Long enough for the whole sequence: the controller waits, the agent stops the instance, and the controller
      // replaces it.
      const forS = draw.between(120, 260);
      machines.cut(node, draw.of(['refused', 'silent'] as const) ?? 'silent', forS * 1000);
      return `${node.id} for ${Math.round(forS)} s`;
    },
  },
];

/** Removes all our containers, processes and files from the machine. */
async function wipe(node: SimulatedNode): Promise<void> {
  const { engines, processes } = node.host.ports({ clusterId, nodeId: node.id, dataDir: '/elsewhere' });
  const { docker } = engines;
  for (const { labels } of ownUnits(node)) node.host.docker.removeByHand(labels.instance);
  for (const { name } of await docker.networks.list()) await docker.networks.remove(name);
  for (const { name } of await processes.list()) await processes.remove(name);
  node.host.files.remove(`/data/${node.id}`);
}

/** Removes dependencies on services that no longer run. */
export async function settleDependencies(operator: Operator): Promise<void> {
  const isRequested = (name: string): boolean =>
    (operator.services.get(name)?.replicas ?? (operator.services.has(name) ? 1 : 0)) > 0;
  const stuck = [...operator.services.values()].filter(({ after = [] }) => !after.every(isRequested));
  for (const { after: _after, ...rest } of stuck) await operator.put(rest);
}

/** Maximum age of the view behind a decision. */
const viewAgeMs = 60_000;
/** A manual change by the operator may affect decisions for this long. */
const manualChangeMs = 300_000;
/**
 * Limit for one instance. Its pauses allow seven starts in the first minute, and each new run of an agent resets them.
 */
const maxStartsPerMinute = 8;
/** Limit for the sidecar, which has shorter pauses. */
const maxSidecarStartsPerMinute = 10;
const startsOfARun = 7;

export class LifecycleLaws {
  readonly violations: string[] = [];
  readonly #scene: Scene;
  readonly #seen = new Map<SimulatedNode, number>();

  constructor(scene: Scene) {
    this.#scene = scene;
  }

  /** Must run after the history has applied the revision. */
  onRevision(events: readonly WatchEvent[]): void {
    const { history } = this.#scene;
    for (const { key, kv, type } of events) {
      if (
        type !== 'put' ||
        kv.version !== 1 ||
        parseKey(clusterId, key)?.kind !== 'instance' ||
        history.wasEditedWithin(key, 0)
      )
        continue;
      const record = history.record('instance', key);
      if (record?.state !== 'starting' || history.assignmentOf(record)?.restored_at !== undefined) continue;
      const service = history.record('service', keyOf(clusterId, 'service', record.service));
      if (!service) continue;
      this.#checkAfter(record, service);
      this.#checkAlone(record, service);
    }
  }

  check(): void {
    for (const node of this.#scene.world.nodes) {
      this.#checkStarts(node);
      this.#checkCalls(node);
    }
  }

  #violate(text: string): void {
    this.#scene.world.trace.add(`VIOLATION ${text}`);
    this.violations.push(text);
  }

  /** An instance may be created only after its dependencies were ready. */
  #checkAfter(record: ServiceInstance, service: Service): void {
    const { history } = this.#scene;
    if (history.wasEditedWithin(keyOf(clusterId, 'service', service.name), viewAgeMs)) return;
    // The operator's services wait only for apps, but one of the stack waits for the run of a job.
    if (service.stack !== undefined) return;
    for (const name of service.after ?? []) {
      const prefix = prefixOf(clusterId, 'instance', name);
      const ready = [...history.readyAtMs.keys()].some(
        (key) => key.startsWith(prefix) && history.wasReadyWithin(key, viewAgeMs),
      );
      if (!ready) this.#violate(`${record.instance_id} was created although its dependency ${name} is not ready`);
    }
  }

  /**
   * With disconnect limits, an instance on a lost node is replaced only after `replace_after_s`, when its agent has
   * stopped it.
   */
  #checkAlone(record: ServiceInstance, service: Service): void {
    const { history, world } = this.#scene;
    const { replace_after_s: replaceS, stop_after_s: stopS } = service.disconnect ?? {};
    if (replaceS === undefined || stopS === undefined) return;
    for (const { record: other } of history.instancesOf(service.name)) {
      const early = history.absentMs(other.node_id) < replaceS * 1000 - viewAgeMs;
      if (this.#isByHand(service.name, other.node_id, other.instance_id)) continue;
      const isKept =
        other.slot === record.slot &&
        other.desired === 'running' &&
        other.state !== 'gone' &&
        this.#isLost(other.node_id);
      if (isKept && other.instance_id !== record.instance_id && early)
        this.#violate(
          `${record.instance_id} was created ${history.absentMs(other.node_id)} ms after the node of ${other.instance_id} was lost`,
        );
    }
    for (const node of world.nodes) {
      if (node.id === record.node_id || !this.#isLost(node.id)) continue;
      const twin = ownUnits(node).find(
        ({ labels, state }) =>
          state === 'running' && labels.service === service.name && slotOf(labels.instance) === record.slot,
      );
      if (twin && !this.#isByHand(service.name, node.id, twin.labels.instance))
        this.#violate(
          `${record.instance_id} was created while ${twin.labels.instance} still runs on the lost node ${node.id}`,
        );
    }
  }

  #isLost(nodeId: string): boolean {
    const { history } = this.#scene;
    return history.isAbsent(nodeId) && history.node(nodeId)?.state === 'failed';
  }

  #isByHand(service: string, node: string, instance: string): boolean {
    const keys = [
      keyOf(clusterId, 'service', service),
      keyOf(clusterId, 'node', node),
      keyOf(clusterId, 'instance', service, instance),
      keyOf(clusterId, 'assignment', node, service, instance),
    ];
    return keys.some((key) => this.#scene.history.wasEditedWithin(key, manualChangeMs));
  }

  /** The pauses between restarts must grow, whatever the app does. */
  #checkStarts(node: SimulatedNode): void {
    const { starts } = node.host;
    const from = this.#seen.get(node) ?? 0;
    this.#seen.set(node, starts.length);
    for (let at = from; at < starts.length; at++) {
      const { instance, atMs } = starts[at] ?? { instance: '', atMs: 0 };
      const recent = starts.filter(
        (start) => start.instance === instance && start.atMs > atMs - 60_000 && start.atMs <= atMs,
      ).length;
      const runs = node.agentStarts.filter((startedMs) => startedMs > atMs - 60_000 && startedMs <= atMs).length;
      const most = instance === 'mesh-agent' ? maxSidecarStartsPerMinute : maxStartsPerMinute;
      if (recent > most + startsOfARun * runs)
        this.#violate(`${instance} on ${node.id} was started ${recent} times within a minute`);
    }
  }

  /** The pre-stop hook of an app is called once per run, and again only by a new run of the agent. */
  #checkCalls({ id, host, agentStarts }: SimulatedNode): void {
    for (const [call, all] of Object.entries(Object.groupBy(host.called, (call) => call))) {
      const instance = call.split(' ')[0] ?? '';
      const runs = host.starts.filter((start) => start.instance === instance).length;
      if ((all?.length ?? 0) > runs + agentStarts.length)
        this.#violate(`${instance} on ${id} was called ${all?.length} times in ${runs} runs`);
    }
  }
}

/** The slot in an instance id, which has the form `{service}-{slot}-{hex}`. */
function slotOf(instance: string): number | undefined {
  const found = /-(\d+)-[0-9a-f]{6}$/.exec(instance)?.[1];
  return found === undefined ? undefined : Number(found);
}
