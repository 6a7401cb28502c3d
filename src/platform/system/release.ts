// Releases on this machine: directories with our programs, their units and a private Node.js (docs/adr/0017-a-release-is-a-directory.md).
// Guarantees: a kept release is complete and belongs to root. `current` always leads to one.
import { existsSync } from 'node:fs';
import { readFile, realpath, rename, rm, symlink } from 'node:fs/promises';
import { dirname, join } from 'node:path';
import { PhotonError } from '#model/errors.ts';
import { installPaths, linkedPrograms, type ReleaseInfo, type UnitProgram } from '#model/installation.ts';
import { runProgram } from './exec.ts';
import { diskFiles } from './files.ts';
import { hasSystemd, systemctl } from './systemd.ts';

export interface Release extends ReleaseInfo {
  dir: string;
}

/** Undefined if the directory is no release. Throws `invalid_argument` if its description is damaged. */
export async function readRelease(dir: string): Promise<Release | undefined> {
  const file = join(dir, 'release.json');
  const text = await diskFiles.read(file);
  if (text === undefined) return undefined;
  try {
    const info = JSON.parse(text) as ReleaseInfo;
    // The id becomes a path, and a word of scripts.
    if (/^\d[\w.~+-]*$/.test(info.id)) return { ...info, dir: await realpath(dir) };
  } catch {
    // Reported below.
  }
  throw new PhotonError('invalid_argument', 'the description of this release is damaged', { where: file, next: 'Get the package again' });
}

/** The release of the running program; undefined if it was built with `make build`. */
export async function ownRelease(): Promise<Release | undefined> {
  return readRelease(dirname(await realpath(process.argv[1] ?? '.')));
}

/** The release that the units run; undefined before the first installation. */
export const currentRelease = (): Promise<Release | undefined> => readRelease(installPaths.current);

/** The script that keeps a release. `fill` is a command that writes its files to the directory `$new`; it does not run if they exist. */
export function keepScript(id: string, fill: string): string {
  return `set -e; umask 022; dir=${installPaths.releases}/${id}; new=${installPaths.releases}/.new
    mkdir -p ${installPaths.releases}; exec 9<${installPaths.releases}; flock 9
    [ -d "$dir" ] || { rm -rf "$new"; ${fill}; chown -R 0:0 "$new"; chmod -R u=rwX,go=rX "$new"; sync -f "$new"; mv "$new" "$dir"; }`;
}

/** Copies a release to where no package manager removes it, and returns the copy. */
export async function keepRelease(release: Release): Promise<Release> {
  // Hard links need no space, but share their owner with the original. Package managers replace files, and never write into them.
  const link = release.dir.startsWith('/usr/') ? 'cp -al "$0" "$new" 2>/dev/null || ' : '';
  await runProgram('sh', ['-c', keepScript(release.id, `${link}{ rm -rf "$new"; cp -r "$0" "$new"; }`), release.dir]);
  return { ...release, dir: join(installPaths.releases, release.id) };
}

/** Makes a release the current one, and links its commands. Restarts nothing. */
export async function linkRelease(release: Release): Promise<void> {
  const { dir } = await keepRelease(release);
  const next = `${installPaths.current}.new`;
  await rm(next, { force: true });
  await symlink(dir, next);
  await rename(next, installPaths.current);
  for (const name of linkedPrograms)
    if (!existsSync(`/usr/bin/${name}`)) await symlink(join(installPaths.current, name), `/usr/bin/${name}`);
}

export const unitFileOf = (program: UnitProgram): string => join(installPaths.units, `${program}.service`);

/** Belongs to the agent's unit. */
export const scopeDropIn = join(installPaths.units, 'docker-.scope.d/photoncloud.conf');

/** The unit of a program in a release. */
export const unitIn = (dir: string, program: UnitProgram): Promise<string> => readFile(join(dir, 'units', `${program}.service`), 'utf8');

/** Writes the current release's unit of a program, enables it, and waits until the program is ready. `restart` also ends a running one. */
export async function startUnit(program: UnitProgram, verb: 'start' | 'restart' = 'start'): Promise<void> {
  await diskFiles.write(unitFileOf(program), await unitIn(installPaths.current, program), 0o644);
  if (program === 'photoncloud-agent')
    await runProgram('install', ['-D', '-m', '644', join(installPaths.current, 'units/docker-scope.conf'), scopeDropIn]);
  // This also lets systemd read the files.
  await systemctl('enable', program);
  try {
    await systemctl(verb, program);
  } catch (cause) {
    const journal = await runProgram('journalctl', ['--output=cat', '--lines=3', `--identifier=${program}`]).catch(() => '');
    throw new PhotonError('process_failed', `could not start ${program}: ${journal.trim() || (cause as Error).message}`, {
      next: `Read its log: journalctl -u ${program}`,
      cause,
    });
  }
}

/** Stops a program, and deletes its unit if it has one. */
export async function removeUnit(program: UnitProgram): Promise<void> {
  if (!existsSync(unitFileOf(program))) return;
  await systemctl('disable', ...(hasSystemd() ? ['--now'] : []), program);
  await rm(unitFileOf(program));
  if (hasSystemd()) await systemctl('daemon-reload');
}
