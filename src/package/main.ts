// make package: writes the packages of all architectures and the npm package to dist/, or to the given directory, with
// their checksums.
import { mkdir, mkdtemp, readdir, rm, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { basename, join, resolve } from 'node:path';
import { formatVersion } from '#model/store/format.ts';
import { architectures } from '#model/install/installation.ts';
import { runProgram } from '#platform/system/exec.ts';
import { version } from '#platform/version.ts';
import { packDeb, packRpm, packTarball } from './formats.ts';
import { packNpm } from './npm.ts';
import { packageName } from './programs.ts';
import { buildRelease } from './release.ts';

const programDir = join(import.meta.dirname, '../../dist');
const outDir = resolve(process.argv[2] ?? programDir);
const work = await mkdtemp(join(tmpdir(), 'photoncloud-package-'));
try {
  await mkdir(outDir, { recursive: true });
  for (const name of await readdir(outDir)) if (packageName.test(name)) await rm(join(outDir, name));
  const names = await Promise.all(
    Object.values(architectures).map(async (arch) => {
      const release = await buildRelease(programDir, join(work, arch, `photoncloud-${version}`), {
        version,
        format: formatVersion,
        arch,
      });
      const files: string[] = [];
      for (const pack of [packDeb, packRpm, packTarball]) {
        files.push(basename(await pack(release, outDir)));
        process.stdout.write(`${files.at(-1)}\n`);
      }
      return files;
    }),
  );
  const cli = basename(await packNpm(programDir, join(work, 'npm'), outDir));
  process.stdout.write(`${cli}\n`);
  await writeFile(
    join(outDir, 'SHA256SUMS'),
    await runProgram('env', ['-C', outDir, 'sha256sum', ...names.flat(), cli]),
  );
} finally {
  await rm(work, { recursive: true, force: true });
}
