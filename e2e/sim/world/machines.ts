// Faults and checks of the machines: foreign containers must never be changed, and a node without a connection to the
// store must freeze.
import type { Engine, Unit } from '#platform/ports.ts';
import type { Assignment } from '#model/core/generated.ts';
import type { Partition } from '#store/testing/memory-store.ts';
import type { Trace } from './trace.ts';
import { clusterId, type SimulatedNode, type World } from './world.ts';

/** By then the agent has noticed the lost connection, and observations that started earlier are complete. */
const noticedMs = { none: 0, refused: 20_000, silent: 40_000 };
/** By then actions that started before the loss are complete, even slow ones. */
const settledMs = 60_000;
const decisions = ['engine.remove', 'engine.create', 'engine.removeNetwork'];
/** Port of the foreign containers, inside the range from which our ports are allocated. */
export const foreignPort = 20_003;

interface Cut {
  kind: Partition;
  rebooted: boolean;
  /** Number of stops, and the agent's deciding calls, at the time when the agent must have noticed the loss. */
  stopped: number | undefined;
  decided: string | undefined;
}

export class Machines {
  readonly violations: string[] = [];
  readonly #world: World;
  readonly #trace: Trace;
  readonly #foreign = new Map<string, { engine: Engine; id: string }[]>();
  readonly #cuts = new Map<SimulatedNode, Cut>();

  constructor(world: World) {
    this.#world = world;
    this.#trace = world.trace;
  }

  /** Starts two foreign containers on each engine: one of another cluster, and one of a node that is not simulated. */
  async install(): Promise<void> {
    for (const node of this.#world.nodes) {
      const foreign: { engine: Engine; id: string }[] = [];
      for (const [cluster, nodeId] of [
        ['other', node.id],
        [clusterId, 'node-x'],
      ] as const) {
        const engine = node.host.ports({ clusterId: cluster, nodeId, dataDir: '/elsewhere' }).engines.docker;
        const id = await engine.create({
          labels: { cluster, node: nodeId, service: 'web', instance: `foreign-${cluster}`, revision: '' },
          image: 'example/app:1',
          args: [],
          env: {},
          volumes: [],
          stopSignal: 'SIGTERM',
          sandbox: { capAdd: [], noNewPrivileges: true, pidsLimit: 512, readOnlyRoot: false },
          ...(cluster === 'other' && { publish: { addr: node.appAddr, port: foreignPort, containerPort: 80 } }),
        });
        await engine.start(id);
        foreign.push({ engine, id });
      }
      this.#foreign.set(node.id, foreign);
    }
  }

  check(): void {
    for (const node of this.#world.nodes) {
      const units = new Map(node.host.docker.units().map((unit) => [unit.id, unit]));
      for (const { id } of this.#foreign.get(node.id) ?? []) {
        if (units.get(id)?.state !== 'running' && !node.off)
          this.#violate(`a foreign container of ${node.id} is no longer running`);
      }
      const cut = this.#cuts.get(node);
      if (cut) this.#checkFrozen(node, cut);
    }
  }

  /** Cuts a node's connection to the store for a while. */
  cut(node: SimulatedNode, kind: Partition, forMs: number): void {
    if (this.#cuts.has(node)) return;
    const cut: Cut = { kind, rebooted: false, stopped: undefined, decided: undefined };
    this.#cuts.set(node, cut);
    node.client.setPartition(kind);
    const { clock } = this.#world;
    clock.after(noticedMs[kind], () => {
      cut.stopped = node.host.stops.length;
    });
    clock.after(settledMs, () => {
      cut.decided = callsOf(node, decisions);
    });
    clock.after(forMs, () => {
      if (this.#cuts.get(node) === cut) this.rejoin(node);
    });
  }

  isCut(node: SimulatedNode): boolean {
    return this.#cuts.has(node);
  }

  rejoin(node: SimulatedNode): void {
    const cut = this.#cuts.get(node);
    if (!cut) return;
    this.#checkFrozen(node, cut);
    this.#cuts.delete(node);
    this.#trace.add(`${node.id} reaches the store again`);
    node.client.setPartition('none');
  }

  /** Turns off a machine with all its nodes. */
  powerOff(machine: string): void {
    for (const node of this.#world.nodes.filter((node) => node.machine === machine)) {
      const cut = this.#cuts.get(node);
      if (cut) cut.rebooted = true;
      node.off = true;
      node.run?.life.end();
      node.host.gate.heal();
      node.host.docker.up = true;
      node.host.reboot();
    }
  }

  async powerOn(machine: string): Promise<void> {
    for (const node of this.#world.nodes.filter((node) => node.machine === machine && node.off)) {
      // Faults that were planned before the machine was turned off do not apply any more.
      node.host.gate.heal();
      node.host.docker.up = true;
      for (const { engine, id } of this.#foreign.get(node.id) ?? []) await engine.start(id);
      node.off = false;
      this.#world.startAgent(node);
    }
  }

  #checkFrozen(node: SimulatedNode, cut: Cut): void {
    const now = callsOf(node, decisions);
    if (cut.decided !== undefined && cut.decided !== now)
      this.#violate(`${node.id} made decisions without a connection to the store: ${cut.decided} became ${now}`);
    for (const instance of node.host.stops.slice(cut.stopped ?? node.host.stops.length)) {
      if (!mayStopAlone(node, instance))
        this.#violate(`${node.id} stopped ${instance} without a connection to the store`);
    }
    if (cut.stopped !== undefined) cut.stopped = node.host.stops.length;
    if (!cut.rebooted) return;
    const running = ownUnits(node).filter(
      ({ labels, state }) => state === 'running' && !mayStartAlone(node, labels.instance),
    );
    if (running.length > 0)
      this.#violate(
        `${node.id} runs instances that need the store after a reboot: ${running.map((unit) => unit.labels.instance).join(', ')}`,
      );
  }

  #violate(text: string): void {
    this.#trace.add(`VIOLATION ${text}`);
    this.violations.push(text);
  }
}

function savedAssignment(node: SimulatedNode, instance: string): Assignment | undefined {
  const kept = JSON.parse(node.host.files.read(`/data/${node.id}/state/desired.json`) ?? '{}') as {
    desired?: { assignments?: Assignment[]; leaving?: Assignment[] };
  };
  // For an invalid assignment, the last valid version is in the list `leaving`.
  const all = [...(kept.desired?.assignments ?? []), ...(kept.desired?.leaving ?? [])];
  return all.find((assignment) => assignment.instance_id === instance);
}

function mayStartAlone(node: SimulatedNode, instance: string): boolean {
  const known = savedAssignment(node, instance);
  return known?.desired === 'running' && known.stop_after_s === undefined && !known.job;
}

/** Whether the agent's cached state allows it to stop an instance on its own: in a long outage, or for a restart. */
function mayStopAlone(node: SimulatedNode, instance: string): boolean {
  const known = savedAssignment(node, instance);
  return known?.stop_after_s !== undefined || known?.health.restart_after_s !== undefined;
}

function callsOf(node: SimulatedNode, calls: readonly string[]): string {
  return calls.map((call) => `${call} ${node.host.gate.counts.get(call) ?? 0}`).join(', ');
}

/** Containers of the simulated cluster on a node. */
export function ownUnits(node: SimulatedNode): Unit[] {
  return node.host.docker.units().filter(({ labels }) => labels.cluster === clusterId && labels.node === node.id);
}
