// The logins of this user, as named contexts, and the choice between one of them and direct access to the store.
// Guarantees: only this user can read their files.
import { createHmac, randomBytes } from 'node:crypto';
import { dirname, join } from 'node:path';
import { commandLine } from '#model/core/advice.ts';
import type { Context } from '#cli/core/context.ts';
import { PhotonError } from '#model/core/errors.ts';
import { parseJsonObject } from '#model/core/json.ts';
import { diskFiles } from '#platform/system/files.ts';
import { type Environment, type GlobalFlags, ownConfigFile, resolveSettings } from '#cli/core/options.ts';
import type { ClusterAccess } from '#api/user-protocol.ts';

export type Credential = { token: string } | { cert_file: string; key_file: string };

/** How to reach the API of a cluster. */
export interface Login {
  /** As the user has named them. */
  urls: string[];
  /** The CAs of the certificates at `urls`; absent for public ones. */
  ca_pem?: string | undefined;
  /** Absent after `logout`. */
  credential?: Credential | undefined;
}

/** With what the controllers last reported about their cluster, and the address that answered. */
export type SavedLogin = Login & ClusterAccess & { answered: string };

/** In place of a context's name: the store of the configuration file. */
export const direct = 'direct';

const directoryOf = (env: Environment): string => join(dirname(ownConfigFile(env)), 'contexts');
const currentFile = (env: Environment): string => join(directoryOf(env), 'current');

function fileOf(env: Environment, name: string): string {
  if (/^\w[\w.-]{0,99}$/.test(name) && name !== direct) return join(directoryOf(env), `${name}.json`);
  throw new PhotonError('invalid_argument', `${JSON.stringify(name)} is not the name of a context`, {
    expected: `letters, digits, dots and hyphens, but not "${direct}"`,
  });
}

/**
 * Reads a login; undefined if there is none. Throws `invalid_argument` for an invalid name, and `invalid_config` for a
 * damaged file.
 */
export async function findLogin(env: Environment, name: string): Promise<SavedLogin | undefined> {
  const where = fileOf(env, name);
  const text = await diskFiles.read(where);
  if (text === undefined) return undefined;
  const login = parseJsonObject(text);
  if (Array.isArray(login?.['urls'])) return login as unknown as SavedLogin;
  throw new PhotonError('invalid_config', 'is damaged', { where, next: 'Delete this file, and log in again' });
}

/** Reads a login. Throws as `findLogin`, and `invalid_argument` if there is none. */
export async function readLogin(env: Environment, name: string): Promise<SavedLogin> {
  const login = await findLogin(env, name);
  if (login) return login;
  throw new PhotonError('invalid_argument', `there is no context ${name}`, {
    next: `To see all: ${commandLine('listContexts')}`,
  });
}

export function saveLogin(env: Environment, name: string, login: SavedLogin): Promise<void> {
  return diskFiles.write(fileOf(env, name), `${JSON.stringify(login, null, 2)}\n`, 0o600);
}

/**
 * Returns the secret by which a cluster knows this user's command line. It differs by server, so that none learns that
 * of another.
 */
export async function deviceSecret(env: Environment, { ca_pem: ca, urls }: Login): Promise<string> {
  const file = join(directoryOf(env), 'device');
  const saved = await diskFiles.read(file);
  const key = saved ?? randomBytes(32).toString('hex');
  if (saved === undefined) await diskFiles.write(file, key, 0o600);
  return createHmac('sha256', key)
    .update(ca ?? urls.join())
    .digest('hex');
}

export function deleteLogin(env: Environment, name: string): Promise<void> {
  return diskFiles.remove(fileOf(env, name));
}

export async function listContexts(env: Environment): Promise<string[]> {
  return (await diskFiles.list(directoryOf(env))).flatMap((file) => /^(\w.*)\.json$/.exec(file)?.[1] ?? []).sort();
}

/** Returns the name of the current context. A home directory that this user can't read has none. */
export async function currentContext(env: Environment): Promise<string> {
  return (await diskFiles.read(currentFile(env)).catch(() => undefined))?.trim() || direct;
}

export function useContext(env: Environment, name: string): Promise<void> {
  return diskFiles.write(currentFile(env), `${name}\n`, 0o600);
}

/**
 * Returns the API to use; undefined for direct access. Flags override the environment, which overrides the current
 * context.
 */
export async function chooseApi(
  flags: GlobalFlags,
  env: Environment,
): Promise<{ context: string } | { url: string } | undefined> {
  const named = (context: string) => (context === direct ? undefined : { context });
  if (flags.context !== undefined) return named(flags.context);
  if ((flags.endpoints ?? flags.config ?? flags.cluster) !== undefined) return undefined;
  if (env['PHOTONCLOUD_CONTEXT']) return named(env['PHOTONCLOUD_CONTEXT']);
  if (env['PHOTONCLOUD_URL']) return { url: env['PHOTONCLOUD_URL'] };
  if (env['PHOTONCLOUD_ENDPOINTS'] || env['PHOTONCLOUD_CONFIG'] || env['PHOTONCLOUD_CLUSTER']) return undefined;
  return named(await currentContext(env));
}

/** How to run the commands that also need the user's SSH key, which is on the laptop. */
const overSsh: Readonly<Record<string, string>> = {
  'node add': `Log in to a machine of the control plane with ssh -A, and run it there. Or create a join token from here, and run the printed command on the new machine: ${commandLine('createToken')}`,
  'node replace': 'Log in to a machine of the control plane with ssh -A, and run it there',
  'cluster reconnect': 'Log in to the first machine with ssh -A, and run it there',
};

/**
 * Guards a command that needs the store itself. Throws `invalid_argument` if the user has chosen an API, unless the
 * configuration for direct access names the same cluster as that context. `command` is its name, as in `node add`.
 */
export async function refuseOtherCluster(command: string, flags: GlobalFlags, env: Environment): Promise<void> {
  const chosen = await chooseApi(flags, env);
  if (!chosen) return;
  const { cluster_id: clusterId } = (await resolveSettings(flags, env).catch(() => undefined)) ?? {};
  if ('context' in chosen && (await readLogin(env, chosen.context)).cluster_id === clusterId) return;
  const used = 'context' in chosen ? `the context ${chosen.context}` : 'PHOTONCLOUD_URL';
  throw new PhotonError(
    'invalid_argument',
    `this command needs direct access to the store, and ${used} leads to an API`,
    {
      next:
        overSsh[command] ??
        `Run it on a machine of the control plane, or with credentials for the store: --context ${direct} --config FILE`,
    },
  );
}

export interface LoginHost extends Pick<Context, 'signal' | 'terminal'> {
  env: Environment;
  stdin: () => Promise<Uint8Array>;
}
