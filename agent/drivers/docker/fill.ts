// Fills new volumes from the archives that `stack deploy` has sent, and empty ones from the image.
// Guarantees: Docker unpacks nothing into a volume that an app has: it writes as root, also to a device that the app puts in place of a file.
// No app gets a new volume that is filled only in part, also after a crash of the agent. The image does not decide where an archive goes.
import { randomUUID } from 'node:crypto';
import { createReadStream } from 'node:fs';
import { chmod, chown, opendir, readdir, rename, stat } from 'node:fs/promises';
import { basename } from 'node:path';
import type { Readable } from 'node:stream';
import type Docker from 'dockerode';
import type { Archives } from '#agent/state/archives.ts';
import { archiveRoot } from '#api/agent-protocol.ts';
import { sha256Hex } from '#model/digest.ts';
import { PhotonError } from '#model/errors.ts';
import { normalizePath } from '#model/path.ts';
import { releaseVolumeCommand } from '#model/reasons/commands.ts';
import type { UnitSpec } from '#platform/ports.ts';
import { fillContainerBody } from './container-spec.ts';
import { engineError, statusOf } from './errors.ts';

/**
 * Also ends each fill of these volumes that was interrupted. Throws `process_failed` if an archive is missing. The caller must create no
 * other container with these volumes meanwhile.
 */
export async function fillVolumes(docker: Docker, archives: Archives | undefined, spec: UnitSpec): Promise<void> {
  for (const { content: sha256, sentFor, source: volume, target } of spec.volumes) {
    if (volume.startsWith('/')) continue;
    await orDiscard(docker, volume, `fill the volume ${volume}`, async () => {
      await discard(docker, volume);
      if (sha256 === undefined || (await exists(docker.getVolume(volume)))) return;
      const file = await archives?.find({ volume, sha256 });
      if (file === undefined)
        throw new PhotonError('process_failed', `this node has not received the files for ${target}`, { next: howToSend(sentFor) });
      await unpack(docker, spec, { volume, root: archiveRoot }, () => Promise.resolve(createReadStream(file)));
      await archives?.remove({ volume, sha256 });
    });
  }
}

/**
 * Copies the image's files at the target of each empty volume into it. Docker would do that itself, but through any link that a running
 * container puts there meanwhile. The caller must have called `fillVolumes`, and checked the volumes.
 */
export async function copyFromImage(docker: Docker, spec: UnitSpec): Promise<void> {
  for (const { hidesImage, source: volume, target } of spec.volumes) {
    if (hidesImage || volume.startsWith('/')) continue;
    await orDiscard(docker, volume, `copy ${target} of the image into the volume ${volume}`, async () => {
      const isNew = !(await exists(docker.getVolume(volume)));
      const used = isNew ? undefined : await emptyDirectoryOf(docker.getVolume(volume));
      if (!isNew && used === undefined) return;
      const [{ from }, path] = [partsOf(docker, volume), `${normalizePath(target)}/`];
      await docker.createContainer({ name: from.id, ...fillContainerBody(spec) });
      if (await exists({ inspect: () => from.infoArchive({ path }) }))
        await unpack(docker, spec, { volume, root: basename(path), used }, () => from.getArchive({ path }) as Promise<Readable>);
      await removeAll(from);
    });
  }
}

/** `to` gets the files. `from` has those of the image: Docker locks a container while it reads from it. */
function partsOf(docker: Docker, volume: string) {
  const name = `photoncloud-fill-${sha256Hex(volume).slice(0, 24)}`;
  // It says that the volume is not filled yet. A container could appear minutes after its creation began. No service can use this name.
  const marker = docker.getVolume(`${name}.slot-0`);
  return { to: docker.getContainer(name), from: docker.getContainer(`${name}-from`), marker };
}

/** `root`: the directory in the archive. `used`: the directory of the volume, unless it does not exist yet. */
async function unpack(
  docker: Docker,
  spec: UnitSpec,
  { root, used, volume }: { volume: string; root: string; used?: string | undefined },
  open: () => Promise<Readable>,
): Promise<void> {
  const { marker, to } = partsOf(docker, volume);
  // At a known path, a link or a volume of the image would divert the files.
  const directory = `/.photoncloud-fill-${randomUUID()}`;
  // Without a source, Docker creates a volume that only this container has.
  const mount = { source: used === undefined ? volume : '', target: `${directory}/${root}` };
  if (used === undefined) await docker.createVolume({ Name: marker.name });
  await docker.createContainer({ name: to.id, ...fillContainerBody(spec, mount) });
  const archive = await open();
  await to.putArchive(archive, { path: directory }).finally(() => void archive.destroy());
  const filled = (await to.inspect()).Mounts.find(({ Destination }) => Destination === mount.target);
  if (used !== undefined && filled) await moveEntries(filled.Source, used);
  await removeAll(to);
  if (used === undefined) await marker.remove();
}

/** Removes what a fill has left, and a volume that is filled only in part. Docker refuses that while it still works on one of them. */
async function discard(docker: Docker, volume: string): Promise<void> {
  const { from, marker, to } = partsOf(docker, volume);
  await removeAll(to, from);
  if (!(await exists(marker))) return;
  if (await exists(docker.getVolume(volume))) await docker.getVolume(volume).remove();
  await marker.remove();
}

async function orDiscard(docker: Docker, volume: string, what: string, work: () => Promise<void>): Promise<void> {
  try {
    await work();
  } catch (error) {
    await discard(docker, volume).catch(() => undefined);
    throw error instanceof PhotonError ? error : engineError(error, what);
  }
}

/** Undefined also if the agent can't read it, or if Docker mounts something there. */
async function emptyDirectoryOf(volume: Docker.Volume): Promise<string | undefined> {
  const { Driver: driver, Mountpoint: path, Options: options } = await volume.inspect();
  const directory = driver === 'local' && Object.keys(options ?? {}).length === 0 ? await opendir(path).catch(() => undefined) : undefined;
  try {
    return (await directory?.read()) === null ? path : undefined;
  } finally {
    await directory?.close();
  }
}

/** A rename opens nothing and follows no link, whatever an app has put there. */
async function moveEntries(from: string, to: string): Promise<void> {
  const { gid, mode, uid } = await stat(from);
  const below = (directory: string, name: Buffer): Buffer => Buffer.concat([Buffer.from(`${directory}/`), name]);
  for (const name of await readdir(from, 'buffer')) await rename(below(from, name), below(to, name));
  await chown(to, uid, gid);
  await chmod(to, mode);
}

/** `v` removes only volumes without a name. */
async function removeAll(...containers: Docker.Container[]): Promise<void> {
  for (const container of containers) if (await exists(container)) await container.remove({ v: true });
}

function howToSend({ slot, stack } = { slot: 'SERVICE/SLOT', stack: 'STACK' }): string {
  const release = `to start with the local files, without the data that the app wrote, first run ${releaseVolumeCommand(slot)}`;
  return `Beside the compose file, run photoncloud-ctl stack deploy ${stack}. If it says that local changes were not sent: ${release}`;
}

function exists(thing: { inspect(): Promise<unknown> }): Promise<boolean> {
  return thing.inspect().then(
    () => true,
    (error: unknown) => (statusOf(error) === 404 ? false : Promise.reject(error)),
  );
}
