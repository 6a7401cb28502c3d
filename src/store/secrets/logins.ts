// Decrypts a registry login, for a controller.
import { PhotonError } from '#model/errors.ts';
import { secretTitle } from '#model/secrets.ts';
import type { ChosenLogin, RegistryPassword } from '#plan/secrets/logins.ts';
import type { ClusterLogin } from '#platform/ports.ts';
import type { Vault } from './vault.ts';

/** Throws as `Vault.value`, and `invalid_config` without a vault. */
export async function openLogin(vault: Pick<Vault, 'value'> | undefined, { secret, ...rest }: ChosenLogin): Promise<ClusterLogin> {
  if (!secret) return rest;
  if (!vault)
    throw new PhotonError('invalid_config', 'the leading controller serves no secrets', {
      where: secretTitle(secret),
      next: 'Start it with the CA directory (--ca-dir); if it has one, read its log',
    });
  // The controller that stored it has checked its form.
  const { password, username } = JSON.parse(String(await vault.value(secret))) as RegistryPassword;
  return { ...rest, login: { username, password } };
}
