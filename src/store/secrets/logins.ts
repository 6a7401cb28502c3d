// Decrypts a registry login, for a controller.
import { advise } from '#model/core/advice.ts';
import { PhotonError } from '#model/core/errors.ts';
import { loginCommand } from '#model/core/commands.ts';
import { secretTitle } from '#model/secrets/secrets.ts';
import { chooseLogin, loginIn, loginsFor, type RegistryPassword } from '#plan/secrets/registry-logins.ts';
import type { ChosenLogin } from '#plan/core/cluster/snapshot.ts';
import type { ClusterLogin, ClusterStore } from '#platform/ports.ts';
import { setAgain } from './cipher.ts';
import type { Vault } from './vault.ts';
import { getRecord } from '#store/read.ts';

/** Returns the login that holds for the services of a stack now. Throws as `Vault.value`. */
export async function currentLogin(
  { vault, ...cluster }: ClusterStore & { vault: Vault },
  registry: string,
  stack: string | undefined,
): Promise<ClusterLogin> {
  const original = stack === undefined ? undefined : (await getRecord(cluster, 'stack', stack))?.clone?.of;
  const versions = new Map<string, string | undefined>();
  for (const id of loginsFor(registry, stack, original)) versions.set(id.scope, await vault.current(id));
  return openLogin(
    vault,
    chooseLogin(registry, stack, ({ scope }) => versions.get(scope), original),
  );
}

/** Decrypts the chosen login. Throws as `Vault.value`, and `invalid_config` without a vault. */
export async function openLogin(
  vault: Pick<Vault, 'value'> | undefined,
  { secret, ...rest }: ChosenLogin,
): Promise<ClusterLogin> {
  if (!secret) return rest;
  if (!vault)
    throw new PhotonError('invalid_config', 'the leading controller serves no secrets', {
      where: secretTitle(secret),
      next: 'Start it with the CA directory (--ca-dir); if it has one, read its log',
    });
  const value = await vault.value(secret).catch((thrown: unknown) => {
    const login = loginIn(secret);
    if (!login || !(thrown instanceof PhotonError) || thrown.next !== setAgain) throw thrown;
    const next = advise`Log in again: ${loginCommand(login.registry, login.stack)}`;
    throw new PhotonError(thrown.code, thrown.message, { where: secretTitle(secret), next });
  });
  // The controller that stored it has checked its form.
  const { password, username } = JSON.parse(String(value)) as RegistryPassword;
  return { ...rest, login: { username, password } };
}
