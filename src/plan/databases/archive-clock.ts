// Corrects the times of base backups that were taken while the controller's clock was behind (ADR 61). Pure.
// Guarantees: without a step back of the clock, nothing changes. No backup is dropped.
import type { Archive } from '#model/core/generated.ts';
import { dayMs, isAhead, timestamp } from '#model/core/time.ts';
import { msOf } from '#plan/backups/archives.ts';

/** Steps are measured from the newest WAL, which may be this old. */
const maxWalLagMs = 600_000;

/**
 * Returns an archive's record after a step of the clock. It notes a step back. Once a jump forward has undone that
 * step, the base backups in between count only from the jump on: their own times are too early for their data.
 * `jumpMs`: when the clock last jumped, by its present time.
 */
export function afterClockStep(record: Archive, nowMs: number, jumpMs: number): Archive {
  const { step_back: step, ...withoutStep } = record;
  const [newest] = record.bases;
  const lastMs = msOf(newest?.wal[0]?.until ?? newest?.at);
  if (newest && isAhead(lastMs, nowMs) && step?.base !== newest.id)
    return { ...record, step_back: { base: newest.id, by_s: Math.round((lastMs - nowMs) / 1000) } };

  const basesSince = record.bases.findIndex(({ id }) => id === step?.base);
  const before = record.bases[basesSince];
  if (!step || !before) return withoutStep;

  if (step.undone_at !== undefined) {
    const at = step.undone_at;
    // Until later WAL arrives, only their own times restore the newest data.
    if (msOf(newest?.wal[0]?.until) < msOf(at)) return record;
    const bases = record.bases.map((base, index) =>
      index < basesSince && msOf(base.at) < msOf(at) ? { ...base, at } : base,
    );
    return { ...withoutStep, bases };
  }

  const backMs = step.by_s * 1000;
  const endMs = msOf(before.wal[0]?.until ?? before.at);
  // A clock that has kept its new time for a day is believed.
  if (basesSince > 0 && lastMs - (endMs - backMs) > dayMs) return withoutStep;
  if (!undoes(jumpMs - lastMs, backMs, lastMs > endMs)) return record;
  return { ...record, step_back: { ...step, undone_at: timestamp(jumpMs) } };
}

/**
 * Checks whether a jump forward undoes a step back. A step at boot seems shorter by the time that the machine was off.
 * A longer jump has another cause, such as a suspended machine. `hasCaughtUp`: the clock has since passed the time of
 * the step, so it may well be right, and the jump must match closely.
 */
function undoes(forwardMs: number, backMs: number, hasCaughtUp: boolean): boolean {
  const slackMs = hasCaughtUp ? Math.min(backMs, maxWalLagMs) : backMs;
  return !isAhead(backMs, forwardMs) && !isAhead(forwardMs, backMs + slackMs);
}
