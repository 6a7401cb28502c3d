// The operations of the simulation: edits by the operator, and faults.
// Guarantees: an operation depends only on the seed. An operation that is not possible now returns undefined and
// changes nothing.
// Faults end after a while, or with `endFaults`.
import type { Random } from '#platform/ports.ts';
import type { Kind } from '#model/core/kinds.ts';
import { type MemoryClient, noFaults, type Partition } from '#store/testing/memory-store.ts';
import { jobOperations, pauseSchedules } from './jobs.ts';
import { lifecycleOperations, settleDependencies } from './lifecycle.ts';
import { moveOperations } from './moves.ts';
import { rebalanceOperations } from './rebalance.ts';
import { restoreOperations } from './restores.ts';
import { foreignPort, ownUnits } from '#e2e/sim/world/machines.ts';
import { edgePort, missingImage } from '#e2e/sim/world/operator.ts';
import { resumeAll, rolloutOperations } from './rollouts.ts';
import type { SimulatedNode, World } from '#e2e/sim/world/world.ts';
import { Draw, type Operation, type Scene } from './scene.ts';
import { setClocks, wrongClock } from './clocks.ts';

/** The constraint holds for each node that has reported its architecture. */
const expressions = {
  constraints: ['= node.arch in ["amd64", "arm64"]'],
  preferences: [{ constraint: '= node.arch == "arm64"', weight: 1 }],
};

const edits: readonly Operation[] = [
  {
    name: 'scale',
    weight: 8,
    run: async ({ operator }, draw) => {
      const service = draw.of([...operator.services.values()].filter(({ run }) => run));
      const most = service?.run?.host_port === undefined ? 5 : 3;
      const replicas = draw.whole(0, service?.run?.volumes ? 2 : most);
      if (!service || (service.replicas ?? 1) === replicas) return undefined;
      await operator.put({ ...service, replicas });
      return `${service.name} to ${replicas}`;
    },
  },
  {
    name: 'new revision',
    weight: 8,
    run: async ({ operator }, draw) => {
      const service = draw.of([...operator.services.values()].filter(({ run }) => run));
      if (!service) return undefined;
      const image = draw.chance(0.1) ? missingImage : `example/app:${draw.whole(1, 2)}`;
      await operator.newRevision(service.name, image);
      return `${service.name} ${image}`;
    },
  },
  {
    name: 'change in place',
    weight: 5,
    run: async ({ operator }, draw) => {
      const service = draw.of([...operator.services.values()].filter(({ run }) => run));
      if (!service) return undefined;
      const drain = draw.whole(1, service.mesh_mode === 'none' ? 20 : 90);
      const host = `${service.name}-${draw.whole(1, 3)}.example`;
      await operator.put({
        ...service,
        drain_s: drain,
        ...(service.protocol === 'http' && service.mesh_mode !== 'none' && { routes: [{ host }] }),
      });
      return `${service.name}: drain ${drain}, route ${host}`;
    },
  },
  {
    name: 'limits',
    weight: 4,
    run: async ({ operator }, draw) => {
      const service = draw.of([...operator.services.values()].filter(({ run }) => run && run.host_port === undefined));
      if (!service) return undefined;
      const order = draw.of(['start-first', 'stop-first'] as const) ?? 'start-first';
      const update = {
        order,
        max_surge: draw.whole(1, 2),
        max_unavailable: draw.whole(order === 'stop-first' ? 1 : 0, 2),
        min_ready_s: draw.whole(0, 10),
        deadline_s: draw.whole(240, 600),
        auto_rollback: draw.chance(0.5),
      };
      await operator.put({
        ...service,
        update,
        ...(draw.chance(0.3) && { placement: { ...expressions, max_per_node: draw.whole(1, 2) } }),
      });
      return `${service.name} ${JSON.stringify(update)}`;
    },
  },
  {
    name: 'delete service',
    weight: 3,
    run: async ({ operator }, draw) => {
      const service = draw.of([...operator.services.values()].filter(({ run }) => run));
      if (service) await operator.deleteService(service.name);
      return service?.name;
    },
  },
  {
    name: 'recreate service',
    weight: 6,
    run: async ({ operator }, draw) => {
      const service = draw.of(operator.deleted.values());
      if (service) await operator.put(service);
      return service?.name;
    },
  },
  {
    name: 'intent',
    weight: 6,
    run: async ({ operator, history, world }, draw) => {
      const { id } = draw.of(world.nodes) as SimulatedNode;
      const intent = draw.of(['active', 'active', 'cordoned', 'draining'] as const) ?? 'active';
      if (!history.node(id) || (history.node(id)?.intent ?? 'active') === intent) return undefined;
      await operator.setIntent(id, intent);
      return `${id} ${intent}`;
    },
  },
  {
    name: 'break',
    weight: 4,
    run: async ({ operator, history }, draw) => {
      const kind =
        draw.of(['service', 'instance', 'node', 'service-status', 'assignment', 'service-address'] as const) ??
        'service';
      // The repair of a stack's service would undo the deployments since.
      const records = [...history.records(kind as Kind)].filter(({ key }) => !history.record('service', key)?.stack);
      const key = draw.of(records.map((record) => record.key).sort());
      return key !== undefined && (await operator.break(key, kind)) ? key : undefined;
    },
  },
  {
    name: 'repair',
    weight: 8,
    run: async ({ operator }, draw) => {
      const key = draw.of([...operator.broken.keys()].sort());
      if (key !== undefined) await operator.repair(key);
      return key;
    },
  },
  {
    name: 'delete by hand',
    weight: 4,
    run: async ({ operator, history }, draw) => {
      const kind = draw.chance(0.75) ? 'instance' : 'assignment';
      const key = draw.of([...history.records(kind)].map((record) => record.key).sort());
      return key !== undefined && (await operator.delete(key)) ? key : undefined;
    },
  },
  {
    name: 'delete all by hand',
    weight: 2,
    run: async ({ operator, history }, draw) => {
      const service = draw.of([...operator.services.values()].filter(({ run }) => run))?.name ?? '';
      const all = history.instancesOf(service).map((instance) => instance.key);
      for (const key of all.sort()) await operator.delete(key);
      return all.length === 0 ? undefined : `${all.length} instances of ${service}`;
    },
  },
  {
    name: 'register legacy',
    weight: 3,
    run: async ({ operator }) => {
      if (operator.legacyRegistered) return undefined;
      await operator.registerLegacy();
      return 'legacy-a';
    },
  },
  {
    name: 'compact',
    weight: 2,
    run: async ({ world }, draw) => {
      const revision = world.store.revision - draw.whole(0, 30);
      try {
        await world.operatorClient.compact(revision);
      } catch {
        return undefined;
      }
      return `up to ${revision}`;
    },
  },
];

const kinds = ['refused', 'silent'] as const;
const crashCalls = [
  '*',
  'engine.create',
  'engine.start',
  'engine.stop',
  'engine.remove',
  'engine.ensureNetwork',
  'engine.removeNetwork',
  'process.start',
  'process.stop',
  'process.remove',
  'files.write',
  'files.remove',
  'signer.sign',
  'caddy.put',
];

const faults: readonly Operation[] = [
  {
    name: 'power',
    weight: 4,
    run: ({ world, machines }, draw) => {
      const machine = draw.of(new Set(world.nodes.map((node) => node.machine))) ?? '';
      if (world.nodes.some((node) => node.machine === machine && node.off)) return undefined;
      const forS = draw.between(5, draw.chance(0.5) ? 25 : 150);
      machines.powerOff(machine);
      world.clock.after(forS * 1000, () => void machines.powerOn(machine));
      return `${machine} is off for ${Math.round(forS)} s`;
    },
  },
  {
    name: 'agent killed',
    weight: 6,
    run: ({ world }, draw) => {
      const node = draw.of(world.nodes.filter((node) => node.run));
      if (!node) return undefined;
      if (draw.chance(0.3)) {
        node.run?.life.end();
        return node.id;
      }
      const call = draw.of(crashCalls) ?? '*';
      const when = draw.chance(0.5) ? 'before' : 'after';
      const skip = call === '*' ? draw.whole(0, 60) : draw.whole(0, 2);
      node.host.gate.crashAt(call, when, skip);
      return `${node.id} ${when} ${call} after ${skip} others`;
    },
  },
  {
    name: 'controller ends',
    weight: 4,
    run: ({ world }, draw) => {
      const controller = draw.of(world.controllers.filter(({ run }) => run?.controller));
      const run = controller?.run;
      if (!controller || !run) return undefined;
      if (draw.chance(0.5)) {
        run.life.end();
        return `${controller.name} is killed`;
      }
      void run.close?.().then(() => run.life.end());
      // A supervisor kills a program that does not stop in time.
      world.clock.after(20_000, () => run.life.end());
      return `${controller.name} is stopped`;
    },
  },
  {
    name: 'node disconnected',
    weight: 6,
    run: ({ world, machines, history }, draw) => {
      const leaving = [...history.records('instance')].filter(({ record }) => record.desired === 'draining');
      const draining = draw.chance(0.7) ? draw.of(leaving)?.record : undefined;
      const node = draining ? world.node(draining.node_id) : (draw.of(world.nodes) as SimulatedNode);
      // An instance with open connections is still draining when its agent notices the lost connection.
      if (draining) node.host.connections.set(`${draining.service}/${draining.instance_id}`, 1);
      const kind: Partition = draw.of(kinds) ?? 'silent';
      const forS = draw.between(3, draw.chance(0.5) ? 20 : 180);
      machines.cut(node, kind, forS * 1000);
      return `${node.id} ${kind} for ${Math.round(forS)} s`;
    },
  },
  {
    name: 'controller disconnected',
    weight: 4,
    run: ({ world }, draw) => {
      const controller = draw.of(world.controllers);
      const kind: Partition = draw.of(kinds) ?? 'silent';
      const forS = draw.between(3, 60);
      controller?.client.setPartition(kind);
      world.clock.after(forS * 1000, () => controller?.client.setPartition('none'));
      return `${controller?.name} ${kind} for ${Math.round(forS)} s`;
    },
  },
  wrongClock,
  {
    name: 'store unreachable',
    weight: 2,
    run: ({ world, machines }, draw) => {
      const kind: Partition = draw.of(kinds) ?? 'silent';
      const forS = draw.between(3, draw.chance(0.5) ? 20 : 120);
      // Disconnects all nodes, or enough of them for a mass loss.
      const nodes = draw.chance(0.5) ? world.nodes : world.nodes.filter(() => draw.chance(0.6));
      for (const node of nodes) machines.cut(node, kind, forS * 1000);
      if (nodes !== world.nodes) return `${kind} for ${nodes.map((node) => node.id).join(', ')}, ${Math.round(forS)} s`;
      for (const controller of world.controllers) {
        controller.client.setPartition(kind);
        world.clock.after(forS * 1000, () => controller.client.setPartition('none'));
      }
      return `${kind} for all, ${Math.round(forS)} s`;
    },
  },
  {
    name: 'store full',
    weight: 1,
    run: ({ world }, draw) => {
      world.setFull(true);
      const forS = draw.between(3, 60);
      world.clock.after(forS * 1000, () => world.setFull(false));
      return `for ${Math.round(forS)} s`;
    },
  },
  {
    name: 'store answers',
    weight: 8,
    run: ({ world }, draw) => {
      const { client, name } = draw.of(clientsOf(world)) as Named;
      const { faults } = client;
      const kind = draw.of(['delayMs', 'lostAnswers', 'lostRequests', 'duplicates'] as const) ?? 'lostAnswers';
      const value = kind === 'delayMs' ? draw.whole(5, 2000) : draw.whole(1, 4);
      faults[kind] = value;
      if (kind === 'delayMs') world.clock.after(draw.between(2, 60) * 1000, () => void (faults.delayMs = 0));
      return `${name} ${kind} ${value}`;
    },
  },
  {
    name: 'write stalls',
    weight: 4,
    run: ({ world }, draw) => {
      const stallS = draw.between(3, 60);
      const { client, name } = draw.of(
        draw.chance(0.6) ? clientsOf(world).slice(0, world.controllers.length) : clientsOf(world),
      ) as Named;
      client.faults.stallMs = stallS * 1000;
      return `the next of ${name} for ${Math.round(stallS)} s`;
    },
  },
  {
    name: 'unit ends',
    weight: 6,
    run: ({ world }, draw) => {
      const node = draw.of(world.nodes) as SimulatedNode;
      const unit = draw.of(ownUnits(node));
      const process = draw.of(node.host.processes.all());
      if (process && (!unit || draw.chance(0.4))) {
        node.host.processes.crash(process.name, 1);
        return `${node.id} ${process.name}`;
      }
      if (!unit) return undefined;
      if (draw.chance(0.3)) node.host.docker.removeByHand(unit.labels.instance);
      else node.host.crashUnit(unit.labels.instance, draw.whole(0, 2));
      return `${node.id} ${unit.labels.instance}`;
    },
  },
  {
    name: 'unit fails its probes',
    weight: 4,
    run: ({ world }, draw) => {
      const node = draw.of(world.nodes) as SimulatedNode;
      const instance = draw.of(ownUnits(node))?.labels.instance;
      if (instance === undefined) return undefined;
      node.host.unhealthy.add(instance);
      world.clock.after(draw.between(5, 90) * 1000, () => node.host.unhealthy.delete(instance));
      return `${node.id} ${instance}`;
    },
  },
  {
    name: 'engine',
    weight: 7,
    run: ({ world }, draw) => {
      const { id, host } = draw.of(world.nodes) as SimulatedNode;
      const forMs = draw.between(5, 60) * 1000;
      const kind = draw.of(['down', 'fail', 'lost', 'slow', 'chance'] as const);
      if (kind === 'down') {
        host.docker.up = false;
        world.clock.after(forMs, () => void (host.docker.up = true));
      } else if (kind === 'chance') {
        host.gate.chance = { fail: 0.2, lost: 0.1 };
        host.gate.latencyMs = { from: 0, to: draw.between(1, 500) };
        world.clock.after(forMs, () => host.gate.heal());
      } else {
        const call = draw.of(crashCalls) ?? '*';
        const fault = kind === 'slow' ? { kind, delayMs: draw.between(0.1, 30) * 1000 } : { kind: kind ?? 'fail' };
        host.gate.plan(call, fault, draw.whole(1, 5));
      }
      return `${id} ${kind}`;
    },
  },
  {
    name: 'app behaviour',
    weight: 3,
    run: ({ world }, draw) => {
      const node = draw.of(world.nodes) as SimulatedNode;
      const healthyAfterMs = draw.between(0, 20_000);
      const stubborn = draw.chance(0.3);
      const crashes = draw.chance(0.2);
      const behaviour = {
        healthyAfterMs,
        ignoresSignals: stubborn,
        ...(crashes && { exitAfterMs: 2000, exitCode: 1 }),
      };
      node.behaviour = (instance) => (instance.startsWith('foreign-') ? {} : behaviour);
      world.clock.after(draw.between(10, 120) * 1000, () => void (node.behaviour = () => ({})));
      return `${node.id}: healthy after ${Math.round(healthyAfterMs)} ms${stubborn ? ', ignores signals' : ''}${crashes ? ', crashes' : ''}`;
    },
  },
  {
    name: 'foreign listener',
    weight: 3,
    run: ({ world, history }, draw) => {
      const node = draw.of(world.nodes) as SimulatedNode;
      const own = [...history.records('assignment')].filter(({ record }) => record.node_id === node.id && record.app);
      const highest = Math.max(
        20_000,
        ...own.map(({ record }) => record.app?.port ?? 0).filter((port) => port < 30_000),
      );
      const port = draw.chance(0.15) ? edgePort : highest + draw.whole(1, 4);
      if (port === foreignPort || node.host.holderOf(node.appAddr, port)) return undefined;
      node.host.listen(node.appAddr, port);
      world.clock.after(draw.between(20, 200) * 1000, () => node.host.unlisten(node.appAddr, port));
      return `${node.appAddr}:${port}`;
    },
  },
  {
    name: 'connections',
    weight: 3,
    run: ({ world }, draw) => {
      const { id, host } = draw.of(world.nodes) as SimulatedNode;
      for (const { labels } of host.docker.units()) host.connections.set(`${labels.service}/${labels.instance}`, 3);
      world.clock.after(draw.between(5, 60) * 1000, () => host.connections.clear());
      return id;
    },
  },
];

interface Named {
  name: string;
  client: MemoryClient;
}

/** The store clients of all programs, those of the controllers first. */
function clientsOf({ controllers, nodes }: World): Named[] {
  return [
    ...controllers.map(({ name, client }) => ({ name, client })),
    ...nodes.map(({ id, client }) => ({ name: id, client })),
  ];
}

const operations = [
  ...edits,
  ...faults,
  ...lifecycleOperations,
  ...rolloutOperations,
  ...jobOperations,
  ...moveOperations,
  ...restoreOperations,
  ...rebalanceOperations,
];
const weights = operations.reduce((sum, { weight }) => sum + weight, 0);

/** Executes one operation, chosen by the seed, and describes it. */
export async function operate(scene: Scene): Promise<string> {
  const { random } = scene.world;
  const draw = new Draw(random);
  for (;;) {
    let at = random.next() * weights;
    const operation = operations.find(({ weight }) => (at -= weight) < 0);
    const done = await operation?.run(scene, draw);
    if (operation && done !== undefined) return `${operation.name}: ${done}`;
  }
}

/** Time in ms until the next step. */
export function pauseOf(random: Random): number {
  const kind = random.next();
  if (kind < 0.5) return 100 + 4900 * random.next();
  if (kind < 0.85) return 5000 + 25_000 * random.next();
  return 30_000 + 60_000 * random.next();
}

/**
 * Ends all faults: repairs broken records, starts all machines and programs, activates all nodes and replaces missing
 * images.
 */
export async function endFaults(scene: Scene): Promise<void> {
  const { world, operator, machines, history } = scene;
  world.isCalm = true;
  world.killAt = () => undefined;
  world.data.unreachable.clear();
  world.data.full.clear();
  world.setFull(false);
  setClocks(world, [...world.controllers, ...world.nodes], 0);
  for (const node of world.nodes) machines.rejoin(node);
  for (const { client } of clientsOf(world)) {
    client.setPartition('none');
    Object.assign(client.faults, noFaults);
  }
  for (const node of world.nodes) {
    node.host.gate.heal();
    node.host.docker.up = true;
    node.host.unhealthy.clear();
    node.host.connections.clear();
    node.behaviour = () => ({});
    node.host.hook = () => ({ status: 200, afterMs: 0 });
    await machines.powerOn(node.machine);
  }
  for (const key of [...operator.broken.keys()].sort()) await operator.repair(key);
  for (const { id } of world.nodes) {
    if (history.node(id)?.state !== undefined) await operator.setIntent(id, 'active');
  }
  const imageless = [...operator.services.values()].filter(({ run }) => run?.image === missingImage);
  for (const service of imageless) await operator.newRevision(service.name, 'example/app:1');
  if (!operator.legacyRegistered) await operator.registerLegacy();
  await settleDependencies(operator);
  await resumeAll(scene);
  await pauseSchedules(scene);
  world.startAll();
}
