// Turns a bundle into a directory in which `docker compose up` needs no flag and no variable of the shell.
// Guarantees: has only files that the compose files read or mount. Only `.env` differs from the files of the bundle,
// and keeps its lines. Each path is relative, and has no `..`.
import { commandLine } from '#model/core/advice.ts';
import { isWithin, normalizePath, relativePath } from '#model/core/path.ts';
import { defaultsAmong, withDefaults } from '#model/stacks/defaults.ts';
import { isServiceVariable, isVariableName } from '#model/stacks/rules.ts';
import { type ComposeBundle, composeInputOf, convertPacked, packBundle, usualFiles } from './bundle.ts';
import { parseEnvFile } from './file/env-file.ts';
import { bytesOfFile } from './secrets.ts';

/** A bundle, and the variables of the cluster with which it was deployed. */
export interface DeployedBundle {
  bundle: ComposeBundle;
  variables: Record<string, string>;
}

/** The files of a project of Docker Compose. */
export interface ExportedProject {
  /** Where Docker Compose must run: `.`, unless the project has files above its directory. */
  directory: string;
  /** `mode` is octal. */
  files: { path: string; base64: string; mode: string }[];
  /** Mounted directories and files as tar archives, whose first entry is the path itself. `files` have precedence. */
  archives: { path: string; base64: string }[];
  /** What the project lacks. */
  warnings: string[];
}

/** Returns the files of a deployment as a project for Docker Compose, with notes on what it lacks. */
export function exportBundle(stack: string, { bundle: deployed, variables }: DeployedBundle): ExportedProject {
  const built = new Set(Object.keys(deployed.built ?? {}));
  const { absentEnvFiles, builds, project, relative } = convertPacked(deployed, {
    stack,
    built,
    isDeployment: true,
    clusterVariables: variables,
  });
  const { directory } = project;
  const { files: inputFiles, variables: shellVariables } = composeInputOf(deployed);
  const usedFiles = packBundle(
    deployed,
    { home: deployed.home ?? '/', variables: shellVariables, read: inputFiles.read },
    stack,
    variables,
  ).bundle.files;
  const isMounted = (path: string): boolean =>
    relative.some((relative) => isWithin(normalizePath(path), relative.path));
  const { used = [], unused = [] } = Object.groupBy(
    Object.entries(deployed.files).filter(([, file]) => bytesOfFile(file)),
    ([path]) => (bytesOfFile(usedFiles[path] ?? { kind: 'other' }) || isMounted(path) ? 'used' : 'unused'),
  );
  const bundle = { ...deployed, files: Object.fromEntries(used) };
  const files = new Map(
    used.map(([path, file]) => [
      normalizePath(path),
      { base64: bytesOfFile(file)?.toString('base64') ?? '', mode: file.mode ?? '0644' },
    ]),
  );
  const env = envFileOf({ bundle, variables }, directory, isMounted(directory));
  const addEnvFile = (path: string, text: string) =>
    files.set(normalizePath(path), { base64: Buffer.from(text).toString('base64'), mode: '0600' });
  const stackLines = Object.entries(withDefaults(variables))
    .filter(([name]) => isVariableName(name))
    .map(([name, value]) => `${name}=${quoted(value)}\n`);
  for (const path of absentEnvFiles) addEnvFile(path, stackLines.join(''));
  if (env !== undefined) addEnvFile(`${directory}/.env`, env);
  const archives = Object.entries(bundle.archives ?? {}).flatMap(([path, base64]) =>
    isMounted(path) ? { path: normalizePath(path), base64 } : [],
  );
  const exportedPaths = [...files.keys(), ...archives.map(({ path }) => path)];
  // The root of the export is the innermost directory that contains the project and all its paths.
  let root = directory;
  for (const path of [...exportedPaths, ...relative.map((relative) => relative.path)])
    while (!isWithin(path, root)) root = normalizePath(`${root}/..`);
  const missingMounts = relative.filter(
    ({ kind, path }) => kind !== undefined && !exportedPaths.some((directory) => isWithin(path, directory)),
  );
  const volumeAdvice = `${commandLine('listVolumes')} shows where the cluster has it`;
  return {
    directory: relativePath(root, directory),
    files: [...files].map(([path, file]) => ({ path: relativePath(root, path), ...file })),
    archives: archives.map(({ base64, path }) => ({ path: relativePath(root, path), base64 })),
    warnings: [
      ...missingMounts.map(
        ({ name }) => `The export lacks ${name}, which is data, large, or a path of a node; ${volumeAdvice}`,
      ),
      ...relative
        .filter((relative) => relative.isWritten && relative.kind !== undefined && !missingMounts.includes(relative))
        .map(
          ({ name }) =>
            `The export has ${name} as it was first sent, and lacks what containers have written since; ${volumeAdvice}`,
        ),
      ...unused.map(
        ([path]) => `The export lacks ${relativePath(directory, normalizePath(path))}, which no compose file uses`,
      ),
      ...Object.keys(variables)
        .filter(isServiceVariable)
        .map(
          (name) => `The export lacks the variable ${name}; to print it: ${commandLine('stackVariables', { stack })}`,
        ),
      ...builds.map(({ image }) => `The export lacks the build context of ${image}`),
      ...(root === directory
        ? []
        : ['Some files are outside of the directory of the project. If it names one by an absolute path, change that']),
    ],
  };
}

const ignore = (): void => undefined;

/**
 * Returns the project's `.env` with added lines for all that the deployment got from the cluster, the shell and flags;
 * undefined if it needs none. `isMounted`: a service mounts the project's directory.
 */
function envFileOf({ bundle, variables }: DeployedBundle, directory: string, isMounted: boolean): string | undefined {
  const { files } = composeInputOf(bundle);
  const textOf = (from: string, name: string): string => files.read(files.resolve(from, name))?.text ?? '';
  const inherited = new Map(Object.entries(defaultsAmong(variables)));
  const parse = (text: string, known: ReadonlyMap<string, string>, defaults?: typeof known) =>
    parseEnvFile(text, { variables: known, defaults, isOfProject: true, refuse: ignore, missing: ignore });
  const own = Object.entries(withDefaults(variables)).filter(([name]) => Object.hasOwn(variables, name));
  const setVariables = new Map([...Object.entries(bundle.variables), ...own].filter(([name]) => isVariableName(name)));
  const dotEnvText = textOf(directory, '.env');
  const texts =
    bundle.env_files.length > 0 ? bundle.env_files.map((name) => textOf(bundle.directory, name)) : [dotEnvText];
  const values = new Map([
    ...inherited,
    ...texts.flatMap((text) => [...parse(text, setVariables, inherited)]),
    ...setVariables,
  ]);
  const names = bundle.names.map((name) => relativePath(directory, files.resolve(bundle.directory, name))).join(':');
  // A mounted directory may have other compose files.
  const defaultNames = isMounted ? undefined : usualFiles((name) => textOf(directory, name) !== '')?.join(':');
  if (names !== (values.get('COMPOSE_FILE') ?? defaultNames)) values.set('COMPOSE_FILE', names);
  const profiles = [...bundle.profiles, values.get('COMPOSE_PROFILES') ?? ''].filter(Boolean).join();
  if (profiles !== '') values.set('COMPOSE_PROFILES', profiles);
  const dotEnvValues = parse(dotEnvText, new Map());
  const differing = [...values].filter(([name, value]) => dotEnvValues.get(name) !== value);
  if (differing.length === 0) return undefined;
  const linesOf = (isInDotEnv: boolean): string[] =>
    differing.flatMap(([name, value]) => (dotEnvValues.has(name) === isInDotEnv ? `${name}=${quoted(value)}` : []));
  // A line may use those before it, and the last one for a name counts.
  return `${[...linesOf(false), dotEnvText.replace(/\n$/, ''), ...linesOf(true)].filter(Boolean).join('\n')}\n`;
}

function quoted(value: string): string {
  if (!/['\\\r\n]/.test(value)) return `'${value}'`;
  return `"${value
    .replaceAll(/["\\$]/g, '\\$&')
    .replaceAll('\n', '\\n')
    .replaceAll('\r', '\\r')}"`;
}
