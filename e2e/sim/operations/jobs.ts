// Jobs in the simulated cluster: operations that start, stop, edit and delete runs, tasks that end at random, and the
// laws for them.
// Guarantees: the ends of tasks have their own random source, derived from the seed. Each law allows for information
// that the writer could not have yet, and for manual changes by the operator.
import type { Operation, Scene } from './scene.ts';
import type { WatchEvent } from '#platform/ports.ts';
import { seededRandom } from '#platform/testing/seeded-random.ts';
import type { JobRun, ServiceInstance } from '#model/core/generated.ts';
import { keyOf, parseKey, prefixOf } from '#model/core/keys.ts';
import { timestamp } from '#model/core/time.ts';
import type { History } from '#e2e/sim/world/history.ts';
import { ownUnits } from '#e2e/sim/world/machines.ts';
import { clusterId, type SimulatedNode } from '#e2e/sim/world/world.ts';

const ended = ({ state }: JobRun): boolean => state === 'succeeded' || state === 'failed' || state === 'stopped';

function activeRuns(history: History): { key: string; record: JobRun }[] {
  return [...history.records('job-run')].filter(({ record }) => !ended(record));
}

export const jobOperations: readonly Operation[] = [
  {
    name: 'job run',
    weight: 6,
    run: async ({ operator, world }, draw) => {
      const service = draw.of(operator.jobs.keys()) ?? '';
      const run_id = `run-${world.store.revision}`;
      const run: JobRun = {
        service,
        run_id,
        trigger: 'operator',
        created_at: timestamp(world.clock.now()),
        desired: 'running',
      };
      await operator.write(keyOf(clusterId, 'job-run', service, run_id), run);
      return `${service} ${run_id}`;
    },
  },
  {
    name: 'job stop',
    weight: 2,
    run: async ({ operator, history }, draw) => {
      const run = draw.of(activeRuns(history).filter(({ record }) => record.desired !== 'stopped'));
      if (run) await operator.write(run.key, { ...run.record, desired: 'stopped' });
      return run?.record.run_id;
    },
  },
  {
    name: 'job run deleted',
    weight: 2,
    run: async ({ operator, history }, draw) => {
      const key = draw.of([...history.records('job-run')].map((record) => record.key).sort());
      return key !== undefined && (await operator.delete(key)) ? key : undefined;
    },
  },
  {
    name: 'job edit',
    weight: 3,
    run: async ({ operator }, draw) => {
      const job = draw.of(operator.jobs.values());
      if (!job) return undefined;
      const change = { ...job.job, parallelism: draw.whole(1, 3), retries: draw.whole(0, 3) };
      const concurrency = draw.of(['allow', 'forbid', 'replace'] as const) ?? 'forbid';
      const schedule = job.schedule && { ...job.schedule, concurrency, paused: draw.chance(0.2) };
      await operator.putJob({ ...job, job: change, ...(schedule && { schedule }) });
      return `${job.name} ${JSON.stringify(change)} ${schedule ? concurrency : ''}`;
    },
  },
];

/** Stops the schedules of all jobs. */
export async function pauseSchedules({ operator }: Scene): Promise<void> {
  for (const job of operator.jobs.values())
    if (job.schedule) await operator.putJob({ ...job, schedule: { ...job.schedule, paused: true } });
}

/** Differences from the expected state of jobs after all runs should have ended. */
export function missingOfJobs({ history, operator }: Scene): string[] {
  const found = activeRuns(history).map(
    ({ record }) => `${record.service} ${record.run_id} has not ended: ${record.message}`,
  );
  for (const { name, job } of operator.jobs.values()) {
    const runs = [...history.records('job-run')].filter(({ record }) => record.service === name);
    if (runs.length > (job?.keep ?? 10))
      found.push(`${runs.length} runs of ${name} are stored, more than its job keeps`);
    for (const { record } of history.instancesOf(name))
      found.push(`${record.instance_id} of ${name} still exists after the run`);
  }
  for (const { key, record } of history.records('job-output')) {
    if (!history.stored.has(keyOf(clusterId, 'job-run', record.service, record.run_id)))
      found.push(`${key} is the output of a deleted run`);
  }
  return found;
}

/** A node that was disconnected this recently may still end a task that another node runs by now. */
const reconnectedMs = 90_000;
/** A manual change by the operator may affect decisions for this long. */
const manualChangeMs = 400_000;
const endEveryMs = 7000;

export class JobLaws {
  readonly violations: string[] = [];
  readonly #scene: Scene;
  readonly #random;
  /** The task of each instance that is an attempt of one. */
  readonly #tasks = new Map<string, { service: string; task: string }>();
  readonly #scheduled = new Set<string>();
  readonly #seen = new Map<SimulatedNode, number>();
  readonly #started = new Map<string, number>();
  /** In the calm phase all tasks end successfully. */
  calm = false;

  constructor(scene: Scene) {
    this.#scene = scene;
    this.#random = seededRandom(scene.world.seed * 31 + 7);
  }

  /** Starts to end tasks at random. */
  start(): void {
    this.#scene.world.clock.after(endEveryMs, () => {
      this.#endTasks();
      this.start();
    });
  }

  onRevision(events: readonly WatchEvent[], before: ReadonlyMap<string, JobRun | undefined>): void {
    const { history } = this.#scene;
    for (const { key, type } of events) {
      const kind = parseKey(clusterId, key)?.kind;
      const byHand = history.wasEditedWithin(key, 0);
      const instance = kind === 'instance' ? history.record('instance', key) : undefined;
      if (instance) this.#note(instance);
      if (kind === 'service' && byHand) this.#resetSchedule(key);
      if (kind !== 'job-run') continue;
      const previous = before.get(key);
      if (type === 'delete' && byHand) this.#scheduled.delete(key);
      const run = history.record('job-run', key);
      if (type !== 'put' || byHand || !run) continue;
      if (previous && ended(previous)) this.#violate(`${key} was changed after it had ended`);
      if (previous || run.trigger !== 'schedule' || run.state !== 'pending') continue;
      // After a clock is set back, only the stored runs keep their times from starting again.
      const wasClockWrong = this.#scene.world.controllers.some(({ skew }) => skew.setAtMs > 0);
      if (this.#scheduled.has(key) && !wasClockWrong) this.#violate(`${key} started twice`);
      this.#scheduled.add(key);
    }
    this.#checkAlone();
  }

  /**
   * After a job is written, its schedule may start runs again that started earlier by a clock that was ahead and were
   * deleted.
   */
  #resetSchedule(key: string): void {
    const service = parseKey(clusterId, key)?.ids['name'] ?? '';
    const runs = prefixOf(clusterId, 'job-run', service);
    for (const run of this.#scheduled) if (run.startsWith(runs)) this.#scheduled.delete(run);
  }

  check(): void {
    for (const node of this.#scene.world.nodes) this.#checkStarts(node);
  }

  #violate(text: string): void {
    this.#scene.world.trace.add(`VIOLATION ${text}`);
    this.violations.push(text);
  }

  #note({ instance_id, job, service }: ServiceInstance): void {
    if (job) this.#tasks.set(instance_id, { service, task: `${service}/${job.run_id}/${job.index}` });
  }

  /** Running instances of tasks on a node. */
  #running(node: SimulatedNode): string[] {
    const containers = ownUnits(node)
      .filter(({ state }) => state === 'running')
      .map(({ labels }) => labels.instance);
    const processes = node.host.processes.all().flatMap(({ name }) => (name.startsWith('app-') ? [name.slice(4)] : []));
    return [...containers, ...processes].filter((instance) => this.#tasks.has(instance));
  }

  #endTasks(): void {
    for (const node of this.#scene.world.nodes) {
      for (const instance of this.#running(node)) {
        const draw = this.#random.next();
        const code = this.#random.next();
        if (this.calm || draw < 0.25) node.host.crashUnit(instance, this.calm || code < 0.7 ? 0 : 1);
      }
    }
  }

  /** Two attempts of a task must not run at once, except on a failed or recently reconnected node. */
  #checkAlone(): void {
    const { history, world } = this.#scene;
    const seen = new Map<string, string>();
    for (const node of world.nodes) {
      if (history.wasAbsentWithin(node.id, reconnectedMs)) continue;
      for (const instance of this.#running(node)) {
        const { service, task } = this.#tasks.get(instance) ?? { service: '', task: '' };
        const keys = [
          keyOf(clusterId, 'instance', service, instance),
          keyOf(clusterId, 'assignment', node.id, service, instance),
          keyOf(clusterId, 'node', node.id),
        ];
        if (keys.some((key) => history.wasEditedWithin(key, manualChangeMs))) continue;
        const other = seen.get(task);
        if (other !== undefined && other !== instance)
          this.#violate(`${task} runs twice: as ${other}, and as ${instance} on ${node.id}`);
        seen.set(task, instance);
      }
    }
  }

  /** Each attempt may be started only once, unless its machine was reinstalled. */
  #checkStarts(node: SimulatedNode): void {
    const { starts } = node.host;
    const from = this.#seen.get(node) ?? 0;
    this.#seen.set(node, starts.length);
    for (const { instance } of starts.slice(from)) {
      if (!this.#tasks.has(instance)) continue;
      const times = (this.#started.get(instance) ?? 0) + 1;
      this.#started.set(instance, times);
      if (times > 1 && node.machineId === node.machine)
        this.#violate(`${instance} was started ${times} times on ${node.id}`);
    }
  }
}
