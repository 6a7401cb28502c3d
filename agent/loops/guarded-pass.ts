// Runs the agent's planner under the guard against slow input. The input is the assignments.
import { type Input, PlanGuard, type PlanGuardPorts } from '#loop/plan-guard.ts';
import { sha256Hex } from '#model/core/digest.ts';
import { PhotonError } from '#model/core/errors.ts';
import type { Assignment } from '#model/core/generated.ts';
import { frozenConditions, withoutFrozen } from '#plan/apps/instances/frozen-assignments.ts';
import { localInstancesOf } from '#plan/apps/instances/local-instances.ts';
import type { LocalInstance } from '#plan/core/node/local-instance.ts';
import { instanceName, type NodeSnapshot } from '#plan/core/node/snapshot.ts';
import { planNode } from '#plan/loops/node/node.ts';
import type { PassResult, StoreReading } from '#agent/core/part.ts';

interface AssignmentInput extends Input {
  record: Assignment;
  isLeaving: boolean;
}

/** What a pass uses instead of the store's records and the planner. Both functions throw `too_large`. */
export interface GuardedPass {
  /** Without the frozen assignments. */
  reading: StoreReading;
  /** Lists the instances of the first snapshot of a pass. */
  instancesOf: (observed: NodeSnapshot) => Promise<LocalInstance[]>;
  plan: (snapshot: NodeSnapshot) => Pick<PassResult, 'plan' | 'work'>;
}

function inputOf(record: Assignment, isLeaving: boolean): AssignmentInput {
  // Its revision stands for `run`, which is the largest part.
  const version = sha256Hex(JSON.stringify({ ...record, run: undefined })).slice(0, 16);
  return { key: instanceName(record), version, owner: record.stack ?? record.service, instances: 1, record, isLeaving };
}

function planAlone(observed: NodeSnapshot, inputs: readonly AssignmentInput[]): void {
  const assignments = inputs.filter(({ isLeaving }) => !isLeaving).map(({ record }) => record);
  const leaving = inputs.filter(({ isLeaving }) => isLeaving).map(({ record }) => record);
  planNode({ ...observed, assignments, leaving });
}

export class GuardedPasses {
  readonly #guard: PlanGuard;
  readonly #clusterId: string;
  #frozen: ReadonlyMap<string, string> = new Map();

  constructor(ports: PlanGuardPorts, clusterId: string) {
    this.#guard = new PlanGuard(ports);
    this.#clusterId = clusterId;
  }

  run(reading: StoreReading, work: (pass: GuardedPass) => Promise<void>): Promise<void> {
    const guard = this.#guard;
    const { desired } = reading;
    const inputs = [
      ...desired.assignments.map((assignment) => inputOf(assignment, false)),
      ...desired.leaving.map((assignment) => inputOf(assignment, true)),
    ];

    const instancesOf: GuardedPass['instancesOf'] = async (observed) => {
      const hasFrozen = await guard.examine(
        () => inputs,
        () => (some) => planAlone(observed, some),
      );
      if (hasFrozen) throw new PhotonError('too_large', 'an assignment takes too long; the next pass leaves it out');
      return guard.limit('instances', () => localInstancesOf(observed));
    };
    const plan: GuardedPass['plan'] = (snapshot) =>
      guard.limit('plan', () => {
        const instances = localInstancesOf(snapshot);
        return { work: instances, plan: planNode(snapshot, instances) };
      });

    return guard.pass(inputs, (frozen) => {
      this.#frozen = new Map([...frozen].map(([{ key }, why]) => [key, why]));
      return work({ reading: this.withoutFrozen(reading), instancesOf, plan });
    });
  }

  /** Returns a reading without the assignments that the last pass has frozen, and with conditions that name them. */
  withoutFrozen(reading: StoreReading): StoreReading {
    const { conditions, desired } = reading;
    return {
      ...reading,
      desired: withoutFrozen(desired, this.#frozen),
      conditions: [...conditions, ...frozenConditions(this.#clusterId, desired, this.#frozen)],
    };
  }
}
