// Decides which app the kernel kills if a machine runs out of memory, and when the node reports that (ADR 47). Pure.
// The kernel kills the process with the highest sum of its `oom_score_adj` and its own memory, in thousandths of the
// machine's. So by itself it kills an app with many small processes last.
import { initialOomScore, minOomScore } from '#model/apps/oom-score.ts';
import { bytesText } from '#model/core/bytes.ts';
import { type Reason, reasonOf } from '#model/explain/reasons.ts';

/** The memory of a machine, with its swap. */
export interface MachineMemory {
  totalBytes: number;
  availableBytes: number;
  /** How many processes the kernel has killed for lack of memory, also at a limit of their own. */
  kills: number;
}

/** A service in one revision. */
export interface AppRevision {
  service: string;
  revision?: string | undefined;
}

/** The memory of one instance. */
export interface AppMemory extends AppRevision {
  bytes: number;
  /** That of its largest process. */
  largestProcessBytes: number;
  hasLimit: boolean;
  ageMs: number;
}

/** One measurement of all apps, and of the machine right after them. */
export interface MemoryCensus {
  atMs: number;
  machine: MachineMemory;
  apps: readonly AppMemory[];
}

/** A machine has run out of memory. */
export interface Shortage {
  /** When memory was last seen to be short. */
  atMs: number;
  /** Undefined if other programs used more than any app. */
  culprit: AppRevision | undefined;
  reason: Reason;
}

/** The sum for the largest process of an app without memory. The largest daemon must stay below it. */
const baseScore = 500;
const maxScore = 1000;
/** A new app may grow faster than the agent measures it. */
const youngMs = 60_000;
const censusEveryMs = 60_000;
/** A change of this share of the machine's memory calls for a new census. */
const significantShare = 0.03;
/** The fastest growth of apps that the agent expects. */
const growthBytesPerMs = 4_000_000;
const pollMs = { min: 250, max: 2000 };
const short = { share: 0.1, maxBytes: 512 * 2 ** 20 };
/** Long enough for an alert, and for the pause between two starts of an app that crashes. */
const reportedMs = 600_000;
const maxUsers = 3;
const otherPrograms = 'other programs';

/**
 * Returns the `oom_score_adj` for the processes of each app. The kernel then kills the largest process of the service
 * that uses the most memory. Memory within a limit counts half, because placement has reserved it.
 */
export function oomScoresOf({ apps, machine }: MemoryCensus): number[] {
  const totals = bytesByService(apps);
  return apps.map(({ ageMs, hasLimit, largestProcessBytes, service }) => {
    const countedBytes = (totals.get(service) ?? 0) / (hasLimit ? 2 : 1);
    const score = baseScore + Math.round((maxScore * (countedBytes - largestProcessBytes)) / machine.totalBytes);
    const minScore = ageMs < youngMs && !hasLimit ? initialOomScore : minOomScore;
    return Math.min(maxScore, Math.max(minScore, score));
  });
}

function bytesByService(apps: readonly AppMemory[]): Map<string, number> {
  const totals = new Map<string, number>();
  for (const { bytes, service } of apps) totals.set(service, (totals.get(service) ?? 0) + bytes);
  return totals;
}

/** Returns how long the agent may wait until it reads the machine's memory again. */
export function memoryPollMs(machine: MachineMemory | undefined): number {
  const untilFullMs = (machine?.availableBytes ?? Infinity) / growthBytesPerMs;
  return Math.min(pollMs.max, Math.max(pollMs.min, untilFullMs));
}

/** Checks whether the scores of the last census may be outdated. */
export function isCensusDue(last: MemoryCensus, machine: MachineMemory, nowMs: number): boolean {
  const changedBytes = Math.abs(machine.availableBytes - last.machine.availableBytes);
  return (
    machine.kills !== last.machine.kills ||
    changedBytes >= significantShare * machine.totalBytes ||
    nowMs - last.atMs >= censusEveryMs
  );
}

/** Checks whether so little memory is left that a kill by the kernel counts as one for the whole machine. */
export function isShort({ availableBytes, totalBytes }: MachineMemory): boolean {
  return availableBytes < Math.min(short.share * totalBytes, short.maxBytes);
}

/** Checks whether the measurement of a new app may explain a shortage: its start can be reported after the kill. */
export function lacksCulprit(shortage: Shortage | undefined, nowMs: number): boolean {
  return shortage !== undefined && !shortage.culprit && nowMs - shortage.atMs < youngMs;
}

/** Returns the census that shows who used the memory; undefined if the kernel killed nothing between the two. */
export function censusAtKill(before: MemoryCensus, after: MemoryCensus): MemoryCensus | undefined {
  return after.machine.kills === before.machine.kills ? undefined : fullerCensus(before, after);
}

/** Returns the census with less available memory. */
export function fullerCensus(before: MemoryCensus, after: MemoryCensus): MemoryCensus {
  return before.machine.availableBytes < after.machine.availableBytes ? before : after;
}

/**
 * Returns the memory shortage after the kernel has killed a process, with its culprit: the service that uses the most
 * memory. If the census shows no shortage, the culprit is `killed`, an app without a limit that may have grown
 * unmeasured. The reason stays while the culprit does, so that not each kill changes the node's record.
 */
export function shortageAfterKill(
  before: Shortage | undefined,
  { apps, machine }: MemoryCensus,
  nowMs: number,
  killed?: AppRevision,
): Shortage {
  const appBytes = apps.reduce((sum, { bytes }) => sum + bytes, 0);
  const otherBytes = Math.max(0, machine.totalBytes - machine.availableBytes - appBytes);
  const largestFirst = [...bytesByService(apps), [otherPrograms, otherBytes] as const].sort(([, a], [, b]) => b - a);
  const unmeasuredCulprit = isShort(machine) ? undefined : killed;
  const culprit = unmeasuredCulprit ?? apps.find(({ service }) => service === largestFirst[0]?.[0]);
  if (before && before.culprit?.service === culprit?.service) return { ...before, culprit, atMs: nowMs };

  const users = largestFirst.slice(0, maxUsers).map(([name, bytes]) => `${name} (${bytesText(bytes)})`);
  return { atMs: nowMs, culprit, reason: reasonOf('memory_exhausted', { users, killed: unmeasuredCulprit?.service }) };
}

/**
 * Returns the shortage while its cause lasts. It ends once memory is free, and its culprit was changed or removed, or
 * has behaved for a while. `assigned`: the apps of the node.
 */
export function lastingShortage(
  shortage: Shortage,
  machine: MachineMemory,
  assigned: readonly AppRevision[],
  nowMs: number,
): Shortage | undefined {
  if (isShort(machine)) return { ...shortage, atMs: nowMs };

  const { atMs, culprit } = shortage;
  const isGone =
    culprit && !assigned.some(({ revision, service }) => service === culprit.service && revision === culprit.revision);
  return isGone || nowMs - atMs >= reportedMs ? undefined : shortage;
}
