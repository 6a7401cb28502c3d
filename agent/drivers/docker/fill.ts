// Fills new volumes from the archives that `stack deploy` has sent, and empty ones from the image.
// Guarantees: Docker writes nothing to a volume that an app has: it writes as root, also to a device that the app puts
// in place of a file. No app gets a new volume that is filled only in part, even after a crash of the agent. The image
// does not decide where an archive goes.
import { randomUUID } from 'node:crypto';
import { createReadStream } from 'node:fs';
import { chmod, chown, mkdir, opendir, rename, stat } from 'node:fs/promises';
import type Docker from 'dockerode';
import type { Archives } from '#agent/volumes/archives.ts';
import type { ReadIdRemap } from '#agent/core/engines.ts';
import { archiveRoot } from '#api/agent-protocol.ts';
import { commandLine } from '#model/core/advice.ts';
import { sha256Hex } from '#model/core/digest.ts';
import { PhotonError } from '#model/core/errors.ts';
import { normalizePath } from '#model/core/path.ts';
import { releaseVolumeCommand } from '#model/core/commands.ts';
import type { IdRemap } from '#plan/volumes/id-remap.ts';
import type { UnitSpec } from '#platform/ports.ts';
import { runProgram } from '#platform/system/exec.ts';
import { fillContainerBody } from './container-spec.ts';
import { engineError, statusOf } from '#agent/drivers/docker/api/errors.ts';
import { isEmpty } from '#platform/system/files.ts';
import { copyFromImage, type Fill, unpackArchive } from './podman-fill.ts';
import type { DockerVolumes } from './volumes.ts';

/** The caller must create no other container with the volumes of a spec while one of these methods runs. */
export class VolumeFills {
  readonly #docker: Docker;
  readonly #volumes: DockerVolumes;
  readonly #archives: Archives | undefined;
  readonly #isPodman: boolean;
  readonly #readIdRemap: ReadIdRemap | undefined;

  /** `docker`: its timeout must allow for a copy of many files. */
  constructor(
    docker: Docker,
    volumes: DockerVolumes,
    archives: Archives | undefined,
    isPodman = false,
    readIdRemap?: ReadIdRemap,
  ) {
    this.#docker = docker;
    this.#volumes = volumes;
    this.#archives = archives;
    this.#isPodman = isPodman;
    this.#readIdRemap = readIdRemap;
  }

  /**
   * Fills each new named volume from the archive that its `content` names, and first discards what an interrupted fill
   * has left. A marker volume exists for as long as a fill is incomplete. Docker unpacks the archive through `to`, a
   * container that never starts. Returns the volumes that it has filled. Throws `files_missing` if an archive is
   * missing.
   */
  async fromArchives(spec: UnitSpec): Promise<string[]> {
    const filled: string[] = [];
    for (const { content: sha256, hidesImage, pool, sentFor, source: volume, target } of spec.volumes) {
      if (volume.startsWith('/')) continue;
      await this.#orDiscard(volume, `fill the volume ${volume}`, async ({ marker, to }) => {
        await this.#discard(volume);
        await this.#volumes.adopt(volume);
        if (sha256 === undefined || (await exists(this.#docker.getVolume(volume)))) {
          await removeIfPresent(marker);
          // Docker would create it on its own disk.
          return hidesImage && pool !== undefined ? this.#volumes.create(volume, pool) : undefined;
        }
        const file = await this.#archives?.find({ volume, sha256 });
        if (file === undefined)
          throw new PhotonError('files_missing', `this node has not received the files for ${target}`, {
            next: howToSend(sentFor),
          });
        // At a known path, a link or a volume of the image would divert the files.
        const directory = `/.photoncloud-fill-${randomUUID()}`;
        const mount = { source: volume, target: `${directory}/${archiveRoot}` };
        await this.#docker.createVolume({ Name: marker.name });
        await this.#volumes.create(volume, pool);
        if (this.#isPodman) await this.#throughStaging(spec, volume, (fill) => unpackArchive(fill, file, directory));
        else {
          await this.#docker.createContainer({ name: to.id, ...fillContainerBody(spec, mount) });
          await to.putArchive(createReadStream(file), { path: directory });
        }
        await removeIfPresent(to);
        await marker.remove();
        await this.#archives?.remove({ volume, sha256 });
        filled.push(volume);
      });
    }
    return filled;
  }

  /**
   * Copies the image's files at the target of each new or empty volume into it. Call `fromArchives` first. Docker
   * follows any symlink that a running container puts there, so it fills a temporary volume, whose files are then
   * moved. To export them as an archive, it would load the image's NSS libraries as root.
   */
  async fromImage(spec: UnitSpec): Promise<void> {
    for (const { hidesImage, pool, source: volume, target } of spec.volumes) {
      if (hidesImage || volume.startsWith('/')) continue;
      await this.#orDiscard(volume, `copy ${target} of the image into the volume ${volume}`, async ({ marker, to }) => {
        const isNew = !(await exists(this.#docker.getVolume(volume)));
        if (isNew) {
          await this.#docker.createVolume({ Name: marker.name });
          await this.#volumes.create(volume, pool);
        }
        const found = await this.#volumes.directoryOf(volume);
        const directory = found !== undefined && (await isEmpty(found)) ? found : undefined;
        if (!isNew && directory === undefined) return;
        if (this.#isPodman) {
          await this.#throughStaging(spec, volume, (fill) => copyFromImage(fill, target));
          return isNew ? void (await marker.remove()) : undefined;
        }
        // A rename does not leave its file system.
        const beside =
          directory !== undefined && (await this.#volumes.poolOf(volume)) ? await emptyBeside(directory) : undefined;
        // Without a source, Docker creates a volume that only this container has.
        const mount = {
          source: directory === undefined ? volume : '',
          target: normalizePath(target),
          ...(beside && { directory: beside }),
        };
        await this.#docker.createContainer({ name: to.id, ...fillContainerBody(spec, mount, true) });
        const filled = (await to.inspect()).Mounts.find(({ Destination }) => Destination === mount.target);
        // A running container may have written to it during the copy.
        if (directory !== undefined && filled && (await isEmpty(directory)))
          await moveEntries(beside ?? filled.Source, directory, await this.#readIdRemap?.());
        await removeIfPresent(to);
        if (beside) await removeTree(beside);
        if (isNew) await marker.remove();
      });
    }
  }

  /**
   * Lets `get` put files into a staging directory beside a volume of Podman, and moves them into the volume if that is
   * still empty.
   */
  async #throughStaging(
    spec: UnitSpec,
    volume: string,
    get: (fill: Fill) => Promise<string | undefined>,
  ): Promise<void> {
    const directory = await this.#volumes.directoryOf(volume);
    if (directory === undefined)
      throw new PhotonError('engine_failed', `could not fill the volume ${volume}: Podman runs on another machine`);
    const { to } = this.#partsOf(volume);
    const staging = await emptyBeside(directory);
    const files = await get({ docker: this.#docker, to, spec, staging });
    if (files !== undefined && (await isEmpty(directory))) await moveEntries(files, directory);
    await removeIfPresent(to);
    await removeTree(staging);
  }

  #partsOf(volume: string): Parts {
    const name = `photoncloud-fill-${sha256Hex(volume).slice(0, 24)}`;
    // No service can use the name of the marker.
    return { to: this.#docker.getContainer(name), marker: this.#docker.getVolume(`${name}.slot-0`) };
  }

  /**
   * Removes the container of a fill, and a volume that is filled only in part. Docker refuses that while it still works
   * on one of them.
   */
  async #discard(volume: string): Promise<void> {
    const { marker, to } = this.#partsOf(volume);
    await removeIfPresent(to);
    if (!(await exists(marker))) return;
    await this.#volumes.adopt(volume);
    if (await this.#volumes.isOwn(volume)) await this.#volumes.remove(volume);
  }

  /**
   * Runs `work`, which fills a volume. If that fails, it deletes the volume if it is marked as incomplete, and throws.
   */
  async #orDiscard(volume: string, what: string, work: (parts: Parts) => Promise<void>): Promise<void> {
    const parts = this.#partsOf(volume);
    try {
      await work(parts);
    } catch (error) {
      // Without an answer, or with a name in use, Docker may still create the volume: then only the marker says that it
      // is not filled.
      const isRequestOver = ![undefined, 409].includes(statusOf(error));
      await this.#discard(volume)
        .then(() => (isRequestOver ? removeIfPresent(parts.marker) : undefined))
        .catch(() => undefined);
      throw engineError(error, what);
    }
  }
}

interface Parts {
  /** The container through which Docker fills the volume. It may appear minutes after its creation began. */
  to: Docker.Container;
  /** It says that the volume is not filled yet. */
  marker: Docker.Volume;
}

/** Removes a directory. The function `rm` of Node would hold the names of all its files. */
async function removeTree(path: string): Promise<void> {
  await runProgram('rm', ['-rf', '--one-file-system', '--', path]);
}

/** Creates an empty directory beside this one, in place of an earlier one, and returns its path. */
async function emptyBeside(directory: string): Promise<string> {
  const path = `${directory}.image`;
  await removeTree(path);
  await mkdir(path);
  await chmod(path, 0o755);
  return path;
}

/**
 * Moves all entries to another directory. A rename opens nothing and follows no link, whatever an app has put there.
 */
export async function moveEntries(from: string, to: string, remap?: IdRemap): Promise<void> {
  const { gid, mode, uid } = await stat(from);
  const below = (directory: string, name: Buffer): Buffer => Buffer.concat([Buffer.from(`${directory}/`), name]);
  const isOfRoot = (uid === 0 && gid === 0) || (uid === remap?.uid && gid === remap.gid);
  // Otherwise it is as Docker creates a volume: the image may lack the directory.
  if (!isOfRoot || mode !== 0o40755) {
    await chown(to, uid, gid);
    await chmod(to, mode);
  }
  // An image may have millions of files, whose names need not be UTF-8.
  for await (const entry of await opendir(from, { encoding: 'buffer' as BufferEncoding })) {
    const name = Buffer.from(entry.name);
    await rename(below(from, name), below(to, name));
  }
}

/** Removes a volume, or a container with its unnamed volumes, if it exists. */
async function removeIfPresent(thing: Docker.Container | Docker.Volume): Promise<void> {
  if (await exists(thing)) await ('id' in thing ? thing.remove({ v: true }) : thing.remove());
}

function howToSend({ slot, stack } = { slot: 'SERVICE/SLOT', stack: 'STACK' }): string {
  const release = `to start with the local files, without the data that the app wrote, first run ${releaseVolumeCommand(slot).text}`;
  return `The controller sends them, unless they were too large to keep, or an app has written to them. If this lasts, beside the compose file, run ${commandLine('deployFiles', { stack })}. If it says that local changes were not sent: ${release}`;
}

function exists(thing: { inspect(): Promise<unknown> }): Promise<boolean> {
  return thing.inspect().then(
    () => true,
    (error: unknown) => (statusOf(error) === 404 ? false : Promise.reject(error)),
  );
}
