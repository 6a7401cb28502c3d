// Saves, lists, tests and deletes the cluster's logins for registries. No operation returns a login.
import { advise, commandFor } from '#model/core/advice.ts';
import { PhotonError } from '#model/core/errors.ts';
import type { SecretId } from '#model/secrets/secrets.ts';
import {
  isRegistryHost,
  loginId,
  loginIn,
  passwordProblem,
  type RegistryPassword,
} from '#plan/secrets/registry-logins.ts';
import type { OpContext } from '#ops/core/context.ts';
import { checkExists, readRecords } from '#ops/store/read.ts';
import { type SecretsContext, withSecrets } from '#ops/core/secret-values.ts';
import { checkStackName } from '#model/stacks/rules.ts';
import { hasSecret } from '#ops/store/change.ts';

/** Without a stack, the login holds for all services. */
export interface LoginName {
  /** `HOST` or `HOST:PORT`, as in the names of its images. */
  registry: string;
  stack?: string | undefined;
}

/**
 * Saves a login for a registry. Throws `invalid_argument` if the registry refuses the login. `unchecked`: why the
 * controller could not try it.
 * @role deployer for stacks, changes, secret
 */
export async function loginRegistry(
  context: SecretsContext,
  { password, username, ...name }: LoginName & RegistryPassword,
): Promise<LoginName & { changed: boolean; unchecked?: string }> {
  const id = idOf(name);
  const problem = passwordProblem({ password, username });
  if (problem !== undefined) throw new PhotonError('invalid_argument', problem);
  const value = Buffer.from(JSON.stringify({ username, password }));
  const { version: _version, ...stored } = await withSecrets(context, (secrets) => secrets.put({ ...id, value }));
  return { ...name, ...stored };
}

/**
 * Deletes a login for a registry. Throws `not_found`. Running instances continue.
 * @role deployer for stacks, changes
 */
export async function logoutRegistry(context: SecretsContext, name: LoginName): Promise<LoginName> {
  const id = await existingId(context, name);
  await withSecrets(context, (secrets) => secrets.delete(id));
  return name;
}

/**
 * Lets a controller try a saved login at its registry. Throws `not_found`, and `api_unreachable` unless the registry
 * accepts it.
 * @role deployer for stacks
 */
export async function testLogin(context: SecretsContext, name: LoginName): Promise<LoginName> {
  const id = await existingId(context, name);
  const { problem, warning } = await withSecrets(context, (secrets) => secrets.test(id));
  if (warning !== undefined) throw new PhotonError('api_unreachable', `could not check the login: ${warning}`);
  if (problem === undefined) return name;
  throw new PhotonError('api_unreachable', problem, {
    next: advise`To replace it: ${commandFor('loginRegistry', { ...name, username: 'USER' })}`,
  });
}

async function existingId(context: OpContext, name: LoginName): Promise<SecretId> {
  const id = idOf(name);
  if (await hasSecret(context, id)) return id;
  throw new PhotonError('not_found', `there is no login for ${loginTitle(name)}`, {
    next: advise`See: ${commandFor('listLogins')}`,
  });
}

/** Lists the logins for registries: those for all services first, then by stack. @role viewer for stacks */
export async function listLogins(
  context: OpContext,
): Promise<(LoginName & { updated_at: string; updated_by: string })[]> {
  await checkExists(context);
  return (await readRecords(context, 'secret')).flatMap((secret) => {
    const name = loginIn(secret);
    const current = secret.versions[0];
    return name && current ? [{ ...name, updated_at: current.created_at, updated_by: current.created_by }] : [];
  });
}

/** Returns the name of a login for messages. */
export function loginTitle({ registry, stack }: LoginName): string {
  return stack === undefined ? registry : `${registry} in the stack ${stack}`;
}

function idOf({ registry, stack }: LoginName): SecretId {
  if (!isRegistryHost(registry))
    throw new PhotonError('invalid_argument', 'this is not the host of a registry', {
      expected: 'what the names of its images start with, such as registry.example:5000, or docker.io for Docker Hub',
    });
  if (stack !== undefined) checkStackName(stack);
  return loginId(registry, stack);
}
