// Says for each app how much it would lose if a machine with its data were lost now. Pure.
// Guarantees: counts only the backups that a restore would use. An app passes only if `recover` would restore all of its
// data. The age is that of its oldest part.
import { adviceFields, advise, commandFor, type Advice } from '#model/core/advice.ts';
import { age } from '#model/core/duration.ts';
import type { Controller, Service, Volume } from '#model/core/generated.ts';
import { parseTimestamp } from '#model/core/time.ts';
import { marker } from '#model/databases/marker.ts';
import { requestedDatabasesOf } from '#model/databases/requests.ts';
import { isMachineFile, replicatedVolumeOf } from '#model/volumes/mounts.ts';
import { pointAfterDump } from '#plan/backups/archives.ts';
import { isRemote } from '#plan/backups/repository.ts';
import { backupSettingsOf, coverageOf } from '#plan/backups/settings.ts';
import { usedSourcesOf } from '#plan/backups/slot-data.ts';
import { isUsable, newestWhole, type WholeBackup } from '#plan/backups/stack-backups.ts';
import type { ClusterSnapshot, ClusterTables } from '#plan/core/cluster/snapshot.ts';
import type { Finding } from '#plan/core/finding.ts';
import { backupToRecover } from '#plan/moves/recover-stack.ts';
import { whyMayRun } from '#plan/moves/recover.ts';
import { backupOf, groupOfRestore } from '#plan/moves/restore-request.ts';
import { machineOf } from '#plan/nodes/node-health.ts';
import { slotName } from '#plan/volumes/move-record.ts';
import { notChecked } from './finding.ts';

type Facts = Pick<ClusterSnapshot, 'isPartial' | 'nowMs' | 'schedules' | 'tables'>;

/** What an app would lose. */
export interface DataLoss {
  /** The names of its own services. */
  services: string[];
  finding: Finding;
}

/** The data of one slot, which exists on one machine only. */
interface SlotData {
  service: Service;
  slot: number;
  volume: Volume;
  sources: string[];
}

/** The time and the target of the data that a restore would use. */
type Saved = { at: string; target: string };

/** Returns what each stack, and each service without one, would lose. An app without data on one machine is left out. */
export function dataLossesOf(facts: Facts): DataLoss[] {
  const { tables } = facts;
  const services = [...tables.services.values()].flatMap(({ record }) => (record.kind === 'job' ? [] : record));
  const apps = Map.groupBy(services, ({ name, stack }) => (stack === undefined ? `service ${name}` : `stack ${stack}`));

  return [...apps]
    .sort(([a], [b]) => (a < b ? -1 : 1))
    .flatMap(([app, own]) => {
      const finding = checkApp(facts, app, own);
      return finding ? { services: own.map(({ name }) => name), finding: { check: 'data_loss', ...finding } } : [];
    });
}

function checkApp(facts: Facts, app: string, own: readonly Service[]): Omit<Finding, 'check'> | undefined {
  const { tables } = facts;
  // A clone has no backups on purpose.
  if (tables.stacks.get(own[0]?.stack ?? '')?.record.clone) return undefined;

  const serverNames = own.flatMap(requestedDatabasesOf).map(({ server }) => server);
  const unknown = serverNames.find((name) => !tables.services.has(name));
  if (unknown !== undefined)
    return notChecked({
      unknown: `the database server ${unknown} of the ${app} is missing, invalid or hidden by your roles`,
      next: advise`ask an operator to check it: ${commandFor('diagnoseCluster', { topics: ['availability'] })}`,
    });

  const servers = serverNames.flatMap((name) => tables.services.get(name)?.record ?? []);
  const slots = [...new Set([...own, ...servers])].flatMap((service) => slotsOf(tables, service));
  return slots.length === 0 ? undefined : lossOf(facts, app, own[0]?.stack, slots);
}

function slotsOf(tables: ClusterTables, service: Service): SlotData[] {
  if (replicatedVolumeOf(service.run)) return [];
  return [...(tables.volumes.get(service.name)?.values() ?? [])].flatMap(({ record: volume }) => {
    const sources = usedSourcesOf(volume, service).filter((source) => !isMachineFile(source));
    return sources.length === 0 ? [] : { service, slot: Number(volume.slot), volume, sources };
  });
}

const nameOf = ({ service, slot }: SlotData): string => slotName({ service: service.name, slot });

function lossOf(
  facts: Facts,
  app: string,
  stack: string | undefined,
  slots: readonly SlotData[],
): Omit<Finding, 'check'> {
  const { nowMs, tables } = facts;
  const warning = (text: string, advice: string | Advice): Omit<Finding, 'check'> => ({
    result: 'warn',
    message: `the ${app} would lose ${text}`,
    ...adviceFields(advice),
  });

  const recoversAlone = slots.some(({ service }) => service.recover);
  const whole =
    backupToRecover(tables, stack) ?? (stack === undefined || recoversAlone ? undefined : newestWhole(tables, stack));
  const saved = slots.flatMap((slot) => {
    const backup = savedOf(tables, slot, whole);
    return backup ? { ...slot, ...backup } : [];
  });
  const isSaved = (source: string): boolean =>
    saved.some(
      ({ service, sources }) => sources.includes(source) && coverageOf(source, service, tables) === 'included',
    );
  const unsaved = [...new Set(slots.flatMap(({ sources }) => sources))].filter((source) => !isSaved(source));

  const [oldest] = saved.toSorted((a, b) => (a.at < b.at ? -1 : 1));
  const losses = [
    ...(oldest ? [`the writes of the last ${age(nowMs - (parseTimestamp(oldest.at) ?? 0))}`] : []),
    ...(unsaved.length > 0 ? [`all of ${unsaved.join(', ')}, for which it has no usable backup`] : []),
  ].join(', and ');
  const isUnexpected = ({ service, sources }: SlotData): boolean =>
    sources.some((source) => unsaved.includes(source) && coverageOf(source, service, tables) !== 'excluded');
  if (!oldest || slots.some(isUnexpected))
    return warning(losses, advise`back it up. To see what prevents that: ${commandFor('listProblems')}`);

  const local = saved.find(({ target }) => {
    const record = tables.backupTargets.get(target)?.record;
    return !record || !isRemote(record);
  });
  if (local)
    return warning(
      `${losses}, or all its data unless the directory of the target ${local.target} is on another machine`,
      advise`back up to S3 or SFTP: ${commandFor('addBackupTarget', { name: 'NAME', location: 'LOCATION' })}`,
    );

  const [obstacle] = saved.flatMap((slot) => whyNotRecovered(facts, slot) ?? []);
  if (obstacle === undefined)
    return { result: 'pass', message: `the ${app} would lose ${losses}, and recover would restore it` };
  return warning(`${losses}, and wait for an operator: ${obstacle}`, adviseRecover(stack, slots));
}

/** Names the command if it would give a service its missing `recover`. It does not reach a server of `db create`. */
function adviseRecover(stack: string | undefined, slots: readonly SlotData[]): string | Advice {
  const goal = 'to have it restored on another machine by itself';
  const wouldHelp = slots.some(({ service }) => !service.recover && service.metadata?.[marker] !== 'server');
  if (stack === undefined || !wouldHelp) return `${goal}, see docs/guides/node-failure.md#restore-an-app-automatically`;
  return advise`${goal}, although an outage of the store then stops it: ${commandFor('setBackupSchedule', { stack, recover: true })}`;
}

/** Returns the newest data of a slot that a restore would use: that in `whole`, unless it is a server of `db create`. */
function savedOf(tables: ClusterTables, data: SlotData, whole: WholeBackup | undefined): Saved | undefined {
  const point = pointAfterDump(tables, data.service.name);
  if (point) return { at: point.at, target: point.target.name };

  const record = backupOf(tables, { service: data.service.name, slot: data.slot });
  const part = whole?.parts.find((candidate) => slotName(candidate) === nameOf(data) && !candidate.databases);
  if (part && !data.sources.some((source) => part.sources.includes(source))) return undefined;
  const snapshot = part ? part.snapshot : record?.snapshots.find((candidate) => isUsable(record, candidate));
  if (snapshot?.content !== 'dump') return snapshot;

  // A dump has the data of its beginning, and its snapshot the time of its end.
  const begunAt = snapshot.id === record?.snapshots[0]?.id ? record.saved_at : part && whole?.record.started_at;
  return begunAt !== undefined && begunAt < snapshot.at ? { ...snapshot, at: begunAt } : snapshot;
}

/** Returns why `recover` would not restore a slot after the loss of its machine, now or just before its next backup. */
function whyNotRecovered({ isPartial, nowMs, schedules, tables }: Facts, data: SlotData & Saved): string | undefined {
  const { at, service, slot, sources, volume } = data;
  if (!service.recover) return `${service.name} has no recover`;
  const path = sources.find((source) => source.startsWith('/'));
  if (path !== undefined) return `${path} is a bind mount`;

  const atMs = parseTimestamp(at) ?? 0;
  const limitMs = 1000 * service.recover.max_age_s;
  if (nowMs - atMs > limitMs) return `the backup of ${nameOf(data)} is older than recover.max_age_s`;
  const { schedule } = backupSettingsOf(service, tables);
  const nextMs = (schedule && schedules.nextRun(schedule, atMs)) ?? Infinity;
  if (nextMs - atMs > limitMs && !pointAfterDump(tables, service.name))
    return `the backup of ${nameOf(data)} gets older than recover.max_age_s before the next one is due`;

  const machine = machineOf(tables, volume.node_id);
  const hasOtherMachine = tables.liveness.keys().some((node) => machineOf(tables, node) !== machine);
  if (!isPartial && !hasOtherMachine) return 'no other machine is up';
  if (hasAllControllers(tables, volume.node_id)) return `${volume.node_id} also has the only controller`;
  return whyMayRun(tables, groupOfRestore(tables, { service: service.name, slot }, volume.node_id));
}

/** Checks whether each known controller has the address or the host name of a node. */
function hasAllControllers({ controllers, nodes }: ClusterTables, id: string): boolean {
  const ip = nodes.get(id)?.record.ip;
  const isThere = ({ api, name }: Controller): boolean =>
    name?.split(':')[0] === id || api.some((url) => URL.parse(url)?.hostname === ip);
  return controllers.size > 0 && controllers.values().every(({ record }) => isThere(record));
}
