// Decides which of the cluster's logins holds for an image. A login is the secret `registry:HOST`, which no service can
// name. Pure.
// Guarantees: the login of a stack holds for no other stack but its clones, and each login only for the host and port in its name.
import { secretScopeOf, type SecretId, stackOfScope } from '#model/secrets/secrets.ts';
import type { ChosenLogin } from '#plan/core/cluster/snapshot.ts';
import { registryHostOf } from '#plan/images/reference.ts';

const prefix = 'registry:';

/** The value of a login, as JSON. */
export interface RegistryPassword {
  username: string;
  password: string;
}

/** Returns the id of the secret with a registry's login. Without a stack, it is the login for all services. */
export function loginId(registry: string, stack: string | undefined): SecretId {
  return { scope: secretScopeOf(stack), name: prefix + registry };
}

/** Returns the registry and the stack of a login; undefined for any other secret. */
export function loginIn({ name, scope }: SecretId): { registry: string; stack?: string } | undefined {
  if (!name.startsWith(prefix)) return undefined;
  const stack = stackOfScope(scope);
  return { registry: name.slice(prefix.length), ...(stack !== undefined && { stack }) };
}

/** Checks whether a text is a registry host: an image can start with it, and a secret can have it in its name. */
export function isRegistryHost(text: string): boolean {
  return /^[a-zA-Z0-9][a-zA-Z0-9.-]{0,252}(:\d{1,5})?$/.test(text) && registryHostOf(`${text}/app`) === text;
}

/** Returns why a user name and password are invalid, without quoting them; undefined if they are valid. */
export function passwordProblem({
  password,
  username,
}: Partial<Record<keyof RegistryPassword, unknown>>): string | undefined {
  if (typeof username !== 'string' || !/^[^:\p{Cc}]{1,256}$/u.test(username))
    return 'the user name is empty, too long, or has a colon';
  return typeof password === 'string' && password !== '' && password.length <= 8192
    ? undefined
    : 'the password is empty or too long';
}

/** Returns the logins that may apply to a service of a stack. The first that exists applies. */
export function loginsFor(registry: string, stack: string | undefined, original?: string): SecretId[] {
  const stacks = [stack, original].filter((name) => name !== undefined);
  return [...stacks, undefined].map((name) => loginId(registry, name));
}

/** The image of a service, about which a controller asks with the login of its stack. */
export interface ServiceTag {
  service: string;
  image: string;
}

/**
 * Chooses the login for a registry and a stack. `versionOf` returns the current version of a secret; undefined if it
 * does not exist. `original`: the stack that this one is a clone of.
 */
export function chooseLogin(
  registry: string,
  stack: string | undefined,
  versionOf: (id: SecretId) => string | undefined,
  original?: string,
): ChosenLogin {
  for (const id of loginsFor(registry, stack, original)) {
    const version = versionOf(id);
    const owner = stackOfScope(id.scope);
    if (version !== undefined) return { secret: { ...id, version }, ...(owner !== undefined && { stack: owner }) };
  }
  return stack === undefined ? {} : { stack };
}
