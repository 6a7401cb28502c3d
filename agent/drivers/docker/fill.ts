// Fills new volumes from the archives that `stack deploy` has sent, and empty ones from the image.
// Guarantees: Docker writes nothing to a volume that an app has: it writes as root, also to a device that the app puts in place of a file.
// No app gets a new volume that is filled only in part, also after a crash of the agent. The image does not decide where an archive goes.
import { randomUUID } from 'node:crypto';
import { createReadStream } from 'node:fs';
import { chmod, chown, opendir, readdir, rename, stat } from 'node:fs/promises';
import type Docker from 'dockerode';
import type { Archives } from '#agent/state/archives.ts';
import { archiveRoot } from '#api/agent-protocol.ts';
import { sha256Hex } from '#model/digest.ts';
import { PhotonError } from '#model/errors.ts';
import { normalizePath } from '#model/path.ts';
import { releaseVolumeCommand } from '#model/reasons/commands.ts';
import type { UnitSpec } from '#platform/ports.ts';
import { fillContainerBody, volumeLabelsOf } from './container-spec.ts';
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
      const { marker, to } = partsOf(docker, volume);
      // At a known path, a link or a volume of the image would divert the files.
      const directory = `/.photoncloud-fill-${randomUUID()}`;
      await docker.createVolume({ Name: marker.name });
      await docker.createContainer({ name: to.id, ...fillContainerBody(spec, { source: volume, target: `${directory}/${archiveRoot}` }) });
      await to.putArchive(createReadStream(file), { path: directory });
      await removeIfPresent(to);
      await marker.remove();
      await archives?.remove({ volume, sha256 });
    });
  }
}

/**
 * Copies the image's files at the target of each empty volume into it. Docker follows any link that a running container puts there, so it
 * copies into another volume. Its archives are no way: it would load the image's NSS libraries as root. Call `fillVolumes` first.
 */
export async function copyFromImage(docker: Docker, spec: UnitSpec): Promise<void> {
  for (const { hidesImage, source: volume, target } of spec.volumes) {
    if (hidesImage || volume.startsWith('/')) continue;
    await orDiscard(docker, volume, `copy ${target} of the image into the volume ${volume}`, async () => {
      const { marker, to } = partsOf(docker, volume);
      const isNew = !(await exists(docker.getVolume(volume)));
      if (isNew) {
        await docker.createVolume({ Name: marker.name });
        await docker.createVolume({ Name: volume, Labels: volumeLabelsOf(spec.labels) });
      }
      const directory = await emptyDirectoryOf(docker.getVolume(volume));
      if (!isNew && directory === undefined) return;
      // Without a source, Docker creates a volume that only this container has.
      const mount = { source: directory === undefined ? volume : '', target: normalizePath(target) };
      await docker.createContainer({ name: to.id, ...fillContainerBody(spec, mount, true) });
      const filled = (await to.inspect()).Mounts.find(({ Destination }) => Destination === mount.target);
      if (directory !== undefined && filled) await moveEntries(filled.Source, directory);
      await removeIfPresent(to);
      if (isNew) await marker.remove();
    });
  }
}

/** `to`: the container through which Docker fills the volume. */
function partsOf(docker: Docker, volume: string) {
  const name = `photoncloud-fill-${sha256Hex(volume).slice(0, 24)}`;
  // It says that the volume is not filled yet. A container could appear minutes after its creation began. No service can use this name.
  return { to: docker.getContainer(name), marker: docker.getVolume(`${name}.slot-0`) };
}

/** Removes what a fill has left, and a volume that is filled only in part. Docker refuses that while it still works on one of them. */
async function discard(docker: Docker, volume: string): Promise<void> {
  const { marker, to } = partsOf(docker, volume);
  await removeIfPresent(to);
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
  // As Docker creates a volume: the image may lack the directory.
  if (uid === 0 && gid === 0 && mode === 0o40755) return;
  await chown(to, uid, gid);
  await chmod(to, mode);
}

/** `v` removes only volumes without a name. */
async function removeIfPresent(container: Docker.Container): Promise<void> {
  if (await exists(container)) await container.remove({ v: true });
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
