// Packs the CLI alone as an npm package, for laptops and CI pipelines.
// Guarantees: the package needs only Node.js. It has no dependencies, no native code and no install scripts.
import { copyFile, mkdir, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { shortName } from '#model/install/installation.ts';
import { runProgram } from '#platform/system/exec.ts';
import { version } from '#platform/version.ts';
import { manPage } from './man-pages.ts';
import { ctlCodeName, ctlStarterName, minNodeVersion } from './programs.ts';

const name = 'photoncloud-ctl';

const readme = `# ${name}

The command line of PhotonCloud, for laptops and CI pipelines. It manages a cluster through its API, and does not contain the programs of a node.

\`\`\`sh
${name} login https://10.0.0.1:8443
${name} --help
\`\`\`

\`${shortName}\` is its short name. For a CI pipeline, see \`${name} explain connection\`.
`;

/**
 * Builds the npm package of the CLI in `outDir`, and returns its path. `programDir`: as `buildPrograms` has written it.
 * `work`: a new directory for the contents.
 */
export async function packNpm(programDir: string, work: string, outDir: string): Promise<string> {
  const program = `${name}.cjs`;
  const pages = [`${name}.1`, `${shortName}.1`];
  const manifest = {
    name,
    version,
    description: 'The command line of PhotonCloud',
    license: 'Apache-2.0',
    engines: { node: `>=${minNodeVersion}` },
    bin: { [name]: program, [shortName]: program },
    man: pages,
  };
  await mkdir(work, { recursive: true });
  await writeFile(join(work, 'package.json'), `${JSON.stringify(manifest, null, 2)}\n`);
  await writeFile(join(work, 'README.md'), readme);
  const manual = await manPage(programDir, name, version);
  for (const page of pages) await writeFile(join(work, page), manual);
  await copyFile(join(programDir, ctlStarterName), join(work, program));
  await copyFile(join(programDir, name), join(work, ctlCodeName));
  await copyFile(join(programDir, `${name}.map`), join(work, `${ctlCodeName}.map`));
  await copyFile(join(programDir, 'THIRD-PARTY-LICENSES.txt'), join(work, 'THIRD-PARTY-LICENSES.txt'));
  await copyFile(join(import.meta.dirname, '../../LICENSE'), join(work, 'LICENSE'));
  return join(outDir, (await runProgram('npm', ['pack', '--silent', '--pack-destination', outDir, work])).trim());
}
