// Finds the login for an image's registry in a Docker configuration. Pure.
// Guarantees: the same order as `docker pull`: the registry's credential helper, the default helper, the file itself. No message contains a
// value of the file.
import { hubHost, registryHostOf } from '#plan/shared/image.ts';
import { parsedObject } from './protocol.ts';

/** The format that the engine expects with a pull. */
export type RegistryLogin = { serveraddress: string } & ({ username: string; password: string } | { identitytoken: string });

export type SavedLogin = { login: RegistryLogin } | { helper: string } | { problem: string } | undefined;

const hub = 'https://index.docker.io/v1/';

/** The registry of an image, as `docker login` and credential helpers name it. */
export function registryOf(image: string): string {
  const host = registryHostOf(image);
  return host === hubHost ? hub : host;
}

/** Old versions of `docker login` saved whole URLs. */
function hostOf(registry: string): string {
  return registry.replace(/^https?:\/\//, '').replace(/\/.*$/, '');
}

function entryOf(entries: unknown, registry: string): unknown {
  if (typeof entries !== 'object' || entries === null) return undefined;
  const known = Object.entries(entries);
  return (known.find(([name]) => name === registry) ?? known.find(([name]) => hostOf(name) === hostOf(registry)))?.[1];
}

/** `text`: the content of config.json. Returns a login, the helper to ask, a problem, or undefined if the registry has no entry. */
export function savedLogin(text: string, registry: string): SavedLogin {
  const config = parsedObject(text);
  if (!config) return { problem: 'it is not JSON' };
  const helper = entryOf(config['credHelpers'], registry) ?? config['credsStore'];
  if (typeof helper === 'string' && helper !== '')
    return /^[\w.-]+$/.test(helper) ? { helper } : { problem: `the credential helper for ${registry} has an invalid name` };
  const entry = entryOf(config['auths'], registry);
  if (typeof entry !== 'object' || entry === null) return undefined;
  const { auth, identitytoken: token } = entry as Record<string, unknown>;
  if (typeof token === 'string' && token !== '') return { login: { serveraddress: registry, identitytoken: token } };
  if (typeof auth !== 'string' || auth === '') return undefined;
  const [, username, password] = /^([^:]+):([^]*)$/.exec(Buffer.from(auth, 'base64').toString('utf8').replace(/\0+$/, '')) ?? [];
  if (username === undefined || password === undefined) return { problem: `auth of ${registry} is not USER:PASSWORD in base64` };
  return { login: { serveraddress: registry, username, password } };
}

/** The login in a credential helper's output; undefined if it has none. */
export function helperLogin(text: string, registry: string): RegistryLogin | undefined {
  const { Username: username, Secret: secret } = parsedObject(text) ?? {};
  if (typeof username !== 'string' || typeof secret !== 'string' || secret === '') return undefined;
  return username === '<token>'
    ? { serveraddress: registry, identitytoken: secret }
    : { serveraddress: registry, username, password: secret };
}

/** How to fix a refused pull. `directory`: of the Docker configuration. */
export function loginAdvice(registry: string, directory: string, had: { login?: RegistryLogin; problem?: string }): string {
  const [host, argument] = registry === hub ? ['Docker Hub', ''] : [registry, ` ${registry}`];
  const command = `docker --config ${directory} login${argument}`;
  if (had.problem !== undefined) return `Fix the login for ${host}: ${had.problem}`;
  if (had.login) return `${host} rejects the login configured in ${directory}/config.json: run ${command} as the agent's user`;
  return `${directory}/config.json has no login for ${host}: run ${command} as the agent's user`;
}

const refusal = /unauthori[sz]ed|no basic auth credentials|authentication required|access denied|forbidden|(^|: )denied:/i;

/** Whether a pull failed because the registry requires a login, or a different one. */
export function wantsLogin(words: string): boolean {
  return refusal.test(words);
}
