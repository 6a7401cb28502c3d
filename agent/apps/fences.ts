// Keeps a deadline for each container with `stop_after_s`, at which the machine kills it without the agent (ADR 70).
// Guarantees: such a container starts only with its deadline. A deadline counts from a read that has found this agent's
// session in the store, so it passes before the controller has seen the node absent for as long. Closing leaves the
// deadlines to the next agent.
import { driverOfRun } from '#model/core/drivers.ts';
import { embed } from '#model/core/embed.ts';
import { PhotonError } from '#model/core/errors.ts';
import { keyOf } from '#model/core/keys.ts';
import { parseRecord } from '#model/validation/parse-entry.ts';
import { isLeaving, type LocalInstance } from '#plan/core/node/local-instance.ts';
import { mayHaveFence, stoppedAfterS, supportsFences } from '#plan/nodes/disconnect.ts';
import { KeyedMutex } from '#platform/keyed-mutex.ts';
import type { Guard, NodePorts, Timer } from '#platform/ports.ts';
import { repeat } from '#platform/time/periodic.ts';
import type { Engines } from '#agent/core/engines.ts';
import type { Part, PassResult } from '#agent/core/part.ts';
import type { Deadlines } from '#agent/processes/deadlines.ts';

const killContainer = embed(import.meta, './kill-container.sh');
const renewEveryMs = 5000;
const prefix = 'fence.';

interface FencesOptions extends NodePorts {
  deadlines: Pick<Deadlines, 'arm' | 'disarm' | 'list'>;
  engines: Engines;
  /** Returns the agent's session, while the store is trusted. */
  guard: () => Guard | undefined;
  /** Called if an instance has another fence to report. */
  onChange: () => void;
}

/** Returns the start of the names of an instance's deadlines. The id of the container follows. */
function prefixOf({ assignment }: LocalInstance): string {
  return `${prefix}${assignment.service}.${assignment.instance_id}.`;
}

function needsFence(instance: LocalInstance): boolean {
  const isGone = isLeaving(instance) && instance.unit.known && !instance.unit.value;
  return mayHaveFence(instance.assignment) && !isGone;
}

export class Fences implements Part {
  readonly #options: FencesOptions;
  readonly #mutex = new KeyedMutex();
  /** The instances that need a fence, by name; undefined before the store was trusted. */
  #instances: ReadonlyMap<string, LocalInstance> | undefined;
  /** What this run of the agent has armed, by the name of the instance. */
  readonly #armed = new Map<string, { container: string; seconds: number; dueMs: number }>();
  #timer: Timer | undefined;
  #isRenewing = false;
  #isEngineLocal: boolean | undefined;

  constructor(options: FencesOptions) {
    this.#options = options;
  }

  start(): void {
    this.#timer = repeat(this.#options.clock, renewEveryMs, 'fences', () => this.#renewAll());
  }

  /** Learns which instances need a fence. The first pass renews at once, as the restart has used up some time. */
  follow({ reading, work }: PassResult): void {
    if (reading.trustLevel !== 'trusted') return;
    const isFirst = this.#instances === undefined;
    const fenced = supportsFences(reading.meta?.record) ? work.filter(needsFence) : [];
    this.#instances = new Map(fenced.map((instance) => [instance.name, instance]));
    if (isFirst) void this.#renewAll();
  }

  close(): void {
    this.#timer?.cancel();
  }

  /** Returns the seconds of an instance's fence, for its report. Until its first renewal, the `reported` ones stay. */
  secondsOf(name: string, reported: number | undefined): number | undefined {
    return this.#instances?.has(name) ? (this.#armed.get(name)?.seconds ?? reported) : undefined;
  }

  /** Arms the fence of a container that is about to start, if it needs one. Throws if it must not start now. */
  async beforeStart(name: string, container: string): Promise<void> {
    const { clock, clusterId, guard, nodeId, store } = this.#options;
    const instance = this.#instances?.get(name);
    if (!instance || !(await this.#canKill(instance))) return;

    // A short outage of the store does not keep a crashed app down.
    const armed = this.#armed.get(name);
    if (!guard() && armed?.container === container && clock.monotonic() < armed.dueMs) return;

    // A node that has just returned may not know yet that the instance was replaced.
    const { instance_id: id, service } = instance.assignment;
    const contactMs = await this.#confirmSession();
    const { kv } = await store.get(keyOf(clusterId, 'assignment', nodeId, service, id));
    if (contactMs === undefined || parseRecord(clusterId, 'assignment', kv)?.desired !== 'running')
      throw new PhotonError('conflict', `could not start ${id}: the store does not confirm that it may run here`);
    await this.#mutex.take(prefix, () => this.#arm(instance, container, contactMs));
  }

  /** Disarms the fences that are no longer needed, and renews the others. Never rejects. */
  async #renewAll(): Promise<void> {
    if (this.#isRenewing || !this.#instances) return;
    this.#isRenewing = true;
    try {
      await this.#mutex.take(prefix, () => this.#disarmUnused());
      const contactMs = this.#instances.size > 0 ? await this.#confirmSession() : undefined;
      if (contactMs !== undefined) await this.#mutex.take(prefix, () => this.#armAll(contactMs));
    } catch (err) {
      this.#options.log.warn({ err }, 'could not renew the fences; the machine kills their containers if this lasts');
    } finally {
      this.#isRenewing = false;
    }
  }

  async #disarmUnused(): Promise<void> {
    const { deadlines } = this.#options;
    const used = [...(this.#instances?.values() ?? [])].map(prefixOf);
    for (const name of deadlines.list())
      if (name.startsWith(prefix) && !used.some((start) => name.startsWith(start))) await deadlines.disarm(name);
    for (const name of this.#armed.keys()) if (!this.#instances?.has(name)) this.#armed.delete(name);
  }

  /** Renews each fence, and gives one to a container that began without. An engine that hangs delays no renewal. */
  async #armAll(contactMs: number): Promise<void> {
    const names = this.#options.deadlines.list();
    const errors: unknown[] = [];
    for (const instance of this.#instances?.values() ?? []) {
      const container = names.find((name) => name.startsWith(prefixOf(instance)))?.slice(prefixOf(instance).length);
      const unit = instance.unit.known ? instance.unit.value : undefined;
      try {
        if (container !== undefined) await this.#arm(instance, container, contactMs);
        else if (unit && (await this.#canKill(instance))) await this.#arm(instance, unit.id, contactMs);
      } catch (error) {
        errors.push(error);
      }
    }
    if (errors.length > 0) throw errors[0];
  }

  /** Sets the deadline of an instance's container, and disarms those of its previous containers. */
  async #arm(instance: LocalInstance, container: string, contactMs: number): Promise<void> {
    const { clock, deadlines, onChange } = this.#options;
    const seconds = stoppedAfterS(instance.assignment);
    const dueMs = contactMs + 1000 * seconds;
    const name = prefixOf(instance) + container;
    // It repeats, because an engine that hangs may carry out a start much later.
    const command = ['sh', '-c', killContainer, 'sh', container];
    await deadlines.arm(name, dueMs - clock.monotonic(), command, { isRepeated: true });
    for (const other of deadlines.list())
      if (other !== name && other.startsWith(prefixOf(instance))) await deadlines.disarm(other);

    const hasChanged = this.#armed.get(instance.name)?.seconds !== seconds;
    this.#armed.set(instance.name, { container, seconds, dueMs });
    if (hasChanged) onChange();
  }

  /** Returns a monotonic time at which the store still had this agent's session; undefined if it has none. */
  async #confirmSession(): Promise<number | undefined> {
    const { clock, guard, store } = this.#options;
    const session = guard();
    if (!session || !('modRevision' in session)) return undefined;
    const sentAtMs = clock.monotonic();
    const { kv } = await store.get(session.key);
    return kv?.modRevision === session.modRevision ? sentAtMs : undefined;
  }

  /** Checks whether this machine has the containers. It asks only once, as the engine may hang later. */
  async #canKill({ assignment }: LocalInstance): Promise<boolean> {
    const engine = this.#options.engines[driverOfRun(assignment.run ?? {})];
    this.#isEngineLocal ??= await engine?.isOnThisMachine?.();
    return this.#isEngineLocal === true;
  }
}
