// Keeps a running container from changing the /etc/passwd and /etc/group that Docker opens as root for each health
// check (ADR 14). Docker opens them without the container's mounts, so a copy of /etc on top hides them from the app.
// Guarantees: deletes only such copies, and only after their containers.
import { constants, renameSync } from 'node:fs';
import { chmod, chown, link, mkdir, open, opendir } from 'node:fs/promises';
import type Docker from 'dockerode';
import { placeOf, userFiles } from '#plan/grants/mount-targets.ts';
import type { UnitLabels, UnitSpec } from '#platform/ports.ts';
import { runProgram } from '#platform/system/exec.ts';
import { diskFiles } from '#platform/system/files.ts';
import { statusOf } from '#agent/drivers/docker/api/errors.ts';

const etc = '/etc';
/** Has `CLUSTER/NODE`. With the labels of the cluster's volumes, another service could mount the copy. */
const copyLabel = 'photoncloud.copy-of-etc';
/** The start of a container waits for `replaceDirectories`. */
const maxEntries = 50_000;

type Owner = Pick<UnitLabels, 'cluster' | 'node'>;
type Config = Partial<Pick<Docker.ImageInspectInfo['Config'], 'User' | 'Volumes'>> & {
  Healthcheck?: Docker.HealthConfig | undefined;
};

/** Checks whether Docker opens the files while a container runs. Without a user, it has no need to. */
function isOpenedByChecks({ Healthcheck: check, User: user }: Config): boolean {
  return Boolean(user) && (check?.Test?.[0] ?? 'NONE') !== 'NONE';
}

/** Compares the text: runc would resolve `..` after a symlink. */
const isEtc = (target: string): boolean => target === etc || target === `${etc}/`;

function hasMountAtEtc({ HostConfig: host, Mounts: mounts }: Docker.ContainerInspectInfo): boolean {
  return [...mounts.map(({ Destination: target }) => target), ...Object.keys(host.Tmpfs ?? {})].some(isEtc);
}

/** Checks whether a container could change the files, as if its tag has moved to another image during its creation. */
export function lacksEtcCopy(found: Docker.ContainerInspectInfo): boolean {
  return isOpenedByChecks(found.Config) && !found.HostConfig.ReadonlyRootfs && !hasMountAtEtc(found);
}

/**
 * Returns the mount of a copy of /etc; none if Docker does not open the files, or the app can't reach them anyway.
 * `own`: the check that the container gets from the agent.
 */
export function etcCopyMounts(
  spec: UnitSpec,
  agentCheck: Docker.HealthConfig | undefined,
  image: Config,
): Docker.MountSettings[] {
  const check = agentCheck?.Test ? agentCheck : image.Healthcheck;
  if (!isOpenedByChecks({ User: spec.user || image.User || '', Healthcheck: check })) return [];

  const targets = [
    ...spec.volumes.map(({ target }) => target),
    ...(spec.container?.tmpfs ?? []).map(({ path }) => path),
    ...(spec.volumePaths ?? []),
    ...Object.keys(image.Volumes ?? {}),
  ];
  if (spec.sandbox.readOnlyRoot || targets.some(isEtc)) return [];

  const options = {
    NoCopy: false,
    Labels: { [copyLabel]: ownerOf(spec.labels) },
    DriverConfig: { Name: '', Options: {} },
  };
  return [{ Type: 'volume', Source: '', Target: etc, VolumeOptions: options }];
}

/** Returns the volume with a container's copy of /etc, if it has one. */
export function etcCopyOf({
  HostConfig: host,
  Mounts: mounts,
}: Docker.ContainerInspectInfo): Docker.ContainerInspectInfo['Mounts'][number] | undefined {
  const hasCopy = host.Mounts?.some(({ VolumeOptions: options }) => options?.Labels?.[copyLabel] !== undefined);
  return hasCopy ? mounts.find(({ Destination: target }) => target === etc) : undefined;
}

/**
 * Replaces /etc/passwd and /etc/group with their targets' content if they are symlinks, because the app could change
 * those targets. The app keeps the symlinks of its own /etc. `root`: the files of the stopped container, which have
 * passed `userFileProblem`. `upper`: its top layer.
 */
export async function replaceLinkedUserFiles(
  found: Docker.ContainerInspectInfo,
  { root, upper }: { root: string; upper: string },
  linkAt: (path: string) => Promise<string | undefined>,
): Promise<void> {
  if (!isOpenedByChecks(found.Config) || !hasMountAtEtc(found)) return;
  // Another container can replace the mount point. The writes below would follow that symlink on the machine.
  if ((await linkAt('etc')) !== undefined) throw new Error('/etc is a symlink');

  const places = await Promise.all(userFiles.map((file) => placeOf(file, linkAt)));
  for (const [at, file] of userFiles.entries()) {
    const place = places[at];
    if (place === undefined || place === file) continue;
    const content = (await diskFiles.read(root + place)) ?? '';
    await mkdir(upper + etc, { recursive: true, mode: 0o755 });
    await diskFiles.write(upper + file, content, 0o644);
  }
}

/**
 * Replaces each directory in a container's copy of /etc with a new one that has the same files. A container that keeps
 * a previous directory open can then no longer put a symlink where runc mounts. It may change the previous ones
 * meanwhile.
 */
export async function replaceDirectories(copy: string): Promise<void> {
  // Beside the copy, where no container can reach them, and Docker deletes them with the volume.
  const next = `${copy}.next`;
  const previous = `${copy}.previous`;
  const clear = (): Promise<unknown> => runProgram('rm', ['-rf', '--one-file-system', '--', next, previous]);

  await clear();
  await linkTree(Buffer.from(copy), Buffer.from(next), { entries: maxEntries });
  // Without a pause in between, in which the agent could stop.
  renameSync(copy, previous);
  renameSync(next, copy);
  await clear();
}

/** Creates the directories of `from` at `to`, with hard links to all else. Follows no symlink, even in a race. */
async function linkTree(from: Buffer, to: Buffer, budget: { entries: number }): Promise<void> {
  await using directory = await open(from, constants.O_RDONLY | constants.O_DIRECTORY | constants.O_NOFOLLOW);
  const held = Buffer.from(`/proc/self/fd/${directory.fd}`);
  const { gid, mode, uid } = await directory.stat();
  await mkdir(to);
  await chown(to, uid, gid);
  await chmod(to, mode);

  // latin1 keeps the bytes of any name.
  for await (const entry of await opendir(held, { encoding: 'latin1' })) {
    if (--budget.entries < 0) throw new Error(`it has more than ${maxEntries} files`);
    const name = Buffer.from(`/${entry.name}`, 'latin1');
    const source = Buffer.concat([held, name]);
    const target = Buffer.concat([to, name]);
    await (entry.isDirectory() ? linkTree(source, target, budget) : link(source, target));
  }
}

/** Deletes the copies whose containers are removed, also those that an earlier call has missed. */
export async function removeUnusedEtcCopies(docker: Docker, owner: Owner): Promise<void> {
  const filters = { dangling: ['true'], label: [`${copyLabel}=${ownerOf(owner)}`] };
  const { Volumes: unused } = await docker.listVolumes({ filters });
  for (const { Labels: labels, Name: name } of unused ?? []) {
    // A proxy of the socket may drop the filters.
    if (labels?.[copyLabel] !== ownerOf(owner)) continue;
    try {
      await docker.getVolume(name).remove();
    } catch (error) {
      if (statusOf(error) !== 404 && statusOf(error) !== 409) throw error;
    }
  }
}

function ownerOf({ cluster, node }: Owner): string {
  return `${cluster}/${node}`;
}
