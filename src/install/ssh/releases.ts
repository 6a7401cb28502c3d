// Takes releases out of packages, and copies them to machines.
import { mkdtemp, readdir, rm } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join, resolve } from 'node:path';
import { asPhotonError, PhotonError } from '#model/core/errors.ts';
import { installPaths } from '#model/install/installation.ts';
import { runProgram } from '#platform/system/exec.ts';
import { keepScript, readRelease, type Release } from '#platform/system/release.ts';
import { type RootShell, sendDirectory } from './shell.ts';

/** By the end of a file's name: the script that unpacks the file `$0` into the directory `$1`. */
const unpackers = {
  '.deb': 'dpkg-deb --extract "$0" "$1"',
  '.rpm': 'rpm2archive - <"$0" | tar -xz -C "$1"',
  '.tar.gz': 'tar -xzf "$0" -C "$1"',
};

/**
 * Calls `use` with the releases in these packages, in a temporary directory. Throws `invalid_argument` if a file is no
 * package of ours.
 */
export async function withReleases<T>(files: readonly string[], use: (releases: Release[]) => Promise<T>): Promise<T> {
  const work = await mkdtemp(join(tmpdir(), 'photoncloud-release-'));
  try {
    const releases: Release[] = [];
    for (const file of files) releases.push(await unpack(file, await mkdtemp(join(work, 'package-'))));
    return await use(releases);
  } finally {
    await rm(work, { recursive: true, force: true });
  }
}

/** Unpacks a package into a directory, and returns the release in it. */
async function unpack(file: string, dir: string): Promise<Release> {
  const refused = (why: string): PhotonError =>
    new PhotonError('invalid_argument', why, {
      where: file,
      expected: `a package of PhotonCloud: ${Object.keys(unpackers).join(', ')}`,
    });
  const script = Object.entries(unpackers).find(([end]) => file.endsWith(end))?.[1];
  if (script === undefined) throw refused('the name has an unknown ending');
  await runProgram('sh', ['-c', script, resolve(file), dir]).catch((thrown: unknown) => {
    throw refused(`could not unpack it: ${asPhotonError(thrown).message}`);
  });
  const [top = ''] = await readdir(dir);
  const release = await readRelease(join(dir, top === 'usr' ? 'usr/lib/photoncloud' : top));
  if (!release) throw refused('it contains no release');
  return release;
}

/** Copies a release to a machine, unless it has it, and returns its directory there. Changes nothing that runs. */
export async function copyRelease(shell: RootShell, { dir, id }: Release): Promise<string> {
  const kept = `${installPaths.releases}/${id}`;
  if ((await shell.run(`[ -d ${kept} ] || echo missing`)).includes('missing'))
    await sendDirectory(shell, dir, keepScript(id));
  return kept;
}
