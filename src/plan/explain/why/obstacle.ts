// Turns a finding into an obstacle of `why`.
// Guarantees: the obstacle has the reason, the severity and the `since` of its finding.
import { type Advice, adviceFields } from '#model/core/advice.ts';
import type { ClusterFinding } from '#plan/explain/findings/finding.ts';
import type { Elaboration, Obstacle } from './parts.ts';

/** Converts a finding into an obstacle. `more` may replace its subject, message, advice and retry time. */
export function obstacleOf(
  finding: ClusterFinding,
  adviser: (finding: ClusterFinding) => string | Advice,
  more: Elaboration = {},
): Obstacle {
  const { reason, severity, since } = finding;
  const { advice = finding.advice, message = finding.message, retryAt = finding.retry_at } = more;
  return {
    subject: more.subject ?? labelOf(finding),
    reason,
    severity,
    message,
    ...(since !== undefined && { since }),
    ...(retryAt !== undefined && { retry_at: retryAt }),
    ...adviceFields(adviser({ ...finding, advice, about: { ...finding.about, ...more.about } })),
  };
}

/** Names the part that waits, such as `slot 0`, `node node-1` or `backups of db/0`. */
function labelOf({ instance, run, slot, subject }: ClusterFinding): string {
  if (instance !== undefined) return instance;
  if (run !== undefined) return `run ${run}`;
  if (slot !== undefined) return `slot ${slot}`;
  if (subject === 'cluster' || subject === 'store') return `the ${subject}`;

  const [kind, ...ids] = subject.split('/');
  if (kind === 'backup') return `backups of ${ids.join('/')}`;
  if (kind === 'archive') return `archive of ${ids.join('/')}`;
  return `${kind} ${ids.join('/')}`;
}
