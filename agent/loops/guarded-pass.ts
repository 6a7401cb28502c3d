// Runs the agent's planner under the guard against slow input. The input is the assignments.
import { type Input, PlanGuard, type PlanGuardPorts, type Trial } from '#loop/plan-guard.ts';
import { sha256Hex } from '#model/core/digest.ts';
import { PhotonError } from '#model/core/errors.ts';
import type { Assignment } from '#model/core/generated.ts';
import { oncePer } from '#model/core/once-per.ts';
import { type FrozenAssignment, frozenConditions, withoutFrozen } from '#plan/apps/instances/frozen-assignments.ts';
import { localInstancesOf } from '#plan/apps/instances/local-instances.ts';
import type { DesiredState } from '#plan/apps/instances/remembered.ts';
import type { LocalInstance } from '#plan/core/node/local-instance.ts';
import { instanceName, type NodeSnapshot } from '#plan/core/node/snapshot.ts';
import { planNode } from '#plan/loops/node/node.ts';
import type { PassResult, StoreReading } from '#agent/core/part.ts';

interface AssignmentInput extends Input {
  record: Assignment;
}

/** What a pass uses instead of the store's records and the planner. Both functions throw `too_large`. */
export interface GuardedPass {
  /** Without the frozen assignments. */
  reading: StoreReading;
  /** Lists the instances of the first snapshot of a pass. */
  instancesOf: (observed: NodeSnapshot) => Promise<LocalInstance[]>;
  plan: (snapshot: NodeSnapshot) => Pick<PassResult, 'plan' | 'work'>;
}

const inputOf = oncePer((record: Assignment): AssignmentInput => {
  // Its revision identifies `run`, which is the largest part.
  const version = sha256Hex(JSON.stringify({ ...record, run: undefined })).slice(0, 16);
  return { name: `assignment ${instanceName(record)} ${version}`, owner: record.stack ?? record.service, record };
});

/** Returns a trial that plans the node with only some assignments, to find those that take too long. */
function assignmentTrial(observed: NodeSnapshot, { leaving }: DesiredState): Trial<AssignmentInput> {
  const deleted = new Set(leaving);
  return {
    plan(inputs) {
      const records = inputs.map(({ record }) => record);
      planNode({
        ...observed,
        assignments: records.filter((record) => !deleted.has(record)),
        leaving: records.filter((record) => deleted.has(record)),
      });
    },
    instancesOf: () => 1,
  };
}

export class GuardedPasses {
  readonly #guard: PlanGuard;
  readonly #clusterId: string;
  #frozen: ReadonlyMap<string, FrozenAssignment> = new Map();
  /** By `service/instance`: its last version that a complete pass has had. */
  #planned: ReadonlyMap<string, AssignmentInput | undefined> = new Map();

  constructor(ports: PlanGuardPorts, clusterId: string) {
    this.#guard = new PlanGuard(ports);
    this.#clusterId = clusterId;
  }

  /** Runs one pass with limits on its planning time, and without the assignments that have exceeded them. */
  async run(reading: StoreReading, work: (pass: GuardedPass) => Promise<void>): Promise<void> {
    const guard = this.#guard;
    const { desired } = reading;
    const inputs = [...desired.assignments, ...desired.leaving].map(inputOf);
    this.#frozen = this.#frozenOf(inputs);

    const instancesOf: GuardedPass['instancesOf'] = async (observed) => {
      const hasFrozen = await guard.examine(inputs, () => assignmentTrial(observed, desired));
      if (hasFrozen) throw new PhotonError('too_large', 'an assignment takes too long; the next pass leaves it out');
      return guard.limit('instances', () => localInstancesOf(observed));
    };
    const plan: GuardedPass['plan'] = (snapshot) =>
      guard.limit('plan', () => {
        const instances = localInstancesOf(snapshot);
        return { work: instances, plan: planNode(snapshot, instances) };
      });
    await guard.pass(inputs, () => work({ reading: this.withoutFrozen(reading), instancesOf, plan }));

    this.#planned = new Map(
      inputs.map((input) => {
        const name = instanceName(input.record);
        return [name, this.#frozen.has(name) ? this.#planned.get(name) : input];
      }),
    );
  }

  /**
   * Returns the assignments that the guard has excluded from planning (frozen), by instance: each with the reason, and
   * with the last other version that was planned, if any.
   */
  #frozenOf(inputs: readonly AssignmentInput[]): Map<string, FrozenAssignment> {
    const frozen = new Map<string, FrozenAssignment>();
    for (const input of inputs) {
      const why = this.#guard.whyFrozen(input);
      if (why === undefined) continue;
      const name = instanceName(input.record);
      const planned = this.#planned.get(name);
      frozen.set(name, { why, previous: planned?.name === input.name ? undefined : planned?.record });
    }
    return frozen;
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
