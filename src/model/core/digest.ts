// Canonical JSON and digests of records.
// Guarantees: values that are equal as JSON have the same canonical text, whatever the order of their keys.
import { hash } from 'node:crypto';
import { isObject } from './json.ts';

/**
 * Serializes a value as JSON with sorted keys and without spaces. Undefined fields are dropped, as JSON.stringify does.
 */
export function canonicalJson(value: unknown): string {
  return JSON.stringify(withSortedKeys(value));
}

/** Copies a value with its keys sorted. With a replacer, JSON.stringify takes three times as long. */
function withSortedKeys(value: unknown): unknown {
  if (Array.isArray(value)) return value.map(withSortedKeys);
  if (!isObject(value)) return value;
  // Without a prototype `__proto__` is an ordinary key, but the object is slow.
  const sorted: Record<string, unknown> = Object.hasOwn(value, '__proto__') ? Object.create(null) : {};
  for (const key of Object.keys(value).sort()) sorted[key] = withSortedKeys(value[key]);
  return sorted;
}

/** Returns the SHA-256 of bytes, or of UTF-8 text, in lower-case hex. */
export function sha256Hex(content: string | Uint8Array): string {
  return hash('sha256', content);
}
