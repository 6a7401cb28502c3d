// The databases that an app asks for, their names, and the secrets with their URLs.
import { sha256Hex } from '#model/core/digest.ts';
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

/**
 * Returns a database's name in its server: `app_STACK_NAME`, shortened with a hash if it is too long. It is unique, as
 * stacks and names have no underscore, and the prefix avoids the server's own names.
 */
export function sqlNameOf({ name, stack }: Omit<Database, 'server'>): string {
  const whole = ['app', ...(stack === undefined ? [] : [stack]), name].join('_');
  return whole.length <= 60 ? whole : `${whole.slice(0, 26)}__${sha256Hex(whole).slice(0, 32)}`;
}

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
