// Keeps each generated value with its setting through an update of a template, because the app's data may have it.
// Guarantees: a line that an update leaves as it is keeps its values, even if their variables are renamed or renumbered.
import { PhotonError } from '#model/core/errors.ts';

/** The texts of a template by path, which refer to generated values by their names. */
type Files = Readonly<Record<string, string>>;

const reference = /\$\{(generated_\w+)\}/g;

const namesIn = (text: string): string[] => [...text.matchAll(reference)].map(([, name = '']) => name);
const allNamesIn = (files: Files): Set<string> => new Set(Object.values(files).flatMap(namesIn));
const withoutNames = (line = ''): string => line.replaceAll(reference, '${}');

/**
 * Returns the names of the values in each line that has any, by what identifies that line: its text without the names,
 * and also with the line above it. What fits several lines is left out.
 */
function settingsOf(files: Files): Map<string, string[]> {
  const found = Object.entries(files).flatMap(([path, text]) =>
    text.split('\n').flatMap((line, at, lines) => {
      const names = namesIn(line);
      if (names.length === 0) return [];
      const key = `${path}\n${withoutNames(line)}`;
      return [key, `${key}\n${withoutNames(lines[at - 1])}`].map((key) => ({ key, names }));
    }),
  );
  const unique = [...Map.groupBy(found, ({ key }) => key).values()].filter((same) => same.length === 1);
  return new Map(unique.flat().map(({ key, names }) => [key, names]));
}

/**
 * Returns the names that the values of the `updated` files must have instead, so that each setting keeps its value of the
 * `installed` files. A new value whose name another setting keeps gets one that neither of them has. It is the
 * same at each attempt, so that the user can give that value.
 */
export function keptNames(installed: Files, updated: Files): Map<string, string> {
  const before = settingsOf(installed);
  const kept = new Map<string, string>();
  for (const [key, names] of settingsOf(updated))
    for (const [at, previous] of (before.get(key) ?? []).entries()) {
      const name = names[at] ?? previous;
      if (!kept.has(name) || previous === name) kept.set(name, previous);
    }

  const keptByOthers = new Set(kept.values());
  const updatedNames = allNamesIn(updated);
  const taken = new Set([...allNamesIn(installed), ...updatedNames]);
  for (const name of updatedNames) {
    if (kept.has(name) || !keptByOthers.has(name)) continue;
    let unused = `${name}_new`;
    for (let number = 2; taken.has(unused); number++) unused = `${name}_new_${number}`;
    kept.set(name, unused);
    taken.add(unused);
  }
  return new Map([...kept].filter(([name, previous]) => name !== previous));
}

/** Returns a text that refers to its generated values by these other names. */
export function withNames(text: string, names: ReadonlyMap<string, string>): string {
  return text.replaceAll(reference, (_all, name: string) => `\${${names.get(name) ?? name}}`);
}

/**
 * Throws `conflict` if one of the values that an update has `generated` may replace one that the app's data has: its
 * setting had another value, or the update drops a generated one.
 */
export function refuseReplacedValues(installed: Files, updated: Files, generated: readonly string[]): void {
  const dropped = [...allNamesIn(installed).difference(allNamesIn(updated))];
  const replacing = generated.filter((name) => dropped.length > 0 || hadOtherValue(installed, updated, name));
  if (replacing.length === 0) return;

  const lost = dropped.length > 0 ? dropped.join(', ') : 'a value of the installed template';
  throw new PhotonError(
    'conflict',
    `the update would generate ${replacing.join(', ')} in place of ${lost}, which the app's data may need; nothing was written`,
    {
      next: `Write the line ${replacing[0]}=VALUE to a file, with the previous value or a new one, and add --env-file FILE`,
    },
  );
}

/** Checks whether the update replaces a line that begins as the one with this value does. */
function hadOtherValue(installed: Files, updated: Files, name: string): boolean {
  return Object.entries(updated).some(([path, text]) => {
    if (!namesIn(text).includes(name)) return false;
    const lines = new Set(text.split('\n'));
    const line = lines.values().find((line) => namesIn(line).includes(name)) ?? '';
    const setting = line.slice(0, line.indexOf(`\${${name}}`)).replace(/["']$/, '');
    const hasValue = (previous: string): boolean => previous.startsWith(setting) && previous !== setting;
    return setting.trim() !== '' && !!installed[path]?.split('\n').some((old) => hasValue(old) && !lines.has(old));
  });
}
