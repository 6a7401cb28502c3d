// Merges a new version of a template with the user's changes of the previous one, line by line.
import { createTwoFilesPatch, FILE_HEADERS_ONLY } from 'diff';
import { diff3Merge } from 'node-diff3';
import { PhotonError } from '#model/core/errors.ts';
import { relativePath } from '#model/core/path.ts';
import { directory } from './template.ts';

/** The user's lines, or those of the template. */
export type Side = 'own' | 'template';

/** Texts by path. */
type Texts = Readonly<Record<string, string>>;

/** Returns the name of a file for `stack edit`. */
export const nameOf = (path: string): string => relativePath(directory, path);

/**
 * Merges the user's changes (`own`) and the template's changes since `base`, file by file. If both changed the same
 * lines, the side `prefer` wins; without it, this throws `conflict`.
 */
export function mergeFiles(versions: Record<Side | 'base', Texts>, prefer: Side | undefined): Record<string, string> {
  const conflicts: string[] = [];
  const merge = (path: string): string | undefined => {
    const base = versions.base[path];
    const own = versions.own[path];
    const template = versions.template[path];
    if (own === base || own === template) return template;
    if (template === base) return own;
    const name = nameOf(path);
    if (own === undefined || template === undefined) {
      conflicts.push(`${name}, which one side has removed`);
      return prefer === 'own' ? own : template;
    }
    const regions = diff3Merge(own.split('\n'), (base ?? '').split('\n'), template.split('\n'));
    // Not the lines themselves: those of a mounted file may have passwords.
    for (const { conflict } of regions) if (conflict) conflicts.push(`${name}:${conflict.aIndex + 1}`);
    return regions.flatMap(({ conflict, ok }) => ok ?? (prefer === 'own' ? conflict.a : conflict.b)).join('\n');
  };
  const merged = Object.keys({ ...versions.template, ...versions.own }).map((path) => [path, merge(path)] as const);
  if (conflicts.length > 0 && prefer === undefined)
    throw new PhotonError(
      'conflict',
      `you and the template have changed the same lines: ${conflicts.join(', ')}; nothing was written`,
      {
        next: 'Undo your change with stack edit, or choose whose lines count there: --prefer own, or --prefer template',
      },
    );
  return Object.fromEntries(merged.flatMap(([path, text]) => (text === undefined ? [] : [[path, text]])));
}

/** Returns the lines of a unified diff. */
export function diffFiles(before: Texts, after: Texts): string[] {
  const options = { context: 2, maxEditLength: 5000, headerOptions: FILE_HEADERS_ONLY };
  return Object.keys({ ...after, ...before }).flatMap((path) => {
    if (before[path] === after[path]) return [];
    const patch = createTwoFilesPatch(
      nameOf(path),
      nameOf(path),
      before[path] ?? '',
      after[path] ?? '',
      undefined,
      undefined,
      options,
    );
    return patch?.trimEnd().split(/\r?\n/) ?? `${nameOf(path)} has too many changes to show`;
  });
}
