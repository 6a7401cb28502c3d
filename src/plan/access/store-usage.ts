// Counts what the records of each stack take of the store, and decides whether they may grow. Pure.
// Guarantees: a deletion, and a change that needs no further block, is never refused. So that such changes cannot fill
// the store either, a service counts with the revisions that it can get, a scheduled job with its runs, and a run with
// the tasks that it can get.
import { advise } from '#model/core/advice.ts';
import { PhotonError } from '#model/core/errors.ts';
import type { JobRun, Service } from '#model/core/generated.ts';
import { parseJsonObject } from '#model/core/json.ts';
import { type ParsedKey, parseKey } from '#model/core/keys.ts';
import type { Kind } from '#model/core/kinds.ts';
import { jobSettingsOf } from '#model/jobs/defaults.ts';
import { adviceOnQuota, describeShare, storeShareOf } from '#model/placement/shares.ts';
import { keptRevisions } from '#plan/apps/rollouts/revisions.ts';
import { hasEnded } from '#plan/jobs/run.ts';
import type { Owners } from './owners.ts';
import { payerOfPolicy } from '#plan/network/policies/policy-payer.ts';

/** The kinds of which a stack can have any number. Its instances and its secrets have their own limits. */
export const countedKinds: readonly Kind[] = [
  'service',
  'revision',
  'policy',
  'job-run',
  'volume',
  'backup',
  'backup-request',
  'stack-backup',
  'database-change',
  'deployment',
];

/** A record counts in whole blocks: a small one costs the daemons far more than its bytes. */
const blockBytes = 4096;
/** What the controller adds to the record of a run for each task. */
const taskBytes = 256;

/** A write. Without `after`, it is a deletion. */
export interface RecordChange {
  key: string;
  before: string | undefined;
  after: string | undefined;
}

interface Bytes {
  records: number;
  revisions: number;
  /** For revisions, whether they exist or not. */
  reserved: number;
  /** The number of runs that have not begun. They get the `parallelism` that their job has then. */
  waitingRuns: number;
  /** What each of them then takes beyond one block. */
  runGrowth: number;
}

/** What one record takes. `name`: that of a service, whose stack pays. */
interface Charge extends Bytes {
  name: string;
}

const noBytes: Bytes = { records: 0, revisions: 0, reserved: 0, waitingRuns: 0, runGrowth: 0 };

export class StoreUsage {
  readonly #clusterId: string;
  readonly #owners: Owners;
  readonly #byKey = new Map<string, Charge>();
  /** By the first word of a name, and by the name. Not by stack: a name can pass to a new stack. */
  readonly #groups = new Map<string, { total: number; byName: Map<string, Bytes> }>();

  constructor(clusterId: string, owners: Owners) {
    this.#clusterId = clusterId;
    this.#owners = owners;
  }

  /** Counts the value of a key instead of its previous one. */
  set(key: string, value: string | undefined): void {
    this.#replace(key, this.#chargeOf(key, value));
  }

  /** Checks whether a change can add to the usage of a stack. */
  grows({ after, before, key }: RecordChange): boolean {
    const previous = this.#chargeOf(key, before);
    const next = this.#chargeOf(key, after);
    if (!next || next.name !== previous?.name) return next !== undefined;
    return (
      totalOf(next) > totalOf(previous) ||
      next.waitingRuns > previous.waitingRuns ||
      next.runGrowth > previous.runGrowth
    );
  }

  /**
   * Returns an error if the changes would exceed a stack's share of the store; undefined if they fit. It leaves the
   * counted usage unchanged. `stacks`: those of the writer.
   */
  refusal(changes: readonly RecordChange[], stacks: readonly string[]): PhotonError | undefined {
    const charges = new Map<string, Charge>();
    const payers = new Set<string>();
    for (const change of changes) {
      const charge = this.grows(change) ? this.#chargeOf(change.key, change.after) : undefined;
      if (!charge) continue;
      const stack = this.#owners.stackOf(charge.name, stacks);
      // Only a policy that repeats a decision of its target's stack can get here.
      if (stack === undefined || !stacks.includes(stack))
        return new PhotonError('store_denied', 'the policy would not count for the share of your stack in the store', {
          next: 'Give it an id of the form STACK-NAME',
        });
      charges.set(change.key, charge);
      payers.add(stack);
    }

    // What a job adds depends on its runs, and the reverse. So the changes are counted together, and then undone.
    const previousCharges = [...charges].map(([key, charge]) => [key, this.#replace(key, charge)] as const);
    const refusal = this.#exceededShare(payers);
    for (const [key, charge] of previousCharges) this.#replace(key, charge);
    return refusal;
  }

  #exceededShare(stacks: Iterable<string>): PhotonError | undefined {
    for (const stack of stacks) {
      const share = storeShareOf('record_bytes', this.#owners.quotas.get(stack));
      if (this.#usesAtMost(stack, share)) continue;
      const exceeded = { pool: 'record_bytes', share, stack };
      return new PhotonError('too_large', `the change would exceed ${describeShare(exceeded)} in the store`, {
        next: advise`Delete services, policies or runs, lower job.keep or job.parallelism, or move large files into an image or a volume; or ${adviceOnQuota(exceeded.pool, stack)}`,
      });
    }
    return undefined;
  }

  #usesAtMost(stack: string, maxBytes: number): boolean {
    const group = this.#groups.get(firstWordOf(stack));
    // An ordinary write ends here.
    if ((group?.total ?? 0) <= maxBytes) return true;

    let used = 0;
    for (const [name, bytes] of group?.byName ?? [])
      if (this.#owners.stackOf(name, [stack]) === stack) used += totalOf(bytes);
    return used <= maxBytes;
  }

  /** Counts a charge for a key, and returns its previous one. */
  #replace(key: string, charge: Charge | undefined): Charge | undefined {
    const previous = this.#byKey.get(key);
    if (previous) this.#add(previous, -1);
    this.#byKey.delete(key);

    if (charge) {
      this.#add(charge, 1);
      this.#byKey.set(key, charge);
    }
    return previous;
  }

  /** Adds a record's bytes to the totals of its name and its group, or subtracts them if `sign` is -1. */
  #add({ name, records, reserved, revisions, runGrowth, waitingRuns }: Charge, sign: 1 | -1): void {
    const word = firstWordOf(name);
    const group = this.#groups.get(word) ?? { total: 0, byName: new Map<string, Bytes>() };
    const before = group.byName.get(name) ?? noBytes;
    const after = {
      records: before.records + sign * records,
      revisions: before.revisions + sign * revisions,
      reserved: before.reserved + sign * reserved,
      waitingRuns: before.waitingRuns + sign * waitingRuns,
      runGrowth: before.runGrowth + sign * runGrowth,
    };

    group.total += totalOf(after) - totalOf(before);
    if (totalOf(after) === 0) group.byName.delete(name);
    else group.byName.set(name, after);
    if (group.total === 0) this.#groups.delete(word);
    else this.#groups.set(word, group);
  }

  /** Returns who pays for a record in the store, and how many bytes; undefined if it is not counted. */
  #chargeOf(key: string, value: string | undefined): Charge | undefined {
    const parsed = parseKey(this.#clusterId, key);
    if (!value || !parsed || !countedKinds.includes(parsed.kind)) return undefined;

    const name = this.#payerOf(parsed, value);
    const bytes = inBlocks(Buffer.byteLength(value));
    switch (parsed.kind) {
      case 'service': {
        const { keptRuns, runBytes } = runsOfJob(value);
        const records = bytes + keptRuns * runBytes;
        return { ...noBytes, name, records, reserved: keptRevisions * bytes, runGrowth: runBytes - blockBytes };
      }
      case 'revision':
        return { ...noBytes, name, revisions: bytes };
      case 'job-run': {
        const { isWaiting, tasks } = tasksOfRun(value);
        const records = Math.max(bytes, inBlocks(tasks * taskBytes));
        return { ...noBytes, name, records, waitingRuns: Number(isWaiting) };
      }
      default:
        return { ...noBytes, name, records: bytes };
    }
  }

  /** Returns the name of a service whose stack pays for a record. The service need not exist. */
  #payerOf({ ids, kind }: ParsedKey, value: string): string {
    if (kind === 'deployment' || kind === 'stack-backup') return `${ids['stack']}-`;
    if (kind !== 'policy') return ids['service'] ?? ids['name'] ?? '';

    const { source_service: source, stack, target_service: target } = parseJsonObject(value) ?? {};
    const id = ids['policy_id'] ?? '';
    if (typeof stack === 'string') return `${stack}-`;
    if (typeof source !== 'string' || typeof target !== 'string') return id;
    const policy = { policy_id: id, source_service: source, target_service: target };
    return payerOfPolicy(policy, this.#owners.services.get(target));
  }
}

function inBlocks(bytes: number): number {
  return Math.ceil(bytes / blockBytes) * blockBytes;
}

/** Returns how many runs the controller can create for a service, and the bytes of each. Its record may be invalid. */
function runsOfJob(value: string): { keptRuns: number; runBytes: number } {
  // Most services need no parsing.
  const service = (value.includes('"job"') ? parseJsonObject(value) : undefined) as Partial<Service> | undefined;
  const { keep, parallelism } = jobSettingsOf(service ?? {});
  return {
    keptRuns: service?.schedule && keep > 0 ? keep : 0,
    runBytes: parallelism > 0 ? inBlocks(parallelism * taskBytes) : blockBytes,
  };
}

/** Returns the number of a run's tasks, and whether the controller will still create them. It may be invalid. */
function tasksOfRun(value: string): { isWaiting: boolean; tasks: number } {
  const run = (parseJsonObject(value) ?? {}) as Partial<JobRun>;
  const tasks = Array.isArray(run.tasks) ? run.tasks.length : 0;
  return { isWaiting: !hasEnded(run) && (run.revision === undefined || tasks === 0), tasks };
}

function totalOf({ records, reserved, revisions, runGrowth, waitingRuns }: Bytes): number {
  return records + Math.max(reserved, revisions) + waitingRuns * runGrowth;
}

function firstWordOf(name: string): string {
  return name.split('-', 1)[0] ?? '';
}
