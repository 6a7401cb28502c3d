// Reasons that are about the backups of volumes. `slot`: `SERVICE/SLOT`.
import { row } from './row.ts';

const failed = (verb: string) => row({ slot: 'text', problem: 'text' }, ({ problem, slot }) => `could not ${verb} ${slot}: ${problem}`);
const overdue = (noun: string) =>
  row(
    { slot: 'text', due: 'text', problem: 'text?' },
    ({ due, problem, slot }) => `the ${noun} of ${slot} is due since ${due}${problem === undefined ? '' : `: ${problem}`}`,
  );

export const backupReasons = {
  held_for_backup: row({ service: 'text' }, ({ service }) => `it is stopped for a backup of ${service}`),
  no_backup_target: row(
    { services: 'text' },
    ({ services }) => `the data of ${services} is not backed up: the cluster has no backup target`,
  ),
  bind_mount_no_backup: row({ source: 'text' }, ({ source }) => `the bind mount ${source} is not backed up`),
  file_no_backup: row({ source: 'text' }, ({ source }) => `${source} is not backed up: it is the bind mount of a single file`),
  job_volume_no_backup: row({ source: 'text' }, ({ source }) => `${source} is not backed up: only a job writes to it`),
  network_volume_no_backup: row({ source: 'text' }, ({ source }) => `${source} is not backed up: it is on a network file system`),
  recover_blocked: row({ source: 'text', problem: 'text' }, ({ problem, source }) => `recover cannot succeed: ${source} ${problem}`),
  backups_unprotected: row(
    { target: 'text' },
    ({ target }) => `the target ${target} is a directory, which is no protection: root on a node can delete its backups`,
  ),
  backup_programs_missing: row(
    { controller: 'text', programs: 'texts' },
    ({ controller, programs }) => `the controller ${controller} lacks ${programs.join(' and ')}, which S3 and SFTP targets need`,
  ),
  data_backup_failed: failed('back up'),
  data_verify_failed: failed('verify the backup of'),
  data_verify_inconclusive: failed('finish the verification of'),
  data_backup_warning: row({ slot: 'text', problem: 'text' }, ({ problem, slot }) => `saved a backup of ${slot}, but ${problem}`),
  data_backup_waits: failed('start a backup or a verification of'),
  data_backup_overdue: overdue('backup'),
  data_verify_overdue: overdue('verification'),
} as const;
