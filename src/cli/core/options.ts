// Reads endpoints, cluster and credentials from flags, else from the environment, else from a configuration file.
import { accessSync, constants } from 'node:fs';
import { homedir } from 'node:os';
import { dirname, join, resolve } from 'node:path';
import { commandLine } from '#model/core/advice.ts';
import { checkConfig, type ClusterSection, readConfig } from '#platform/config.ts';
import { PhotonError } from '#model/core/errors.ts';
import type { OutputFormat } from './context.ts';
import { validate } from './config-validator.ts';
import { parseDuration } from '#model/core/duration.ts';

/** The global flags, as commander returns them. */
export type GlobalFlags = {
  context?: string;
  endpoints?: string;
  cluster?: string;
  caFile?: string;
  certFile?: string;
  keyFile?: string;
  username?: string;
  passwordFile?: string;
  config?: string;
  output?: OutputFormat;
  timeout?: string;
};

export interface Settings extends Partial<Omit<ClusterSection, 'endpoints' | 'environment'>> {
  endpoints: string[];
  timeoutMs: number;
}

const machineConfigFile = '/etc/photoncloud/config.toml';

type FileSettings = Partial<ClusterSection>;
export type Environment = Readonly<Record<string, string | undefined>>;

/**
 * Resolves the paths in a configuration file from its directory, so that credentials still work after they were copied.
 */
function inDirectory(directory: string, settings: FileSettings): FileSettings {
  const found = (['ca_file', 'cert_file', 'key_file', 'password_file'] as const).flatMap((name) => {
    const path = settings[name];
    return path === undefined ? [] : [[name, resolve(directory, path)]];
  });
  return { ...settings, ...Object.fromEntries(found) };
}

/**
 * Returns the settings, each from a flag, the environment, the file or its default, in that order. Throws
 * `invalid_config` with the source of a wrong value. `own` is the store of this machine's agent, used if no other is
 * named.
 */
export async function resolveSettings(flags: GlobalFlags, env: Environment, own?: ClusterSection): Promise<Settings> {
  const file = configFile(flags, env);
  const fromFile =
    file === undefined
      ? {}
      : inDirectory(dirname(file), ((await readConfig(file, validate)) as { cluster: FileSettings }).cluster);
  const endpoints = flags.endpoints ?? env['PHOTONCLOUD_ENDPOINTS'];
  const fromFlags = {
    endpoints: endpoints?.split(',').map((part) => part.trim().replace(/\/$/, '')),
    cluster_id: flags.cluster ?? env['PHOTONCLOUD_CLUSTER'],
    ca_file: flags.caFile ?? env['PHOTONCLOUD_CA_FILE'],
    cert_file: flags.certFile ?? env['PHOTONCLOUD_CERT_FILE'],
    key_file: flags.keyFile ?? env['PHOTONCLOUD_KEY_FILE'],
    username: flags.username ?? env['PHOTONCLOUD_USERNAME'],
    password_file: flags.passwordFile ?? env['PHOTONCLOUD_PASSWORD_FILE'],
  };
  const definedFlags = Object.fromEntries(Object.entries(fromFlags).filter(([, value]) => value !== undefined));
  const explicit: FileSettings = { ...fromFile, ...definedFlags };
  if (file === undefined && own === undefined && explicit.endpoints === undefined && explicit.cluster_id === undefined)
    checkReadable(env);
  const usesAgentStore =
    own !== undefined && explicit.endpoints === undefined && (explicit.cluster_id ?? own.cluster_id) === own.cluster_id;
  const merged: FileSettings = { endpoints: ['http://127.0.0.1:2379'], ...(usesAgentStore && own), ...explicit };
  checkConfig({ cluster: merged }, 'flags and environment', validate);
  const { environment: _environment, endpoints: checked = [], ...rest } = merged;
  if ((rest.cert_file === undefined) !== (rest.key_file === undefined)) {
    throw new PhotonError('invalid_config', 'cert_file and key_file must be set together', {
      where: file ?? 'flags and environment',
    });
  }
  return { ...rest, endpoints: checked, timeoutMs: timeoutOf(flags, env) };
}

export function timeoutOf(flags: GlobalFlags, env: Environment): number {
  return parseDuration(flags.timeout ?? env['PHOTONCLOUD_TIMEOUT'] ?? '10s', '--timeout');
}

/** Returns the cluster id. It has no default, because a write to the wrong cluster is worse than an error. */
export function clusterOf(settings: Settings): string {
  if (settings.cluster_id !== undefined) return settings.cluster_id;
  throw new PhotonError('invalid_argument', 'you are not logged in, and no cluster id is set', {
    next: `Log in: ${commandLine('login', { url: 'URL' })}. To make this machine a cluster: sudo ${commandLine('install')}. For direct access to the store, set --cluster, PHOTONCLOUD_CLUSTER, or cluster_id under [cluster] in the configuration file`,
  });
}

/** Returns the file that the operator names, which must exist, or else the first default file that exists. */
function configFile(flags: GlobalFlags, env: Environment): string | undefined {
  const named = flags.config ?? env['PHOTONCLOUD_CONFIG'];
  if (named) return named;
  if (accessError(ownConfigFile(env), constants.F_OK) === undefined) return ownConfigFile(env);
  return accessError(machineConfigFile, constants.R_OK) === undefined ? machineConfigFile : undefined;
}

/** Throws if the machine may have a configuration that this user can't read. */
function checkReadable(env: Environment): void {
  if (accessError(machineConfigFile, constants.R_OK) !== 'EACCES') return;
  throw new PhotonError(
    'invalid_config',
    `no cluster is configured for this user, who can't read ${machineConfigFile}`,
    {
      next: `Run the command with sudo, log in (${commandLine('login', { url: 'URL' })}), or ask an admin for direct access (${commandLine('storeCredentials')}) and put its files into ${dirname(ownConfigFile(env))}`,
    },
  );
}

export function ownConfigFile(env: Environment): string {
  return join(env['XDG_CONFIG_HOME'] || join(env['HOME'] || homedir(), '.config'), 'photoncloud/config.toml');
}

/** Returns the current configuration file, or the default path if there is none. */
export function configFileFor(flags: GlobalFlags, env: Environment): string {
  return configFile(flags, env) ?? ownConfigFile(env);
}

function accessError(file: string, mode: number): string | undefined {
  try {
    accessSync(file, mode);
    return undefined;
  } catch (thrown) {
    return (thrown as NodeJS.ErrnoException).code;
  }
}
