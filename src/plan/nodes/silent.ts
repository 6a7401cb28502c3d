// Finds the nodes whose records no longer show what runs there, before a controller has marked them. For what users are
// shown. Pure.
import { parseTimestamp, toleratedMs } from '#model/core/time.ts';
import { nodeStateOf, timingsOf } from '#model/nodes/defaults.ts';
import type { ParsedEntry } from '#model/store/entry.ts';
import { byId, entryKindOf, keyIdsOf, validRecordsOf } from '#plan/core/entries.ts';

/**
 * Returns the entries without the liveness of agents whose heartbeat is overdue: a store that regains its quorum renews
 * all leases, even those of dead machines. A full store takes no heartbeats, so none is overdue.
 */
export function withoutOverdue(all: readonly ParsedEntry[], nowMs: number, isStoreFull = false): ParsedEntry[] {
  if (isStoreFull) return [...all];
  const nodes = byId(all, 'node');
  // Agents vary the pause by a tenth.
  const maxHeartbeatAgeMs = 1100 * timingsOf(validRecordsOf(all, 'cluster')[0]).heartbeat_s + toleratedMs;
  const reports = all.flatMap((entry) =>
    entry.ok && entry.kind === 'node-report' ? { id: keyIdsOf(entry).join(), ...entry.entry } : [],
  );
  const overdue = new Set<string>();
  // A report is no older than those that were written before it, whatever its own clock says.
  let newestHeartbeatMs = 0;
  for (const { id, record } of reports.sort((a, b) => a.modRevision - b.modRevision)) {
    if (nodes.get(id)?.conditions?.some(({ type }) => type === 'clock_off')) continue;
    newestHeartbeatMs = Math.max(newestHeartbeatMs, parseTimestamp(record.last_heartbeat) ?? nowMs);
    if (nowMs - newestHeartbeatMs > maxHeartbeatAgeMs) overdue.add(id);
  }
  return all.filter((entry) => entryKindOf(entry) !== 'liveness' || !overdue.has(keyIdsOf(entry).join()));
}

/** Returns the nodes that have had an agent, and have no liveness. */
export function silentNodes(all: readonly ParsedEntry[]): Set<string> {
  const liveness = byId(all, 'liveness');
  const startedNodes = validRecordsOf(all, 'node').filter((node) => nodeStateOf(node) !== 'pending');
  return new Set(startedNodes.flatMap(({ node_id: id }) => (liveness.has(id) ? [] : id)));
}
