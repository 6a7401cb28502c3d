// node src/package/sbom.ts DIRECTORY: writes a software bill of materials (SBOM) for the packages of each architecture,
// in the format CycloneDX.
// Guarantees: it lists what the packages contain. `npm sbom` alone would list what the build has installed, with
// libraries that no program uses, and without the real Node.js.
import { readFile, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { type Architecture, architectures } from '#model/install/installation.ts';
import { runProgram } from '#platform/system/exec.ts';
import { version } from '#platform/version.ts';
import { bundledListName } from './programs.ts';
import { lmdbPackageName } from './release.ts';

const root = join(import.meta.dirname, '../..');

/** The fields of CycloneDX that this module reads or writes. */
export interface Component {
  'bom-ref': string;
  type: 'application' | 'library';
  name: string;
  version: string;
  purl?: string;
  cpe?: string;
  scope?: string;
  properties?: unknown;
  licenses?: { license: { id: string } }[];
  components?: Component[];
}

export interface Sbom {
  metadata: { component: Component; lifecycles: { phase: string }[] };
  components: Component[];
  dependencies: { ref: string; dependsOn: string[] }[];
}

/** Returns a library that is compiled into a binary. */
function builtIn(binary: string, name: string, libraryVersion: string): Component {
  const purl = `pkg:generic/${name}@${encodeURIComponent(libraryVersion)}`;
  return { 'bom-ref': `${binary}/${name}`, type: 'library', name, version: libraryVersion, purl };
}

/** Describes the Node.js that runs this module: a release gets the same version. */
function describeNode(): Component {
  const { node, modules: _abi, napi: _api, ...libraries } = process.versions;
  return {
    'bom-ref': `node@${node}`,
    type: 'application',
    name: 'node',
    version: node,
    purl: `pkg:generic/node@${node}`,
    cpe: `cpe:2.3:a:nodejs:node.js:${node}:*:*:*:-:*:*:*`,
    licenses: [{ license: { id: 'MIT' } }],
    // A library that this build of Node.js lacks has an empty version.
    components: Object.entries(libraries).flatMap(([name, number]) => (number ? builtIn('node', name, number) : [])),
  };
}

/** Describes a C library in the store's native module, with the version from its header. */
async function describeNative(name: string, header: string): Promise<Component> {
  const text = await readFile(join(root, 'node_modules/lmdb/dependencies', header), 'utf8');
  const numbers = [...text.matchAll(/^#define \w{3}_VERSION_(?:MAJOR|MINOR|PATCH|RELEASE)\s+(\d+)/gm)];
  if (numbers.length !== 3) throw new Error(`could not read the version of ${name} from ${header}`);
  return builtIn('lmdb', name, numbers.map(([, number]) => number).join('.'));
}

/** Returns npm's description of a package, without the marks of a development or an optional dependency. */
function findPackage({ components }: Sbom, name: string, packageVersion: string): Component {
  const found = components.find((component) => component.name === name && component.version === packageVersion);
  if (!found)
    throw new Error(`package-lock.json lacks ${name} ${packageVersion}, which the programs contain. Run: npm ci`);
  return { ...found, scope: 'required', properties: undefined };
}

async function createSbom(arch: Architecture): Promise<Sbom> {
  const command = [
    'sbom',
    '--prefix',
    root,
    '--package-lock-only',
    '--sbom-format=cyclonedx',
    '--sbom-type=application',
  ];
  const locked = JSON.parse(await runProgram('npm', command)) as Sbom;
  const bundled = JSON.parse(await readFile(join(root, 'dist', bundledListName), 'utf8')) as [string, string][];

  const libraries = bundled.map(([name, packageVersion]) => findPackage(locked, name, packageVersion));
  const lmdbVersion = libraries.find(({ name }) => name === 'lmdb')?.version ?? '';
  const nativeModule = {
    ...findPackage(locked, lmdbPackageName(arch), lmdbVersion),
    components: [
      await describeNative('lmdb', 'lmdb/libraries/liblmdb/lmdb.h'),
      await describeNative('lz4', 'lz4/lib/lz4.h'),
    ],
  };
  const components = [describeNode(), nativeModule, ...libraries];

  // npm would name the product after the directory of the clone, and as a package of its registry.
  const product = {
    ...locked.metadata.component,
    name: 'photoncloud',
    purl: `pkg:generic/photoncloud@${version}?arch=${arch}`,
    properties: undefined,
  };
  return {
    ...locked,
    metadata: { ...locked.metadata, lifecycles: [{ phase: 'build' }], component: product },
    components,
    dependencies: [{ ref: product['bom-ref'], dependsOn: components.map((component) => component['bom-ref']) }],
  };
}

for (const arch of Object.values(architectures)) {
  const name = `photoncloud_${version}_${arch}.cdx.json`;
  await writeFile(join(process.argv[2] ?? '.', name), `${JSON.stringify(await createSbom(arch), null, 2)}\n`);
  process.stdout.write(`${name}\n`);
}
