// The databases that an app asks for, and the secrets with their URLs.
import type { Service } from '#model/core/generated.ts';
import { type SecretId, secretScopeOf } from '#model/secrets/secrets.ts';

/** A database as apps name it. */
export interface Database {
  server: string;
  /** Of its apps. */
  stack?: string | undefined;
  name: string;
}

/** Returns the name of a service without its stack. */
export const shortNameOf = ({ name, stack }: Pick<Service, 'name' | 'stack'>): string =>
  name.slice(stack === undefined ? 0 : stack.length + 1);

/** Returns the databases that an app asks for. */
export function requestedDatabasesOf(app: Service): (Database & { env: string })[] {
  return (app.databases ?? []).map(({ env, name = shortNameOf(app), server }) => ({
    server,
    stack: app.stack,
    name,
    env,
  }));
}

/**
 * Returns the id of the secret with a database's URL, in the apps' stack. It is never read back: their deployer can
 * change it.
 */
export function urlSecretOf({ name, server, stack }: Database): SecretId {
  return { scope: secretScopeOf(stack), name: `database.${server}.${name}.url` };
}
