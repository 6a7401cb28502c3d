// Gives each service a virtual address, and each name that a service or policy mentions, so that names resolve before their service exists.
// Runs beside the cluster planner.
// Guarantees: pure; without a valid record of the cluster, nothing changes. All writes for one name are one transaction.
import { keyOf } from '#model/core/keys.ts';
import { timestamp } from '#model/core/time.ts';
import { remove, replace } from '#plan/core/cluster/context.ts';
import { confirmedNowMs } from '#plan/nodes/clock-skew.ts';
import type { ClusterAction, RecordWrite } from '#plan/core/cluster/actions.ts';
import type { ClusterSnapshot } from '#plan/core/cluster/snapshot.ts';
import { decideAddresses } from './virtual-addresses.ts';
import { addressFactsOf } from './facts.ts';

/** Plans the writes of address records, as one transaction for each service. */
export function planAddresses(snapshot: ClusterSnapshot): ClusterAction[] {
  const facts = addressFactsOf(snapshot, confirmedNowMs(snapshot));
  if (!facts) return [];
  const { creations, releases, renewals, deletions } = decideAddresses(facts);
  const byName = new Map<string, ClusterAction>();
  const add = (service: string, reason: string, write: RecordWrite): void => {
    const action = byName.get(service);
    if (action) action.writes.push(write);
    else byName.set(service, { kind: 'address_write', key: write.key, reason, writes: [write], guards: [] });
  };
  for (const record of creations)
    add(record.service, `${record.service} has none`, {
      key: keyOf(snapshot.tables.clusterId, 'service-address', record.address),
      record,
      expect: 0,
    });
  for (const { entry, record } of renewals)
    add(
      record.service,
      `${record.service} ${entry.record.released_at === undefined ? 'has another stack or other aliases' : 'needs it again'}`,
      replace(entry, record),
    );
  for (const entry of releases)
    add(
      entry.record.service,
      `${entry.record.service} no longer needs it`,
      replace(entry, { ...entry.record, released_at: timestamp(snapshot.nowMs) }),
    );
  for (const entry of deletions) add(entry.record.service, 'it was released a day ago', remove(entry));
  return [...byName.values()];
}
