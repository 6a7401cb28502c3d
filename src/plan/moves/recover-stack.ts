// Chooses the backup from which `recover` restores a whole stack. Pure.
// Guarantees: data on a surviving node is replaced only if its own service has `recover`. A server of `db create` is
// never a part: other stacks may use it, and its archive or its replicas lose less.
import { age } from '#model/core/duration.ts';
import { sameJson } from '#model/core/json.ts';
import { marker } from '#model/databases/marker.ts';
import { parseTimestamp } from '#model/core/time.ts';
import { backupSettingsOf } from '#plan/backups/settings.ts';
import { newestWhole, type Part, partsOf, type WholeBackup } from '#plan/backups/stack-backups.ts';
import type { ClusterTables } from '#plan/core/cluster/snapshot.ts';
import type { SlotId } from '#plan/volumes/shared.ts';
import { slotName } from '#plan/volumes/move-record.ts';

const isServer = ({ services }: ClusterTables, { service }: Part): boolean =>
  services.get(service)?.record.metadata?.[marker] === 'server';

/**
 * Returns the newest complete backup of a stack, with only the parts that `recover` restores. Returns undefined if its
 * slots recover one by one: one lacks `recover` or is not in that backup, or their schedules differ.
 */
export function backupToRecover(tables: ClusterTables, stack: string | undefined): WholeBackup | undefined {
  if (stack === undefined) return undefined;
  const slots = partsOf(tables, stack).filter((part) => !isServer(tables, part));
  const services = slots.flatMap(({ service }) => tables.services.get(service)?.record ?? []);
  const [schedule, ...otherSchedules] = services.map((service) => backupSettingsOf(service, tables).schedule);
  if (!services.every(({ recover }) => recover) || !otherSchedules.every((other) => sameJson(other, schedule)))
    return undefined;

  const backup = newestWhole(tables, stack);
  const parts = backup?.parts.filter((part) => slots.some((slot) => slotName(slot) === slotName(part))) ?? [];
  const [at] = parts.flatMap(({ snapshot }) => snapshot?.at ?? []).sort();
  return backup && at !== undefined && parts.length === slots.length ? { ...backup, at, parts } : undefined;
}

const maxNamed = 5;

/**
 * Describes the data of a stack that a recovery leaves younger or older than the restored data of the time `at`, or
 * returns undefined if there is none. `timeOf` returns the time of the data that another slot will have.
 */
export function describeMismatch(
  tables: ClusterTables,
  { at, restored, stack }: { stack: string | undefined; restored: readonly SlotId[]; at: string },
  timeOf: (slot: SlotId) => number | undefined,
): string | undefined {
  const names = new Set(restored.map(slotName));
  const others = stack === undefined ? [] : partsOf(tables, stack).filter((part) => !names.has(slotName(part)));
  const differences = others.map((part) => {
    const timeMs = timeOf(part);
    if (timeMs === undefined) return `${slotName(part)} has no backup`;
    const gapMs = timeMs - (parseTimestamp(at) ?? 0);
    return `the data of ${slotName(part)} is ${age(Math.abs(gapMs))} ${gapMs < 0 ? 'older' : 'younger'}`;
  });

  const more = differences.length > maxNamed ? `, and ${differences.length - maxNamed} more differ` : '';
  return differences.length === 0 ? undefined : differences.slice(0, maxNamed).join(', ') + more;
}
