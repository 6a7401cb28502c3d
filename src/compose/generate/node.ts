// Writes the Dockerfile of a Node.js project: a server, or a site with a build step. Pure.
import { PhotonError } from '#model/core/errors.ts';
import { isObject, parseJsonObject } from '#model/core/json.ts';
import { nextConfigs, nodeEntries } from '#model/stacks/app-files.ts';
import {
  afterRelease,
  defaultPort,
  dockerfileOf,
  type GeneratedApp,
  lostDataWarning,
  processesOf,
  startInstruction,
  type Texts,
} from './app.ts';
import { siteStages } from './site.ts';

/** The fields of package.json that matter. */
interface Package {
  scripts: Record<string, string>;
  /** Also those for development. */
  dependencies: Record<string, string>;
  /** The names of those that are not for development. */
  runtimePackages: string[];
  nodeRange: string;
  /** Both are empty unless `packageManager` names them. */
  manager: string;
  managerVersion: string;
  main: string;
  hasWorkspaces: boolean;
}

const latestLts = 26;

const lockFiles: Readonly<Record<string, string[]>> = {
  pnpm: ['pnpm-lock.yaml'],
  yarn: ['yarn.lock'],
  bun: ['bun.lock', 'bun.lockb'],
  npm: ['package-lock.json'],
};

const managerSettings: Readonly<Record<string, string>> = {
  // Otherwise it fails for each script of a dependency that the project has not approved, and installs at each start.
  pnpm: 'ENV pnpm_config_strict_dep_builds=false pnpm_config_verify_deps_before_run=false',
  // Without node_modules, only Yarn itself could start the app.
  yarn: 'ENV YARN_NODE_LINKER=node-modules',
};

/** The servers that frameworks build, by the package that causes it. Their projects have no script for that. */
const builtServers: Readonly<Record<string, string>> = {
  nuxt: '.output/server/index.mjs',
  '@sveltejs/adapter-node': 'build/index.js',
  '@astrojs/node': 'dist/server/entry.mjs',
};

/** Each builds a site, or serves one for development. */
const bundler = /\b(vite(?!-node)|parcel|webpack|eleventy)\b/;
const developmentServer =
  /\b((react-scripts|react-app-rewired|craco|docusaurus)( --[\w-]+)? start|(ng|vue-cli-service) serve|(astro|nuxt|nuxi) dev|gatsby develop)\b/;
/** With one of these, the files beside an index.html are the sources of a server. */
const serverPackages = ['express', 'fastify', 'koa', 'hono', '@hapi/hapi', 'socket.io'];
const fileDatabases = ['better-sqlite3', 'sqlite3', 'lowdb', 'nedb'];
const siteDirectories =
  'dist dist/*/browser build out _site .output/public .vitepress/dist docs/.vitepress/dist public';

function parsePackage(text: string): Package {
  const fields = parseJsonObject(text);
  if (!fields) throw new PhotonError('invalid_argument', 'package.json is not valid JSON, or has more than 256 KiB');

  const textOf = (value: unknown): string => (typeof value === 'string' ? value : '');
  const textsOf = (value: unknown): Record<string, string> =>
    Object.fromEntries(Object.entries(isObject(value) ? value : {}).map(([name, item]) => [name, textOf(item)]));
  const [, manager = '', managerVersion = ''] = /^(\w+)@(\d+\.\d+\.\d+)?/.exec(textOf(fields['packageManager'])) ?? [];
  return {
    scripts: textsOf(fields['scripts']),
    dependencies: { ...textsOf(fields['devDependencies']), ...textsOf(fields['dependencies']) },
    runtimePackages: Object.keys(textsOf(fields['dependencies'])),
    nodeRange: textsOf(fields['engines'])['node'] ?? '',
    manager,
    managerVersion,
    main: textOf(fields['main']),
    hasWorkspaces: fields['workspaces'] !== undefined,
  };
}

/** Returns the major version of Node.js that the project pins, or else the newest one that its range allows. */
function versionOf(texts: Texts, { nodeRange }: Package): number {
  const pinned = /^v?(\d{1,2})\b/.exec(texts['.nvmrc'] ?? texts['.node-version'] ?? '')?.[1];
  if (pinned !== undefined) return Number(pinned);

  const newestIn = (range: string): number => {
    const [, orEqual, limit] = /<(=?) ?(\d{1,2})/.exec(range) ?? [];
    if (limit !== undefined) return Math.min(latestLts, Number(limit) - (orEqual ? 0 : 1));
    const major = /\d{1,2}/.exec(range)?.[0];
    return major === undefined || range.includes('>') ? latestLts : Number(major);
  };
  return Math.max(...nodeRange.split('||', 20).map(newestIn));
}

/** Returns the name of the project's package manager. */
function managerOf(texts: Texts, { manager }: Package): string {
  if (Object.hasOwn(lockFiles, manager)) return manager;
  return Object.entries(lockFiles).find(([, names]) => names.some((name) => name in texts))?.[0] ?? 'npm';
}

/** Returns the instructions that install the package manager. Corepack would download it at each start of the app. */
function managerSetupOf(texts: Texts, project: Package): string[] {
  const manager = managerOf(texts, project);
  if (manager === 'npm') return [];

  const version = project.manager === manager ? project.managerVersion : '';
  const hasModernFiles = '.yarnrc.yml' in texts || /^__metadata:/m.test(texts['yarn.lock'] ?? '');
  const isModernYarn = manager === 'yarn' && (version === '' ? hasModernFiles : !version.startsWith('1.'));
  const name = isModernYarn ? '@yarnpkg/cli-dist' : manager;
  // Older images of Node.js have a Yarn, which `--force` replaces.
  const install = `RUN npm install --global --force --allow-scripts=${name} ${name}@${version || 'latest'}`;
  return [install, managerSettings[manager] ?? []].flat();
}

/** Checks whether a script `start` is for development. It is not if it ends with a server of the project's own. */
function isForDevelopment(start: string): boolean {
  const lastCommand = start.split('&&').at(-1)?.trim() ?? '';
  if (/^(node|nodemon|tsx) /.test(lastCommand) && !lastCommand.includes('node_modules')) return false;
  return bundler.test(start) || developmentServer.test(start);
}

function hasServerPackage({ runtimePackages }: Package): boolean {
  return serverPackages.some((name) => runtimePackages.includes(name));
}

/** Returns the command that starts the project's server; undefined if it has none. */
function serverCommandOf(texts: Texts, project: Package): string | undefined {
  const { dependencies, main, scripts } = project;
  const { build, start } = scripts;
  const procfile = processesOf(texts).get('web');
  if (procfile !== undefined) return procfile;
  if (nextConfigs.some((name) => /^[^/\n]{0,200}\boutput: ?["']export["']/m.test(texts[name] ?? ''))) return undefined;
  if (scripts['start:prod']) return 'exec npm run start:prod';

  if (start && !(build && isForDevelopment(start))) return 'exec npm start';
  if (/\bnux[ti] generate\b/.test(build ?? '')) return undefined;

  const builtServer = Object.entries(builtServers).find(([name]) => name in dependencies)?.[1];
  if (builtServer !== undefined) return `exec node ${builtServer}`;
  if (start) return undefined;

  // The scripts beside an index.html are for the browser, and `npm init` writes `main` for any project.
  if ('index.html' in texts && 'server.js' in texts) return 'exec node server.js';
  if ('index.html' in texts && !hasServerPackage(project)) return undefined;
  if (build && bundler.test(build)) return undefined;
  const isMainBuilt = build && /^[\w./-]+$/.test(main) && main !== 'index.js';
  const entry = isMainBuilt ? main : [main, ...nodeEntries].find((name) => Object.hasOwn(texts, name));
  return entry && `exec node ${entry}`;
}

/** Returns the stage that installs the packages, and runs the script `build`. */
function buildStage(texts: Texts, project: Package, buildArguments: readonly string[]): string[] {
  const { dependencies, hasWorkspaces, scripts } = project;
  const manager = managerOf(texts, project);
  const install = `RUN ${manager} ${manager === 'npm' && 'package-lock.json' in texts ? 'ci' : 'install'}`;

  // The cache keeps the packages between commits, unless their installation may need further files.
  const needsAllFiles =
    manager !== 'npm' ||
    hasWorkspaces ||
    ['preinstall', 'install', 'postinstall', 'prepare'].some((name) => name in scripts) ||
    Object.entries(dependencies).some(([name, version]) => name === 'prisma' || /^(file:|\.)/.test(version));
  const packageFiles = ['package.json', 'package-lock.json', '.npmrc'].filter((name) => name in texts);

  return [
    `FROM node:${versionOf(texts, project)} AS build`,
    'WORKDIR /app',
    ...managerSetupOf(texts, project),
    ...(needsAllFiles ? ['COPY . .', install] : [`COPY ${packageFiles.join(' ')} ./`, install, 'COPY . .']),
    ...(scripts['build']
      ? [...['SOURCE_COMMIT', ...buildArguments].map((name) => `ARG ${name}`), `RUN ${manager} run build`]
      : []),
  ];
}

/** Returns the stage that runs a server, without the compilers of the build's image. */
function serverStage(texts: Texts, project: Package, command: string): string[] {
  const { prestart, start, 'start:prod': startProduction } = project.scripts;
  const usesManager = [command, prestart, start, startProduction].join().includes(managerOf(texts, project));
  // Prisma's engines need OpenSSL, which the small image lacks.
  const variant = '@prisma/client' in project.dependencies ? '' : '-slim';
  return [
    `FROM node:${versionOf(texts, project)}${variant}`,
    ...(usesManager ? managerSetupOf(texts, project) : []),
    'COPY --from=build --chown=node:node /app /app',
    'WORKDIR /app',
    'USER node',
    `ENV NODE_ENV=production HOST=0.0.0.0 PORT=${defaultPort} PATH=/app/node_modules/.bin:$PATH`,
    `EXPOSE ${defaultPort}`,
    startInstruction(command),
  ];
}

/** Throws `invalid_argument` if a project without a command to start it is no site either. */
function refuseUnstartedServer(project: Package): void {
  const { dependencies, scripts } = project;
  if ('@sveltejs/kit' in dependencies && !('@sveltejs/adapter-static' in dependencies))
    throw new PhotonError('invalid_argument', 'this SvelteKit project has no adapter for a server of your own', {
      next: 'Install @sveltejs/adapter-node, or @sveltejs/adapter-static for a site, and name it in its configuration',
    });
  if (hasServerPackage(project) && !scripts['start'] && !bundler.test(scripts['build'] ?? ''))
    throw new PhotonError('invalid_argument', 'could not find out how this Node.js server starts', {
      next: 'Add the script "start" to package.json',
    });
}

/**
 * Returns the app for a directory with a package.json; undefined without one, or if there is nothing to start or to
 * build. `variables`: the names of those that a build should get. Throws `invalid_argument` for invalid JSON, and for a
 * server that nothing starts.
 */
export function nodeAppOf(texts: Texts, variables: readonly string[]): GeneratedApp | undefined {
  if (texts['package.json'] === undefined) return undefined;
  const project = parsePackage(texts['package.json']);
  const hasBuild = Boolean(project.scripts['build']);
  const buildArguments = hasBuild ? [...variables] : [];
  const build = buildStage(texts, project, buildArguments);

  const command = serverCommandOf(texts, project);
  if (command !== undefined) {
    const dockerfile = dockerfileOf(build, '', serverStage(texts, project, afterRelease(texts, command)));
    const warnings = fileDatabases.filter((name) => project.runtimePackages.includes(name)).map(lostDataWarning);
    return { description: 'a Node.js server', dockerfile, buildArguments, ports: [defaultPort], warnings };
  }
  refuseUnstartedServer(project);
  if (!hasBuild) return undefined;

  // A build that only writes styles or scripts leaves the site where it is.
  const staysInPlace = 'index.html' in texts && !bundler.test(project.scripts['build'] ?? '');
  const directories = staysInPlace ? `${siteDirectories} .` : siteDirectories;
  const findSite = [
    `RUN for site in ${directories}; do [ ! -f "$site/index.html" ] || exec cp -a "$site/." /site; done; \\`,
    `  echo 'The build has left no index.html in: ${siteDirectories}. For a server, add the script "start"'; exit 1`,
  ];
  return {
    description: 'a site that Node.js builds',
    dockerfile: dockerfileOf(build, findSite, '', siteStages('--from=build /site', { hasRoutes: true })),
    buildArguments,
    ports: [defaultPort],
    isStatic: true,
  };
}
