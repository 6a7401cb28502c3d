// Decides when an app without a port is ready: nothing can probe it from outside, so it must run for a while, or open a port. Pure.
// Guarantees: an app that ends sooner was never ready. If the clock was set back, a running app does not wait.
import { healthOf } from '#model/defaults.ts';
import { listens } from '#plan/node/job.ts';
import type { LocalInstance } from '#plan/node/local-instances.ts';

/** Milliseconds until the app has run for `healthy_after` intervals; undefined if it has, or if that does not decide its state. */
export function settlesInMs(
  { assignment, memory, unit }: Pick<LocalInstance, 'assignment' | 'memory' | 'unit'>,
  nowMs: number,
): number | undefined {
  const { health, job, protocol } = assignment;
  const { healthy_after: passes, interval_s: intervalS, type } = healthOf({ health, protocol });
  const found = unit.known ? unit.value : undefined;
  const isChecked = type !== 'none' && !(type === 'image' && !found?.health);
  if (job || listens(assignment) || memory.listening || isChecked || found?.state !== 'running' || found.startedAt === undefined)
    return undefined;
  const settlesMs = 1000 * passes * intervalS;
  const ranMs = nowMs - found.startedAt;
  return ranMs >= 0 && ranMs < settlesMs ? settlesMs - ranMs : undefined;
}
