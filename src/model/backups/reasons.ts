// Reasons that are about the backups of volumes, and their restores. `slot` and `volume`: `SERVICE/SLOT`.
import { type Advice, advise, commandFor, commandLine } from '#model/core/advice.ts';
import { bytesText } from '#model/core/bytes.ts';
import { count } from '#model/core/count.ts';
import { phaseTexts, shortageText } from '#model/core/phrases.ts';
import { fact, row } from '#model/core/reason-row.ts';
import { releaseVolumeCommand, restoreCommand } from '#model/core/commands.ts';
import { freeTargetAdvice } from './words.ts';

const failed = (verb: string, advice: (slot: string) => string | Advice) =>
  row(
    { slot: 'text', problem: 'text' },
    ({ problem, slot }) => `could not ${verb} ${slot}: ${problem}`,
    (_, { slot }) => advice(slot),
  );

const overdue = (noun: string, command: 'runBackup' | 'verifyBackup') =>
  row(
    { slot: 'text', due: 'text', problem: 'text?' },
    ({ due, problem, slot }) =>
      `the ${noun} of ${slot} is due since ${due}${problem === undefined ? '' : `: ${problem}`}`,
    (_, { slot }) => advise`to start it now, or to see why it does not: ${commandFor(command, { slots: slot })}`,
  );

/** `volumes`: the new ones, if the data in use stays. */
const restore = { volume: 'text', to: 'text', volumes: 'texts?' } as const;

/** Says where the files are that the restore of a path has replaced. A directory can be read as it is. */
function describeKeptFiles(copies: readonly string[], node: string): string {
  const kept = `the files that it has replaced are kept in ${copies.join(', ')} on ${node}`;
  const name = copies.find((copy) => !copy.startsWith('/'));
  if (name === undefined) return kept;
  return `${kept}. To read them, copy that volume: ${commandLine('copyVolume', { name, as: 'old-files', node })}`;
}

export const backupReasons = {
  // Data without a backup.
  no_backup_target: row(
    { services: 'text' },
    ({ services }) => `the data of ${services} is not backed up: the cluster has no backup target`,
    advise`add one: ${commandFor('addBackupTarget', { name: 'NAME', location: 'LOCATION' })}. To acknowledge that a service needs none: ${commandFor('excludeFromBackups', { name: 'SERVICE' })}`,
  ),
  bind_mount_no_backup: row(
    { source: 'text' },
    ({ source }) => `the bind mount ${source} is not backed up`,
    (_, { source }) =>
      advise`to back it up: ${commandFor('includeInBackups', { name: source })}. If it is only read, mount it read-only. To acknowledge that it needs no backup: ${commandFor('excludeFromBackups', { name: source })}`,
  ),
  file_no_backup: row(
    { source: 'text' },
    ({ source }) => `${source} is not backed up: it is the bind mount of a single file`,
    (_, { source }) =>
      advise`mount its directory instead; or, if the app only reads it, add :ro. To acknowledge that it needs no backup: ${commandFor('excludeFromBackups', { name: source })}`,
  ),
  job_volume_no_backup: row(
    { source: 'text' },
    ({ source }) => `${source} is not backed up: only a job writes to it`,
    (_, { source }) =>
      advise`mount it writable in a service too. To acknowledge that it needs no backup: ${commandFor('excludeFromBackups', { name: source })}`,
  ),
  network_volume_no_backup: row(
    { source: 'text' },
    ({ source }) => `${source} is not backed up: it is on a network file system`,
    (_, { source }) =>
      advise`back it up on its server; or, if the app only reads it, mount it read-only. To acknowledge this: ${commandFor('excludeFromBackups', { name: source })}`,
  ),
  recover_blocked: row(
    { source: 'text', problem: 'text' },
    ({ problem, source }) => `recover cannot succeed: ${source} ${problem}`,
    (_, { source }) =>
      source.startsWith('/')
        ? 'use a named volume instead, or remove recover'
        : advise`back it up: ${commandFor('includeInBackups', { name: source })}; or remove recover. A cache without a database may start empty beside other data, if backup.exclude of each service that writes it names it`,
  ),
  // Targets.
  backups_unprotected: row(
    { target: 'text' },
    ({ target }) =>
      `the target ${target} is a directory, which is no protection: root on a node can delete its backups`,
    advise`back up to S3 or SFTP instead: ${commandFor('addBackupTarget', { name: 'NAME', location: 'LOCATION' })}`,
  ),
  /** `path`: that of a directory target. */
  backup_target_low: row(
    { target: 'text', path: 'text?', resource: 'text' },
    ({ path, resource, target }) =>
      `the backup target ${target}${path === undefined ? '' : ` (${path})`} ${shortageText(resource)}`,
    freeTargetAdvice,
  ),
  backup_programs_missing: row(
    { controller: 'text', programs: 'texts' },
    ({ controller, programs }) =>
      `the controller ${controller} lacks ${programs.join(' and ')}, which S3 and SFTP targets need`,
    'install rclone and restic on its machine; on Debian 12 and 13: apt install rclone restic. This check follows within five minutes',
  ),
  // Backups and their verification.
  held_for_backup: row(
    { service: 'text' },
    ({ service }) => `it is stopped for a backup of ${service}`,
    'nothing: it starts again after the last pass of the backup',
    'notice',
  ),
  data_backup_waits: failed(
    'start a backup or a verification of',
    (slot) => advise`fix that; to see the last backups: ${commandFor('listBackups', { slots: slot })}`,
  ),
  data_backup_overdue: overdue('backup', 'runBackup'),
  /** `due`: the next scheduled backup, if no retry comes before it. */
  data_backup_failed: row(
    { slot: 'text', problem: 'text', due: 'text?' },
    ({ problem, slot }) => `could not back up ${slot}: ${problem}`,
    (_, { due, slot }) =>
      due === undefined
        ? advise`fix that; with a schedule the controller retries, or run ${commandFor('runBackup', { slots: slot })}`
        : advise`fix that, then run ${commandFor('runBackup', { slots: slot })}. The backup stops the app, so the controller does not retry it before it is due at ${due}`,
  ),
  data_backup_warning: row(
    { slot: 'text', problem: 'text' },
    ({ problem, slot }) => `saved a backup of ${slot}, but ${problem}`,
    (_, { slot }) => advise`fix that, then run ${commandFor('runBackup', { slots: slot })}`,
  ),
  data_verify_overdue: overdue('verification', 'verifyBackup'),
  data_verify_failed: failed(
    'verify the backup of',
    (slot) =>
      advise`do not rely on this backup. Fix the cause; if the repository is damaged, the controller starts a repair. This warning stays until a check passes. Unless you have a newer backup, run: ${commandFor('runBackup', { slots: slot })}`,
  ),
  data_verify_inconclusive: failed(
    'finish the verification of',
    (slot) =>
      advise`fix that; it is no fault of the backup. The controller retries, or run ${commandFor('verifyBackup', { slots: slot })}`,
  ),
  backups_not_repaired: row(
    { slot: 'text', problem: 'text' },
    ({ problem, slot }) => `the backups of ${slot} may be damaged, and later ones too: ${problem}`,
    'fix that; the controller retries the repair. Or set another backup.target',
  ),
  /** `ids`: the first ones. */
  backups_damaged: row(
    { slot: 'text', number: 'number', ids: 'texts' },
    ({ ids, number, slot }) =>
      `${slot} has ${count(number, 'damaged backup')} (${ids.join(', ')}${number > ids.length ? ', …' : ''}), which cannot be restored completely`,
    (_, { slot }) =>
      advise`make a new backup, which also repairs them if the volume still has the lost data: ${commandFor('runBackup', { slots: slot })}. To get the undamaged files of a volume: ${restoreCommand(slot, { snapshot: 'ID', skipDamaged: true, as: 'NAME' })}. The repository frees no space while it has them. To delete them: ${commandFor('deleteDamagedBackups', { slots: slot })}`,
  ),
  backup_lost: row(
    { slot: 'text', target: 'text', id: 'text' },
    ({ id, slot, target }) => `the target ${target} no longer has ${id}, the newest backup of ${slot}`,
    (_, { slot }) =>
      advise`put its files back, or mount its disk again. Otherwise make a new backup now: ${commandFor('runBackup', { slots: slot })}`,
    'critical',
  ),
  backups_shared: row(
    { slot: 'text', repository: 'text', days: 'number' },
    ({ repository, slot }) =>
      `the repository ${repository} of ${slot} has new backups that this cluster has not made, so no old ones are deleted there`,
    (_, { days }) =>
      advise`a copy of this cluster may be running: turn it off, or give it a target at another location: ${commandFor('addBackupTarget', { name: 'NAME', location: 'LOCATION' })}. The backups until then expire after ${days} days`,
  ),
  // Archives of WAL.
  archive_stalled: row(
    { slot: 'text', since: 'text', problem: 'text?' },
    ({ problem, since, slot }) =>
      `the latest writes (WAL) of ${slot} are not backed up since ${since}${problem === undefined ? '' : `: ${problem}`}`,
    'fix that; the controller retries. Until then, the loss of the data would lose all later writes',
  ),
  archive_failed: row(
    { slot: 'text', work: 'text', problem: 'text' },
    ({ problem, slot, work }) => `could not ${work} of ${slot}: ${problem}`,
    'fix that; the controller retries. To do without restores to a point in time, set backup.point_in_time: false',
  ),
  archive_gap: row(
    { slot: 'text', problem: 'text' },
    ({ problem, slot }) => `${slot} can't be restored to every point in time, as its archive has a gap: ${problem}`,
    advise`nothing: it continues with a new base backup, and this problem ends after a day. For the times that remain: ${commandFor('listDatabases')}`,
  ),
  // Restores.
  /** With `revision`, the data is restored. */
  held_for_restore: row(
    { to: 'text', service: 'text?', revision: 'text?' },
    ({ revision, service, to }) =>
      revision === undefined
        ? `it does not run until its data is restored on node ${to}`
        : `it does not run on the restored data until ${service} has rolled back to revision ${revision}`,
    (_, { revision, service = 'SERVICE' }) =>
      revision === undefined
        ? advise`nothing: it starts when the restore has ended. To see its progress: ${commandFor('listActivities', { kind: 'move' })}`
        : advise`run the restore command again; or, once all slots are restored: ${commandFor('undoRollout', { service, toRevision: revision })}`,
    'notice',
  ),
  held_for_deployment: row(
    { stack: 'text' },
    ({ stack }) =>
      `it does not run on the restored data until ${stack} has rolled back to the deployment of the backup`,
    (_, { stack }) =>
      advise`if the restore command has ended, run it again: ${commandFor('restoreStack', { stack, withDeployment: true })}. Any other deployment also starts the stack`,
    'notice',
  ),
  /** `other_backup_at`: the backup of the restore is deleted, and those up to this time have no mixed data. */
  restore_mixed: row(
    {
      stack: 'text',
      move: 'text',
      backup: 'text?',
      backup_at: 'text?',
      other_backup_at: 'text?',
      deleted_node: 'text?',
      services: 'number?',
      held_deployment: 'number?',
      problem: 'text?',
      next_retry: 'number?',
    },
    ({ problem = 'no reason is recorded', stack }) =>
      `${stack} stays stopped, because its restore may have replaced only a part of its data: ${problem}`,
    (_, details) => {
      const { backup, backup_at: at, deleted_node: node, move, other_backup_at: otherAt, stack } = details;
      const cancel = commandFor('cancelActivity', { kind: 'move', name: move });
      if (details.services === 0)
        return advise`deploy the stack again, and then finish its restore. To dismiss this, and leave its data mixed: ${cancel}`;

      const withDeployment = details.held_deployment !== undefined;
      const command = commandFor('restoreStack', {
        stack,
        backup,
        at: otherAt ?? at,
        withDeployment,
        isMachineOff: node !== undefined,
      });

      const check =
        node === undefined ? 'fix the cause' : `make sure that the machine of the deleted node ${node} is off`;
      let remedy = `${check}, and finish the restore`;
      if (details.next_retry !== undefined)
        remedy = `fix the cause; the cluster retries the restore by itself (retry ${details.next_retry}). To finish it now, or from another backup`;
      else if (otherAt !== undefined) remedy = `${check}, and restore another backup, as a part of this one is deleted`;
      else if (withDeployment) remedy += '. The cluster does not retry it, as only this command rolls the stack back';

      const starts = withDeployment ? 'the current deployment, which may migrate the restored data,' : 'the stack';
      return advise`${remedy}: ${command}. The previous data is kept. To start ${starts} on mixed data instead: ${cancel}`;
    },
    'critical',
  ),
  data_not_restored: row(
    { volume: 'text' },
    ({ volume }) => `the data of ${volume} was lost with its machine, and is not restored yet`,
    (_, { volume }) =>
      advise`restore it: ${restoreCommand(volume)}; or start without it: ${releaseVolumeCommand(volume)}`,
  ),
  /** `databases`: the first ones. */
  databases_not_restored: row(
    { slot: 'text', number: 'number', databases: 'texts' },
    ({ databases, number, slot }) =>
      `${slot} was restored without ${count(number, 'database')} (${databases.join(', ')}${number > databases.length ? ', …' : ''}), so its earlier backups do not expire`,
    (_, { slot }) =>
      advise`restore a backup from before that restore: ${restoreCommand(slot, { snapshot: 'ID' })}, with --trust DATABASE if the restore has suggested it. To keep the other databases as they are, copy the data from it: ${commandFor('explainTopic', { topic: 'restore-rows' })}. After that, or to do without the data: ${commandFor('startEmpty', { slots: slot })}`,
  ),
  path_not_restored: row(
    { path: 'text', node: 'text' },
    ({ node, path }) => `${path} is in no backup, and is missing or empty on node ${node}`,
    (_, { node, path }) =>
      advise`copy or mount ${path} on node ${node}, and run install --restore there again. To accept an empty directory: ${commandFor('startEmpty', { slots: path })}`,
  ),
  restoring: row(
    {
      ...restore,
      phase: 'text',
      bytes: 'number?',
      copied_bytes: 'number?',
      problem: 'text?',
      revision: 'text?',
      path: 'text?',
    },
    ({ bytes, copied_bytes: copied, path, phase, problem, revision, to, volume, volumes }) => {
      const readProgress =
        copied === undefined
          ? 'reading the backup'
          : `read ${bytesText(copied)} of ${bytesText(bytes) || 'the backup'}`;
      const lastStep = volumes ? 'creating the volume' : path && 'finishing';
      const doing = (phase === 'starting' && lastStep) || phaseTexts[phase];
      const state =
        revision === undefined ? (doing ?? readProgress) : `waiting for the rollback to revision ${revision}`;
      const subject = path === undefined ? volume : `${path} of ${volume}`;
      return `restoring ${subject} on ${to}: ${state}${problem === undefined ? '' : `; ${problem}`}`;
    },
    (_, { volume }) =>
      advise`nothing: it continues by itself. To cancel it: ${commandFor('cancelActivity', { kind: 'move', name: volume })}`,
  ),
  restore_failed: row(
    { ...restore, problem: 'text?' },
    ({ problem = 'no reason is recorded', to, volume }) => `could not restore ${volume} on ${to}: ${problem}`,
    (_, { volume }) =>
      advise`fix the cause and retry, or restore another backup; the data in use has not changed. To do without the restore: ${commandFor('cancelActivity', { kind: 'move', name: volume })}`,
  ),
  /** `problem`: the data that is not restored. */
  restore_done: row(
    { ...restore, from: 'text?', backup_at: 'text?', bytes: 'number?', problem: 'text?', mismatch: 'text?' },
    ({ backup_at: at, from, mismatch, problem, to, volume, volumes }) => {
      const how = problem === undefined ? 'restored' : `only partly restored (${problem})`;
      const kept = from === undefined ? '' : `; any previous data stays on ${from}`;
      const others = mismatch === undefined ? '' : `; ${mismatch}`;
      return `${volume} is ${how} on ${to}${volumes ? ` as ${volumes.join(', ')}` : ''}, from the backup${at ? ` of ${at}` : ''}${others}${kept}`;
    },
    (_, { problem, volume }) =>
      problem === undefined
        ? 'nothing'
        : advise`get the missing data from another backup. If this one is not damaged, you can also fix the cause and restore it again. To list the backups: ${commandFor('listBackups', { slots: volume })}`,
  ),
  path_restore_failed: row(
    { volume: 'text', path: 'text', phase: 'text?', problem: 'text?' },
    ({ path, phase, problem = 'no reason is recorded', volume }) => {
      const rest = phase === 'cancelled' ? '. Files that it has already restored stay, and replaced ones are kept' : '';
      return `could not restore ${path} of ${volume}: ${problem}${rest}`;
    },
    (_, { volume }) =>
      advise`fix the cause and retry, or choose another backup. To list them: ${commandFor('listBackups', { slots: volume })}`,
  ),
  /** `problem`: the databases that are left out. `content`: that of the backup. `outcome`: changed or unchanged. */
  path_restored: row(
    {
      volume: 'text',
      path: 'text',
      source: 'text',
      node: 'text',
      outcome: 'text',
      snapshot: 'text?',
      backup_at: 'text?',
      content: 'text?',
      kept_in: 'texts?',
      problem: 'text?',
    },
    ({ backup_at: at, content, kept_in: keptIn = [], node, outcome, path, problem, source }) => {
      const subject = `${path} in ${source}`;
      const backup = `the backup${at ? ` of ${at}` : ''}`;
      const notes = [];
      if (problem !== undefined) notes.push(`${subject} is only partly restored from ${backup}: ${problem}`);
      else if (outcome === 'changed') notes.push(`${subject} is restored from ${backup}`);
      else notes.push(`nothing has changed: ${subject} already has what ${backup} has. Try an earlier backup`);
      if (content === 'dump') notes.push('the database in its dump is not restored');
      if (keptIn.length > 0) notes.push(describeKeptFiles(keptIn, node));
      return notes.join('; ');
    },
    (_, { problem, snapshot, volume }) =>
      problem === undefined
        ? 'nothing'
        : advise`if you need a database too, restore all data of that backup: ${restoreCommand(volume, { snapshot })}`,
  ),
  // Events.
  data_backed_up: fact(
    { slot: 'text', snapshot: 'text' },
    ({ slot, snapshot }) => `saved the backup ${snapshot} of ${slot}`,
  ),
  data_verified: fact(
    { slot: 'text', snapshot: 'text' },
    ({ slot, snapshot }) => `verified the backup ${snapshot} of ${slot}`,
  ),
  data_readable: fact(
    { slot: 'text', snapshot: 'text' },
    ({ slot, snapshot }) => `the backup ${snapshot} of ${slot} is readable`,
  ),
} as const;
