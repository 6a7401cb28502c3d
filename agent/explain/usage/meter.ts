// The usage of this node and its instances.
// Guarantees: measures only for readers, at most every two seconds. The number of instances is limited.
import type { Resources } from '#model/core/generated.ts';
import { driverOf } from '#model/core/drivers.ts';
import type { LocalInstance } from '#plan/core/node/local-instance.ts';
import {
  continueReading,
  type InstanceReading,
  type NodeLoad,
  nodeLoadBetween,
  type Sample,
} from '#plan/explain/usage/usage.ts';
import type { Clock } from '#platform/ports.ts';
import type { Measure, RunningUnit } from './measure.ts';
import type { Part, PassResult } from '#agent/core/part.ts';

export interface UsageMeterOptions {
  clock: Clock;
  measure: Measure;
  /** The capacity of the machine. */
  resources: Resources;
}

interface Running extends RunningUnit, Pick<InstanceReading, 'service' | 'instanceId' | 'resources'> {}

const everyMs = 2000;
/** A rate is the average of at most this time. */
const maxMs = 10_000;
const maxInstances = 1000;

export class UsageMeter implements Part {
  readonly #options: UsageMeterOptions;
  #running: ReadonlyMap<string, Running> = new Map();
  #open: Promise<Sample> | undefined;
  #last: Sample | undefined;
  #previous: Sample | undefined;

  constructor(options: UsageMeterOptions) {
    this.#options = options;
  }

  /** Measures these instances from now on. */
  follow({ work }: Pick<PassResult, 'work'>): void {
    const known = this.#running;
    // If the engine does not respond, its containers still run.
    const running = work.flatMap((instance) =>
      instance.unit.known ? (runningOf(instance) ?? []) : (known.get(instance.name) ?? []),
    );
    this.#running = new Map(
      running.slice(0, maxInstances).map((instance) => [`${instance.service}/${instance.instanceId}`, instance]),
    );
  }

  /** Returns a measurement that is at most `everyMs` old. Concurrent callers share a new one. */
  async sample(): Promise<Sample> {
    if (this.#last && this.#options.clock.monotonic() - this.#last.atMs < everyMs) return this.#last;
    this.#open ??= this.#measure().finally(() => (this.#open = undefined));
    return this.#open;
  }

  /** Returns the current usage. Takes two seconds if there is no other measurement of the last seconds. */
  async load(): Promise<NodeLoad> {
    for (;;) {
      const last = await this.sample();
      const previous = this.#previous;
      if (previous && last.atMs - previous.atMs <= maxMs)
        return nodeLoadBetween(previous, last, this.#options.resources);
      await this.#options.clock.sleep(everyMs);
    }
  }

  /** Measures the usage of the node and of each running instance, and keeps the sample before for rates. */
  async #measure(): Promise<Sample> {
    const { clock, measure } = this.#options;
    const running = [...this.#running];
    const atMs = clock.monotonic();
    const nowMs = clock.now();
    const [usages, machine] = await Promise.all([
      measure.units(running.map(([, instance]) => instance)),
      measure.machine(),
    ]);
    const last = this.#last;
    const instances = running.map(([name, { instanceId, resources, service, unit }], at) => {
      const reading = continueReading(last?.instances.get(name), `${unit.id} ${unit.startedAt}`, usages[at] ?? {});
      const age = unit.startedAt === undefined ? {} : { ageMs: nowMs - unit.startedAt };
      return [
        name,
        { service, instanceId, resources, ...reading, ...age, sharesNetwork: unit.joined !== undefined },
      ] as const;
    });
    this.#previous = last;
    this.#last = {
      atMs,
      node: continueReading(last?.node, 'node', machine.usage),
      disks: machine.disks,
      instances: new Map(instances),
    };
    return this.#last;
  }
}

function runningOf({ assignment, unit }: LocalInstance): Running | undefined {
  const driver = driverOf(assignment);
  if (!driver || !unit.known || unit.value?.state !== 'running') return undefined;
  const { instance_id: instanceId, resources = {}, service } = assignment;
  return { service, instanceId, resources, driver, unit: unit.value };
}
