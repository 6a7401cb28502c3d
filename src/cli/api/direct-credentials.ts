// Users, tokens, sessions and passkeys for an operator that is connected to the store itself, and writes their records
// there.
import { controllerApis, listedCertificate, type UserIdentityOptions } from '#api/user-identity.ts';
import { timestamp } from '#model/core/time.ts';
import { installPaths } from '#model/install/installation.ts';
import { canI, type CanIInput, operationName } from '#ops/access/auth.ts';
import type { CredentialsContext } from '#ops/access/logins.ts';
import * as users from '#ops/access/users.ts';
import { hasGenerationOf } from '#pki/ca/authority.ts';
import { fingerprintSha256, readCertificate, readCertificates } from '#pki/x509/certificate.ts';
import type { StoreClient } from '#plan/access/access-roles.ts';
import { type Holder, holderOfDirectAccess } from '#plan/access/credentials.ts';
import { Credentials } from '#store/access/credentials.ts';
import type { DirectContext } from '#cli/core/context.ts';
import type { Operations } from '#cli/core/operations.ts';
import * as operations from '#ops/access/credentials.ts';

type Operation = (context: CredentialsContext, input: never) => Promise<unknown>;

/**
 * Returns the operations on users and credentials, and a `canI` that knows their roles. `hasPassword`: the store knows
 * the user by a password.
 */
export function credentialOperations(
  context: Omit<DirectContext, 'ops'>,
  userAt: () => UserIdentityOptions,
  hasPassword: boolean,
): Partial<Operations> {
  const storeUsers = { revoke: (client: StoreClient) => revokeStoreUser(context, client) };
  const withLogins = (operation: Operation) => async (input: unknown) => {
    const holder = await holderOf(userAt(), hasPassword);
    const logins = { credentials: new Credentials(context), holder, urls: () => controllerApis(context), storeUsers };
    return operation({ ...context, logins }, input as never);
  };
  const directOperations = Object.fromEntries(
    Object.entries({ ...operations, ...users }).map(([name, operation]) => [name, withLogins(operation)]),
  );
  return {
    ...directOperations,
    canI: async (input: CanIInput) => {
      if (!Object.hasOwn(directOperations, operationName(input.operation))) return canI(context, input);
      const { roles, user } = await holderOf(userAt(), hasPassword);
      return canI({ ...context, principal: { name: user, roles } }, input);
    },
  };
}

/**
 * Describes the user of a direct connection to the store, from its certificate, its password and its access to the CA.
 */
async function holderOf(principal: UserIdentityOptions, hasPassword: boolean): Promise<Holder> {
  const [der] = principal.certificate ? readCertificates(principal.certificate.certPem) : [];
  const certificate = der && {
    fingerprint_sha256: fingerprintSha256(der),
    expires_at: timestamp(readCertificate(der).notAfter),
  };
  return holderOfDirectAccess({
    user: principal.user,
    certificate,
    listed: der && (await listedCertificate(principal)),
    hasPassword,
    hasCaKeys: await hasCaKeys(principal.clusterId),
  });
}

async function hasCaKeys(clusterId: string): Promise<boolean> {
  return process.getuid?.() === 0 && (await hasGenerationOf(installPaths.ca, clusterId));
}

/** Deletes a user of the store. Root on a controller's machine is an admin by its CA, not by its own certificate. */
async function revokeStoreUser(context: Omit<DirectContext, 'ops'>, client: StoreClient): Promise<void> {
  const { findAdministrator } = await import('#install/store/admin.ts');
  const { StoreAccess } = await import('#store/etcd/access.ts');
  const administrator = (await hasCaKeys(context.clusterId))
    ? await findAdministrator(context, { dir: installPaths.ca, passphrase: undefined })
    : undefined;

  const access = new StoreAccess(context.clusterId, administrator?.connection ?? context.connection);
  try {
    await access.revoke(client);
  } finally {
    access.close();
  }
}
