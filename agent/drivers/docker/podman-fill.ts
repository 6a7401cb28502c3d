// Gets the first files of a volume through a container of Podman that never starts. Podman copies an image's files only
// in a start, and unpacks an archive beside a volume that is mounted below its target.
// Guarantees: reads only below the root of the image, and writes only below `staging`, which no app has.
import { createReadStream } from 'node:fs';
import { lstat, readlink } from 'node:fs/promises';
import { join } from 'node:path';
import type Docker from 'dockerode';
import { fillContainerBody } from './container-spec.ts';
import { archiveRoot } from '#api/agent-protocol.ts';
import { normalizePath } from '#model/core/path.ts';
import type { UnitSpec } from '#platform/ports.ts';
import { runProgram } from '#platform/system/exec.ts';
import type { Dialer } from '#agent/drivers/docker/podman/requests.ts';

/** The caller removes the container `to`, and the empty directory `staging`. */
export interface Fill {
  docker: Docker;
  to: Docker.Container;
  spec: UnitSpec;
  staging: string;
}

const mostLinks = 40;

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
  const ask = (verb: string): Promise<string> =>
    new Promise((resolve, reject) => {
      const request = {
        method: 'POST',
        path: `/libpod/containers/${fill.to.id}/${verb}`,
        statusCodes: { 200: true, 204: true } as const,
      };
      (fill.docker.modem as object as Dialer).dial(request, (error, answer) =>
        error ? reject(error) : resolve(String(answer).trim()),
      );
    });
  await create(fill, '/.photoncloud-fill');
  const root = await ask('mount');
  try {
    const source = await directoryIn(root, target);
    const copy = join(fill.staging, archiveRoot);
    if (source !== undefined) await runProgram('cp', ['--archive', '--no-target-directory', source, copy]);
    return source && copy;
  } finally {
    await ask('unmount');
  }
}

async function ifDirectory(path: string): Promise<string | undefined> {
  return (await lstat(path).catch(() => undefined))?.isDirectory() ? path : undefined;
}

/** Follows links as a process with this root directory would. */
export async function directoryIn(root: string, path: string): Promise<string | undefined> {
  const names = path.split('/');
  let [place, links] = ['/', 0];
  for (let name = names.shift(); name !== undefined; name = names.shift()) {
    const next = normalizePath(`${place}/${name}`);
    const link = await readlink(join(root, next)).catch(() => undefined);
    if (link === undefined) {
      if (!(await ifDirectory(join(root, next)))) return undefined;
      place = next;
    } else if (++links > mostLinks) return undefined;
    else {
      names.unshift(...link.split('/'));
      if (link.startsWith('/')) place = '/';
    }
  }
  return join(root, place);
}
