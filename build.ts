// Builds the programs in dist/ as single files that need only Node 26, each with a source map for its stack traces. The
// store also needs LMDB's native part, built for one platform.
// Guarantees: the same sources give the same bytes, and no program loads code from other files, except the starter that
// packages put before the CLI. Each program is valid as a script and as an ES module, so that it runs from any
// directory, and an old Node.js can read it and report its version.
import { createHash } from 'node:crypto';
import { globSync, readFileSync } from 'node:fs';
import { chmod, mkdir, readdir, readFile, rename, rm, stat, writeFile } from 'node:fs/promises';
import { builtinModules, createRequire } from 'node:module';
import { dirname, join, relative } from 'node:path';
import { pathToFileURL } from 'node:url';
import { build, type Metafile, type Plugin, stop } from 'esbuild';
import { bundleDashboard } from '#controller/dashboard/bundle.ts';
import { embed } from '#model/core/embed.ts';
import {
  bundledListName,
  ctlStarterName,
  minNodeVersion,
  nativeName,
  packageName,
  programHeadOf,
  type ProgramName,
  programs,
} from '#package/programs.ts';

const root = import.meta.dirname;

/** Uses only syntax that every Node.js version understands, and runs before everything else. */
const refuseOldNode = (name: ProgramName): string =>
  `if(parseInt(process.versions.node)<${minNodeVersion}){process.stderr.write("${name} needs Node.js ${minNodeVersion} or newer; "+process.execPath+" is version "+process.versions.node+"\\n");process.exit(2)}`;

/** CommonJS packages load Node's modules with `require`, which does not exist in an ES module. */
const requireOfBundle = "const require=process.getBuiltinModule('module').createRequire(process.argv[1]);";

/**
 * After a change of V8's flags, Node.js compiles its own modules instead of reading them from its cache: load them
 * first.
 */
const builtins =
  "for(const name of ['http2','https','worker_threads','perf_hooks','child_process','fs/promises'])process.getBuiltinModule(name);";
/** Prevents the growth of V8's young generation. Must run before the program's own code is loaded. */
const smallYoungGeneration = `${builtins}const v8=process.getBuiltinModule('v8');v8.setFlagsFromString('--semi-space-growth-factor=1');`;
/**
 * The garbage of loading would let the young generation grow to its maximum for good, which costs a sidecar 7 MB.
 * After the start it may grow under load.
 */
const smallWhileLoading = `{${smallYoungGeneration}setTimeout(()=>v8.setFlagsFromString('--semi-space-growth-factor=2'),5000).unref()}`;
/**
 * By default, V8 lets garbage grow to three times the memory in use. The young generation never grows: the collection
 * of a large one would also block the controller for 40 ms while hundreds of nodes request certificates.
 * Sparkplug's machine code for functions that are not hot would take 6 MB in a controller or an agent.
 */
const smallHeap = `{${smallYoungGeneration}v8.setFlagsFromString('--heap-growing-percent=30 --no-sparkplug')}`;
const heapFlags: Partial<Record<ProgramName, string>> = {
  'photoncloud-agent': smallHeap,
  'photoncloud-chainfire': smallHeap,
  'photoncloud-controller': smallHeap,
  'photoncloud-mesh-agent': smallWhileLoading,
};

/**
 * Builds the programs into a directory. Replaces each file atomically, so that running programs are not disturbed.
 * `plugins` are for tests.
 */
export async function buildPrograms(
  outDir: string,
  names = Object.keys(programs) as ProgramName[],
  plugins: readonly Plugin[] = [],
): Promise<void> {
  await mkdir(outDir, { recursive: true });
  const metafiles: Metafile[] = [];
  const onBuilt = (metafile: Metafile): void => void metafiles.push(metafile);
  const all = [...plugins, embeddedDashboard(onBuilt), embeddedThreads(onBuilt)];
  // One at a time: together they need more memory than a small server has.
  for (const name of names) onBuilt(await buildProgram(name, programs[name], join(outDir, name), all));
  if (names.includes('photoncloud-ctl'))
    await buildProgram('photoncloud-ctl', 'src/package/ctl-starter.ts', join(outDir, ctlStarterName), []);
  if (names.includes('photoncloud-chainfire'))
    await replaceFile(join(outDir, nativeName), await readFile(nativeLmdb()), 0o755);

  const packages = await readBundledPackages(metafiles);
  await replaceFile(join(outDir, 'THIRD-PARTY-LICENSES.txt'), await licenses(packages), 0o644);
  const list = packages.map(({ name, version }) => [name, version]);
  await replaceFile(join(outDir, bundledListName), JSON.stringify(list), 0o644);
}

async function buildProgram(
  name: ProgramName,
  main: string,
  file: string,
  plugins: readonly Plugin[],
): Promise<Metafile> {
  const result = await build({
    absWorkingDir: root,
    entryPoints: [main],
    bundle: true,
    write: false,
    metafile: true,
    // The map names its sources relative to this file, which is not written.
    outfile: join(root, name),
    sourcemap: 'external',
    sourcesContent: false,
    platform: 'node',
    target: `node${minNodeVersion}`,
    format: 'esm',
    // Short code saves memory in long-running processes. Names are kept for stack traces and logs.
    minifyWhitespace: true,
    minifySyntax: true,
    lineLimit: 200,
    legalComments: 'none',
    plugins: [
      ...plugins,
      lazyBuiltins,
      ownVersion,
      embeddedProto,
      withoutReflection,
      cheapMessages,
      withoutRemoteShell,
      smallResponders,
      lmdbBeside,
      ownWorker,
      embeddedScripts,
    ],
    logLevel: 'warning',
  });
  // esbuild would keep its memory while this process needs the most.
  await stop();
  const [map, output] = result.outputFiles;
  if (!map || !output) throw new Error(`esbuild returned no output for ${name}`);

  // The line of a shebang stays, because the map counts it.
  const code = asAscii(output.text.replace(/^#!.*/, ''));
  const first = `"use strict";${requireOfBundle}${heapFlags[name] ?? ''}`;
  // A script allows `await` only inside a function.
  const head = `${programHeadOf(name)}${refuseOldNode(name)}\n(async()=>{${first}\n`;
  await replaceFile(file, `${head}${code}})();\n`, 0o755);
  await replaceFile(`${file}.map`, mapAfter(head, map.text), 0o644);
  return result.metafile;
}

/** Returns the source map of code that follows the lines of `head`. */
function mapAfter(head: string, map: string): string {
  const { mappings, ...rest } = JSON.parse(map) as { mappings: string };
  const emptyLines = ';'.repeat(head.split('\n').length - 1);
  return JSON.stringify({ ...rest, mappings: emptyLines + mappings });
}

/**
 * Escapes the characters that esbuild leaves in regular expressions. A single one slows down the reading of the whole
 * program, and can double the memory for its source.
 */
function asAscii(code: string): string {
  return code.replaceAll(/[\u0080-\uffff]/g, (found) => `\\u${found.charCodeAt(0).toString(16).padStart(4, '0')}`);
}

async function replaceFile(path: string, content: string | Buffer, mode: number): Promise<void> {
  const temporary = `${path}.${process.pid}.new`;
  await writeFile(temporary, content);
  await chmod(temporary, mode);
  await rename(temporary, path);
}

/** The files are inside a function, so that a controller compiles them only when a browser asks. */
function embeddedDashboard(onBuilt: (metafile: Metafile) => void): Plugin {
  return {
    name: 'embedded-dashboard',
    setup(build) {
      build.onLoad({ filter: /\/controller\/dashboard\/bundle\.ts$/ }, async () => {
        const { files, metafile } = await bundleDashboard();
        onBuilt(metafile);
        return { contents: `export async function dashboardFiles(){return ${JSON.stringify(files)}}` };
      });
    },
  };
}

/**
 * The controller's file is its worker too. The path is resolved at the start, because an upgrade changes the symlink
 * `current`.
 */
const ownWorker: Plugin = {
  name: 'own-worker',
  setup(build) {
    build.onLoad({ filter: /\/controller\/api\/users\/parser\/program\.ts$/ }, () => ({
      contents: "export const workerProgram=process.getBuiltinModule('fs').realpathSync(process.argv[1]);",
    }));
  },
};

/** Each thread gets a small bundle of its own: the code of a whole daemon would take twice the memory. */
const embeddedThreads = (onBuilt: (metafile: Metafile) => void): Plugin => ({
  name: 'embedded-threads',
  setup(outer) {
    outer.onLoad({ filter: /\/(lease|password)-thread\/program\.ts$/ }, async ({ path }) => {
      const { outputFiles, metafile } = await build({
        metafile: true,
        absWorkingDir: root,
        entryPoints: [join(dirname(path), 'main.ts')],
        bundle: true,
        write: false,
        platform: 'node',
        target: `node${minNodeVersion}`,
        minifyWhitespace: true,
        minifySyntax: true,
        legalComments: 'none',
        plugins: [lazyBuiltins, embeddedProto, withoutReflection],
        logLevel: 'warning',
      });
      onBuilt(metafile);
      const code = JSON.stringify(outputFiles[0]?.text);
      return {
        contents: `import{Worker}from'node:worker_threads';
          export function startThread(options){return new Worker(${code},{...options,eval:true})}`,
      };
    });
  },
});

/** Replaces each call of `embed` by the text of its program. Other plugins must come first. */
export const embeddedScripts: Plugin = {
  name: 'embedded-scripts',
  setup(build) {
    build.onLoad({ filter: /\.ts$/ }, ({ path }) => {
      const source = readFileSync(path, 'utf8');
      if (!source.includes("from '#model/core/embed.ts'")) return undefined;

      const importer = { url: pathToFileURL(path).href };
      const textOf = (_call: string, file: string): string => JSON.stringify(embed(importer, file));
      const call = /\bembed\(import\.meta, '([^']+)'\)/g;
      if (/\bembed\(/.test(source.replaceAll(call, '')))
        throw new Error(`${path} must call embed as embed(import.meta, './FILE'), in one line`);
      return { contents: source.replaceAll(call, textOf), loader: 'ts' };
    });
  },
};

// ---------------------------------------------------------------- changes to packages

/**
 * Reads only those exports of Node's modules that a program uses. An import would read every export, and one getter of
 * node:http loads an HTTP client that takes 4 MB of memory and that our programs do not use.
 */
const lazyBuiltins: Plugin = {
  name: 'lazy-builtins',
  setup(build) {
    // esbuild waits for an answer for each import that fits.
    const filter = new RegExp(`^(node:.+|${builtinModules.join('|')})$`);
    build.onResolve({ filter }, ({ kind, path }) => ({
      // Newer modules, such as node:sqlite, exist only with the prefix.
      path: path.replace(/^(node:)?/, 'node:'),
      namespace: kind === 'require-call' ? 'required' : 'imported',
    }));
    build.onLoad({ filter: /./, namespace: 'required' }, ({ path }) => ({
      contents: `module.exports=process.getBuiltinModule('${path}');`,
    }));
    // An ES module, because esbuild would copy all fields of the object for each file that imports it.
    build.onLoad({ filter: /./, namespace: 'imported' }, ({ path }) => {
      const names = Object.keys(process.getBuiltinModule(path) ?? {});
      const exports = names.map((name) => `export const ${name}=/*@__PURE__*/exportOf('${name}');`);
      return {
        contents: `const exportOf=(name)=>process.getBuiltinModule('${path}')[name];
          export default /*@__PURE__*/process.getBuiltinModule('${path}');${exports.join('')}`,
      };
    });
  },
};

/**
 * Removes what the libraries for `.local` names load but never use for us: each agent would keep that code in memory.
 */
const smallResponders: Plugin = {
  name: 'small-responders',
  setup(build) {
    // ciao would also replace the stack traces of the whole agent. The others are for D-Bus: introspection and other
    // transports.
    build.onResolve(
      { filter: /^(source-map-support\/register|xml2js|event-stream|abstract-socket)$/ },
      ({ importer, path }) => (importer.includes('/@homebridge/') ? { path, namespace: 'unused' } : undefined),
    );
    build.onLoad({ filter: /./, namespace: 'unused' }, () => ({ contents: 'module.exports=undefined;' }));
  },
};

/** Embeds only the version from package.json. */
const ownVersion: Plugin = {
  name: 'own-version',
  setup(build) {
    build.onLoad({ filter: /^.*\/package\.json$/ }, async ({ path }) => {
      if (path !== join(root, 'package.json')) return undefined;
      const { version } = JSON.parse(await readFile(path, 'utf8')) as { version: string };
      return { contents: JSON.stringify({ version }), loader: 'json' };
    });
  },
};

/**
 * etcd3 parses proto/rpc.proto from its own directory at start. Embeds the parsed result instead, which also makes the
 * start faster.
 */
const embeddedProto: Plugin = {
  name: 'embedded-proto',
  setup(build) {
    build.onLoad({ filter: /\/etcd3\/lib\/connection-pool\.js$/ }, async ({ path }) => {
      const source = await readFile(path, 'utf8');
      const call = /loadSync\)\(`\$\{__dirname\}\/\.\.\/proto\/rpc\.proto`,/;
      if (!call.test(source))
        throw new Error(`${path} loads its proto file in a way that build.ts does not know; adapt embeddedProto`);
      const json = protoAsJson(path, join(dirname(path), '../proto/rpc.proto'));
      return { contents: source.replace(call, () => `fromJSON)(${json},`), loader: 'js' };
    });
  },
};

/** Converts the proto file to protobufjs JSON, with the same copy of protobufjs that reads it later. */
function protoAsJson(importer: string, protoFile: string): string {
  const loader = createRequire(importer).resolve('@grpc/proto-loader');
  const protobuf = createRequire(loader)('protobufjs') as { Root: new () => ProtoRoot };
  const parsed = new protobuf.Root().loadSync(protoFile, { keepCase: true });
  return JSON.stringify(parsed.toJSON());
}

interface ProtoRoot {
  loadSync(file: string, options: { keepCase: boolean }): ProtoRoot;
  toJSON(): object;
}

/**
 * Removes the descriptors that only gRPC reflection reads, and the traces that only metrics with exemplars read: both
 * together would take a sixth of a program's start.
 */
const withoutReflection: Plugin = {
  name: 'without-reflection',
  setup(build) {
    build.onLoad({ filter: /\/proto-loader\/build\/src\/index\.js$/ }, async ({ path }) => {
      const source = await readFile(path, 'utf8');
      const loaded = /require\("protobufjs\/ext\/descriptor"\)/;
      const described = /\w+\.toDescriptor\('proto3'\)/g;
      if (!loaded.test(source) || source.match(described)?.length !== 3)
        throw new Error(`${path} describes its messages in a way that build.ts does not know; adapt withoutReflection`);
      const contents = source.replace(loaded, 'undefined').replace(described, '{file:[],$type:{toObject:()=>({})}}');
      return { contents, loader: 'js' };
    });
    build.onLoad({ filter: /\/@opentelemetry\/api\/.*\/index\.c?js$/ }, () => ({
      contents: 'module.exports=undefined;',
    }));
  },
};

/** Makes a client of the store cheaper: it uses few of etcd's messages, and its numbers are mostly small. */
const cheapMessages: Plugin = {
  name: 'cheap-messages',
  setup(build) {
    const replace = (filter: RegExp, code: string, replacement: string): void =>
      build.onLoad({ filter }, async ({ path }) => {
        const source = await readFile(path, 'utf8');
        if (!source.includes(code)) throw new Error(`${path} no longer contains ${code}; adapt cheapMessages`);
        return { contents: source.replace(code, replacement), loader: 'js' };
      });
    // This compiles a constructor for each message. The first use of a message resolves its fields too.
    replace(/\/protobufjs\/src\/type\.js$/, 'fields[i++].resolve();', 'i++;');
    // Each key has three revisions, which the library would print by long division.
    const toString = 'LongPrototype.toString = function toString(radix) {';
    replace(
      /\/long\/umd\/index\.js$/,
      toString,
      `${toString}if(this.high===0)return(this.low>>>0).toString(radix||10);`,
    );
  },
};

/**
 * Removes Docker over ssh and BuildKit's protocols, which we do not use: they need native code or files from their own
 * directory.
 */
const withoutRemoteShell: Plugin = {
  name: 'without-remote-shell',
  setup(build) {
    const refusing = (what: string) =>
      `throw new Error(${JSON.stringify(`${what} is not supported; use a socket or TCP`)});`;
    build.onLoad({ filter: /\/docker-modem\/lib\/ssh\.js$/ }, () => ({
      contents: `module.exports=()=>{${refusing('Docker over ssh')}};`,
    }));
    build.onLoad({ filter: /\/dockerode\/lib\/(session|buildkit)\.js$/ }, () => ({
      contents: `module.exports=()=>{${refusing('BuildKit')}};`,
    }));
  },
};

function nativeLmdb(): string {
  const directory = dirname(
    createRequire(join(root, 'package.json')).resolve(`@lmdb/lmdb-${process.platform}-${process.arch}`),
  );
  return join(directory, 'node.napi.glibc.node');
}

const lmdbBeside: Plugin = {
  name: 'lmdb-beside',
  setup(build) {
    const path = `process.getBuiltinModule('path').join(process.getBuiltinModule('fs').realpathSync(process.argv[1]),'..',${JSON.stringify(nativeName)})`;
    build.onResolve({ filter: /^node-gyp-build-optional-packages$/ }, () => ({ path: 'lmdb', namespace: 'native' }));
    const missing = 'this file is missing; copy it to the directory of the program';
    build.onLoad({ filter: /./, namespace: 'native' }, () => ({
      contents: `module.exports=()=>{const path=${path};if(!process.getBuiltinModule('fs').existsSync(path)){
        process.stderr.write(path+${JSON.stringify(`: ${missing}\n`)});process.exit(2)}return require(path)};`,
    }));
    // Has its own native part, for an encoding that we do not use.
    build.onLoad({ filter: /\/msgpackr-extract\/index\.js$/ }, () => ({ contents: 'module.exports=undefined;' }));
    // A script has no `import.meta`.
    build.onLoad({ filter: /\/lmdb\/(native|node-index)\.js$/ }, async ({ path: file }) => {
      const source = await readFile(file, 'utf8');
      return { contents: source.replaceAll('import.meta.url', '`file://${process.argv[1]}`'), loader: 'js' };
    });
  },
};

// ---------------------------------------------------------------- licences

/** The C libraries in the store's native module. */
const nativeLicenses = {
  'LMDB: copyright': 'lmdb/libraries/liblmdb/COPYRIGHT',
  'LMDB: licence': 'lmdb/libraries/liblmdb/LICENSE',
  LZ4: 'lz4/lib/LICENSE',
};

interface BundledPackage {
  dir: string;
  name: string;
  version: string;
  license?: string;
}

/** Returns the packages whose code is in the bundles, each version once. */
async function readBundledPackages(metafiles: Metafile[]): Promise<BundledPackage[]> {
  // The check of compose files is generated from the schema in this package.
  const inside = new Set(['node_modules/dclint']);
  for (const metafile of metafiles) {
    for (const output of Object.values(metafile.outputs)) {
      for (const [input, { bytesInOutput }] of Object.entries(output.inputs)) {
        const found = /^(?:.*\/)?node_modules\/(?:@[^/]+\/)?[^/]+/.exec(input)?.[0];
        if (found && bytesInOutput > 0) inside.add(found);
      }
    }
  }

  const packages = new Map<string, BundledPackage>();
  for (const path of [...inside].sort()) {
    const dir = join(root, path);
    const manifest = JSON.parse(await readFile(join(dir, 'package.json'), 'utf8')) as Omit<BundledPackage, 'dir'>;
    packages.set(`${manifest.name}@${manifest.version}`, { ...manifest, dir });
  }
  return [...packages.values()];
}

/** The licence texts of all bundled packages, which their licences require. */
async function licenses(packages: readonly BundledPackage[]): Promise<string> {
  const texts = await Promise.all(packages.map(licenseOf));
  const native = await Promise.all(
    Object.entries(nativeLicenses).map(
      async ([name, path]) =>
        `${name}\n\n${await readFile(join(root, 'node_modules/lmdb/dependencies', path), 'utf8')}`,
    ),
  );
  return [...texts, ...native].join(`\n${'-'.repeat(80)}\n\n`);
}

async function licenseOf({ dir, name, version, license }: BundledPackage): Promise<string> {
  const file = (await readdir(dir)).find((entry) => /^licen[cs]e(\.(md|txt))?$/i.test(entry));
  const text = file ? await readFile(join(dir, file), 'utf8') : `Licence: ${String(license)}\n`;
  return `${name} ${version}\n\n${text}`;
}

// ---------------------------------------------------------------- make build

const dist = join(root, 'dist');
const scripts = [...Object.keys(programs), ctlStarterName];
const outputs = [
  ...scripts,
  ...scripts.map((name) => `${name}.map`),
  nativeName,
  'THIRD-PARTY-LICENSES.txt',
  bundledListName,
];

/** Returns a digest of the names and contents of the matching files, except tests. */
function digestOf(patterns: readonly string[]): string {
  const files = globSync(patterns, { cwd: root, withFileTypes: true })
    .filter((entry) => entry.isFile() && !entry.name.endsWith('.test.ts'))
    .map((entry) => join(entry.parentPath, entry.name));
  const hash = createHash('sha256');
  for (const file of files.sort()) hash.update(`${file}\0`).update(readFileSync(file));
  return hash.digest('hex');
}

/**
 * Removes old files that are no longer built, so that they are not run by mistake. Packages and the site stay, and
 * `.new` may be of a parallel build.
 */
async function removeOldFiles(): Promise<void> {
  for (const entry of await readdir(dist).catch(() => [])) {
    const stays = [...outputs, 'docs', 'release'].includes(entry) || packageName.test(entry) || entry.endsWith('.new');
    if (!stays) await rm(join(dist, entry), { recursive: true, force: true });
  }
}

/**
 * Builds dist/, unless it has the programs of these sources. Contents decide, because a restored file has an old time.
 */
async function buildIfChanged(): Promise<void> {
  const stampFile = join(dist, '.built');
  const sources = digestOf(['{src,agent,controller,mesh-agent,schemas}/**', '*.{ts,json}']);
  const stamp = (): string => `${sources} ${digestOf(outputs.map((name) => `dist/${name}`))}\n`;
  if ((await readFile(stampFile, 'utf8').catch(() => '')) === stamp()) return;

  process.stderr.write('building the programs\n');
  await removeOldFiles();
  await buildPrograms(dist);
  await writeFile(stampFile, stamp());
}

if (import.meta.main) {
  await buildIfChanged();
  for (const name of Object.keys(programs)) {
    const { size } = await stat(join(dist, name));
    process.stdout.write(`${relative(process.cwd(), join(dist, name))}  ${Math.round(size / 1024)} KiB\n`);
  }
}
