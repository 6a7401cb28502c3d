// What the leading controller knows from watching the store, as far as records and events show it.
import type { Event } from '#model/core/generated.ts';
import { parseTimestamp } from '#model/core/time.ts';
import { timingsOf } from '#model/nodes/defaults.ts';
import type { Entry } from '#model/store/entry.ts';
import { type ClusterMemory, type ClusterTables, emptyMemory } from '#plan/core/cluster/snapshot.ts';
import { machineOf } from '#plan/nodes/node-health.ts';
import { avoidPortMs, portsTaken, routePortsTaken } from '#plan/placement/ports.ts';

/**
 * Reconstructs the memory of the leading controller from records and events: since when nodes are lost and instances
 * ready, and which ports are in use. `term`: create_revision of the leader key, undefined if no controller leads.
 */
export function memoryOfRecords(
  tables: ClusterTables,
  events: readonly Entry<Event>[],
  term: number | undefined,
  { nowMs, monotonicMs }: { nowMs: number; monotonicMs: number },
): ClusterMemory {
  // A missing or future time counts as now.
  const toMonotonicMs = (text: string | undefined): number =>
    monotonicMs - Math.max(0, nowMs - ((text === undefined ? undefined : parseTimestamp(text)) ?? nowMs));
  const avoidedPorts = new Map<string, Map<number, number>>();
  const avoid = (nodeId: string, ports: readonly number[]): void => {
    if (ports.length === 0) return;
    const machine = machineOf(tables, nodeId);
    const avoided = avoidedPorts.get(machine) ?? new Map<number, number>();
    for (const port of ports) avoided.set(port, monotonicMs + avoidPortMs);
    avoidedPorts.set(machine, avoided);
  };
  const absentSinceMs = new Map<string, number>();
  for (const [id, { record }] of tables.nodes) {
    const lostCondition = (record.conditions ?? []).find(({ type }) => type === 'node_lost');
    if (lostCondition && !tables.liveness.has(id)) absentSinceMs.set(id, toMonotonicMs(lostCondition.since));
    avoid(id, routePortsTaken(record));
  }
  const readyAt = new Map(
    events
      .filter(({ record }) => record.reason === 'ready')
      .map(({ record }) => [`${record.service}/${record.id}`, record.last_at]),
  );
  const readySinceMs = new Map<string, number>();
  for (const [service, row] of tables.instances) {
    for (const [id, { key, record }] of row) {
      // Without the event, the instance counts as ready since its registration, or else since its heartbeat.
      if (record.state === 'ready')
        readySinceMs.set(
          key,
          toMonotonicMs(readyAt.get(`${service}/${id}`) ?? record.registered_at ?? record.last_heartbeat),
        );
      avoid(record.node_id, portsTaken(record));
    }
  }
  // A new leader waits two leases before it counts a node as lost, so it has led for that long before each loss.
  const waitMs = 2 * 1000 * timingsOf(tables.meta?.record).lease_s;
  const leadingSinceTimes =
    term === undefined ? [] : lossesNoted(tables, events, term).map((text) => toMonotonicMs(text) - waitMs);
  return {
    ...emptyMemory(),
    leaderSinceMs: leadingSinceTimes.reduce((first, ms) => Math.min(first, ms), monotonicMs),
    absentSinceMs,
    readySinceMs,
    avoidedPorts,
  };
}

/**
 * Returns the times when the leading controller marked nodes as lost, from the nodes and from the statuses of services.
 * Only records that were written after `term`, the store revision of its election, count.
 */
function lossesNoted(tables: ClusterTables, events: readonly Entry<Event>[], term: number): string[] {
  const lostEvents = events.filter(({ record }) => record.kind === 'node' && record.reason === 'lost');
  const lostTimes = new Map(lostEvents.map(({ record }) => [record.id, record.last_at]));
  const times: string[] = [];
  for (const [id, { modRevision, record }] of tables.nodes) {
    const lost = (record.conditions ?? []).find(({ type }) => type === 'node_lost' || type === 'mass_loss');
    if (!lost || modRevision <= term || tables.liveness.has(id)) continue;
    // The condition or the event may be from an earlier loss: the later one counts.
    const lostAt = lostTimes.get(id) ?? lost.since;
    times.push((parseTimestamp(lostAt) ?? 0) > (parseTimestamp(lost.since) ?? 0) ? lostAt : lost.since);
  }
  for (const { modRevision, record } of tables.statuses.values())
    if (modRevision > term)
      times.push(...record.blocked.filter(({ reason }) => reason === 'node_lost').map(({ since }) => since));
  return times;
}
