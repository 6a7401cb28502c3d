// Gets the first files of a volume through a container of Podman that never starts. Podman copies an image's files only
// in a start, and unpacks an archive beside a volume that is mounted below its target.
// Guarantees: reads only below the root of the image, and writes only below `staging`, which no app has.
import { createReadStream } from 'node:fs';
import { lstat } from 'node:fs/promises';
import { join } from 'node:path';
import type Docker from 'dockerode';
import { fillContainerBody } from './container-spec.ts';
import { archiveRoot } from '#api/agent-protocol.ts';
import type { UnitSpec } from '#platform/ports.ts';
import { runProgram } from '#platform/system/exec.ts';
import { apisOf, type Dialer } from '#agent/drivers/docker/podman/requests.ts';
import { resolveIn, withRoot } from '#agent/drivers/docker/podman/root.ts';

/** The caller removes the container `to`, and the empty directory `staging`. */
export interface Fill {
  docker: Docker;
  to: Docker.Container;
  spec: UnitSpec;
  staging: string;
}

async function create({ docker, spec, staging, to }: Fill, target: string): Promise<void> {
  const body = fillContainerBody(spec, { source: staging, target });
  await docker.createContainer({ _query: { name: to.id }, _body: body } as Docker.ContainerCreateOptions);
}

/** Returns the directory with the archive's files; undefined if it has none. `place`: a path that the image lacks. */
export async function unpackArchive(fill: Fill, file: string, place: string): Promise<string | undefined> {
  await create(fill, place);
  await fill.to.putArchive(createReadStream(file), { path: place });
  return ifDirectory(join(fill.staging, archiveRoot));
}

/** Returns a copy of the image's directory at `target`; undefined if it has none. */
export async function copyFromImage(fill: Fill, target: string): Promise<string | undefined> {
  const modem = fill.docker.modem as object as Dialer;
  const dial = modem.dial.bind(modem);
  await create(fill, '/.photoncloud-fill');
  return withRoot(apisOf(dial, dial), fill.to.id, async (root) => {
    const place = await resolveIn(root, target);
    const source = place && (await ifDirectory(join(root, place)));
    if (source === undefined) return undefined;

    const copy = join(fill.staging, archiveRoot);
    await runProgram('cp', ['--archive', '--no-target-directory', source, copy]);
    return copy;
  });
}

async function ifDirectory(path: string): Promise<string | undefined> {
  return (await lstat(path).catch(() => undefined))?.isDirectory() ? path : undefined;
}
