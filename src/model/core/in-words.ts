// Formats parts of records for readers, without the punctuation of JSON.
// Guarantees: no value and no name can pass for another line or another argument.
import { shellWord } from './shell-word.ts';

const isPlain = (value: unknown): boolean => typeof value !== 'object' || value === null;

function wordOf(value: unknown): string {
  const text = String(value);
  return /\p{Cc}/u.test(text) ? JSON.stringify(text) : shellWord(text);
}

/** Users choose the names below these fields, so they stay as they are. */
const hasOwnNames = /\b(env|labels|metadata|sysctls)$/;

/** Formats a value as one line for each field, such as `health interval s: 5`. A list of texts reads as a command. */
export function linesOf(value: unknown, label = ''): string[] {
  if (value === undefined) return [];
  const line = (text: string): string => (label === '' ? text : `${label}: ${text}`);
  if (isPlain(value)) return [line(wordOf(value))];
  if (Object.keys(value as object).length === 0) return [line('(none)')];
  if (Array.isArray(value))
    return value.every(isPlain) ? [line(value.map(wordOf).join(' '))] : value.map((item) => line(inWords(item)));

  return Object.entries(value as object).flatMap(([name, field]) => {
    const words = hasOwnNames.test(label) ? wordOf(name) : wordOf(name).replaceAll(/(?<=[a-z])_(?=[a-z])/g, ' ');
    return linesOf(field, `${label} ${words}`.trim());
  });
}

/** Formats a value in one line. */
export const inWords = (value: unknown): string => linesOf(value).join(', ');
