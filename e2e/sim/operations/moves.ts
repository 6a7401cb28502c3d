// Moves of data: the operations, faults that meet a move, and what must be left of moves in the end. data.ts has the
// laws.
import type { Move } from '#model/core/generated.ts';
import { keyOf } from '#model/core/keys.ts';
import { hasEnded, isBeforeSwitch, newMove } from '#plan/volumes/move-record.ts';
import { clusterId, type SimulatedNode } from '#e2e/sim/world/world.ts';
import type { Draw, Operation, Scene } from './scene.ts';

/** Requests a move as `volume move` does, but without its checks. */
export async function requestMove(
  { history, operator, world }: Scene,
  slot: number,
  to: string,
  options: Move['options'] = {},
) {
  const from = history.record('volume', keyOf(clusterId, 'volume', 'db', String(slot)))?.node_id;
  if (from === undefined) return undefined;
  const move = newMove(
    { service: 'db', slot, from, to, trigger: 'operator', options },
    String(world.store.revision),
    world.clock.now(),
  );
  await operator.write(keyOf(clusterId, 'move', 'db', move.move_id), move);
  return move;
}

/** Each meets one side of a move. */
const faults: Readonly<Record<string, (scene: Scene, node: SimulatedNode, forMs: number) => void>> = {
  'loses its agent': (_, node) => node.run?.life.end(),
  'loses the store': ({ machines }, node, forMs) => machines.cut(node, 'silent', forMs),
  'loses its power': ({ machines, world }, { machine, off }, forMs) => {
    if (off) return;
    machines.powerOff(machine);
    world.clock.after(forMs, () => void machines.powerOn(machine));
  },
  'loses its link': ({ world: { clock, data } }, { id }, forMs) => {
    data.unreachable.add(id);
    clock.after(forMs, () => data.unreachable.delete(id));
  },
  'has a full disk': ({ world: { clock, data } }, { id }, forMs) => {
    data.full.add(id);
    clock.after(forMs, () => data.full.delete(id));
  },
  'sees the leader end': ({ history, world }) =>
    world.controllers.find(({ name }) => name === history.leader())?.run?.life.end(),
};

async function cancel({ history, operator }: Scene, key: string): Promise<void> {
  const move = history.record('move', key);
  if (move && isBeforeSwitch(move)) await operator.write(key, { ...move, desired: 'cancelled' });
}

const movePhases = ['preparing', 'copying', 'stopping', 'finishing', 'starting'] as const;

/**
 * Lets a fault or a cancel meet the move when it reaches a phase. A move is too short for the steps of the simulation
 * to do that often.
 */
export function disturb(scene: Scene, move: Move, draw: Draw, phases: readonly Move['phase'][] = movePhases): string {
  const { history, world } = scene;
  const key = keyOf(clusterId, 'move', move.service, move.move_id);
  const phase = draw.of(phases);
  const name = draw.of([...Object.keys(faults), '']) ?? '';
  const node = draw.of([move.from, move.to]) ?? '';
  const forS = draw.whole(3, 120);
  const follow = (left: number): void => {
    if (world.isCalm || left === 0) return;
    if (history.record('move', key)?.phase !== phase) world.clock.after(100, () => follow(left - 1));
    else if (name === '') void cancel(scene, key);
    else faults[name]?.(scene, world.node(node), 1000 * forS);
  };
  follow(600);
  return `; in the phase ${phase}, ${name === '' ? 'it is cancelled' : `${node} ${name} for ${forS} s`}`;
}

export const moveOperations: readonly Operation[] = [
  {
    name: 'move',
    weight: 12,
    run: async (scene, draw) => {
      const { id } = draw.of(scene.world.nodes) as SimulatedNode;
      const slots = [...scene.history.records('volume')].map(({ record }) => Number(record.slot)).sort((a, b) => a - b);
      const move = await requestMove(
        scene,
        draw.of(slots) ?? 0,
        id,
        draw.chance(0.5) ? { delete_after_s: draw.whole(0, 60) } : {},
      );
      return move && `db/${move.slot} from ${move.from} to ${id}${draw.chance(0.7) ? disturb(scene, move, draw) : ''}`;
    },
  },
  {
    name: 'drain with data',
    weight: 3,
    run: async ({ history, operator }, draw) => {
      const id = draw.of([...history.records('volume')].map(({ record }) => record.node_id).sort());
      if (id === undefined || history.node(id)?.intent === 'draining') return undefined;
      await operator.setIntent(id, 'draining');
      return id;
    },
  },
];

export function missingOfMoves({ history, world }: Scene): string[] {
  const isOver = (move: Move): boolean =>
    hasEnded(move) &&
    (move.phase !== 'done' || move.options?.delete_after_s === undefined || move.expired_at !== undefined);
  return [
    ...[...history.records('move')].flatMap(({ key, record }) =>
      isOver(record) ? [] : `${key} is ${record.phase}: ${record.problem}`,
    ),
    ...[...history.records('volume-order')].map(({ key }) => `${key} is left over`),
    ...world.data.transientMarks(),
  ];
}
