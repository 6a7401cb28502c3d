// Words the differences between two records for users.
// Guarantees: no row has a fingerprint, the version of a secret, the digest of an image, JSON or a password.
import { linesOf } from '#model/core/in-words.ts';
import { withoutPasswords } from '#model/secrets/passwords.ts';

/** One field that differs. An absent side is an addition or a removal. */
export interface Difference {
  path: string;
  before?: unknown;
  after?: unknown;
}

/** `words` replaces values that are secret, or mean nothing to a reader. */
export interface Row {
  label: string;
  before?: string | undefined;
  after?: string | undefined;
  words?: string;
}

const isNested = (value: unknown): value is Record<string, unknown> | undefined =>
  value === undefined || typeof value === 'object';
const verbOf = ({ after, before }: Omit<Difference, 'path'>): string =>
  before === undefined ? 'added' : after === undefined ? 'removed' : 'changed';

/** Splits the parts of a record that have environment variables and secrets into their fields. */
function split(difference: Difference): Difference[] {
  const { after, before, path } = difference;
  if (!/^\$(\.run(\.env|\.secrets(\[\d+\](\.variables)?)?)?)?$/.test(path) || !isNested(before) || !isNested(after))
    return [difference];
  return Object.keys({ ...before, ...after }).flatMap((key) => {
    const difference = {
      path: path.endsWith('.secrets') ? `${path}[${key}]` : `${path}.${key}`,
      before: before?.[key],
      after: after?.[key],
    };
    return JSON.stringify(difference.before) === JSON.stringify(difference.after) ? [] : split(difference);
  });
}

function textOf(value: unknown): string | undefined {
  if (value === '') return '""';
  return value === undefined || typeof value === 'string' ? value : linesOf(value).join('\n');
}

/** Removes the digests from the names of images in a text. A built image has no other name. */
export const withoutDigests = (text: string): string =>
  text.replaceAll(/@sha256:[0-9a-f]{64}/g, '').replaceAll(/sha256:[0-9a-f]{64}/g, 'a built image');

function withoutHashes(value: unknown): string | undefined {
  const text = textOf(value);
  return (
    text &&
    withoutDigests(text)
      .replaceAll(/\.sha-[0-9a-f]{16,}/g, '')
      .replaceAll(/(?<=^|: )[0-9a-f]{16,}(?=,|$)/gm, '…')
  );
}

/**
 * Returns the row for a changed field, without hashes. If only hashes differ, it says just added, removed or changed.
 */
function fieldRow(difference: Difference): Row {
  const label = difference.path.replace(/^\$\.?/, '').replace(/^run\.pinned_image$/, 'image of the tag') || 'record';
  const before = withoutHashes(difference.before);
  const after = withoutHashes(difference.after);
  return before === after || (before ?? after) === '…'
    ? { label, words: verbOf(difference) }
    : { label, before, after };
}

/**
 * Returns the rows for one entry of `run.secrets`. `fields`: by their path in it, without its environment variables.
 */
function secretRows(fields: ReadonlyMap<string, Difference>, hasVariables: boolean): Row[] {
  const named = (side: 'before' | 'after'): string | undefined => {
    const [name, place] = [fields.get('name')?.[side], (fields.get('env') ?? fields.get('target'))?.[side]].map(textOf);
    return name?.startsWith('compose.env.') ? undefined : name && place ? `${name} as ${place}` : name;
  };
  if (fields.has('name')) return [{ label: 'secret', before: named('before'), after: named('after') }];
  return [...fields].flatMap(([field, difference]) => {
    if (field !== 'version') return fieldRow({ ...difference, path: `${field} of a secret` });
    return hasVariables ? [] : { label: 'value of a secret', words: 'changed' };
  });
}

/**
 * Turns the differences of one record into rows for a user: first its environment variables, then its secrets, then all
 * other fields. The values of variables that are stored in a secret stay hidden.
 */
export function rowsOf(differences: readonly Difference[]): Row[] {
  const variables = new Map<string, Row>();
  const secretEntries = new Map<string, { fields: Map<string, Difference>; hasVariables: boolean }>();
  const others: Row[] = [];
  const all = differences.flatMap(split).map(({ after, before, path }) => ({
    path,
    before: withoutPasswords(before, path),
    after: withoutPasswords(after, path),
  }));
  const hasImage = all.some(({ path }) => path === '$.run.image');
  for (const difference of all.filter(({ path }) => !hasImage || path !== '$.run.pinned_image')) {
    const [, secretIndex, field = ''] = /^\$\.run\.secrets\[(\d+)\]\.(.+)/.exec(difference.path) ?? [];
    const [, variableName] =
      /^\$\.run\.(?:env|secrets\[\d+\]\.variables)(?:\.|\[")(.+?)(?:"\])?$/.exec(difference.path) ?? [];
    const label = `environment variable ${variableName}`;
    if (secretIndex !== undefined) {
      const entry = secretEntries.get(secretIndex) ?? { fields: new Map<string, Difference>(), hasVariables: false };
      secretEntries.set(secretIndex, entry);
      if (variableName === undefined) entry.fields.set(field, difference);
      else entry.hasVariables = true;
      if (variableName !== undefined && !variables.has(variableName))
        variables.set(variableName, { label, words: `${verbOf(difference)}; the value is hidden` });
    } else if (variableName === undefined) others.push(fieldRow(difference));
    else variables.set(variableName, { label, before: textOf(difference.before), after: textOf(difference.after) });
  }
  const allSecretRows = [...secretEntries.values()].flatMap(({ fields, hasVariables }) =>
    secretRows(fields, hasVariables),
  );
  // An entry that has only moved in the list is no change.
  const unlessIn = (side: 'before' | 'after', text: string | undefined) =>
    allSecretRows.some((secret) => secret[side] === text) ? undefined : text;
  const changedSecretRows = allSecretRows.flatMap((secret): Row[] => {
    if (secret.label !== 'secret') return [secret];
    const before = unlessIn('after', secret.before);
    const after = unlessIn('before', secret.after);
    return (before ?? after) ? [{ ...secret, before, after }] : [];
  });
  return [...variables.values(), ...changedSecretRows, ...others];
}
