// The records of an upgrade: one job dumps the stopped server, another loads the dump into a new volume, and the server
// waits for it. Pure.
// Guarantees: no client reaches the server of a job. A job that runs a second time fails before it changes a file. Of the
// server's host access, a job has only the mounts that it needs.
import { embed } from '#model/core/embed.ts';
import { isWithin, normalizePath } from '#model/core/path.ts';
import { secretPathOf } from '#model/secrets/secrets.ts';
import { withVariables } from '#model/core/shell-word.ts';
import type { Run, Service, Volume } from '#model/core/generated.ts';
import { initDirectory, type LoadRights, scriptFor } from '#plan/backups/dumps.ts';
import { composeDataVolumeOf, isInHome, upgradedMountOf, withMount } from './compose-server.ts';
import { dataVolumeOf, isOfDatabase, type Server, volumeNameOf } from './records.ts';
import { isUpgradeJobName, marker } from '#model/databases/marker.ts';
import { replicatedVolumeOf, volumeOfSlot } from '#model/volumes/mounts.ts';
import { withoutUndefined } from '#model/core/json.ts';

/** The longest deadline of a rollout, after which the upgrade would fail. The jobs end before it. */
export const rolloutS = 86_400;
const jobS = 40_000;

/** The server during an upgrade, and its jobs. */
export interface Upgrade {
  server: Service;
  dump: Service;
  load: Service;
}

/**
 * In the `metadata` of a dump job, if the previous volume is anonymous: `image` if only the image declares it, and `file`
 * if the server had its path in `volume_paths`.
 */
const anonymousField = `${marker}.anonymous`;

const dumpJob = embed(import.meta, './scripts/upgrade-dump.sh');
const loadJob = embed(import.meta, './scripts/upgrade-load.sh');

/** Returns the input of `upgrade-server.sh`. */
const commandsOf = ({ engine }: Server) => ({ start_command: engine.start, check_command: engine.check });

export interface UpgradeRequest extends Pick<LoadRights, 'trusted'> {
  /** Makes the names unique. */
  id: string;
}

/** Returns the mount that has the data of a server, and that of the new volume; undefined if it has no such mount. */
function mountsOf(from: Server, to: Server, id: string, slot: Volume) {
  const { engine, service } = from;
  if (!isOfDatabase(service)) {
    const previous = composeDataVolumeOf(service, slot);
    return previous && { previous, next: upgradedMountOf(to, previous, id) };
  }

  const previous = dataVolumeOf(from);
  const source = volumeNameOf(service, `data-${to.version.join('.')}-${id}`);
  return previous && { previous, next: { ...previous, source, target: engine.dataPath(to.version[0] ?? 0) } };
}

/** The dump has what such a script has created. */
const isInitScript = (path: string | undefined): boolean =>
  path !== undefined && isWithin(normalizePath(path), initDirectory);

/** Returns the mounts from which the image may read the user's name or password, as with `POSTGRES_PASSWORD_FILE`. */
function loginMountsOf({ env = {}, secrets = [], volumes = [] }: Run): NonNullable<Run['volumes']> {
  const names = [env, ...secrets.map(({ variables = {} }) => variables)].flatMap(Object.keys);
  if (!names.some((name) => name.startsWith('POSTGRES_') && name.endsWith('_FILE'))) return [];

  return volumes
    .filter(({ file, read_only: isReadOnly, target }) => (file || isReadOnly) && !isInitScript(target))
    .filter(({ target }) => !isInHome(target))
    .map((mount) => ({ ...mount, read_only: true }));
}

/** Returns the `user` of a compose file's server, unless that is the one to which the image's entrypoint switches. */
function ownerOf({ service }: Server): string | undefined {
  const { user = 'root' } = service.run ?? {};
  return isOfDatabase(service) || /^(postgres|root|0)(:|$)/.test(user) ? undefined : user;
}

/**
 * Builds the records of a database upgrade: a job that dumps the old version into a new volume, a job that loads the
 * dump with the new version, and the server, which waits for that job and then starts on the new volume. All run on
 * the node of `slot`, which has the data. Returns undefined if the server has no volume at its data directory.
 */
export function planDatabaseUpgrade(
  from: Server,
  to: Server,
  { id, slot, trusted }: UpgradeRequest & { slot: Volume },
): Upgrade | undefined {
  const { engine, service } = from;
  const mounts = mountsOf(from, to, id, slot);
  if (!mounts) return undefined;

  const { next, previous } = mounts;
  // No record binds the new volume to its node until the server has started on it.
  const nodeConstraint = `node.id==${slot.node_id}`;
  const { by_deployer: isByDeployer, env, pinned_image: pin, shm_bytes: shm } = service.run ?? {};
  const files = service.run?.files?.filter(({ path }) => !isInitScript(path));
  const secrets = service.run?.secrets?.filter((use) => !isInitScript(secretPathOf(use)));
  const jobOf = (step: string, script: string, run: Run): Service => ({
    name: `${service.name}-${step}-${id}`,
    kind: 'job',
    ...(service.stack !== undefined && { stack: service.stack }),
    ...(service.resources && { resources: service.resources }),
    metadata: { [marker]: 'upgrade' },
    ports: {},
    protocol: 'tcp',
    mesh_mode: 'none',
    placement: { constraints: [nodeConstraint] },
    job: { retries: 0, deadline_s: jobS },
    run: {
      ...(isByDeployer && { by_deployer: true }),
      ...(env && { env }),
      ...(files && { files }),
      ...(secrets && { secrets }),
      ...(shm !== undefined && { shm_bytes: shm }),
      ...run,
      network: 'none',
      command: ['sh', '-ec', script],
    },
  });

  const { dumps: kind } = engine;
  const { run: serverRun = {} } = service;
  const loginMounts = loginMountsOf(serverRun);
  const owner = ownerOf(from);
  // A new volume gets the mode of the image's directory, and this one lets each user write.
  const newVolume = owner === undefined ? '/upgrade' : '/var/tmp';
  const dumpScript = withVariables(dumpJob, {
    ...commandsOf(from),
    data: previous.target,
    new_volume: newVolume,
    is_replicated: previous.replicated,
    dump_script: kind && scriptFor(kind, 'dump', `${newVolume}/dump`),
  });
  const dump = jobOf('dump', dumpScript, {
    image: from.image,
    // A tag such as `latest` may name the new version by now.
    ...(pin !== undefined && { pinned_image: pin }),
    // As root, the entrypoint would change the owner of the previous data.
    ...(owner !== undefined && { user: owner }),
    volumes: [previous, { ...next, target: newVolume }, ...loginMounts],
  });
  if (!serverRun.volumes?.includes(previous)) {
    const isInFile = serverRun.volume_paths?.some((path) => normalizePath(path) === previous.target);
    dump.metadata = { ...dump.metadata, [anonymousField]: isInFile ? 'file' : 'image' };
  }

  const loadScript = withVariables(loadJob, {
    ...commandsOf(to),
    data: next.target,
    owner,
    load_script: kind && scriptFor(kind, 'load', '/tmp/dump', { trusted }),
  });
  const load = jobOf('load', loadScript, {
    image: to.image,
    volumes: [next, ...loginMounts],
    tmpfs: [{ path: initDirectory }],
  });

  const { stopped: _stopped, ...running } = service;
  const server: Service = {
    ...running,
    after: [...(service.after ?? []), load.name],
    placement: { ...service.placement, constraints: [...(service.placement?.constraints ?? []), nodeConstraint] },
    update: { ...service.update, deadline_s: rolloutS },
    run: { ...withMount(serverRun, previous, next), image: to.image },
  };
  return { server, dump, load: { ...load, after: [dump.name] } };
}

/**
 * Returns the jobs of a server's upgrade in progress, or undefined. It follows `after`: the server waits for the load
 * job, and that for the dump job.
 */
export function upgradeOf(server: Service, services: readonly Service[]): Upgrade | undefined {
  const awaitedJobOf = ({ after }: Service): Service | undefined =>
    services.find(
      ({ metadata, name, stack }) =>
        metadata?.[marker] === 'upgrade' &&
        stack === server.stack &&
        isUpgradeJobName(name, server.name) &&
        after?.includes(name),
    );
  const load = awaitedJobOf(server);
  const dump = load && awaitedJobOf(load);
  return dump && { server, dump, load };
}

/** Says which volumes keep the data from before an upgrade: one for each member. */
export function describePreviousData(volume: string, members = 1): string {
  const names = Array.from({ length: members }, (_, slot) => volumeOfSlot(volume, slot));
  if (volume.startsWith('/')) return `the directory ${volume} keeps its previous data`;
  return members > 1
    ? `the volumes ${names.join(', ')} keep its previous data`
    : `the volume ${volume} keeps its previous data`;
}

/**
 * Returns the server's record without what the upgrade has added: the wait for the load job, the node constraint, and
 * the long rollout deadline. If the upgrade has failed, it also has the image and the volume that were dumped.
 */
export function afterUpgrade({ dump, load, server }: Upgrade, hasFailed: boolean): Service {
  const {
    after = [],
    placement: { constraints = [], ...otherPlacement } = {},
    update: { deadline_s: deadline, ...settings } = {},
    ...rest
  } = server;
  // A replicated server keeps the deadline, because its standbys still have to clone it.
  const update = { ...settings, ...(replicatedVolumeOf(server.run) && deadline && { deadline_s: deadline }) };
  const otherDependencies = after.filter((name) => name !== load.name);
  const addedIndex = constraints.lastIndexOf(load.placement?.constraints?.[0] ?? '');
  const userConstraints = constraints.filter((_constraint, index) => index !== addedIndex);
  const placement = { ...otherPlacement, ...(userConstraints.length > 0 && { constraints: userConstraints }) };

  return {
    ...rest,
    ...(otherDependencies.length > 0 && { after: otherDependencies }),
    ...(Object.keys(placement).length > 0 && { placement }),
    ...(Object.keys(update).length > 0 && { update }),
    ...(hasFailed && { run: dumpedRunOf(server.run ?? {}, dump) }),
  };
}

/** Returns the run spec of a server with the image and the volume that a job dumps. */
function dumpedRunOf({ volume_paths: paths, volumes = [], ...run }: Run, dump: Service): Run {
  const { image = '', volumes: [previous, next] = [] } = dump.run ?? {};
  const anonymous = dump.metadata?.[anonymousField];
  const replacement = previous && anonymous === undefined ? [previous] : [];
  const mounts = volumes.flatMap((volume) => (volume.source === next?.source ? replacement : volume));
  return withoutUndefined<Run>({
    ...run,
    image,
    volumes: mounts.length > 0 ? mounts : undefined,
    volume_paths: previous && anonymous === 'file' ? [...(paths ?? []), previous.target] : paths,
  });
}
