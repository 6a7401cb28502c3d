// node src/package/main.ts [--deb] [DIRECTORY]: writes the packages of all architectures and the npm package to dist/,
// or to the given directory, with their checksums. With --deb, it writes only the .deb for this machine.
import { mkdir, mkdtemp, readdir, rm, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { basename, join, resolve } from 'node:path';
import { parseArgs } from 'node:util';
import { formatVersion } from '#model/store/format.ts';
import { type Architecture, architectures } from '#model/install/installation.ts';
import { runProgram } from '#platform/system/exec.ts';
import type { Release } from '#platform/system/release.ts';
import { version } from '#platform/version.ts';
import { packDeb, packRpm, packTarball } from './formats.ts';
import { packNpm } from './npm.ts';
import { packageName } from './programs.ts';
import { buildRelease, ownArchitecture } from './release.ts';

const { values, positionals } = parseArgs({ options: { deb: { type: 'boolean' } }, allowPositionals: true });
const programDir = join(import.meta.dirname, '../../dist');
const outDir = resolve(positionals[0] ?? programDir);
const work = await mkdtemp(join(tmpdir(), 'photoncloud-package-'));

function buildReleaseFor(arch: Architecture): Promise<Release> {
  return buildRelease(programDir, join(work, arch, `photoncloud-${version}`), { version, format: formatVersion, arch });
}

async function packAllFormats(arch: Architecture): Promise<string[]> {
  const release = await buildReleaseFor(arch);
  return [await packDeb(release, outDir), await packRpm(release, outDir), await packTarball(release, outDir)];
}

/** Builds the packages, and returns their paths. */
async function pack(): Promise<string[]> {
  if (values.deb) return [await packDeb(await buildReleaseFor(ownArchitecture), outDir)];

  const forMachines = await Promise.all(Object.values(architectures).map(packAllFormats));
  return [...forMachines.flat(), await packNpm(programDir, join(work, 'npm'), outDir)];
}

try {
  await mkdir(outDir, { recursive: true });
  for (const name of await readdir(outDir)) if (packageName.test(name)) await rm(join(outDir, name));

  const names = (await pack()).map((file) => basename(file));
  await writeFile(join(outDir, 'SHA256SUMS'), await runProgram('env', ['-C', outDir, 'sha256sum', ...names]));
  process.stdout.write(`${names.join('\n')}\n`);
} finally {
  await rm(work, { recursive: true, force: true });
}
