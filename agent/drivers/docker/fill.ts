// Fills new volumes from the archives that `stack deploy` has sent, and empty ones from the image.
// Guarantees: an archive goes into no volume that an app has used, and the image does not decide what it gets. No app starts with a new
// volume that is filled only in part: a container exists until that is done, also after a crash of the agent.
import { randomUUID } from 'node:crypto';
import { createReadStream } from 'node:fs';
import { chmod, chown, opendir, readdir, rename, stat } from 'node:fs/promises';
import { basename, dirname } from 'node:path';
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

/** Throws `process_failed` if an archive is missing. The caller must create no other container with these volumes meanwhile. */
export async function fillVolumes(docker: Docker, archives: Archives | undefined, spec: UnitSpec): Promise<void> {
  for (const { content: sha256, sentFor, source: volume, target } of spec.volumes) {
    if (volume.startsWith('/')) continue;
    const name = `photoncloud-fill-${sha256Hex(volume).slice(0, 24)}`;
    const container = docker.getContainer(name);
    try {
      if (await exists(docker.getContainer(`${name}-refused`))) await discard(docker, name, volume);
      const isInterrupted = await exists(container);
      if (!isInterrupted && (sha256 === undefined || (await exists(docker.getVolume(volume))))) continue;
      const file = sha256 === undefined ? undefined : await archives?.find({ volume, sha256 });
      if (sha256 === undefined || file === undefined)
        throw new PhotonError('process_failed', `this node has not received ${isInterrupted ? 'all' : 'the'} files for ${target}`, {
          next: howToSend(sentFor),
        });
      if (!isInterrupted) await createFiller(docker, name, spec, volume);
      const { HostConfig: host } = await container.inspect();
      try {
        await container.putArchive(createReadStream(file), { path: dirname(host.Mounts?.[0]?.Target ?? '') });
      } catch (error) {
        // Without an answer, Docker may still be unpacking.
        if (statusOf(error) === undefined) throw error;
        await docker.createContainer({ name: `${name}-refused`, ...fillContainerBody(spec) });
        await discard(docker, name, volume);
        throw error;
      }
      // `v` removes only the empty volumes that the image declares.
      await container.remove({ v: true });
      await archives?.remove({ volume, sha256 });
    } catch (error) {
      throw error instanceof PhotonError ? error : engineError(error, `fill the volume ${volume}`);
    }
  }
}

/**
 * Copies the image's files at the target of each empty volume into it. Docker would do that itself, but as root, and through any link or
 * device that a running container puts there meanwhile. So Docker writes only to a new volume. The caller must have checked the volumes.
 */
export async function copyFromImage(docker: Docker, spec: UnitSpec): Promise<void> {
  for (const { hidesImage, source: volume, target } of spec.volumes) {
    if (volume.startsWith('/')) continue;
    try {
      await discardCopy(docker, volume);
      if (!hidesImage) await copy(docker, spec, volume, normalizePath(target));
    } catch (error) {
      await discardCopy(docker, volume).catch(() => undefined);
      throw engineError(error, `copy ${target} of the image into the volume ${volume}`);
    }
  }
}

/** The container that gets the files, and the one that has them: Docker locks a container while it reads from it. */
function copiersOf(docker: Docker, volume: string): [Docker.Container, Docker.Container] {
  const name = `photoncloud-copy-${sha256Hex(volume).slice(0, 24)}`;
  return [docker.getContainer(name), docker.getContainer(`${name}-from`)];
}

async function copy(docker: Docker, spec: UnitSpec, volume: string, path: string): Promise<void> {
  const isNew = !(await exists(docker.getVolume(volume)));
  const used = isNew ? undefined : await emptyDirectoryOf(docker.getVolume(volume));
  if (!isNew && used === undefined) return;
  const [to, from] = copiersOf(docker, volume);
  await docker.createContainer({ name: from.id, ...fillContainerBody(spec) });
  if (await exists({ inspect: () => from.infoArchive({ path: `${path}/` }) })) {
    const directory = `/.photoncloud-fill-${randomUUID()}`;
    // Without a source, Docker creates a volume that only this container has.
    const mount = { source: isNew ? volume : '', target: `${directory}/${basename(path)}` };
    await docker.createContainer({ name: to.id, ...fillContainerBody(spec, mount) });
    const archive = (await from.getArchive({ path: `${path}/` })) as Readable;
    await to.putArchive(archive, { path: directory }).finally(() => void archive.destroy());
    const filled = (await to.inspect()).Mounts.find(({ Destination }) => Destination === mount.target);
    if (used !== undefined && filled) await moveEntries(filled.Source, used);
  }
  await removeAll(to, from);
}

/** Ends a copy that has failed or was interrupted. If it went into a new volume, no app has used that. */
async function discardCopy(docker: Docker, volume: string): Promise<void> {
  const [to, from] = copiersOf(docker, volume);
  const isPartial = (await exists(to)) && (await to.inspect()).Mounts.some(({ Name }) => Name === volume);
  await removeAll(to, from);
  if (isPartial) await docker.getVolume(volume).remove();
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

/** `v` removes only the volumes that the image declares. */
async function removeAll(...containers: Docker.Container[]): Promise<void> {
  for (const container of containers) if (await exists(container)) await container.remove({ v: true });
}

function howToSend({ slot, stack } = { slot: 'SERVICE/SLOT', stack: 'STACK' }): string {
  const release = `to start with the local files, without the data that the app wrote, first run ${releaseVolumeCommand(slot)}`;
  return `Beside the compose file, run photoncloud-ctl stack deploy ${stack}. If it says that local changes were not sent: ${release}`;
}

/** Docker deletes a volume only after its container. Meanwhile a second one, without the volume, says that it is not filled. */
async function discard(docker: Docker, name: string, volume: string): Promise<void> {
  const [filler, partial, marker] = [docker.getContainer(name), docker.getVolume(volume), docker.getContainer(`${name}-refused`)];
  await removeAll(filler);
  if (await exists(partial)) await partial.remove();
  await marker.remove({ v: true });
}

/** Creates the container, and with it the volume, which must not exist yet. */
async function createFiller(docker: Docker, name: string, spec: UnitSpec, volume: string): Promise<void> {
  // At a known path, a link or a volume of the image would divert the files.
  const target = `/.photoncloud-fill-${randomUUID()}/${archiveRoot}`;
  try {
    await docker.createContainer({ name, ...fillContainerBody(spec, { source: volume, target }) });
  } catch (error) {
    // Docker keeps the empty volume, which would count as filled. It refuses the removal if the container exists after all.
    await Promise.allSettled([docker.getVolume(volume).remove()]);
    throw error;
  }
}

function exists(thing: { inspect(): Promise<unknown> }): Promise<boolean> {
  return thing.inspect().then(
    () => true,
    (error: unknown) => (statusOf(error) === 404 ? false : Promise.reject(error)),
  );
}
