// Reasons that are about volumes, their copies and their disks.
import { withOutput } from '#model/secrets/app-output.ts';
import { advise, commandFor, joinAdvice } from '#model/core/advice.ts';
import { failure } from '#model/core/failures.ts';
import { shortageText, tieText } from '#model/core/phrases.ts';
import { fact, row } from '#model/core/reason-row.ts';
import { releaseVolumeCommand, restoreCommand, restoreToTimeCommand } from '#model/core/commands.ts';
import { shellWord } from '#model/core/shell-word.ts';

export const volumeReasons = {
  // Data that keeps an instance on a node.
  /** `problem`: why it should leave; `volume`: that of its data, absent if it was placed by hand. */
  bound: row(
    { instance: 'text', node: 'text', problem: 'text', volume: 'text?' },
    ({ instance, problem, volume }) => `${instance} can't move, though ${problem}: ${tieText(volume)}`,
    ({ release }, { volume }) =>
      advise`${volume === undefined ? 'to let it move' : advise`move its data: ${commandFor('moveVolume', { name: volume, to: 'NODE' })}; or, to start elsewhere without its data`}: ${release}; or scale the service down`,
  ),
  local_volume: row(
    { instance: 'text', node: 'text', volume: 'text' },
    ({ instance, node, volume }) => `${instance} stays with node ${node}, which is failed: ${tieText(volume)}`,
    ({ release }) => advise`repair the node, or start elsewhere without its data: ${release}`,
  ),
  /** `volumes`: the data that it needs, such as `app/0 on node-1`. */
  data_apart: row(
    { volumes: 'texts' },
    ({ volumes }) => `its volumes have data on different nodes: ${volumes.join(', ')}`,
    ({ edit }) =>
      advise`give one of its volumes another name: ${edit}; or bring the data to one node: ${commandFor('moveVolume', { name: 'NAME', to: 'NODE' })}`,
  ),
  /** `volumes`: such as `db-data on node-1`. `volume`: the service and slot. */
  data_unrecorded: row(
    { volumes: 'texts', nodes: 'texts', volume: 'text' },
    ({ volumes }) => `nodes report data that no record names: ${volumes.join(', ')}`,
    (_, { nodes, volume }) =>
      advise`confirm the node with its data: ${joinAdvice(
        nodes.map((node) => commandFor('bindVolume', { slot: volume, node })),
        '; or ',
      )}`,
  ),
  data_unreported: row(
    { nodes: 'texts', volume: 'text' },
    ({ nodes }) =>
      `nodes may have its data, as they have not reported their volumes since the store was restored: ${nodes.join(', ')}`,
    (_, { volume }) =>
      advise`start the agents of these nodes, or delete the nodes; if an agent runs, its node has too many volumes to report: delete unused ones there; or name the node with the data: ${commandFor('bindVolume', { slot: volume, node: 'NODE' })}`,
  ),
  /** `slots`: all whose records bind the instance to the node. */
  data_on_deleted_node: row(
    { volume: 'text', node: 'text', slots: 'texts' },
    ({ node, volume }) => `the data of ${volume} is on node ${node}, which is deleted`,
    (_, { slots, volume }) =>
      advise`let the machine join again; or make sure that it is off, and restore a backup: ${restoreCommand(volume, { isMachineOff: true })}; or start empty: ${releaseVolumeCommand(...slots)}`,
  ),
  /**
   * `problem`: why `recover` starts no restore. `archived_at`: the last time in an archive of WAL, if that is later
   * than the backup.
   */
  data_on_failed_node: row(
    { volume: 'text', node: 'text', backup_at: 'text?', archived_at: 'text?', problem: 'text?' },
    ({ archived_at: archivedAt, backup_at: at, node, problem, volume }) => {
      const last = at === undefined ? 'no backup is recorded' : `its last backup is from ${at}`;
      const backup = archivedAt === undefined ? last : `its WAL is archived up to ${archivedAt}`;
      return `the data of ${volume} is on node ${node}, which is failed; ${backup}${problem === undefined ? '' : `; recover waits: ${problem}`}`;
    },
    (_, { archived_at: at, volume }) =>
      advise`repair the node; or make sure that its machine is off, and restore the data elsewhere: ${at === undefined ? restoreCommand(volume, { isMachineOff: true }) : restoreToTimeCommand(volume, at, { isMachineOff: true })}`,
    'critical',
  ),
  data_lost: fact({}, () => 'the node that had its data was deleted, so the cluster no longer has that copy'),
  // Data that the instances replicate themselves.
  member_waits: row(
    { problem: 'text' },
    ({ problem }) => `it waits for ${problem}`,
    ({ service }) =>
      advise`if that lasts, repair the other members. Their output: ${commandFor('readLogs', { subjects: [service] })}`,
  ),
  member_needed: row(
    { instance: 'text' },
    ({ instance }) => `${instance} stays until the other members are ready`,
    'repair the other members, or uncordon their nodes',
  ),
  /** `problem`: the state of the node. */
  member_absent: row(
    { node: 'text', problem: 'text' },
    ({ node, problem }) => `its copy is on node ${node}, which ${problem}; the other members continue`,
    'bring the node back, or add a node on which the member is rebuilt',
  ),
  no_spare_member: row(
    { ready: 'number', members: 'number' },
    ({ ready, members }) =>
      `only ${ready} of its ${members} members are ready, so it would not survive the loss of another one`,
    ({ service }) =>
      advise`bring back or repair the other members; for their state: ${commandFor('explainSubject', { subject: service })}`,
  ),
  members_outdated: row(
    { image: 'text', name: 'text', stack: 'text?', members: 'number' },
    () => 'its members run the scripts of another release, so it may not fail over if it hangs',
    (_, { image, members, name, stack }) =>
      advise`restart one member at a time with the current scripts: ${commandFor('createDatabaseServer', { image, name, replicas: members, stack, wait: true })}`,
  ),
  no_writable_primary: row(
    { problem: 'text' },
    ({ problem }) => `it has no writable primary: ${problem}`,
    ({ service }) =>
      advise`a failover takes up to a minute. If this lasts, repair the members: ${commandFor('explainSubject', { subject: service })}. Their output: ${commandFor('readLogs', { subjects: [service] })}`,
    'critical',
  ),
  dump_member_absent: row(
    { service: 'text', node: 'text' },
    ({ service, node }) => `no backup of ${service}/0 is made while its member on node ${node} is down`,
    'bring the node back, or add a node on which the member is rebuilt',
  ),
  /** `volume`: the service and slot. */
  member_lost: row(
    { node: 'text', volume: 'text' },
    ({ node }) => `its copy is on node ${node}, which is failed, and no other member is ready`,
    (_, { volume }) =>
      advise`repair the node; or make sure that the lost machines are off, and release all slots but one, which may lack the last writes: ${releaseVolumeCommand(volume)}`,
    'critical',
  ),
  primary_changing: row(
    { instances: 'texts' },
    ({ instances }) => `${instances.join(' and ')} were last reported as the primary, as is usual in a failover`,
    'nothing: if it lasts, it becomes the problem two_primaries',
    'notice',
  ),
  two_primaries: row(
    { instances: 'texts' },
    ({ instances }) => `${instances.join(' and ')} are each a primary, so their data may diverge`,
    ({ service }) =>
      advise`stop the consumers of ${service}, and find the instance with the right data: ${commandFor('readLogs', { subjects: [service] })}`,
    'critical',
  ),
  health_warning: row(
    { warnings: 'texts' },
    ({ warnings }) => `its health check warns: ${warnings.join('; ')}`,
    ({ service }) =>
      advise`fix that in the app; see docs/guides/health-checks.md#warn-without-failing. For the instances: ${commandFor('explainSubject', { subject: service })}`,
  ),
  member_rebuilt: fact({}, () => 'a member starts empty, and clones the primary'),
  // Copies.
  /** `state`: of the mark. */
  copy_marked: row(
    { volume: 'text', state: 'text' },
    ({ volume, state }) =>
      state === 'outdated'
        ? `the copy of ${volume} on its node is outdated, so no app starts on it`
        : `the data of ${volume} is ${state === 'leaving' ? 'leaving' : 'arriving at'} its node`,
    advise`wait for the move or the restore; if there is none, run the service on the node with the current copy: ${commandFor('listVolumes')}`,
  ),
  copy_missing: failure(({ hasNoBackup, service }) => {
    const restore = hasNoBackup ? '' : advise`; or restore a backup: ${restoreCommand(service)}`;
    return advise`mount the disk that has the data, or put a single file back${restore}; or start with the files that are there now, if any, which stay unchanged: ${commandFor('startEmpty', { slots: service })}`;
  }),
  /** The paths are those of the app. `new_volume`, `volume`: the names or paths with the new and the previous one. */
  database_new: row(
    { slot: 'text', path: 'text', new_volume: 'text?', previous_path: 'text?', volume: 'text?' },
    ({ new_volume: newVolume, path, previous_path: previous, slot, volume }) => {
      const place = newVolume === undefined ? path : `${path} (volume ${newVolume})`;
      const kept = volume === undefined ? '' : `; ${slot} had its database in ${previous} (volume ${volume})`;
      return `it opens a new database in ${place}, so it gets no calls${kept}; nothing was deleted`;
    },
    ({ service }, { slot }) =>
      advise`return to the previous database: ${commandFor('undoRollout', { service })}, or deploy the previous image, mounts and settings. To continue without the previous data instead: ${commandFor('startEmpty', { slots: slot })}`,
    'critical',
  ),
  /** `problem`: why the trial has shown no database. `output`: its last line. `missing`: where the database is gone. */
  database_unchecked: row(
    { slot: 'text', problem: 'text', output: 'text?', missing: 'text?' },
    ({ missing, output, problem }) => {
      const cause = missing === undefined ? 'it was changed' : `its database is no longer in ${missing}`;
      return `${cause}, so it could open a new database, and get calls past the firewall. It was not started, because its trial without a network showed no database: ${withOutput(problem, output)}`;
    },
    (_, { missing, slot }) =>
      missing === undefined
        ? advise`correct the service, or deploy its previous settings. If a trial cannot work for it, allow its starts without one: ${commandFor('startUnchecked', { slots: slot })}`
        : advise`put the database or its mount back, or restore it: ${commandFor('restoreBackup', { slots: slot })}. To continue without the previous data instead: ${commandFor('startEmpty', { slots: slot })}`,
    'critical',
  ),
  /** `volume`: its name or path. */
  copy_diverged: row(
    { volume: 'text', node: 'text' },
    ({ node, volume }) =>
      `the copy of ${volume} on node ${node} is diverged: its service continued on older data while the node was lost, so this copy may have writes that no other has`,
    (_, { node, volume }) =>
      advise`copy it into a volume that a service can mount: ${commandFor('copyVolume', { name: volume, as: 'NAME', node })}; or continue with it, without the writes since the restore: ${commandFor('chooseVolume', { name: volume, node })}; or discard it: ${commandFor('deleteVolume', { name: volume, node })}`,
    'critical',
  ),
  copy_refused: fact({ problem: 'text' }, ({ problem }) => problem),
  /** `volume`: the name or path of a marked copy; `name`: that of the new volume. */
  cloning: row(
    { volume: 'text', name: 'text', to: 'text', phase: 'text', problem: 'text?' },
    ({ name, phase, problem, to, volume }) => {
      const verb =
        phase === 'done' ? 'copied' : phase === 'failed' || phase === 'cancelled' ? 'could not copy' : 'copying';
      return `${verb} ${volume} on ${to} into the volume ${name}${problem === undefined ? '' : `: ${problem}`}`;
    },
    'if it has failed, remove the cause, and run the command again',
  ),
  // Disks.
  disk_low: row(
    { path: 'text', resource: 'text?' },
    ({ path, resource }) => `the disk with ${path} ${shortageText(resource)}`,
    (_, { resource }) =>
      resource === 'inodes'
        ? 'delete files on the node: du --inodes -x shows which directories have many'
        : 'free disk space on the node: docker system df shows what Docker uses. The agent removes unused images by itself, but only those that it has pulled',
  ),
  disk_full: failure('free disk space on the node', 'critical'),
  no_space: row(
    { path: 'text' },
    ({ path }) => `the disk with ${path} has no free space or inodes`,
    'free disk space on the node',
  ),
  disk_read_only: row(
    { path: 'text' },
    ({ path }) => `the disk with ${path} is read-only`,
    'repair the file system, and mount it writable. The log of the kernel has the errors of the disk: journalctl -k',
    'critical',
  ),
  files_missing: failure('wait for the controller to send them; if the stack has not kept them, deploy it again'),
  mount_missing: failure('mount it on the node; the agent then starts the app'),
  /** `uid`: its owner. `new_owner`: the `UID:GID` that it needs; absent for a path of the system. */
  mount_unwritable: row(
    { node: 'text', path: 'text', uid: 'number', new_owner: 'text?' },
    ({ node, path, uid }) =>
      `the app can't write to ${path} on ${node}: it belongs to the machine's user ${uid}, and Docker's userns-remap gives containers other ids`,
    (_, { new_owner: newOwner, node, path, uid }) => {
      const loss = uid === 0 ? '' : `, after which the user ${uid} needs sudo for it`;
      const fix =
        newOwner === undefined
          ? 'mount a new directory below /srv instead, because the system or other apps may depend on the owner of this one'
          : `give it to the app${loss}. Run on ${node}: sudo chown -R --from=${uid} ${newOwner} ${shellWord(path)}`;
      return `if the app only reads it, mount it read-only; otherwise ${fix}`;
    },
  ),
  pool_lost: row(
    { pool: 'text' },
    ({ pool }) => `the pool ${pool} was unmounted while it ran`,
    'connect the missing disk of the pool, if there is one; the agent then starts the app again',
  ),
  database_on_union: row(
    { service: 'text', volume: 'text' },
    ({ service, volume }) =>
      `${service} has a database in ${volume}, on a mergerfs union: its files may be on different disks, so the loss of one can corrupt it`,
    'stop the app, and move the files of the database to a volume outside of the pool. Leave only other files in the pool, such as photos',
  ),
  pool_unmounted: row(
    { node: 'text', pool: 'text' },
    ({ node, pool }) => `the pool ${pool} of ${node} is not mounted`,
    (_, { pool }) =>
      advise`connect or mount its disks on the node, or remove the pool from [pools] in node-agent.toml. If PhotonCloud has created the pool, this names the missing disk, or unlocks it, as root there: ${commandFor('mountPool', { name: pool })}`,
  ),
} as const;
