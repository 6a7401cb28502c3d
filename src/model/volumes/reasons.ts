// Reasons that are about volumes, their copies and their disks.
import { failure } from '#model/core/failures.ts';
import { tieText } from '#model/core/phrases.ts';
import { fact, row } from '#model/core/reason-row.ts';
import { releaseVolumeCommand, restoreCommand, restoreToTimeCommand } from '#model/core/commands.ts';

export const volumeReasons = {
  // Data that keeps an instance on a node.
  /** `problem`: why it should leave; `volume`: that of its data, absent if it was placed by hand. */
  bound: row(
    { instance: 'text', node: 'text', problem: 'text', volume: 'text?' },
    ({ instance, problem, volume }) => `${instance} can't move, though ${problem}: ${tieText(volume)}`,
    ({ release }, { volume }) =>
      `${volume === undefined ? 'to let it move' : `move its data: photoncloud-ctl volume move ${volume} --to NODE; or, to start elsewhere without its data`}: ${release}; or scale the service down`,
  ),
  local_volume: row(
    { instance: 'text', node: 'text', volume: 'text' },
    ({ instance, node, volume }) => `${instance} stays with node ${node}, which is failed: ${tieText(volume)}`,
    ({ release }) => `repair the node, or start elsewhere without its data: ${release}`,
  ),
  /** `volumes`: the data that it needs, such as `app/0 on node-1`. */
  data_apart: row(
    { volumes: 'texts' },
    ({ volumes }) => `its volumes have data on different nodes: ${volumes.join(', ')}`,
    ({ edit }) =>
      `give one of its volumes another name: ${edit}; or bring the data to one node: photoncloud-ctl volume move NAME --to NODE`,
  ),
  /** `volumes`: such as `db-data on node-1`. `volume`: the service and slot. */
  data_unrecorded: row(
    { volumes: 'texts', nodes: 'texts', volume: 'text' },
    ({ volumes }) => `nodes report data that no record names: ${volumes.join(', ')}`,
    (_, { nodes, volume }) =>
      `confirm the node with its data: ${nodes.map((node) => `photoncloud-ctl volume bind ${volume} ${node}`).join('; or ')}`,
  ),
  data_unreported: row(
    { nodes: 'texts', volume: 'text' },
    ({ nodes }) =>
      `nodes may have its data, as they have not reported their volumes since the store was restored: ${nodes.join(', ')}`,
    (_, { volume }) =>
      `start the agents of these nodes, or delete the nodes; if an agent runs, its node has too many volumes to report: delete unused ones there; or name the node with the data: photoncloud-ctl volume bind ${volume} NODE`,
  ),
  /** `slots`: all whose records bind the instance to the node. */
  data_on_deleted_node: row(
    { volume: 'text', node: 'text', slots: 'texts' },
    ({ node, volume }) => `the data of ${volume} is on node ${node}, which is deleted`,
    (_, { slots, volume }) =>
      `let the machine join again; or make sure that it is off, and restore a backup: ${restoreCommand(volume)} --machine-is-off; or start empty: ${releaseVolumeCommand(...slots)}`,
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
      `repair the node; or make sure that its machine is off, and restore the data elsewhere: ${at === undefined ? restoreCommand(volume) : restoreToTimeCommand(volume, at)} --machine-is-off`,
    'critical',
  ),
  data_lost: fact({}, () => 'the node that had its data was deleted, so the cluster no longer has that copy'),
  // Data that the instances replicate themselves.
  member_waits: row(
    { problem: 'text' },
    ({ problem }) => `it waits for ${problem}`,
    ({ service }) => `if that lasts, see the output of the other members: photoncloud-ctl logs ${service}`,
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
    ({ service }) => `bring back or repair the other members; for their state: photoncloud-ctl why ${service}`,
  ),
  members_outdated: row(
    { image: 'text', name: 'text', stack: 'text?', members: 'number' },
    () => 'its members run the scripts of another release, so it may not fail over if it hangs',
    (_, { image, members, name, stack }) => {
      const inStack = stack === undefined ? '' : ` --stack ${stack}`;
      return `restart one member at a time with the current scripts: photoncloud-ctl db create ${image} ${name} --replicas ${members}${inStack} --wait`;
    },
  ),
  no_writable_primary: row(
    { problem: 'text' },
    ({ problem }) => `it has no writable primary: ${problem}`,
    ({ service }) =>
      `a failover takes up to a minute. If this lasts, see the members with photoncloud-ctl why ${service}, and their output: photoncloud-ctl logs ${service}`,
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
      `repair the node; or make sure that the lost machines are off, and release all slots but one, which may lack the last writes: ${releaseVolumeCommand(volume)}`,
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
      `stop the consumers of ${service}, and find the instance with the right data: photoncloud-ctl logs ${service}`,
    'critical',
  ),
  health_warning: row(
    { warnings: 'texts' },
    ({ warnings }) => `its health check warns: ${warnings.join('; ')}`,
    ({ service }) =>
      `change that in the app; for PostgreSQL, see docs/guides/postgres-failover.md. For the instances: photoncloud-ctl why ${service}`,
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
    'wait for the move or the restore; if there is none, see which node has the current copy: photoncloud-ctl volume list',
  ),
  copy_missing: failure(({ hasNoBackup, service }) => {
    const restore = hasNoBackup ? '' : `; or restore a backup: ${restoreCommand(service)}`;
    return `mount the disk that has the data, or put a single file back${restore}; or start with the files that are there now, if any, which stay unchanged: photoncloud-ctl volume start-empty ${service}`;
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
      `return to the previous database: photoncloud-ctl rollout undo ${service}, or deploy the previous image, mounts and settings. To continue without the previous data instead: photoncloud-ctl volume start-empty ${slot}`,
    'critical',
  ),
  /** `problem`: why the trial has shown no database. `output`: its last line. `missing`: where the database is gone. */
  database_unchecked: row(
    { slot: 'text', problem: 'text', output: 'text?', missing: 'text?' },
    ({ missing, output, problem }) => {
      const cause = missing === undefined ? 'it was changed' : `its database is no longer in ${missing}`;
      const printed = output === undefined ? '' : `; last output: ${output}`;
      return `${cause}, so it could open a new database, and get calls past the firewall. It was not started, because its trial without a network showed no database: ${problem}${printed}`;
    },
    (_, { missing, slot }) =>
      missing === undefined
        ? `correct the service, or deploy its previous settings. If a trial cannot work for it, allow its starts without one: photoncloud-ctl volume start-unchecked ${slot}`
        : `put the database or its mount back, or restore it: photoncloud-ctl backup restore ${slot}. To continue without the previous data instead: photoncloud-ctl volume start-empty ${slot}`,
    'critical',
  ),
  /** `volume`: its name or path. */
  copy_diverged: row(
    { volume: 'text', node: 'text' },
    ({ node, volume }) =>
      `the copy of ${volume} on node ${node} is diverged: its service continued on older data while the node was lost, so this copy may have writes that no other has`,
    (_, { node, volume }) =>
      `copy it into a volume that a service can mount: photoncloud-ctl volume copy ${volume} NAME --node ${node}; or continue with it, without the writes since the restore: photoncloud-ctl volume choose ${volume} --node ${node}; or discard it: photoncloud-ctl volume delete ${volume} --node ${node}`,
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
    { path: 'text' },
    ({ path }) => `the disk with ${path} is almost full`,
    'free disk space on the node: docker system df shows what Docker uses. The agent removes unused images by itself, but only those that it has pulled',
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
    'look for disk errors in the log of the kernel (journalctl -k), repair the file system, and mount it writable',
    'critical',
  ),
  files_missing: failure('wait for the controller to send them; if the stack has not kept them, deploy it again'),
  mount_missing: failure('mount it on the node; the agent then starts the app'),
  pool_unmounted: row(
    { node: 'text', pool: 'text' },
    ({ node, pool }) => `the pool ${pool} of ${node} is not mounted`,
    'mount its disk on the node, or remove the pool from [pools] in node-agent.toml',
  ),
} as const;
