// Finds what is left to do in a new cluster. Pure.
// Guarantees: a step is done only while the records show its effect.
import type { AlertChannel, AlertState, BackupTarget, ClusterMeta, Controller } from '#model/core/generated.ts';
import { isRemote } from '#plan/backups/repository.ts';

/** The state of each step that makes a cluster ready for production. */
export interface Setup {
  domain: 'done' | 'missing';
  /** `local`: each target is a directory, which is lost with its machine. */
  backup_target: 'done' | 'missing' | 'local';
  /** `unchecked`: no user has shown to have the key for which the controllers encrypt. */
  recovery_key: 'done' | 'missing' | 'unchecked';
  /** `failing`: no channel accepts alerts. */
  alerts: 'done' | 'missing' | 'failing';
  first_app: 'done' | 'missing';
}

export interface SetupRecords {
  meta: ClusterMeta | undefined;
  targets: readonly BackupTarget[];
  controllers: readonly Controller[];
  channels: readonly AlertChannel[];
  alertStates: readonly AlertState[];
  hasService: boolean;
}

export function setupOf(records: SetupRecords): Setup {
  return {
    domain: records.meta?.base_domain === undefined ? 'missing' : 'done',
    backup_target: targetState(records),
    recovery_key: keyState(records),
    alerts: alertsState(records),
    first_app: records.hasService ? 'done' : 'missing',
  };
}

/** Returns the public halves of the recovery keys for which the controllers encrypt their backups. */
export function recipientsOf(controllers: readonly Controller[]): string[] {
  return [...new Set(controllers.flatMap(({ backup }) => backup?.recipient ?? []))];
}

function targetState({ targets }: SetupRecords): Setup['backup_target'] {
  if (targets.length === 0) return 'missing';
  return targets.some(isRemote) ? 'done' : 'local';
}

function keyState({ controllers, meta }: SetupRecords): Setup['recovery_key'] {
  const recipients = recipientsOf(controllers);
  if (recipients.length === 0) return 'missing';
  return recipients.every((recipient) => recipient === meta?.checked_recovery_key) ? 'done' : 'unchecked';
}

function alertsState({ alertStates, channels }: SetupRecords): Setup['alerts'] {
  // A heartbeat reports no problem.
  const receivers = channels.filter(({ format }) => format !== 'heartbeat');
  if (receivers.length === 0) return 'missing';
  const failing = new Set(alertStates.flatMap(({ failure, name }) => (failure ? name : [])));
  return receivers.every(({ name }) => failing.has(name)) ? 'failing' : 'done';
}
