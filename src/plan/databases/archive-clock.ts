// Corrects the times of base backups that were taken while the controller's clock was behind (ADR 61). Pure.
// Guarantees: without a step back of the clock, nothing changes. No backup is dropped.
import type { Archive } from '#model/core/generated.ts';
import { isAhead, timestamp } from '#model/core/time.ts';
import { msOf } from '#plan/backups/archives.ts';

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
  if (!step || basesSince < 0) return withoutStep;
  if (!undoes(jumpMs - lastMs, step.by_s * 1000)) return record;

  const at = timestamp(jumpMs);
  return { ...withoutStep, bases: record.bases.map((base, index) => (index < basesSince ? { ...base, at } : base)) };
}

/**
 * Checks whether a jump forward undoes a step back. A step at boot seems shorter by the time that the machine was off.
 * A much longer jump has another cause, such as a suspended machine.
 */
function undoes(forwardMs: number, backMs: number): boolean {
  return !isAhead(backMs, forwardMs) && !isAhead(forwardMs, 2 * backMs);
}
