// Tries a login at its registry.
// Guarantees: a deployer causes no request to a loopback or link-local address. No error quotes the login.
import { asPhotonError, PhotonError } from '#model/core/errors.ts';
import type { LoginTest } from '#model/secrets/secrets.ts';
import { isLoopbackRegistry } from '#plan/images/registry-addresses.ts';
import { isRegistryHost, passwordProblem, type RegistryPassword } from '#plan/secrets/registry-logins.ts';
import { RegistryClient } from '#registry/client.ts';
import { parsedObject } from '#registry/protocol.ts';

const registries = new RegistryClient({ timeoutMs: 10_000 });

/** Tries a login at its registry. Throws `invalid_argument` if it is malformed. */
export async function tryLogin(isOperator: boolean, registry: string, value: Buffer): Promise<LoginTest> {
  const login = parsedObject(String(value)) ?? {};
  const problem = isRegistryHost(registry) ? passwordProblem(login) : `${registry} is not the host of a registry`;
  if (problem !== undefined) throw new PhotonError('invalid_argument', problem);
  if (!isOperator && isLoopbackRegistry(registry))
    return { warning: 'only an operator can make a controller ask a registry on loopback' };
  try {
    const isAsked = await registries.tryLogin(registry, login as unknown as RegistryPassword);
    return isAsked ? {} : { warning: `the registry ${registry} asks for a login only with an image` };
  } catch (thrown) {
    const { facts, message } = asPhotonError(thrown);
    return facts.registry === undefined
      ? { warning: message }
      : { problem: `the registry ${registry} refuses this login` };
  }
}

/**
 * Tries a new login, and returns why it could not; undefined if the registry accepts it. Throws `invalid_argument` if
 * invalid or refused.
 */
export async function checkLogin(isOperator: boolean, registry: string, value: Buffer): Promise<string | undefined> {
  const { problem, warning } = await tryLogin(isOperator, registry, value);
  if (problem === undefined) return warning;
  throw new PhotonError('invalid_argument', `${problem}; nothing was saved`, {
    next: 'Check the user name and the password',
  });
}
