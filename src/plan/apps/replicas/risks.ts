// Finds what endangers the data of a service although its instances are ready: a second primary, or a warning of a
// health check. Pure.
// Guarantees: two primaries are critical only after a report from before a failover must have been replaced, or its
// node lost.
import { timestamp } from '#model/core/time.ts';
import { explain } from '#model/explain/reasons.ts';
import type { ReportedCondition } from '#plan/core/cluster/status.ts';
import { subsetOf } from '#plan/core/observed-instance.ts';
import type { ManagedService } from './managed-service.ts';
import { isMember } from './members.ts';
import { timeoutStartMs } from '#plan/core/cluster/timers.ts';

/** Besides the lease of its node: the time that a sidecar and an agent may need to report a change. */
const reportMs = 30_000;

/** Returns the conditions of a service for its risks, and requests a plan when one becomes critical. */
export function risksOf(managed: ManagedService): ReportedCondition[] {
  const notes = managed.running.flatMap(
    ({ ready, record }) => (ready && /\bwarning: (.+)/.exec(record.health_note ?? '')?.[1]) || [],
  );
  const warnings =
    notes.length === 0 ? [] : [explain('health_warning', { warnings: [...new Set(notes)].sort().slice(0, 8) })];
  return [...secondPrimary(managed), ...warnings.map((warning) => ({ type: warning.reason, ...warning }))];
}

/**
 * Returns a condition if several live members claim to be the primary: `primary_changing` while a report may be
 * outdated, and after that `two_primaries`. A subset of another name may have many members, as with Galera.
 */
function secondPrimary({ context, entry, parts, service }: ManagedService): ReportedCondition[] {
  const primaries = parts.instances.filter(
    (view) => isMember(view) && view.node.health === 'alive' && subsetOf(view.record) === 'primary',
  );
  if (primaries.length < 2) return [];
  const { nowMs, tables } = context.snapshot;
  const { conditions = [] } = tables.statuses.get(service.name)?.record ?? {};
  const { since = timestamp(nowMs) } =
    conditions.find(({ type }) => type === 'primary_changing' || type === 'two_primaries') ?? {};
  const retryAt = (timeoutStartMs(context, since) ?? nowMs) + 1000 * context.timings.lease_s + reportMs;
  const type = nowMs < retryAt ? 'primary_changing' : 'two_primaries';
  const explained = explain(type, { instances: primaries.map(({ id }) => id) });
  if (nowMs < retryAt) context.blocked.push({ key: entry.key, ...explained, retryAt });
  return [{ type, ...explained, since }];
}
