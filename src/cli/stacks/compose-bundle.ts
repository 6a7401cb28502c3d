// Collects compose files, and the files and variables that they use, from this machine. Asks this machine's Docker and
// the registries what the images declare.
import { readFileSync, realpathSync, type Stats, statSync } from 'node:fs';
import { homedir } from 'node:os';
import { resolve } from 'node:path';
import { commandLine } from '#model/core/advice.ts';
import type { ImageBuild } from '#compose/build.ts';
import { type ComposeBundle, contentOf, packBundle, usualFiles } from '#compose/bundle.ts';
import { parseEnvFile } from '#compose/file/env-file.ts';
import type { Variables } from '#compose/file/interpolate.ts';
import type { FoundFile } from '#compose/file/load.ts';
import { PhotonError } from '#model/core/errors.ts';
import { unlessThrown } from '#model/core/unless-thrown.ts';
import { maxSecretBytes } from '#model/secrets/secrets.ts';
import { setByDeployers } from '#plan/stacks/variables.ts';
import { visible } from '#platform/terminal.ts';
import { readMachineId } from '#platform/system/machine-id.ts';
import { RegistryClient } from '#registry/client.ts';
import { volumesIn } from '#registry/protocol.ts';
import { askLocalDocker } from './local-directories.ts';
import type { Context } from '#cli/core/context.ts';
import type { Environment } from '#cli/core/options.ts';
import { confirm } from '#cli/output/host-access.ts';

/** The options that name compose files, as Docker Compose has them. */
export interface ComposeFlags {
  /** Default: those that Docker Compose finds in this directory. */
  file?: readonly string[];
  envFile?: readonly string[];
  profile?: readonly string[];
}

/** Returns a file of this machine, with its content if that is small enough; undefined if nothing has this path. */
export function readLocal(path: string): FoundFile | undefined {
  const found = statOf(path);
  if (found === 'unreadable') return { kind: 'other' };
  if (!found?.isFile()) return found && { kind: found.isDirectory() ? 'directory' : 'other' };
  const { gid, mode, uid } = found;
  const permissions = { mode: (mode & 0o777).toString(8).padStart(4, '0'), owner: `${uid}:${gid}` };
  const isLinked = found.nlink > 1 || realpathSync(path) !== resolve(path);
  // This user may not be allowed to read it.
  const content = found.size <= maxSecretBytes && unlessThrown(() => contentOf(readFileSync(path)));
  return { kind: 'file', ...permissions, ...(isLinked && { linked: true }), ...content };
}

/**
 * Returns the status of a path; undefined if it is missing. Mounted directories of other users need not be readable
 * here.
 */
function statOf(path: string): Stats | 'unreadable' | undefined {
  try {
    return statSync(path, { throwIfNoEntry: false });
  } catch {
    return 'unreadable';
  }
}

const ignore = (): void => undefined;

const variablesOf = (env: Environment): Variables => ({
  get: (name) => (Object.hasOwn(env, name) ? env[name] : undefined),
});

/** Returns the compose files of the flags or of COMPOSE_FILE; undefined if the user has named none. */
export function namedComposeFiles(
  { envFile: envFiles = [], file }: ComposeFlags,
  env: Environment,
): readonly string[] | undefined {
  if (file) return file;
  const variables = variablesOf(env);
  const texts = (envFiles.length > 0 ? envFiles : ['.env']).map((name) => readLocal(name)?.text ?? '');
  const fileVariables = new Map(
    texts.flatMap((text) => [...parseEnvFile(text, { variables, refuse: ignore, missing: ignore })]),
  );
  const named = variables.get('COMPOSE_FILE') ?? fileVariables.get('COMPOSE_FILE');
  return named ? named.split(':') : undefined;
}

/** Returns the named compose files, or else the usual ones of this directory; undefined if there are none. */
export function findComposeFiles(flags: ComposeFlags, env: Environment): readonly string[] | undefined {
  return namedComposeFiles(flags, env) ?? usualFiles((name) => readLocal(name) !== undefined);
}

/** Packs the files of this machine, as `packBundle` does. Throws `invalid_argument` if there is no compose file. */
export function packLocal(
  { envFile = [], file, profile = [] }: ComposeFlags,
  env: Environment,
  stack: string | undefined,
  clusterVariables?: Record<string, string>,
): ReturnType<typeof packBundle> {
  const names = findComposeFiles({ envFile, ...(file && { file }) }, env);
  if (!names)
    throw new PhotonError('invalid_argument', 'there is no compose file in this directory', {
      next: 'Name one with -f',
    });
  const request = {
    names,
    directory: resolve('.'),
    env_files: envFile,
    profiles: profile,
  };
  return packBundle(
    request,
    { home: homedir(), variables: variablesOf(env), read: readLocal },
    stack,
    clusterVariables,
  );
}

/**
 * Returns the stack's variables from the cluster. If values that a deployer may have set make the deployment take
 * further files or variables from this machine, asks the user first, as every deployer could then read those. Throws
 * `invalid_argument` unless the user confirms.
 */
export async function confirmedVariables(
  { ops, terminal }: Context,
  flags: ComposeFlags,
  env: Environment,
  stack: string,
): Promise<Record<string, string>> {
  const stored = await ops.readStackVariables({ stack });
  const { values } = stored;
  const deployerVariables = setByDeployers(stored);
  if (deployerVariables.length === 0) return values;
  const trusted = Object.fromEntries(Object.entries(values).filter(([name]) => !deployerVariables.includes(name)));
  const takenAnyway = new Set(packLocal(flags, env, stack, trusted).taken);
  const takenForDeployers = packLocal(flags, env, stack, values).taken.filter((name) => !takenAnyway.has(name));
  if (takenForDeployers.length === 0) return values;
  const lines = [
    `A deployer may have set ${deployerVariables.join(', ')} in the cluster. With these values, the deployment also takes from this machine:`,
  ];
  terminal.err(
    [...lines, ...takenForDeployers.map((name) => `  - ${name}`)].map((line) => `${visible(line)}\n`).join(''),
  );
  if (await confirm(terminal, 'Let every deployer of the stack read this?')) return values;
  throw new PhotonError(
    'invalid_argument',
    'variables of the cluster choose what is sent from this machine; nothing was written',
    {
      next: `If that is intended, give them the same values in .env or the shell. To remove one: ${commandLine('unsetStackVariables', { stack, names: ['NAME'] })}`,
    },
  );
}

/**
 * Packs the compose files with what they use from this machine, builds their images if `build` is given, and adds the
 * volumes that each image declares, from the local Docker or its registry. Throws as `packLocal`.
 */
export async function collectBundle(
  flags: ComposeFlags,
  env: Environment,
  stack?: string,
  build?: (build: ImageBuild) => Promise<string>,
  clusterVariables?: Record<string, string>,
): Promise<ComposeBundle> {
  const { builds, bundle, images } = packLocal(flags, env, stack, clusterVariables);
  // First, because the volumes of the new images count.
  if (build)
    for (const imageBuild of builds) bundle.built = { ...bundle.built, [imageBuild.image]: await build(imageBuild) };
  const registries = new RegistryClient();
  const answers = await Promise.all(
    images.map(async (image) => {
      const local = await askLocalDocker<object>(`/images/${image}/json`, env).catch(() => undefined);
      const text = local ? JSON.stringify(local) : await registries.configurationOf(image).catch(() => undefined);
      return text === undefined ? [] : [[image, volumesIn(text)] as const];
    }),
  );
  return { ...bundle, machine_id: await readMachineId(), image_volumes: Object.fromEntries(answers.flat()) };
}
