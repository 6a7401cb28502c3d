// The parts of the simulation that operations use, and their random choices.
import type { Random } from '#platform/ports.ts';
import type { History } from '#e2e/sim/world/history.ts';
import type { Machines } from '#e2e/sim/world/machines.ts';
import type { Operator } from '#e2e/sim/world/operator.ts';
import type { World } from '#e2e/sim/world/world.ts';

export interface Scene {
  world: World;
  history: History;
  operator: Operator;
  machines: Machines;
}

export interface Operation {
  name: string;
  weight: number;
  /** Returns a description, or undefined if the operation is not possible now. */
  run(scene: Scene, draw: Draw): Promise<string | undefined> | string | undefined;
}

export class Draw {
  readonly #random: Random;

  constructor(random: Random) {
    this.#random = random;
  }

  chance(share: number): boolean {
    return this.#random.next() < share;
  }

  between(from: number, to: number): number {
    return from + this.#random.next() * (to - from);
  }

  whole(from: number, to: number): number {
    return Math.floor(this.between(from, to + 1));
  }

  of<T>(list: Iterable<T>): T | undefined {
    const all = [...list];
    return all[Math.floor(this.#random.next() * all.length)];
  }
}
