// Releases on this machine: directories with our programs, their units and a private Node.js
// (docs/adr/0017-a-release-is-a-directory.md).
// Guarantees: a kept release is complete and belongs to root. `current` always leads to one.
import { existsSync } from 'node:fs';
import { readdir, readFile, readlink, realpath, rm, symlink } from 'node:fs/promises';
import { basename, dirname, join } from 'node:path';
import { embed } from '#model/core/embed.ts';
import { withVariables } from '#model/core/shell-word.ts';
import { PhotonError } from '#model/core/errors.ts';
import {
  installPaths,
  isReleaseId,
  linkedPrograms,
  type ReleaseInfo,
  rescueUnit,
  shortLink,
  type Unit,
} from '#model/install/installation.ts';
import { runProgram } from './exec.ts';
import { diskFiles } from './files.ts';
import { hasSystemd, systemctl } from './systemd.ts';

export interface Release extends ReleaseInfo {
  dir: string;
}

type Link = Record<keyof typeof shortLink, string>;

/**
 * Reads the description of the release in a directory; undefined if it has none. Throws `invalid_argument` if it is
 * damaged.
 */
export async function readRelease(dir: string): Promise<Release | undefined> {
  const file = join(dir, 'release.json');
  const text = await diskFiles.read(file);
  if (text === undefined) return undefined;
  try {
    const info = JSON.parse(text) as ReleaseInfo;
    if (isReleaseId(info.id)) return { ...info, dir: await realpath(dir) };
  } catch {
    // Reported below.
  }
  throw new PhotonError('invalid_argument', 'the description of this release is damaged', {
    where: file,
    next: 'Get the package again',
  });
}

/** Returns the release of the running program; undefined if it was built with `make build`. */
export async function ownRelease(): Promise<Release | undefined> {
  return readRelease(dirname(await realpath(process.argv[1] ?? '.')));
}

/** Returns the release that the units run; undefined before the first installation. */
export const currentRelease = (): Promise<Release | undefined> => readRelease(installPaths.current);

/** Only root can open it: any user could lock the directory, and so block an upgrade and its revert. */
const releasesLock = `${installPaths.releases}/.lock`;

const keepReleaseScript = embed(import.meta, './keep-release.sh');

/** Returns the script that keeps a release. Without the directory `source`, it reads a .tar.gz from its input. */
export function keepScript(id: string, source?: string): string {
  // Hard links need no space, but share their owner with the original. Package managers replace files, and never write
  // into them.
  const mayLink = source?.startsWith('/usr/');
  const { releases } = installPaths;
  return withVariables(keepReleaseScript, { releases, lock: releasesLock, id, source, may_link: mayLink });
}

/** Copies a release to where no package manager removes it, and returns the copy. */
export async function keepRelease(release: Release): Promise<Release> {
  await runProgram('sh', ['-c', keepScript(release.id, release.dir)]);
  return { ...release, dir: join(installPaths.releases, release.id) };
}

async function replaceLink(link: string, dir: string): Promise<void> {
  const next = `${link}.new`;
  await rm(next, { force: true });
  await symlink(dir, next);
  await diskFiles.rename(next, link);
}

/**
 * Makes a release the current one, and links its commands. The release that it replaces becomes the previous one.
 * Restarts nothing.
 */
export async function linkRelease(release: Release): Promise<void> {
  const { dir } = await keepRelease(release);
  const before = await readlink(installPaths.current).catch(() => dir);
  if (before !== dir) await replaceLink(installPaths.previous, before);
  await replaceLink(installPaths.current, dir);
  for (const name of linkedPrograms)
    if (!existsSync(`/usr/bin/${name}`)) await symlink(join(installPaths.current, name), `/usr/bin/${name}`);
  await addShortLink();
}

/** Creates the symlink with the short name, unless anything has that name. */
export async function addShortLink({ path, target }: Link = shortLink): Promise<void> {
  await symlink(target, path).catch((error: NodeJS.ErrnoException) =>
    error.code === 'EEXIST' ? undefined : Promise.reject(error),
  );
}

/** Returns the shell command that removes that symlink, and nothing else of its name. */
export function removeShortLinkScript({ path, target }: Link = shortLink): string {
  return `[ "$(readlink ${path})" != ${target} ] || rm -f ${path}`;
}

/** Returns the id of the kept release whose Node.js a process runs; undefined for any other process. */
export async function releaseOfProcess(pid: number): Promise<string | undefined> {
  const dir = dirname(await readlink(`/proc/${pid}/exe`).catch(() => ''));
  return dirname(dir) === (await realpath(installPaths.releases)) ? basename(dir) : undefined;
}

/** Removes all releases but the current one, the previous one, and those of running processes. */
export async function pruneReleases(): Promise<void> {
  const { current, previous, releases } = installPaths;
  const pids = (await readdir('/proc')).map(Number).filter((pid) => pid > 0);
  const linked = [current, previous].map(async (link) => basename(await readlink(link).catch(() => '')));
  const kept = new Set(await Promise.all([...linked, ...pids.map(releaseOfProcess)]));
  const unused = (await readdir(releases)).filter((id) => isReleaseId(id) && !kept.has(id));
  // With the lock and the directory of `keepScript`: a release that is half removed must not keep its name.
  const script = 'set -e; cd "$0"; for id; do rm -rf .new; mv "$id" .new; rm -rf .new; done';
  await runProgram('flock', [releasesLock, 'sh', '-c', script, releases, ...unused]);
}

export const unitFileOf = (program: Unit): string => join(installPaths.units, `${program}.service`);

/** Belong to the agent's unit: for the containers of Docker, and of Podman. */
export const scopeDropIns = [
  join(installPaths.units, 'docker-.scope.d/photoncloud.conf'),
  join(installPaths.units, 'libpod-.scope.d/photoncloud.conf'),
];

/** Returns the unit of a program in a release. */
export const unitIn = (dir: string, program: Unit | 'photoncloud-revert'): Promise<string> =>
  readFile(join(dir, 'units', `${program}.service`), 'utf8');

/**
 * Writes the current release's unit of a program, enables it, and waits until the program is ready. `restart` also ends
 * a running one.
 */
export async function startUnit(program: Unit, verb: 'start' | 'restart' = 'start'): Promise<void> {
  const text = await unitIn(installPaths.current, program);
  await diskFiles.write(unitFileOf(program), text, 0o644);
  // The current release may be one without a rescue page.
  if (text.includes(rescueUnit))
    await diskFiles.write(unitFileOf(rescueUnit), await unitIn(installPaths.current, rescueUnit), 0o644);
  if (program === 'photoncloud-agent')
    for (const dropIn of scopeDropIns)
      await runProgram('install', ['-D', '-m', '644', join(installPaths.current, 'units/docker-scope.conf'), dropIn]);
  // This also lets systemd read the files.
  await systemctl('enable', program);
  try {
    await systemctl(verb, program);
  } catch (cause) {
    const journal = await runProgram('journalctl', ['--output=cat', '--lines=3', `--identifier=${program}`]).catch(
      () => '',
    );
    throw new PhotonError(
      'process_failed',
      `could not start ${program}: ${journal.trim() || (cause as Error).message}`,
      {
        next: `Read its log: journalctl -u ${program}`,
        cause,
      },
    );
  }
}

/** Stops a program, and deletes its unit if it has one. */
export async function removeUnit(program: Unit): Promise<void> {
  if (!existsSync(unitFileOf(program))) return;
  await systemctl('disable', ...(hasSystemd() ? ['--now'] : []), program);
  await rm(unitFileOf(program));
  if (hasSystemd()) await systemctl('daemon-reload');
}
