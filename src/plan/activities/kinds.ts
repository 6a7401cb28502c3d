// For each kind of activity: which records it comes from, and how to read it. Pure.
import type { Activity, ActivityKind } from '#model/activities/activity.ts';
import type { Kind } from '#model/core/kinds.ts';
import { intentOf } from '#model/nodes/defaults.ts';
import { type ClusterTables, entriesOf } from '#plan/core/cluster/snapshot.ts';
import { recordsIn } from '#plan/databases/change.ts';
import { isRebooting } from '#plan/reboots/record.ts';
import { movesOf } from '#plan/volumes/move-record.ts';
import { deletionActivity, deletionsOf, requestActivity, stackBackupActivity } from './backups.ts';
import { changeActivity } from './database-change.ts';
import { drainActivity } from './drain.ts';
import { moveActivity, rebalanceActivity } from './moves.ts';
import { rebootActivity } from './reboot.ts';
import { handBackActivity, isHandedBack, takeoverActivity } from './takeover.ts';

interface ActivitySource {
  records: readonly Kind[];
  /** Of these records, one activity needs only those of the service with which its name begins. */
  recordsOfService?: readonly Kind[];
  /** Only a role for the cluster shows it. The other kinds show as much as a user sees of their records. */
  isOfCluster?: true;
  /** Returns the activities that the records show, the oldest first. */
  list(tables: ClusterTables): Activity[];
  /** Returns one activity, even if it has ended in such a way that `list` leaves it out. */
  find?(tables: ClusterTables, name: string): Activity | undefined;
}

const moveRecords = ['move', 'volume-order'] as const;

function rebootSource(kind: 'reboot' | 'os-update'): ActivitySource {
  return {
    records: ['reboot'],
    isOfCluster: true,
    list: ({ reboot }) => (reboot ? [rebootActivity(reboot.record)].filter((run) => run.kind === kind) : []),
  };
}

function takeoverSource(isListed: typeof isHandedBack, toActivity: typeof takeoverActivity): ActivitySource {
  return {
    records: ['takeover'],
    list: ({ takeovers }) => recordsIn(takeovers).filter(isListed).map(toActivity),
    find({ takeovers }, stack) {
      const takeover = takeovers.get(stack)?.record;
      return takeover && toActivity(takeover);
    },
  };
}

export const activitySources: Readonly<Record<ActivityKind, ActivitySource>> = {
  move: {
    records: moveRecords,
    list: (tables) => movesOf(tables).map(({ record }) => moveActivity(tables, record)),
  },
  rebalance: {
    records: ['rebalance', ...moveRecords],
    isOfCluster: true,
    list: (tables) => (tables.rebalance ? [rebalanceActivity(tables, tables.rebalance.record)] : []),
  },
  drain: {
    records: ['node', 'assignment', 'instance', 'service', 'service-status', 'volume', ...moveRecords],
    isOfCluster: true,
    // The drain before a reboot is a step of that reboot.
    list: (tables) =>
      recordsIn(tables.nodes)
        .filter((node) => intentOf(node) === 'draining' && !isRebooting(node))
        .map((node) => drainActivity(tables, node.node_id)),
    find: drainActivity,
  },
  reboot: rebootSource('reboot'),
  'os-update': rebootSource('os-update'),
  'database-change': {
    records: ['database-change'],
    list: ({ databaseChanges }) => recordsIn(databaseChanges).map(changeActivity),
  },
  takeover: takeoverSource((takeover) => !isHandedBack(takeover), takeoverActivity),
  'hand-back': takeoverSource(isHandedBack, handBackActivity),
  'backup-request': {
    records: ['backup-request', 'backup', 'volume-order'],
    recordsOfService: ['backup-request', 'backup'],
    list: (tables) =>
      [...entriesOf(tables.backupRequests)]
        .sort((a, b) => a.createRevision - b.createRevision)
        .map(({ record }) => requestActivity(tables, record)),
  },
  'stack-backup': {
    records: ['stack-backup', 'backup', 'volume-order'],
    // Those of a schedule would crowd out all other activities.
    list: (tables) =>
      entriesOf(tables.stackBackups)
        .filter(({ record }) => record.trigger !== 'schedule' || record.ended_at === undefined)
        .sort((a, b) => a.createRevision - b.createRevision)
        .map(({ record }) => stackBackupActivity(tables, record)),
    find(tables, name) {
      const [stack = '', id = ''] = name.split('/');
      const record = tables.stackBackups.get(stack)?.get(id)?.record;
      return record && stackBackupActivity(tables, record);
    },
  },
  'backup-deletion': {
    records: ['backup', 'archive'],
    isOfCluster: true,
    list(tables) {
      const repositories = new Set(deletionsOf(tables).map((deletion) => deletion.repository));
      return [...repositories].map((repository) => deletionActivity(tables, repository));
    },
    find: deletionActivity,
  },
};

/** Returns the activity with exactly this name; undefined if its record is deleted, invalid or replaced. */
export function findActivity(tables: ClusterTables, kind: ActivityKind, name?: string): Activity | undefined {
  const source = activitySources[kind];
  if (source.find) return source.find(tables, name ?? '');
  return source.list(tables).find((activity) => activity.name === name);
}
