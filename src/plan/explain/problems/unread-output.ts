// Finds the instances whose problem needs their last output, which no record has because they have not crashed. Pure.
import type { ServiceInstance } from '#model/core/generated.ts';
import type { ReasonCode } from '#model/explain/reasons.ts';
import type { ParsedEntry } from '#model/store/entry.ts';
import { byId } from '#plan/core/entries.ts';

const reasons: ReadonlySet<string> = new Set<ReasonCode>(['not_restarted', 'verify_failed']);

/** Returns the instances that have exited without a restart, or that fail the requests of their route. */
export function instancesWithUnreadOutput(all: readonly ParsedEntry[]): ServiceInstance[] {
  const statuses = byId(all, 'service-status');
  const instances = all.flatMap((parsed) => (parsed.ok && parsed.kind === 'instance' ? parsed.entry.record : []));
  return instances.filter(({ instance_id: id, reason_code: code = '', service }) => {
    const failure = statuses.get(service)?.conditions.find(({ type }) => type === 'route_fails');
    return reasons.has(code) || failure?.details?.['instance'] === id;
  });
}
