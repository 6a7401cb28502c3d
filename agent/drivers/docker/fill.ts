// Fills new volumes from the archives that `stack deploy` has sent, and empty ones from the image.
// Guarantees: an archive goes into no volume that an app has used, and the image does not decide what it gets. No app starts with a new
// volume that is filled only in part: a container exists until that is done, also after a crash of the agent.
import { randomUUID } from 'node:crypto';
import { createReadStream } from 'node:fs';
import { opendir } from 'node:fs/promises';
import { basename, dirname } from 'node:path';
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
 * Copies the image's files at the target of each empty volume into it. Docker would do that itself, but as root and through any link that a
 * running container puts there meanwhile. It unpacks an archive in a chroot. The caller must have checked the volumes.
 */
export async function copyFromImage(docker: Docker, spec: UnitSpec): Promise<void> {
  for (const { hidesImage, source: volume, target } of spec.volumes) {
    if (hidesImage || volume.startsWith('/')) continue;
    const name = `photoncloud-copy-${sha256Hex(volume).slice(0, 24)}`;
    // No app has a new volume yet, so only its copy may be repeated. The container with the image's files marks it by its name.
    const [ofNew, ofUsed, to] = [docker.getContainer(`${name}-new`), docker.getContainer(`${name}-used`), docker.getContainer(name)];
    const path = normalizePath(target);
    const directory = `/.photoncloud-fill-${randomUUID()}`;
    try {
      await removeAll(to, ofUsed);
      const isNew = (await exists(ofNew)) || !(await exists(docker.getVolume(volume)));
      if (!isNew && !(await isEmpty(docker.getVolume(volume)))) continue;
      const from = isNew ? ofNew : ofUsed;
      await removeAll(from);
      await docker.createContainer({ name: from.id, ...fillContainerBody(spec) });
      if (await exists({ inspect: () => from.infoArchive({ path: `${path}/` }) })) {
        await docker.createContainer({ name, ...fillContainerBody(spec, { source: volume, target: `${directory}/${basename(path)}` }) });
        await to.putArchive(await from.getArchive({ path: `${path}/` }), { path: directory });
      }
      await removeAll(to, from);
    } catch (error) {
      await removeAll(to, ofUsed).catch(() => undefined);
      throw engineError(error, `copy ${path} of the image into the volume ${volume}`);
    }
  }
}

/** One that the agent can't read counts as filled. */
async function isEmpty(volume: Docker.Volume): Promise<boolean> {
  const directory = await opendir((await volume.inspect()).Mountpoint).catch(() => undefined);
  try {
    return (await directory?.read()) === null;
  } finally {
    await directory?.close();
  }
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
