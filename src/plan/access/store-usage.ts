// Counts what the records of each stack take of the store, and decides whether they may grow. Pure.
// Guarantees: a deletion, and a change that needs no further block, is never refused. So that such changes cannot fill
// the store either, a service counts with the revisions that it can get, and a scheduled job with its runs.
import { PhotonError } from '#model/core/errors.ts';
import type { Service } from '#model/core/generated.ts';
import { parseJsonObject } from '#model/core/json.ts';
import { type ParsedKey, parseKey } from '#model/core/keys.ts';
import type { Kind } from '#model/core/kinds.ts';
import { jobSettingsOf } from '#model/jobs/defaults.ts';
import { adviceOnQuota, describeShare, storeShareOf } from '#model/placement/shares.ts';
import { keptRevisions } from '#plan/apps/rollouts/revisions.ts';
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
  'database-change',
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
}

/** What one record takes. `name`: that of a service, whose stack pays. */
interface Charge extends Bytes {
  name: string;
}

const noBytes: Bytes = { records: 0, revisions: 0, reserved: 0 };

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
    const previous = this.#byKey.get(key);
    if (previous) this.#add(previous, -1);
    this.#byKey.delete(key);

    const charge = this.#chargeOf(key, value);
    if (!charge) return;
    this.#add(charge, 1);
    this.#byKey.set(key, charge);
  }

  /** Returns the bytes that a change adds to the usage of a stack; 0 if it adds none. */
  growthOf({ after, before, key }: RecordChange): number {
    const [previous, next] = [this.#chargeOf(key, before), this.#chargeOf(key, after)];
    const freed = previous?.name === next?.name ? totalOf(previous) : 0;
    return Math.max(0, totalOf(next) - freed);
  }

  /** Returns why a share has no room for the changes; undefined if all have. `stacks`: those of the writer. */
  refusal(changes: readonly RecordChange[], stacks: readonly string[]): PhotonError | undefined {
    const added = new Map<string, number>();
    for (const change of changes) {
      const growth = this.growthOf(change);
      const charge = growth > 0 ? this.#chargeOf(change.key, change.after) : undefined;
      if (!charge) continue;
      const stack = this.#owners.stackOf(charge.name, stacks);
      // Only a policy that repeats a decision of its target's stack can get here.
      if (stack === undefined || !stacks.includes(stack))
        return new PhotonError('store_denied', 'the policy would not count for the share of your stack in the store', {
          next: 'Give it an id of the form STACK-NAME',
        });
      added.set(stack, (added.get(stack) ?? 0) + growth);
    }

    for (const [stack, bytes] of added) {
      const share = storeShareOf('record_bytes', this.#owners.quotas.get(stack));
      if (this.#usesAtMost(stack, share - bytes)) continue;
      const exceeded = { pool: 'record_bytes', share, stack };
      return new PhotonError('too_large', `the change would exceed ${describeShare(exceeded)} in the store`, {
        next: `Delete services, policies or runs, lower job.keep, or move large files into an image or a volume; or ${adviceOnQuota(exceeded.pool, stack)}`,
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

  #add({ name, records, reserved, revisions }: Charge, sign: 1 | -1): void {
    const word = firstWordOf(name);
    const group = this.#groups.get(word) ?? { total: 0, byName: new Map<string, Bytes>() };
    const before = group.byName.get(name) ?? noBytes;
    const after = {
      records: before.records + sign * records,
      revisions: before.revisions + sign * revisions,
      reserved: before.reserved + sign * reserved,
    };

    group.total += totalOf(after) - totalOf(before);
    if (totalOf(after) === 0) group.byName.delete(name);
    else group.byName.set(name, after);
    if (group.total === 0) this.#groups.delete(word);
    else this.#groups.set(word, group);
  }

  #chargeOf(key: string, value: string | undefined): Charge | undefined {
    const parsed = parseKey(this.#clusterId, key);
    if (!value || !parsed || !countedKinds.includes(parsed.kind)) return undefined;

    const name = this.#payerOf(parsed, value);
    const bytes = inBlocks(Buffer.byteLength(value));
    switch (parsed.kind) {
      case 'service':
        return { ...noBytes, name, records: bytes + keptRunBytes(value), reserved: keptRevisions * bytes };
      case 'revision':
        return { ...noBytes, name, revisions: bytes };
      case 'job-run':
        return { ...noBytes, name, records: Math.max(bytes, runBytes(this.#owners.services.get(name) ?? {})) };
      default:
        return { ...noBytes, name, records: bytes };
    }
  }

  /** Returns the name of a service whose stack pays for a record. The service need not exist. */
  #payerOf({ ids, kind }: ParsedKey, value: string): string {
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

function runBytes(job: Pick<Service, 'job'>): number {
  return inBlocks(jobSettingsOf(job).parallelism * taskBytes);
}

/** Returns the bytes of the runs that the controller can create for a service. Its record may be invalid. */
function keptRunBytes(value: string): number {
  // Most services need no parsing.
  const service = value.includes('"schedule"') ? (parseJsonObject(value) as Partial<Service> | undefined) : undefined;
  const bytes = service?.schedule ? jobSettingsOf(service).keep * runBytes(service) : 0;
  return bytes > 0 ? bytes : 0;
}

function totalOf({ records, reserved, revisions }: Bytes = noBytes): number {
  return records + Math.max(reserved, revisions);
}

function firstWordOf(name: string): string {
  return name.split('-', 1)[0] ?? '';
}
