// Reasons that are about the control plane and the backup of the cluster.
import { advise, commandFor } from '#model/core/advice.ts';
import { because } from '#model/core/phrases.ts';
import { row } from '#model/core/reason-row.ts';

export const installReasons = {
  // Controllers.
  /** `last`: when a controller wrote its last event. */
  no_leader: row(
    { last: 'text?' },
    ({ last }) =>
      `no controller leads: running apps continue, but nothing is deployed or replaced${last === undefined ? '' : `; the last event of a controller was at ${last}`}`,
    'start photoncloud-controller; if one runs, its log and /readyz show why it does not lead',
    'critical',
  ),
  /** Revisions of the store: `written` of the record, `seen` by the controller. */
  not_seen: row(
    { written: 'number', seen: 'number' },
    ({ written, seen }) =>
      `the controller has not seen the last change yet: it is mod_revision ${written}, the controller has seen ${seen === 0 ? 'none' : seen}`,
    'wait a few seconds; if it stays, restart the leading controller. Its log and /readyz show what it waits for',
  ),
  controller_missing: row(
    { node: 'text' },
    ({ node }) => `node ${node} is part of the control plane, but its controller does not run`,
    (_, { node }) =>
      advise`start photoncloud-controller there, or remove the machine: ${commandFor('removeControlPlane', { machine: node })}`,
  ),
  versions_differ: row(
    { newest: 'text', behind: 'texts' },
    ({ behind, newest }) =>
      `the cluster runs several versions of PhotonCloud. These are older than ${newest}: ${behind.join(', ')}`,
    advise`install one release on all machines: ${commandFor('upgrade')}. A maintenance window does that only on machines that name the updater apt, and have the apt repository of PhotonCloud`,
  ),
  // The backup of the cluster.
  backup_failed: row(
    { controller: 'text', step: 'text', problem: 'text?' },
    ({ controller, problem, step }) => `the controller ${controller} could not ${step} its backup${because(problem)}`,
    'fix that on its machine, or at the place to which it copies the backup; it retries every five minutes. Its log has the whole error: journalctl -u photoncloud-controller --grep backup',
  ),
  backup_not_copied: row(
    {},
    () => 'no target has received the backup of the cluster, which has the key to all other backups',
    advise`add an S3 bucket or an SFTP server, which gets it within a minute: ${commandFor('addBackupTarget', { name: 'NAME', location: 'LOCATION' })}`,
  ),
  backup_old: row(
    { controller: 'text', at: 'text' },
    ({ at, controller }) => `the newest backup of the controller ${controller} is from ${at}`,
    advise`check that it reaches and trusts the store, as it writes no backup otherwise: ${commandFor('diagnoseCluster', { topics: ['store'] })}`,
  ),
  recovery_keys_differ: row(
    {},
    () => 'the controllers encrypt their backups for different recovery keys',
    advise`give all of them a new one: ${commandFor('replaceRecoveryKey')}`,
  ),
} as const;
