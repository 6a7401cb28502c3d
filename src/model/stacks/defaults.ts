// The names under which the defaults of the cluster are stored, and reach the conversion of a stack (ADR 64).
import { clusterScope, type SecretId } from '#model/secrets/secrets.ts';

/** No service has an underscore, so this is no prefix of `serviceVariable`. */
const prefix = '_default:';

/** Returns the name that a default has among the variables of a stack, which may have its own value for `name`. */
export const inheritedName = (name: string): string => prefix + name;

/** Returns the default that a name of `inheritedName` means; undefined for any other name. */
export function defaultIn(name: string): string | undefined {
  return name.startsWith(prefix) ? name.slice(prefix.length) : undefined;
}

/** Returns the defaults among the variables of a stack, by their plain names. */
export function defaultsAmong(variables: Readonly<Record<string, string>>): Record<string, string> {
  return Object.fromEntries(
    Object.entries(variables).flatMap(([key, value]) => {
      const name = defaultIn(key);
      return name === undefined ? [] : [[name, value]];
    }),
  );
}

/** Returns the variables of a stack together with its defaults by their plain names. An empty value gets the default. */
export function withDefaults(variables: Readonly<Record<string, string>>): Record<string, string> {
  const defaults = defaultsAmong(variables);
  const own = Object.entries(variables).filter(([name, value]) => value !== '' || !Object.hasOwn(defaults, name));
  return { ...defaults, ...Object.fromEntries(own) };
}

/** Returns the secret with the value of a default. Only operators read and write it. */
export const defaultSecret = (name: string): SecretId => ({ scope: clusterScope, name: inheritedName(name) });

/**
 * Returns the secret through which the deployers of a stack read the defaults that it inherits. It is not stored: the
 * controller composes it at each read, as a list of `InheritedDefault` in JSON.
 */
export const inheritedSecret = (stack: string): SecretId => ({ scope: stack, name: 'stack:inherited' });

export interface InheritedDefault {
  name: string;
  version: string;
  value: string;
}
