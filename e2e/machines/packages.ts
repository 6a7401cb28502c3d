// Packages of the built programs for booted machines. They are not compressed, which saves seconds on each machine.
import { spawn } from 'node:child_process';
import { createHash } from 'node:crypto';
import { createReadStream, existsSync, readdirSync, readFileSync } from 'node:fs';
import { mkdir, mkdtemp, rename, rm } from 'node:fs/promises';
import { join } from 'node:path';
import { programDir } from '#testing/programs.ts';
import { formatField } from '#model/install/installation.ts';
import { formatVersion } from '#model/store/format.ts';
import { packDeb } from '#package/formats.ts';
import { buildRelease, ownArchitecture } from '#package/release.ts';
import { version as ownVersion } from '#platform/version.ts';
import { addBusyboxImage } from './images.ts';
import type { Machine } from './machine.ts';
import type { Shell } from './shell.ts';
import { chosenSystem, findLayer } from './systems.ts';
import { quote } from '#install/ssh/shell.ts';

const root = join(import.meta.dirname, '../..');
const cache = join(root, '.work/packages');

/** Returns a .deb of the programs in a directory, as `buildPrograms` writes it. */
async function buildDeb(programs: string, outDir: string): Promise<string> {
  const dir = join(outDir, `release-${ownVersion}`);
  const release = await buildRelease(programs, dir, {
    version: ownVersion,
    format: formatVersion,
    arch: ownArchitecture,
  });
  const file = await packDeb(release, outDir, 'none');
  await rm(dir, { recursive: true });
  return file;
}

let built: Promise<string> | undefined;

/** The .deb of this checkout. Test files share it, until the programs or the packaging change. */
export function ownDeb(): Promise<string> {
  return (built ??= findOrBuild());
}

async function findOrBuild(): Promise<string> {
  const digest = createHash('sha256');
  for (const dir of [programDir, join(root, 'src/package'), join(root, 'src/package/units')])
    for (const name of readdirSync(dir).filter((file) => /^photoncloud-[a-z-]+$|\.(ts|service|conf|map)$/.test(file)))
      digest.update(readFileSync(join(dir, name)));
  const file = join(cache, `${digest.digest('hex').slice(0, 16)}.deb`);
  if (existsSync(file)) return file;
  await mkdir(cache, { recursive: true });
  for (const name of readdirSync(cache))
    if (name.endsWith('.deb') && !file.endsWith(name)) await rm(join(cache, name), { force: true });
  const work = await mkdtemp(join(cache, 'build-'));
  await rename(await buildDeb(programDir, work), file);
  await rm(work, { recursive: true });
  return file;
}

/** Copies a file of the tests to a machine. */
export async function copyTo(machine: Shell, file: string, path: string): Promise<void> {
  await machine.must(`cat >${path}`, { input: createReadStream(file, { highWaterMark: 2 ** 22 }) });
}

/** Installs a package with dpkg, by default that of this checkout. */
export async function installPackage(machine: Shell, deb?: string): Promise<void> {
  await copyTo(machine, deb ?? (await ownDeb()), '/tmp/photoncloud.deb');
  await machine.must('dpkg --install /tmp/photoncloud.deb; rm /tmp/photoncloud.deb');
}

/** Installs the package, `node` and `busyboxImage` on a new machine. */
export async function installPrograms(machine: Machine, deb?: string): Promise<void> {
  await installPackage(machine, deb);
  await machine.must('ln /usr/lib/photoncloud/node /usr/local/bin/node');
  await addBusyboxImage(machine);
}

/**
 * Copies packages of Debian that machines lack by default, and those that they need, to a directory of the machine. The
 * first call on this machine downloads them.
 */
export async function copyPackages(
  machine: Shell,
  names: readonly string[],
  dir: string,
  system = chosenSystem(),
): Promise<void> {
  const archives = join(await findLayer(system, names), 'var/cache/apt/archives');
  const { stdout: input } = spawn('sh', ['-c', 'tar --create *.deb'], { cwd: archives });
  await machine.must(`mkdir -p ${dir}; tar --extract --directory ${dir}`, { input });
}

/** Installs packages of Debian that machines lack by default. */
export async function addPackages(machine: Shell, names: readonly string[], system = chosenSystem()): Promise<void> {
  await copyPackages(machine, names, '/tmp/packages', system);
  const install = 'DEBIAN_FRONTEND=noninteractive dpkg --skip-same-version --install /tmp/packages/*';
  // dpkg refuses a package until its Pre-Depends are configured, as they are after the first pass.
  await machine.must(`${install} || ${install}; rm -r /tmp/packages`);
}

/** Copies the package of this checkout to /srv/base.deb, and unpacks it in /srv/base. */
export async function unpackBase(machine: Shell): Promise<void> {
  await copyTo(machine, await ownDeb(), '/srv/base.deb');
  await machine.must('dpkg-deb --raw-extract /srv/base.deb /srv/base');
}

/**
 * Writes /srv/VERSION.deb, another release of the same code, after `unpackBase`. `first`: code that a program runs
 * before its own.
 */
export async function buildVariant(
  machine: Shell,
  version: string,
  newFormat: number,
  first: Record<string, string> = {},
): Promise<void> {
  const inserts = Object.entries(first).map(
    ([program, code]) => `sed -i ${quote(`2a ${code}`)} photoncloud-${program}`,
  );
  // The bundler may break a line at any of these places.
  await machine.must(`cp -al /srv/base /srv/tree; cd /srv/tree/usr/lib/photoncloud
    sed -i -z -E 's/formatVersion=\\n?${formatVersion}\\b/formatVersion=${newFormat}/; s/\\{\\n?version:\\n?"${ownVersion}"\\n?\\}/{version:"${version}"}/' $(ls photoncloud-* | grep -v node)
    sed -i 's/"${ownVersion}/"${version}/g; s/"format":${formatVersion}/"format":${newFormat}/' release.json
    ${inserts.join('\n')}
    cd /srv; sed -i 's/^Version: .*/Version: ${version}/; s/^${formatField}: .*/${formatField}: ${newFormat}/' tree/DEBIAN/control
    dpkg-deb -Znone --build tree ${version}.deb; rm -r tree`);
}

/** Lets a user of one machine log in on others as `as`, with a key, and without a question about their host keys. */
export async function trustSsh(from: Shell, to: readonly Shell[], { user = 'root', as = 'root' } = {}): Promise<void> {
  const key = await from.must(
    "[ -e ~/.ssh/id_ed25519 ] || ssh-keygen -q -t ed25519 -N '' -f ~/.ssh/id_ed25519; cat ~/.ssh/id_ed25519.pub",
    { user },
  );
  for (const machine of to) {
    await machine.must('mkdir -p -m 700 ~/.ssh; cat >>~/.ssh/authorized_keys', { user: as, input: key });
    const input = `${machine.ip} ${await machine.read('/etc/ssh/ssh_host_ed25519_key.pub')}`;
    await from.must('cat >>~/.ssh/known_hosts', { user, input });
  }
}
