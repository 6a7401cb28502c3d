// Builds the containers in which dumps, loads and hooks run: the app's own, with another command. Pure.
// Guarantees: such a container has no device, published port, namespace of the machine or further capability, except
// the app's network.
// A load has no network, and can write to no volume of the app.
import { capabilitiesOf, containerOptionsOf, dockerCapabilities, resolveRun } from '#model/apps/run.ts';
import { sha256Hex } from '#model/core/digest.ts';
import { isWithin, normalizePath } from '#model/core/path.ts';
import { dataDirectoryOf, dumpMount, initDirectory, loadedPatternsOf, type OrderApp, type Work } from './dumps.ts';
import type { DatabaseKind } from '#plan/volumes/database-detection.ts';
import { unitSecretsOf } from '#plan/secrets/files-and-variables.ts';
import type { Unit, UnitSpec } from '#plan/core/unit.ts';
import { joinedResolvConfOf } from '#plan/network/names/resolv-conf.ts';
import { volumesOf } from '#plan/apps/instances/next-step.ts';
import { cgroupNameOf, tableOf } from '#plan/network/firewall/table-names.ts';

export interface OneShotPlace {
  clusterId: string;
  nodeId: string;
  orderId: string;
  /** Has the files of the app's secrets. */
  secretsDirectory: string;
}

/**
 * Returns the spec of a container like the app's own, as the basis for a dump, a load or a hook. It has no network, and
 * only those of the app's capabilities that Docker grants by default.
 */
export function appSpecOf(app: OrderApp, { clusterId, nodeId, orderId, secretsDirectory }: OneShotPlace): UnitSpec {
  const { image_digest: digest, resources = {}, revision = '', service, slot } = app;
  const run = resolveRun(app.run);
  const { files, group_add, shm_bytes, tmpfs, unset_env, working_dir } = containerOptionsOf(run);
  const { no_new_privileges: noNewPrivileges, pids_limit: pidsLimit, read_only_root: readOnlyRoot } = run.sandbox;
  return withoutUndefined({
    order: orderId,
    labels: {
      cluster: clusterId,
      node: nodeId,
      service,
      instance: `order-${sha256Hex(`${nodeId}/${orderId}`).slice(0, 16)}`,
      revision,
    },
    image: digest ?? run.image,
    command: run.command,
    args: run.args,
    env: run.env,
    envFile: run.env_file,
    secrets: run.secrets && unitSecretsOf(run, secretsDirectory),
    user: run.user,
    volumes: volumesOf(run, app),
    imageVolumes: run.image_volumes === undefined ? undefined : { prefix: run.image_volumes, slot },
    volumePaths: run.volume_paths,
    cpuMillicores: resources.cpu_millicores,
    memoryBytes: resources.memory_bytes,
    sandbox: {
      capAdd: capabilitiesOf(run).filter((name) => dockerCapabilities.includes(name)),
      noNewPrivileges,
      pidsLimit,
      readOnlyRoot,
    },
    container: { files, group_add, shm_bytes, tmpfs, unset_env, working_dir, network: 'none', attached: true },
  });
}

const withoutUndefined = (spec: object): UnitSpec => JSON.parse(JSON.stringify(spec)) as UnitSpec;

/** What the image adds to the app's container. */
export interface Described {
  volumes: UnitSpec['volumes'];
  command: string[];
}

/** The data directory of a database. */
export interface DatabaseFiles {
  kind: DatabaseKind;
  /** The volume that has it. */
  source: string;
  /** Its path in the volume: empty, or beginning with a slash. */
  below: string;
}

/**
 * Returns the container spec with these volumes, and with `work` as its command. A user's command runs as it is. A
 * script runs under `sh`, and gets the app's own command as its arguments.
 */
function withWork(spec: UnitSpec, work: Work, { command }: Described, volumes: UnitSpec['volumes']): UnitSpec {
  const { imageVolumes: _named, volumePaths: _paths, ...rest } = spec;
  if ('command' in work) return { ...rest, volumes, command: work.command, args: [] };
  // A script writes temporary files, and stops a server that has become another user.
  const sandbox = { ...spec.sandbox, readOnlyRoot: false, capAdd: [...new Set([...spec.sandbox.capAdd, 'KILL'])] };
  return { ...rest, volumes, sandbox, command: ['sh', '-ec', work.script, 'sh'], args: command };
}

/** Returns the container with the volume `source` as the directory of its script's dump. */
export function withDump(spec: UnitSpec, source: string, readOnly: boolean): UnitSpec {
  return { ...spec, volumes: [...spec.volumes, { source, target: dumpMount.directory, readOnly }] };
}

/**
 * Returns the spec of a container that runs a dump or a hook on the app's volumes. It joins the network of `unit`, the
 * app's running container; without one, it has no network.
 */
export function specBesideApp(
  spec: UnitSpec,
  work: Work,
  app: OrderApp,
  described: Described,
  unit: Unit | undefined,
): UnitSpec {
  const isolated = withWork(spec, work, described, described.volumes);
  if (!unit) return isolated;

  const join = { service: app.service, network: true };
  return {
    ...isolated,
    joined: unit.id,
    ...joinedResolvConfOf({ ...app.run, join }, unit),
    ...(unit.hasHostNetwork && { cgroup: cgroupNameOf(tableOf(spec.labels.cluster, spec.labels.node), app.service) }),
    container: { ...isolated.container, join },
  };
}

/**
 * Returns the spec of a container that loads a dump. `scratch` maps the source of a volume to the volume that replaces
 * it. Of the app's other volumes, only the read-only ones are mounted.
 *
 * For a script, an empty tmpfs hides the image's directory of init scripts: the dump already has what they create.
 */
export function specForLoad(
  spec: UnitSpec,
  work: Work,
  described: Described,
  scratch: ReadonlyMap<string, string>,
): UnitSpec {
  const volumes = described.volumes.flatMap((volume) => {
    const { content: _content, driverOpts: _share, isExternal: _external, ...plain } = volume;
    const scratchSource = scratch.get(volume.source);
    if (scratchSource !== undefined) return [{ ...plain, source: scratchSource }];
    return volume.readOnly ? [volume] : [];
  });
  const load = withWork(spec, work, described, volumes);
  if ('command' in work) return load;

  const isOutsideInit = (path: string): boolean => !isWithin(normalizePath(path), initDirectory);
  const { container: { files = [], tmpfs = [] } = {}, secrets } = load;
  return {
    ...load,
    volumes: volumes.filter(({ target }) => isOutsideInit(target)),
    ...(secrets && { secrets: { ...secrets, mounts: secrets.mounts.filter(({ target }) => isOutsideInit(target)) } }),
    container: {
      ...load.container,
      files: files.filter(({ path }) => isOutsideInit(path)),
      tmpfs: [...tmpfs.filter(({ path }) => isOutsideInit(path)), { path: initDirectory }],
    },
  };
}

/** Returns the path of a volume in a snapshot. It has no character that is special in restic's patterns. */
export function snapshotPathOf(source: string): string {
  const name = source.replaceAll(/[^\w.-]/gu, (sign) => `%${sign.codePointAt(0)?.toString(16)}`);
  return `/volumes/${name.length > 200 ? sha256Hex(source) : name}`;
}

/**
 * Locates the data directory of a database that is not recognised by its files (MongoDB, Redis): the innermost volume
 * that contains it, and its path there. Returns undefined for other kinds, or if no volume contains it.
 */
export function configuredFilesOf(
  kind: DatabaseKind,
  app: OrderApp,
  { volumes }: Described,
): DatabaseFiles | undefined {
  const directory = dataDirectoryOf(kind, app.run);
  if (directory === undefined) return undefined;
  const [innermost] = volumes
    .map(({ source, target }) => ({ source, target: normalizePath(target) }))
    .filter(({ target }) => isWithin(directory, target))
    .sort((a, b) => b.target.length - a.target.length);
  return innermost && { kind, source: innermost.source, below: directory.slice(innermost.target.length) };
}

/** Returns the patterns of restic for the files that a load creates again. */
export function loadedFilesOf({ below, kind, source }: DatabaseFiles): string[] {
  return loadedPatternsOf(kind).map(
    (pattern) => `${snapshotPathOf(source)}${below.replaceAll(/[*?[\\]/g, '\\$&')}/${pattern}`,
  );
}
