// Finds the running containers whose pool was unmounted, and those with a database on a mergerfs union.
// Guarantees: a lost pool is found without any access to a disk. A volume without a database is not searched repeatedly.
import type { AgentInterfaces } from '#agent/core/interfaces.ts';
import { dataVolumes, runOfSlot } from '#model/volumes/mounts.ts';
import { runKey } from '#plan/apps/health/readiness-and-crashes.ts';
import type { LocalInstance } from '#plan/core/node/local-instance.ts';
import type { LostPool, UnionDatabase } from '#plan/core/node/snapshot.ts';
import { databaseSuffix, isCopyOfDatabase } from '#plan/volumes/copy-ids.ts';
import { isUnionTarget, lostPoolOf, unionMountsIn } from '#plan/volumes/unions.ts';

type UnionWatchOptions = Pick<AgentInterfaces, 'findCopy' | 'readMountinfo'>;

export class UnionWatch {
  readonly #options: UnionWatchOptions;
  /** The volumes that had no database any more, each with the run of its app. */
  #cleared = new Set<string>();

  constructor(options: UnionWatchOptions) {
    this.#options = options;
  }

  /** Returns the runs that have a dead mount of a pool. Never rejects. */
  async lostPools(work: readonly LocalInstance[]): Promise<LostPool[]> {
    const apps = await this.#appsOnUnions(work);
    // After those of the apps, so that no app has started since.
    const table = apps.length > 0 ? await this.#options.readMountinfo?.(process.pid) : undefined;
    if (table === undefined) return [];

    return apps.flatMap(({ assignment, mounts, unit }) => {
      const targets = (assignment.run?.volumes ?? []).map(({ target }) => target);
      const pool = lostPoolOf(mounts, unionMountsIn(table), targets);
      return pool === undefined ? [] : { unit, pool };
    });
  }

  /** Returns the volumes on a union that have held a database, and still do. Never rejects. */
  async databases(work: readonly LocalInstance[]): Promise<UnionDatabase[]> {
    const found: UnionDatabase[] = [];
    const cleared = new Set<string>();
    for (const { assignment, mounts, unit } of await this.#appsOnUnions(work)) {
      for (const { source, target } of dataVolumes(runOfSlot(assignment.run, assignment.slot))) {
        if (!isUnionTarget(mounts, target) || !isCopyOfDatabase(assignment, source)) continue;
        const key = `${unit} ${source}`;
        if (this.#cleared.has(key) || !(await this.#hasDatabase(source))) cleared.add(key);
        else found.push({ service: assignment.service, volume: source });
      }
    }
    this.#cleared = cleared;
    return found;
  }

  /** Searches a volume that has held a database. If that fails, it counts as still there. */
  async #hasDatabase(source: string): Promise<boolean> {
    const copy = await this.#options.findCopy?.(source, true).catch(() => undefined);
    return !copy || copy.id.endsWith(databaseSuffix);
  }

  /** Returns the running apps that have volumes, and any mount of a union. */
  async #appsOnUnions(work: readonly LocalInstance[]) {
    const apps = [];
    for (const { assignment, unit: observed } of work) {
      const unit = observed.known ? observed.value : undefined;
      if (unit?.pid === undefined || unit.state !== 'running' || !assignment.run?.volumes?.length) continue;
      const mounts = unionMountsIn((await this.#options.readMountinfo?.(unit.pid)) ?? '');
      if (mounts.length > 0) apps.push({ assignment, mounts, unit: runKey(unit) });
    }
    return apps;
  }
}
