// Commands of compose files: a text is split into words like Docker Compose does, and runs without a shell.
import { isList, type Part, textOf } from './file/part.ts';
import type { Rule, Scope } from './scope.ts';

interface Words {
  words: string[];
  isOpen: boolean;
}

/**
 * Splits a command line into words. A backslash quotes the next character, except within single quotes; \n and \t are a
 * new line and a tab. Like Compose, drops the text from the first shell operator on. `isOpen`: the text ends within
 * quotes or after a backslash.
 */
export function splitWords(text: string): Words {
  const words: string[] = [];
  let word: string | undefined;
  let quote = '';
  for (let at = 0; at < text.length; at++) {
    const letter = text[at] ?? '';
    if (letter === '\\' && quote !== "'") {
      const next = text[++at];
      if (next === undefined) return { words, isOpen: true };
      word = (word ?? '') + ({ n: '\n', t: '\t' }[next] ?? next);
    } else if (letter === quote) quote = '';
    else if (quote !== '') word += letter;
    else if (letter === '"' || letter === "'") {
      quote = letter;
      word ??= '';
    } else if (/\s/.test(letter)) {
      if (word !== undefined) words.push(word);
      word = undefined;
    } else if (/[;&|<>]/.test(letter)) break;
    else word = (word ?? '') + letter;
  }
  if (word !== undefined) words.push(word);
  return { words, isOpen: quote !== '' };
}

/** Returns the words of a command, which is a list or a text. Refuses a text with an open quote. */
export function wordsOf(part: Part, key: string, { report }: Scope): string[] {
  if (isList(part)) return part.value.map(textOf);
  const { isOpen, words } = splitWords(textOf(part));
  if (isOpen) report('refused', part, key, 'a quote has no end');
  return words;
}

export const entrypoint: Rule = (part, scope) => {
  const [program = '', ...words] = wordsOf(part, 'entrypoint', scope);
  return { run: { command: [program, ...words] } };
};

/** Converts `command`. As in Docker, an empty command counts as absent. */
export const command: Rule = (part, scope) => {
  const args = wordsOf(part, 'command', scope);
  return args.length > 0 ? { run: { args } } : {};
};
