// Prints the records for compose files. Reads files of this machine. Only for ports that no file names, asks this machine's Docker and the
// registries.
import { readFileSync, type Stats, statSync } from 'node:fs';
import { homedir } from 'node:os';
import { join, resolve } from 'node:path';
import { exchange } from '#platform/net/http-request.ts';
import { RegistryClient } from '#registry/client.ts';
import { exitCodes, PhotonError } from '#model/errors.ts';
import type { MTLSPolicy, Service } from '#model/generated.ts';
import { type Conversion, convertCompose } from '#compose/convert.ts';
import { describeFinding } from '#compose/file/findings.ts';
import type { Files, FoundFile } from '#compose/file/load.ts';
import { exposedPortsIn } from '#registry/protocol.ts';
import type { Terminal } from '#cli/context.ts';
import { documentOf } from '#ops/records/read.ts';
import { renderData } from '#cli/output/result.ts';

export interface ComposeOptions {
  /** Default: those that Docker Compose finds in this directory. */
  file?: readonly string[];
  envFile?: readonly string[];
  profile?: readonly string[];
  environment?: MTLSPolicy['environment'];
  stack?: string;
}

/** What the command uses of its process. */
export interface ComposeHost {
  env: Readonly<Record<string, string | undefined>>;
  terminal: Terminal;
  /** Ports of a running version of an image, for when its registry does not answer. */
  previousPorts?: (image: string) => number[];
}

const usualNames = ['compose.yaml', 'compose.yml', 'docker-compose.yml', 'docker-compose.yaml'];
/** As much as a record can have in one file. */
const largestFile = 262_144;

export const localFiles: Files = {
  resolve: (directory, path) => (/^~(\/|$)/.test(path) ? join(homedir(), path.slice(1)) : resolve(directory, path)),
  read: (path) => {
    const found = statOf(path);
    if (found === 'unreadable') return { kind: 'other' };
    if (!found?.isFile()) return found && { kind: found.isDirectory() ? 'directory' : 'other' };
    const text = found.size <= largestFile ? readText(path) : undefined;
    return { kind: 'file', isExecutable: (found.mode & 0o111) !== 0, ...(text !== undefined && { text }) } satisfies FoundFile;
  },
};

/** Undefined if nothing has this path. Mounted directories of other users need not be readable here. */
function statOf(path: string): Stats | 'unreadable' | undefined {
  try {
    return statSync(path, { throwIfNoEntry: false });
  } catch {
    return 'unreadable';
  }
}

function readText(path: string): string | undefined {
  try {
    return new TextDecoder('utf-8', { fatal: true }).decode(readFileSync(path));
  } catch {
    return undefined;
  }
}

function usualFiles(named: string | undefined): string[] {
  if (named) return named.split(':');
  const name = usualNames.find((one) => localFiles.read(one));
  if (name === undefined)
    throw new PhotonError('invalid_argument', 'there is no compose file in this directory', { next: 'Name one with -f' });
  const overrides = ['yaml', 'yml'].map((ending) => name.replace(/ya?ml$/, `override.${ending}`));
  return [name, ...overrides.filter((one) => localFiles.read(one)).slice(0, 1)];
}

type Environment = Readonly<Record<string, string | undefined>>;

/** Undefined if this machine's Docker does not have the image, or does not answer. */
async function localPorts(
  image: string,
  { DOCKER_HOST: host = 'unix:///var/run/docker.sock' }: Environment,
): Promise<number[] | undefined> {
  if (!host.startsWith('unix://')) return undefined;
  const request = { socketPath: host.slice('unix://'.length), path: `/images/${image}/json`, headers: { host: 'docker' } };
  const answer = await exchange(request, { timeoutMs: 5000, largestAnswer: 4_000_000 }).catch(() => undefined);
  return answer?.status === 200 ? exposedPortsIn(answer.text) : undefined;
}

async function exposedPorts(images: readonly string[], { env, previousPorts, terminal }: ComposeHost): Promise<Map<string, number[]>> {
  const registries = new RegistryClient();
  const answers = [...new Set(images)].map(async (image) => {
    const local = await localPorts(image, env);
    const ports =
      local ??
      registries.exposedPortsOf(image).catch((error: Error) => {
        const before = previousPorts?.(image) ?? [];
        const kept = before.length === 0 ? '' : `, so it keeps ${before.join(', ')}`;
        terminal.err(`could not read the ports of ${image}${kept}: ${error.message}\n`);
        return before;
      });
    return [image, await ports] as const;
  });
  return new Map(await Promise.all(answers));
}

function isRefused({ findings }: Conversion): boolean {
  return findings.some(({ effect }) => effect === 'refused');
}

/** Converts the files and prints the findings. Undefined if a key is refused. */
export async function readCompose(options: ComposeOptions, host: ComposeHost): Promise<Conversion | undefined> {
  const { environment, envFile = [], file, profile = [], stack } = options;
  const { env, terminal } = host;
  if (stack !== undefined) checkStackName(stack);
  const input = {
    names: file ?? usualFiles(env['COMPOSE_FILE']),
    from: resolve('.'),
    envFiles: envFile,
    variables: new Map(Object.entries(env).flatMap(([name, value]) => (value === undefined ? [] : [[name, value] as const]))),
    profiles: profile,
    files: localFiles,
    exposed: new Map<string, number[]>(),
    ...(environment && { environment }),
    ...(stack !== undefined && { stack }),
  };
  let result = convertCompose(input);
  if (result.unknownPorts.length > 0 && !isRefused(result))
    result = convertCompose({ ...input, exposed: await exposedPorts(result.unknownPorts, host) });
  for (const finding of result.findings) terminal.err(`${describeFinding(finding)}\n`);
  return isRefused(result) ? undefined : result;
}

/** Throws `invalid_argument`. */
export function checkStackName(name: string): void {
  if (/^[a-z0-9]([a-z0-9-]{0,38}[a-z0-9])?$/.test(name)) return;
  throw new PhotonError('invalid_argument', `${JSON.stringify(name)} is not the name of a stack`, {
    expected: 'up to 40 lower-case letters, digits and hyphens, such as immich',
  });
}

export async function convert(options: ComposeOptions, { output, ...host }: ComposeHost & { output: string | undefined }): Promise<number> {
  const result = await readCompose(options, host);
  if (!result) return exitCodes.invalid;
  const { terminal } = host;
  if (!options.environment && result.services.length > 1)
    terminal.err('If your cluster refuses calls without a policy, add --environment ENV to print policies too\n');
  const policies = result.policies.map((record) => documentOf('policy', { record, modRevision: 0 }));
  const documents = [...result.services.map(serviceDocument), ...policies].map(({ mod_revision: _none, ...document }) => document);
  terminal.out(renderData(output === 'json' ? 'json' : 'yaml', documents));
  return exitCodes.done;
}

/** Without ports, a service needs no protocol either. */
function serviceDocument(record: Service): Record<string, unknown> {
  const document = documentOf('service', { record, modRevision: 0 });
  const { ports: _ports, protocol: _protocol, ...portless } = document;
  return Object.keys(record.ports).length === 0 ? portless : document;
}
