// Reads env files: lines of NAME=value, with quotes, comments and variables.
import { PhotonError } from '#model/core/errors.ts';
import { isVariableName } from '#model/stacks/rules.ts';
import { interpolate, type Interpolation, overlay } from './interpolate.ts';

const entry =
  /^[^\S\n\r\u2028\u2029]*(?:export[^\S\n]+)?([\w.[\]-]+)[^\S\n]*(?:[=:]([^\S\n]*(?:'(?:[^'\\]|\\[^])*'|"(?:[^"\\]|\\[^])*"|[^\n]*)))?/gm;
const rawEntry = /^([\w.[\]-]+)(?:=([^\r\n]*))?\r?$/gm;
const quotedValue = /^(?:'(?:[^'\\]|\\[^])*'|"(?:[^"\\]|\\[^])*")$/;
/** A dollar sign after a backslash is no variable. */
const escapes: Readonly<Record<string, string>> = {
  a: '\x07',
  b: '\b',
  f: '\f',
  n: '\n',
  r: '\r',
  t: '\t',
  v: '\v',
  '"': '"',
  '\\': '\\',
  $: '$$',
};

interface EnvFileContext extends Interpolation {
  /** It is the project's `.env`, in which an empty value asks for one, and so gets that of `defaults`. */
  isOfProject?: boolean;
}

/**
 * Parses an env file into its variables. A value whose variables are invalid is kept as it is, as passwords may have
 * dollar signs. A name without a value has that of the environment. `isRaw`: values are kept as they are.
 */
export function parseEnvFile(text: string, context: EnvFileContext, isRaw = false): Map<string, string> {
  const found = new Map<string, string>();
  for (const [, name = '', rawValue] of text.replace(/^\uFEFF/, '').matchAll(isRaw ? rawEntry : entry)) {
    const value =
      rawValue === undefined ? context.variables.get(name) : isRaw ? rawValue : valueOf(rawValue, found, context);
    const inherited = value === '' && context.isOfProject ? context.defaults?.get(name) : undefined;
    if (value !== undefined) found.set(name, inherited ?? value);
  }
  return found;
}

/**
 * Parses an env file whose values replace the file, so that a mistake could not be seen later. Returns what Docker
 * Compose finds in an empty environment. Throws `invalid_argument` with the number of a line that Compose refuses, or of
 * which it would drop a part. No error quotes the text, which has passwords.
 */
export function importEnvFile(file: string): Record<string, string> {
  const text = file.replace(/^\uFEFF/, '');
  const refuse = (offset: number, problem: string, next: string): never => {
    const line = text.slice(0, offset).split('\n').length;
    throw new PhotonError('invalid_argument', `line ${line} ${problem}; nothing was written`, { next });
  };
  const refuseLine = (offset: number) => refuse(offset, 'is not NAME=VALUE', 'Put a value of several lines in quotes');
  const checkGap = (start: number, end: number): void => {
    const stray = text
      .slice(start, end)
      .replaceAll(/#.*/g, (comment) => ' '.repeat(comment.length))
      .search(/\S/);
    if (stray >= 0) refuseLine(start + stray);
  };

  const found = new Map<string, string>();
  let end = 0;
  for (const { 0: whole, 1: name = '', 2: rawValue, index } of text.matchAll(entry)) {
    checkGap(end, index);
    end = index + whole.length;
    if (rawValue === undefined) {
      if (text[end] === '#') refuseLine(index);
      continue;
    }

    if (!isVariableName(name))
      refuse(index, 'has an invalid name', 'Use letters, digits, _, . and -, and begin with a letter or _');
    if (/^\s*['"]/.test(rawValue) && !quotedValue.test(rawValue.trim()))
      refuse(index, 'has a quote that is not closed', 'Close it, or put the value in the other kind of quotes');
    // A password with a dollar sign must not lose its end unnoticed.
    const refuseDollar = () =>
      refuse(index, 'has a dollar sign that names no variable of an earlier line', 'Put the value in single quotes');
    found.set(name, valueOf(rawValue, found, { variables: new Map(), refuse: refuseDollar, missing: refuseDollar }));
  }
  checkGap(end, text.length);
  return Object.fromEntries(found);
}

/** Parses a value: removes its quotes or its comment, and substitutes variables unless it has single quotes. */
function valueOf(rawValue: string, earlier: ReadonlyMap<string, string>, context: Interpolation): string {
  const text = rawValue.trim();
  const quote = /^(['"])([^]*)\1$/.exec(text);
  if (quote?.[1] === "'") return (quote[2] ?? '').replaceAll("\\'", "'");
  const doubleQuoted = quote?.[2]?.replaceAll(/\\(0\d{0,3}|[^])/g, decodeEscape);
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

/** Returns what a backslash in double quotes means with `code`, which is the character or the number after it. */
function decodeEscape(sequence: string, code: string): string {
  if (/^0[0-3][0-7]{2}$/.test(code)) return String.fromCodePoint(Number.parseInt(code, 8));
  // Compose drops the zero of any other number.
  return code.startsWith('0') ? `\\${code.slice(1)}` : (escapes[code] ?? sequence);
}
