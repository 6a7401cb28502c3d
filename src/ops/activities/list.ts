// Lists activities. Changes nothing.
import { type Activity, type ActivityKind, activityKinds, kindsOfServices } from '#model/activities/activity.ts';
import { PhotonError } from '#model/core/errors.ts';
import { prefixOf } from '#model/core/keys.ts';
import { dayMs, parseTimestamp } from '#model/core/time.ts';
import { hasOutcome } from '#model/stacks/deployments.ts';
import { compute, holdCluster, type OpContext } from '#ops/core/context.ts';
import { checkExists, readRecords } from '#ops/store/read.ts';
import { completeName, servicesOfStack } from '#ops/store/short-names.ts';
import { readSnapshot, tableReader } from '#ops/store/snapshot.ts';
import { activitySources } from '#plan/activities/kinds.ts';
import { moveActivity } from '#plan/activities/moves.ts';
import { movesNamed } from '#plan/moves/named.ts';
import { whyHidden, whyNotCancelled } from './access.ts';

/** Which activities to list. */
export interface ActivityFilter {
  /** Absent: all kinds, without the activities that ended more than a day ago. */
  kind?: ActivityKind | undefined;
  /**
   * With `kind`: a name, or its first part, such as the service. A stack selects the activities of its services. For
   * moves also a volume, or `SERVICE/SLOT`.
   */
  name?: string | undefined;
}

/**
 * Lists the activities that the user may see, the newest first. Throws `not_found` for a volume that does not exist.
 * @role viewer for stacks
 */
export async function listActivities(context: OpContext, { kind, name }: ActivityFilter): Promise<Activity[]> {
  if (kind === undefined && name !== undefined) throw new PhotonError('invalid_argument', 'a name needs its kind');
  await checkExists(context);

  const found = kind === undefined ? await readRecent(context) : await readNamed(context, kind, name);
  const sinceMs = ({ since = '' }: Activity): number => parseTimestamp(since) ?? 0;
  return found
    .map((activity) => {
      const mayCancel = whyNotCancelled(context, activity.kind, activity.stack) === undefined;
      return { ...activity, is_cancellable: activity.is_cancellable && mayCancel };
    })
    .sort((a, b) => sinceMs(a) - sinceMs(b))
    .reverse();
}

/** Reads the activities that are under way, or have ended within the last day. */
async function readRecent(context: OpContext): Promise<Activity[]> {
  const all = await readKinds(context, activityKinds);
  const earliestMs = context.clock.now() - dayMs;
  return all.filter(
    (activity) => !hasOutcome(activity) || (parseTimestamp(activity.since ?? '') ?? Infinity) > earliestMs,
  );
}

/** Reads the activities of a kind: all of them, or those that a name, its first parts or a stack select. */
async function readNamed(context: OpContext, kind: ActivityKind, name: string | undefined): Promise<Activity[]> {
  if (name === undefined) return readKinds(context, [kind]);

  const services = kindsOfServices.includes(kind) ? await stackServicesNamed(context, kind, name) : [];
  if (services.length > 0)
    return (await readKinds(context, [kind])).filter(({ service = '' }) => services.includes(service));

  if (kind === 'move') {
    const { tables } = (await readSnapshot(context)).snapshot;
    return movesNamed(tables, name).map((move) => moveActivity(tables, move));
  }

  const isService = (kind === 'database-change' || kind === 'backup-request') && !name.includes('/');
  const namePrefix = isService ? await completeName(context, { name }) : name;
  const all = await readKinds(context, [kind]);
  return all.filter((activity) => `${activity.name}/`.startsWith(`${namePrefix}/`));
}

/** Returns the services of the stack that a name means; none if a service has the name, or for moves a volume. */
async function stackServicesNamed(context: OpContext, kind: ActivityKind, name: string): Promise<string[]> {
  const services = await servicesOfStack(context, name);
  if (services.length === 0) return [];

  const isServiceName = (await completeName(context, { name })) !== name;
  const volumes = kind === 'move' ? await readRecords(context, 'volume') : [];
  return isServiceName || volumes.some(({ sources }) => sources.includes(name)) ? [] : services;
}

/** Reads the activities of those of these kinds that the caller may see. */
async function readKinds(context: OpContext, kinds: readonly ActivityKind[]): Promise<Activity[]> {
  const shown = kinds.filter((kind) => whyHidden(context, kind) === undefined);
  const prefixes = [...new Set(shown.flatMap((kind) => activityPrefixes(context, kind)))];
  return holdCluster(context, async () => {
    const lists = await Promise.all(prefixes.map((prefix) => context.store.list(prefix)));
    const entries = (prefix: string) => lists[prefixes.indexOf(prefix)]?.kvs ?? [];
    return compute(context, () => {
      const tables = tableReader(context.clusterId, prefixes)({ entries });
      return shown.flatMap((kind) => activitySources[kind].list(tables));
    });
  });
}

/**
 * Returns the store prefixes from which activities of a kind are read. With `name`, records that are stored by service
 * are narrowed to the service with which the name begins.
 */
export function activityPrefixes({ clusterId }: OpContext, kind: ActivityKind, name?: string): string[] {
  const { records, recordsOfService = [] } = activitySources[kind];
  const service = name?.split('/').slice(0, 1) ?? [];
  return records.map((record) => prefixOf(clusterId, record, ...(recordsOfService.includes(record) ? service : [])));
}
