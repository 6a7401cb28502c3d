// Reads env files: lines of NAME=value, with quotes, comments and variables.
import { interpolate, type Interpolation, overlay } from './interpolate.ts';

const entry =
  /^[^\S\n\r\u2028\u2029]*(?:export[^\S\n]+)?([\w.[\]-]+)[^\S\n]*(?:[=:]([^\S\n]*(?:'(?:[^'\\]|\\[^])*'|"(?:[^"\\]|\\[^])*"|[^\n]*)))?/gm;
const rawEntry = /^([\w.[\]-]+)(?:=([^\r\n]*))?\r?$/gm;
/** A dollar sign after a backslash is no variable. */
const escapes: Readonly<Record<string, string>> = { n: '\n', r: '\r', t: '\t', '"': '"', '\\': '\\', $: '$$' };

/**
 * Parses an env file into its variables. A value whose variables are invalid is kept as it is, as passwords may have
 * dollar signs. A name without a value has that of the environment. `isRaw`: values are kept as they are.
 */
export function parseEnvFile(text: string, context: Interpolation, isRaw = false): Map<string, string> {
  const found = new Map<string, string>();
  for (const [, name = '', rawValue] of text.replace(/^\uFEFF/, '').matchAll(isRaw ? rawEntry : entry)) {
    const value =
      rawValue === undefined ? context.variables.get(name) : isRaw ? rawValue : valueOf(rawValue, found, context);
    if (value !== undefined) found.set(name, value);
  }
  return found;
}

/** Parses a value: removes its quotes or its comment, and substitutes variables unless it has single quotes. */
function valueOf(rawValue: string, earlier: ReadonlyMap<string, string>, context: Interpolation): string {
  const text = rawValue.trim();
  const quote = /^(['"])([^]*)\1$/.exec(text);
  if (quote?.[1] === "'") return (quote[2] ?? '').replaceAll("\\'", "'");
  const doubleQuoted = quote?.[2]?.replaceAll(/\\([^])/g, (all, letter: string) => escapes[letter] ?? all);
  const variables = overlay(context.variables, earlier);
  // As for Compose, only a space after a value starts a comment: `A= # b` has the value `# b`.
  const template = doubleQuoted ?? text.replace(/ #.*/s, '').trim();
  let isValid = true;
  const refuse = (why: string): void => {
    isValid = false;
    context.refuse(why);
  };
  const value = interpolate(template, { ...context, variables, refuse });
  return isValid ? value : template;
}
