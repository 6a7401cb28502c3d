// Parses, builds, tests and compares JSON values.
import { unlessThrown } from './unless-thrown.ts';

/** Checks whether a value is an object with fields: neither null nor a list. */
export function isObject(value: unknown): value is Record<string, unknown> {
  return typeof value === 'object' && value !== null && !Array.isArray(value);
}

/** Checks whether a value has more than this many levels of objects and lists. It descends no further than that. */
export function isDeeperThan(levels: number, value: unknown): boolean {
  if (typeof value !== 'object' || value === null) return false;
  return levels === 0 || Object.values(value).some((part) => isDeeperThan(levels - 1, part));
}

/** Returns the value of a JSON text, or undefined if there is no text or it is not JSON. */
export function parseJson(text: string | undefined): unknown {
  return text === undefined ? undefined : unlessThrown<unknown>(() => JSON.parse(text));
}

/** Returns the fields of a JSON object, or undefined for any other text. */
export function parseJsonObject(text: string | undefined): Record<string, unknown> | undefined {
  const value = parseJson(text);
  return isObject(value) ? value : undefined;
}

/**
 * Checks whether two values are equal as JSON. An undefined field counts as absent, and the order of keys does not
 * matter.
 */
export function sameJson(a: unknown, b: unknown): boolean {
  if (a === b) return true;
  if (Array.isArray(a) && Array.isArray(b))
    return a.length === b.length && a.every((value, at) => sameJson(value, b[at]));
  if (!isObject(a) || !isObject(b)) return false;
  for (const name in a) if (!sameJson(a[name], ownField(b, name))) return false;
  for (const name in b) if (b[name] !== undefined && !Object.hasOwn(a, name)) return false;
  return true;
}

/** Returns an object's own field and ignores inherited ones: a label may be named `constructor`. */
export function ownField(fields: Readonly<Record<string, unknown>>, name: string): unknown {
  return Object.hasOwn(fields, name) ? fields[name] : undefined;
}

/** The fields of `T`, of which the optional ones may also be undefined. */
type WithUndefined<T> = { [Name in keyof T]: Omit<T, Name> extends T ? T[Name] | undefined : T[Name] };

/** Returns a copy of an object without its undefined fields. The other fields keep their order. */
export function withoutUndefined<T extends object>(fields: NoInfer<WithUndefined<T>>): T {
  const defined: Record<string, unknown> = {};
  for (const name in fields) if (fields[name] !== undefined) defined[name] = fields[name];
  return defined as T;
}

/** Returns a list, or undefined if it is empty. */
export function unlessEmpty<List extends readonly unknown[]>(list: List | undefined): List | undefined {
  return list?.length ? list : undefined;
}
