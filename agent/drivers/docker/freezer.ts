// Freezes containers through their cgroups (ADR 68). `docker pause` would mark them as unhealthy until their next
// check, and only a working engine could end it.
// Guarantees: changes only the cgroups of this node's containers. Thawing them needs no engine.
import { writeFileSync } from 'node:fs';
import { stat } from 'node:fs/promises';
import { basename, dirname } from 'node:path';
import type Docker from 'dockerode';
import { readOrEmpty } from '#agent/processes/cgroups.ts';
import { readKernelFile } from '#agent/processes/kernel-files.ts';
import { asPhotonError, PhotonError } from '#model/core/errors.ts';
import { runKey } from '#plan/apps/health/readiness-and-crashes.ts';
import { instanceName } from '#plan/core/node/snapshot.ts';
import { freezerFiles } from '#plan/explain/usage/files.ts';
import type { Clock, Freezer, Unit, UnitGroup } from '#platform/ports.ts';
import { processesOfContainer } from './usage.ts';

interface FreezerOptions {
  clock: Clock;
  /** Lists the containers of this node. */
  list: () => Promise<Unit[]>;
}

const cgroupRoot = '/sys/fs/cgroup';
const pollMs = 2;
/** A process freezes once its system call has ended, which a slow disk delays. */
const freezeTimeoutMs = 5000;
/** Longer than any pause. */
const startMemoryMs = 600_000;

const nameOf = ({ instance, service }: Unit['labels']): string => instanceName({ service, instance_id: instance });

const isVersion1 = (file: string): boolean => basename(file) === 'freezer.state';

const wordsOf = (file: string) =>
  isVersion1(file) ? { freeze: 'FROZEN', thaw: 'THAWED' } : { freeze: '1', thaw: '0' };

/** Checks whether all processes of a cgroup have stopped. */
function isFrozen(file: string): boolean {
  if (isVersion1(file)) return readOrEmpty(file).trim() === 'FROZEN';
  return readOrEmpty(`${dirname(file)}/cgroup.events`).includes('frozen 1');
}

/** Returns the file that freezes a container. Throws `unsupported` if this machine shows none. */
function fileOf({ id, labels, pid }: Unit): string {
  const candidates = freezerFiles(readOrEmpty(`/proc/${pid}/cgroup`), id).map((path) => `${cgroupRoot}/${path}`);
  const file = candidates.find((path) => readOrEmpty(path) !== '');
  if (file !== undefined) return file;
  throw new PhotonError('unsupported', `could not pause ${labels.service}: found no cgroup that freezes its container`);
}

export class CgroupFreezer implements Freezer {
  readonly #options: FreezerOptions;
  /** By the name of an instance: when it was last thawed, in ms since 1970; infinite while it is frozen. */
  readonly #thawedAtMs = new Map<string, number>();
  /** By the id of an instance: its last start, by the monotonic clock. */
  readonly #startedAtMs = new Map<string, number>();

  constructor(options: FreezerOptions) {
    this.#options = options;
  }

  /** Records that a container has started. A short task may be gone again when the pause ends. */
  noteStart(instance: string): void {
    const nowMs = this.#options.clock.monotonic();
    for (const [id, atMs] of this.#startedAtMs) if (nowMs - atMs > startMemoryMs) this.#startedAtMs.delete(id);
    this.#startedAtMs.set(instance, nowMs);
  }

  wasFrozenSince(name: string, sinceMs: number): boolean {
    const thawedAtMs = this.#thawedAtMs.get(name) ?? -Infinity;
    // A time in the future is from before the clock was set back.
    return thawedAtMs === Infinity || (sinceMs <= thawedAtMs && thawedAtMs <= this.#options.clock.now());
  }

  /**
   * Checks whether the last check that the engine has run in a container may have failed only because it was frozen.
   */
  hasDisturbedCheck({ labels }: Unit, { State }: Docker.ContainerInspectInfo): boolean {
    const last = State.Health?.Log?.at(-1);
    return last !== undefined && this.wasFrozenSince(nameOf(labels), Date.parse(last.Start));
  }

  async groupOf(instances: readonly string[]): Promise<UnitGroup> {
    const sinceMs = this.#options.clock.monotonic();
    const hasStarted = (id: string): boolean => (this.#startedAtMs.get(id) ?? -Infinity) >= sinceMs;
    const units = await this.#running(instances);
    const files = units.map(fileOf);
    const runsOf = (list: Unit[]): string => list.map(runKey).join();
    const [first = ''] = files;

    return {
      thawCommand: ['sh', '-c', 'echo "$0" | tee "$@"', wordsOf(first).thaw, ...files],
      countFrozen: () => files.filter(isFrozen).length,
      size: files.length,
      freeze: () => this.#freeze(units, files),
      thaw: () => this.#thaw(units, files),
      hasChanged: async () => instances.some(hasStarted) || runsOf(await this.#running(instances)) !== runsOf(units),
      mapsFilesOn: (devices) => mapsFilesOn(units, devices),
    };
  }

  /** Returns the running containers of these instances, and forgets the instances that have none any more. */
  async #running(instances: readonly string[]): Promise<Unit[]> {
    const all = await this.#options.list();
    const existing = new Set(all.map(({ labels }) => nameOf(labels)));
    for (const name of this.#thawedAtMs.keys()) if (!existing.has(name)) this.#thawedAtMs.delete(name);
    return all.filter(({ labels, state }) => state === 'running' && instances.includes(labels.instance));
  }

  async #freeze(units: readonly Unit[], files: readonly string[]): Promise<void> {
    const { clock } = this.#options;
    for (const { labels } of units) this.#thawedAtMs.set(nameOf(labels), Infinity);

    const untilMs = clock.monotonic() + freezeTimeoutMs;
    for (;;) {
      // Version 1 may miss a process that starts meanwhile, unless it is asked again.
      for (const file of files) writeFileSync(file, wordsOf(file).freeze);
      if (files.every(isFrozen)) return;
      if (clock.monotonic() > untilMs)
        throw new PhotonError('timeout', `a container did not freeze within ${freezeTimeoutMs / 1000} s`);
      await clock.sleep(pollMs);
    }
  }

  #thaw(units: readonly Unit[], files: readonly string[]): void {
    const failures = files.flatMap((file) => {
      try {
        writeFileSync(file, wordsOf(file).thaw);
        return [];
      } catch (thrown) {
        // The cgroup ends with its container.
        return readOrEmpty(file) === '' ? [] : asPhotonError(thrown).message;
      }
    });
    for (const { labels } of units) this.#thawedAtMs.set(nameOf(labels), this.#options.clock.now());
    if (failures.length > 0) throw new PhotonError('process_failed', `could not resume a container: ${failures[0]}`);
  }
}

/** Checks whether a container may write to a file on one of these devices through a shared mapping. */
async function mapsFilesOn(units: readonly Unit[], devices: readonly number[]): Promise<boolean> {
  const pids = (await Promise.all(units.map(processesOfContainer))).flat();
  for (const pid of pids) {
    const maps = await readKernelFile(`/proc/${pid}/maps`);
    if (maps === undefined) return true;
    for (const path of writtenMappings(maps)) {
      const file = await stat(`/proc/${pid}/root${path}`).catch(() => undefined);
      if (file && devices.includes(file.dev)) return true;
    }
  }
  return false;
}

/** Returns the paths of the shared and writable mappings in /proc/PID/maps, except the index that SQLite rebuilds. */
function writtenMappings(maps: string): string[] {
  const lines = maps.split('\n').filter((line) => /^\S+ .w.s /.test(line) && line.includes('/'));
  return [...new Set(lines.map((line) => line.slice(line.indexOf('/'))))].filter((path) => !path.endsWith('-shm'));
}
