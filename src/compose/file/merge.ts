// Merges compose files, and services that extend others, by the rules of the Compose Specification.
import { isolationFile, routesFile } from '#model/stacks/added-files.ts';
import { parseMount } from './normalize.ts';
import { type Fields, fieldsOf, isList, type Part, plainOf, textOf } from './part.ts';

/** Keys of a service whose value replaces the previous one as a whole. */
const replaced: ReadonlySet<string> = new Set(['command', 'entrypoint', 'healthcheck.test']);

/**
 * Merges `over` into `base` by the rules of Compose. `path`: the names that lead to the value, from the top of the
 * file.
 */
export function merge(base: Part, over: Part, path: readonly string[] = []): Part {
  const key = path[0] === 'services' ? path.slice(2).join('.') : '';
  if (over.tag === '!override' || replaced.has(key)) return over;
  if (isList(base) && isList(over)) return { ...over, value: unique([...base.value, ...over.value], key) };
  if (!(base.value instanceof Map) || !(over.value instanceof Map)) return over;
  const merged = new Map(base.value as Fields);
  for (const [name, part] of over.value as Fields) {
    const before = merged.get(name);
    if (part.tag === '!reset') merged.delete(name);
    else merged.set(name, before && !name.startsWith('x-') ? merge(before, part, [...path, name]) : part);
  }
  // Findings name the user's file, and not one that the cluster has added.
  const { line, source } = [routesFile, isolationFile].includes(over.source.file) ? base : over;
  return { ...over, line, source, value: merged };
}

/** Removes duplicate entries. The last one wins, at the position of the first. */
function unique(items: readonly Part[], key: string): Part[] {
  return [...new Map(items.map((item) => [identityOf(item, key), item])).values()];
}

/** Returns the text by which duplicate entries are recognized. For a mount, that is its target. */
function identityOf(item: Part, key: string): string {
  const fields = fieldsOf(item);
  if (key === 'volumes') return textOf(fields.get('target')) || parseMount(textOf(item)).target;
  if (key === 'configs' || key === 'secrets') return textOf(fields.get('target') ?? fields.get('source') ?? item);
  return JSON.stringify(plainOf(item));
}
