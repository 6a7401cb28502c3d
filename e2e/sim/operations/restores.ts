// Backups, restores and lost machines of the service `notes`. data.ts has the laws.
import { keyOf } from '#model/core/keys.ts';
import { timestamp } from '#model/core/time.ts';
import { createContext } from '#plan/placement/context.ts';
import { emptyMemory } from '#plan/core/cluster/snapshot.ts';
import { hasEnded, movesOf } from '#plan/volumes/move-record.ts';
import { requestRestore } from '#plan/moves/restore-request.ts';
import { cronSchedules } from '#platform/time/cron.ts';
import { clusterId, type SimulatedNode } from '#e2e/sim/world/world.ts';
import { copiesOf } from '#plan/volumes/copy-ids.ts';
import { missingCopies, startingWithout } from '#plan/volumes/copies.ts';
import { stack } from '#e2e/sim/world/deployer.ts';
import { ownUnits } from '#e2e/sim/world/machines.ts';
import { disturb } from './moves.ts';
import type { Operation, Scene } from './scene.ts';

const service = 'notes';

export function homeOfNotes({ history, world }: Scene): SimulatedNode | undefined {
  const id = history.record('volume', keyOf(clusterId, 'volume', service, '0'))?.node_id;
  return id === undefined ? undefined : world.node(id);
}

/** Requests a restore as `backup restore` does. The operator confirms only what is true. */
async function requestOfNotes(scene: Scene, to: string | undefined) {
  const { operator, world } = scene;
  const tables = world.controllers.find(({ run }) => run?.controller?.leads())?.run?.controller?.tables;
  if (!tables?.services.has(service)) return undefined;
  const times = { nowMs: world.clock.now(), monotonicMs: world.clock.monotonic() };
  const seeds = { revision: 0, nonce: String(world.store.revision), newUid: '' };
  const context = createContext({ ...times, ...seeds, tables, schedules: cronSchedules, memory: emptyMemory() });
  const underWay = movesOf(tables).flatMap(({ record }) => (hasEnded(record) ? [] : record));
  const move = requestRestore(
    context,
    { service, slot: 0, trigger: 'operator', to, is_source_off: homeOfNotes(scene)?.off },
    underWay,
  );
  if ('advice' in move) return undefined;
  await operator.write(keyOf(clusterId, 'move', service, move.move_id), move);
  return move;
}

/** Neither the store nor the controllers reach the machine. */
export function isolate({ machines, world }: Scene, { machine }: SimulatedNode, forMs: number): void {
  for (const node of world.nodes.filter((node) => node.machine === machine)) {
    machines.cut(node, 'silent', forMs);
    node.isIsolated = true;
    world.clock.after(forMs, () => (node.isIsolated = false));
  }
}

/** Deletes the volumes of a node with their containers, as `docker rm --force` and `docker volume prune` do. */
export function pruneVolumes({ world }: Scene, node: SimulatedNode): void {
  for (const { labels } of ownUnits(node))
    if (['db', service, `${stack}-db`].includes(labels.service)) node.host.docker.removeByHand(labels.instance);
  world.data.wipe(node.id);
}

/**
 * Starts the stopped slots whose backups lack their data: `volume start-empty` needs an instance that reports the loss.
 */
async function startWithoutData({ history, operator }: Scene): Promise<void> {
  for (const { record } of history.records('backup')) {
    const stopped = operator.services.get(record.service);
    const slot = Number(record.slot);
    if (stopped && (stopped.replicas ?? 1) <= slot && record.backup?.problem?.includes('is missing on node'))
      await operator.put({ ...stopped, replicas: slot + 1 });
  }
}

/**
 * Does what `why` advises for each instance that lacks its data: a restore if there is a backup, otherwise
 * `volume start-empty`.
 */
export async function answerMissing(scene: Scene): Promise<string | undefined> {
  const { history, operator, world } = scene;
  await startWithoutData(scene);
  const moves = [...history.records('move')].flatMap(({ record }) => (hasEnded(record) ? [] : record));
  // A move between other nodes may itself wait for this instance.
  const waiting = [...history.records('instance')]
    .map(({ record }) => record)
    .filter(
      (instance) =>
        missingCopies(instance).length > 0 && !moves.some(({ from, to }) => [from, to].includes(instance.node_id)),
    );
  for (const instance of waiting) {
    const isSaved =
      instance.service === service &&
      instance.slot === 0 &&
      history.record('backup', keyOf(clusterId, 'backup', service, '0'))?.snapshots.length;
    if (isSaved) await requestOfNotes(scene, undefined);
    for (const { key, record } of isSaved ? [] : [...history.records('volume')]) {
      const lost = missingCopies(instance).filter(
        (volume) => record.node_id === instance.node_id && copiesOf(record).has(volume),
      );
      for (const volume of lost) world.data.giveUp(volume, record);
      if (lost.length > 0) await operator.write(key, startingWithout(record, lost));
    }
  }
  return waiting.map(({ instance_id: id }) => id).join(', ') || undefined;
}

export const restoreOperations: readonly Operation[] = [
  {
    name: 'restore',
    weight: 6,
    run: async (scene, draw) => {
      const move = await requestOfNotes(scene, draw.chance(0.5) ? draw.of(scene.world.nodes)?.id : undefined);
      const fault =
        move?.from !== undefined && draw.chance(0.6)
          ? disturb(scene, move, draw, ['copying', 'stopping', 'starting'])
          : '';
      return move && `${service}/0 from ${move.from} on ${move.to}${fault}`;
    },
  },
  {
    name: 'machine with data lost',
    weight: 4,
    run: (scene, draw) => {
      const { machines, world } = scene;
      const home = homeOfNotes(scene);
      const forS = draw.whole(60, 300);
      const isOff = draw.chance(0.5);
      if (!home || world.nodes.some((node) => node.machine === home.machine && (node.off || machines.isCut(node))))
        return undefined;
      if (isOff) {
        machines.powerOff(home.machine);
        world.clock.after(1000 * forS, () => void machines.powerOn(home.machine));
      } else isolate(scene, home, 1000 * forS);
      return `${home.machine} ${isOff ? 'has no power' : 'is isolated'} for ${forS} s`;
    },
  },
  {
    name: 'volumes deleted',
    weight: 3,
    run: (scene, draw) => {
      const id = draw.of([...scene.history.records('volume')].map(({ record }) => record.node_id).sort());
      if (id !== undefined) pruneVolumes(scene, scene.world.node(id));
      return id;
    },
  },
  { name: 'missing data answered', weight: 6, run: answerMissing },
  {
    name: 'backup',
    weight: 2,
    run: async ({ operator, world }) => {
      const id = `r${world.store.revision}`;
      const request = { service, request_id: id, task: 'backup', created_at: timestamp(world.clock.now()) };
      if (operator.services.has(service))
        await operator.write(keyOf(clusterId, 'backup-request', service, id), request);
      return operator.services.has(service) ? service : undefined;
    },
  },
];

/** A failed attempt is repeated later, which would be a write in the idle phase. */
export function missingOfBackups({ history, operator }: Scene): string[] {
  return [...history.records('backup')].flatMap(({ key, record: { backup, running, slot, verify } }) => {
    const isUsed =
      operator.services.has(service) && history.record('volume', keyOf(clusterId, 'volume', service, slot));
    const problem = running ? `its ${running.task} runs` : isUsed && (backup?.problem ?? verify?.problem);
    return problem ? `${key}: ${problem}` : [];
  });
}
