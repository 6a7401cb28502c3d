// Finds the login for an image's registry in a Docker configuration. Pure.
// Guarantees: the same order as `docker pull`: the registry's credential helper, the default helper, the file itself.
// No message contains a value of the file.
import { type Advice, advise } from '#model/core/advice.ts';
import { loginCommand } from '#model/core/commands.ts';
import type { ClusterLogin } from '#platform/ports.ts';
import { hubHost } from '#plan/images/reference.ts';
import { parsedObject } from './protocol.ts';

/** The format that the engine expects with a pull. */
export type RegistryLogin = { serveraddress: string } & (
  | { username: string; password: string }
  | { identitytoken: string }
);

export type SavedLogin = { login: RegistryLogin } | { helper: string } | { problem: string } | undefined;

const hub = 'https://index.docker.io/v1/';

/** Returns the name of a registry as `docker login` and credential helpers use it. */
export function serverAddressOf(host: string): string {
  return host === hubHost ? hub : host;
}

/** Returns the host of an entry in config.json, where old versions of `docker login` saved whole URLs. */
function hostOf(registry: string): string {
  return registry.replace(/^https?:\/\//, '').replace(/\/.*/, '');
}

/** Returns the entry of a registry in a table of config.json: by its exact name, or else by its host. */
function entryOf(entries: unknown, registry: string): unknown {
  if (typeof entries !== 'object' || entries === null) return undefined;
  const known = Object.entries(entries);
  return (known.find(([name]) => name === registry) ?? known.find(([name]) => hostOf(name) === hostOf(registry)))?.[1];
}

/**
 * Finds a registry in the text of Docker's config.json. Returns a login, the helper to ask, a problem, or undefined if
 * it has no entry.
 */
export function savedLogin(text: string, registry: string): SavedLogin {
  const config = parsedObject(text);
  if (!config) return { problem: 'it is not JSON' };
  const helper = entryOf(config['credHelpers'], registry) ?? config['credsStore'];
  if (typeof helper === 'string' && helper !== '')
    return /^[\w.-]+$/.test(helper)
      ? { helper }
      : { problem: `the credential helper for ${registry} has an invalid name` };
  const entry = entryOf(config['auths'], registry);
  if (typeof entry !== 'object' || entry === null) return undefined;
  const { auth, identitytoken: token } = entry as Record<string, unknown>;
  if (typeof token === 'string' && token !== '') return { login: { serveraddress: registry, identitytoken: token } };
  if (typeof auth !== 'string' || auth === '') return undefined;
  const [, username, password] =
    /^([^:]+):([^]*)$/.exec(
      Buffer.from(auth, 'base64')
        .toString('utf8')
        .replace(/(?<!\0)\0+$/, ''),
    ) ?? [];
  if (username === undefined || password === undefined)
    return { problem: `auth of ${registry} is not USER:PASSWORD in base64` };
  return { login: { serveraddress: registry, username, password } };
}

/** Returns the login in a credential helper's output; undefined if it has none. */
export function helperLogin(text: string, registry: string): RegistryLogin | undefined {
  const { Username: username, Secret: secret } = parsedObject(text) ?? {};
  if (typeof username !== 'string' || typeof secret !== 'string' || secret === '') return undefined;
  return username === '<token>'
    ? { serveraddress: registry, identitytoken: secret }
    : { serveraddress: registry, username, password: secret };
}

/** Empty if the registry has no login. */
export interface FoundLogin {
  login?: RegistryLogin;
  /** Why a configured login could not be read. */
  problem?: string;
}

/**
 * Returns the next step if a registry requires a login, or another one. `found`: the result of `findLogin` in
 * `directory`.
 */
export function loginAdvice(
  host: string,
  ofCluster: ClusterLogin,
  found: FoundLogin,
  directory: string,
): string | Advice {
  const command = loginCommand(host, ofCluster.stack);
  if (ofCluster.problem !== undefined)
    return `Let the node get the cluster's login from a controller: ${ofCluster.problem}`;
  if (ofCluster.login) return advise`Check the name of the image, or replace the refused login: ${command}`;
  if (found.problem !== undefined) return advise`Add a login: ${command}; or fix that of the machine: ${found.problem}`;
  if (found.login)
    return advise`Renew the refused login in ${directory}/config.json, or add one to the cluster: ${command}`;
  return advise`Check the name of the image, or add the missing login: ${command}`;
}

const refusal =
  /unauthori[sz]ed|no basic auth credentials|authentication required|access denied|forbidden|(^|: )denied:/i;

/** Checks whether a pull failed because the registry requires a login, or a different one. */
export function wantsLogin(words: string): boolean {
  return refusal.test(words);
}
