// Compares two JSON values field by field.
import { isObject, ownField, sameJson } from '#model/core/json.ts';
import { childPath, show } from '#model/core/problem.ts';
import { isPasswordArgument, withoutPasswords } from '#model/secrets/passwords.ts';

/** One field that differs. */
export interface Difference {
  /** JSON path. */
  path: string;
  /** Absent if the field is added. */
  before?: unknown;
  /** Absent if the field is removed. */
  after?: unknown;
}

/**
 * Returns the differences in the order of the fields. Lists of equal length are compared entry by entry, others as a
 * whole, as is a command whose password differs.
 */
export function differences(before: unknown, after: unknown, path = '$'): Difference[] {
  if (sameJson(before, after)) return [];
  // `run.secrets` is always compared entry by entry, so that the changed variables in its first entry show.
  if (Array.isArray(before) && Array.isArray(after) && (before.length === after.length || path === '$.run.secrets')) {
    // Without the option before it, a password could not be recognized.
    const isPassword = (at: number): boolean => isPasswordArgument(before, at) || isPasswordArgument(after, at);
    if (before.some((entry, at) => entry !== after[at] && isPassword(at))) return [{ path, before, after }];

    const longer = before.length < after.length ? after : before;
    return longer.flatMap((_, at) => differences(before[at], after[at], childPath(path, at)));
  }
  if (isObject(before) && isObject(after)) {
    const names = [...new Set([...Object.keys(before), ...Object.keys(after)])];
    return names.flatMap((name) => differences(ownField(before, name), ownField(after, name), childPath(path, name)));
  }
  return [{ path, ...(before !== undefined && { before }), ...(after !== undefined && { after }) }];
}

/** Returns differences as they may be shown: a changed password is listed, without its values. */
export function shownDifferences(all: readonly Difference[]): Difference[] {
  return all.map(({ after, before, path }) => ({
    path,
    ...(before !== undefined && { before: withoutPasswords(before, path) }),
    ...(after !== undefined && { after: withoutPasswords(after, path) }),
  }));
}

/** Formats one line: `$.replicas: 3 → 5`. Passwords in variables are hidden, because logs of a pipeline keep them. */
export function describeDifference({ path, ...difference }: Difference): string {
  const [, encryptedVariable] = /^\$\.run\.secrets\[\d+\]\.variables(?:\.|(?=\[))(.+)/.exec(path) ?? [];
  const verb = 'before' in difference ? ('after' in difference ? 'changed' : 'removed') : 'added';
  // The record has only fingerprints of encrypted variables, so there is no value to show.
  if (encryptedVariable !== undefined) return `variable ${encryptedVariable.replace(/^\[(.*)\]$/, '$1')} ${verb}`;
  const variableNames = path.startsWith('$.run.secrets')
    ? listedIn(difference.before ?? difference.after, path.endsWith('.variables'))
    : [];
  if (variableNames.length > 0) return `${path} ${verb}, with the variables ${variableNames.join(', ')}`;
  const text = (value: unknown): string => show(withoutPasswords(value, path));
  if (!('before' in difference)) return `${path}: ${text(difference.after)} added`;
  if (!('after' in difference)) return `${path}: ${text(difference.before)} removed`;
  return `${path}: ${text(difference.before)} → ${text(difference.after)}`;
}

/** Formats the differences of one record. A secret's new version is left out if its changed variables are listed. */
export function differenceLines(all: readonly Difference[]): string[] {
  const isExplained = ({ path }: Difference): boolean =>
    path.endsWith('].version') && all.some((other) => other.path.startsWith(path.replace(/version$/, 'variables')));
  return all.filter((difference) => !isExplained(difference)).map(describeDifference);
}

/** Returns the names in `variables` of a part of `run.secrets`. */
function listedIn(part: unknown, isVariables: boolean): string[] {
  if (Array.isArray(part)) return part.flatMap((value) => listedIn(value, false));
  return isObject(part) ? (isVariables ? Object.keys(part) : listedIn(part['variables'], true)) : [];
}
