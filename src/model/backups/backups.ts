// Names in backups: the secrets of targets and repositories, and the commands that a grant covers.
import type { Backup, BackupCommands, BackupRepository, BackupSettings, VolumeOrder } from '#model/core/generated.ts';
import { clusterScope, type SecretId } from '#model/secrets/secrets.ts';

/** Returns the owner of the orders that pause a stack for its backup `run`, which is `STACK/ID`. */
export const pauseOwnerOf = (run: string): string => `stack-backup/${run}`;

/** What a target needs for a login: for S3 the first two, for SFTP the last. */
export interface TargetKeys {
  access_key_id?: string;
  secret_access_key?: string;
  private_key?: string;
}

/** The deletion of old backups by the controller. */
export interface Prune extends NonNullable<Backup['prune']>, Pick<Backup, 'second_writer_at'> {
  repository: BackupRepository;
  /** The recorded snapshots of an archive. If set, `surplusOfArchive` chooses those to delete. */
  keep?: readonly string[];
  /** The backups of a slot whose creation a controller has recorded. They stay, whatever time their node wrote. */
  recorded?: readonly string[];
}

export interface Pruned {
  /** The ids of all backups that the repository has afterwards. */
  staying: readonly string[];
  /** Another cluster writes to this archive. */
  hasSecondWriter?: boolean;
}

export type PruneResult = (Pruned | { problem: string }) & { isDamaged?: boolean };

export type Maintenance = NonNullable<VolumeOrder['maintenance']>;

/** Maintenance that the controller does itself. */
export interface RemoteMaintenance extends Maintenance {
  repository: BackupRepository;
}

/** The limit of the schemas for a list of damaged snapshots. */
export const maxDamaged = 1000;

/** The ids of the snapshots that lack data, and of the damaged ones that were deleted. */
export interface Maintained {
  damaged: string[];
  deleted?: string[];
  /** A repair has found no damage. */
  isIntact?: boolean;
}

export interface MaintenanceFailure {
  problem: string;
  /** Damage in the repository is the cause. */
  isDamaged?: boolean | undefined;
  /** The index of the repository lists data that the work has deleted. */
  isIndexStale?: boolean | undefined;
}

export type MaintenanceResult = Maintained | MaintenanceFailure;

/** The tag of a snapshot that only uploads data before a stop. */
export const unfinishedTag = 'unfinished';

const targetPrefix = 'backup-target:';
const repositoryPrefix = 'backup-password:';

/** Returns the id of the secret that holds a backup target's `TargetKeys`, as JSON. */
export function targetSecret(target: string): SecretId {
  return { scope: clusterScope, name: `${targetPrefix}${target}` };
}

/** Returns the target whose keys a secret has; undefined for any other secret. */
export function targetIn(id: SecretId): string | undefined {
  return isTargetSecret(id) ? id.name.slice(targetPrefix.length) : undefined;
}

export function isTargetSecret({ name, scope }: SecretId): boolean {
  return scope === clusterScope && name.startsWith(targetPrefix);
}

/** Returns the id of a repository's password. That secret has no record: controllers derive it. */
export function passwordSecret(path: string): SecretId {
  return { scope: clusterScope, name: `${repositoryPrefix}${path.replaceAll('/', ':')}` };
}

/** Returns the repository path in an id from `passwordSecret`; undefined for any other secret. */
export function repositoryPathIn({ name, scope }: SecretId): string | undefined {
  return scope === clusterScope && name.startsWith(repositoryPrefix)
    ? name.slice(repositoryPrefix.length).replaceAll(':', '/')
    : undefined;
}

/**
 * Returns a service's backup commands as a field of an assignment. Empty without commands, so that other settings
 * change no digest.
 */
export function backupCommandsOf({ backup = {} }: { backup?: BackupSettings }): { backup?: BackupCommands } {
  const { after, before, dump, load } = backup;
  if (!(after ?? before ?? dump ?? load)) return {};
  return {
    backup: { ...(dump && { dump }), ...(load && { load }), ...(before && { before }), ...(after && { after }) },
  };
}

/** Joins warnings, within the limit of the schemas. */
export function joinWarnings(...warnings: (string | undefined)[]): string | undefined {
  return warnings.filter(Boolean).join('. ').slice(0, 1000) || undefined;
}
