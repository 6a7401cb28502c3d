// Commands of compose files: a text is split into words like Docker Compose does, and runs without a shell.
import { isList, type Part, textOf } from './file/part.ts';
import type { Rule, Scope } from './scope.ts';

interface Words {
  words: string[];
  /** What Compose drops: the text from the first operator of a shell on. */
  rest: string;
  isOpen: boolean;
}

/** A backslash quotes the next character, except within single quotes; \n and \t are a new line and a tab. */
export function splitWords(text: string): Words {
  const words: string[] = [];
  let word: string | undefined;
  let quote = '';
  for (let at = 0; at < text.length; at++) {
    const letter = text[at] ?? '';
    if (letter === '\\' && quote !== "'") {
      const next = text[++at];
      if (next === undefined) return { words, rest: '', isOpen: true };
      word = (word ?? '') + ({ n: '\n', t: '\t' }[next] ?? next);
    } else if (letter === quote) quote = '';
    else if (quote !== '') word += letter;
    else if (letter === '"' || letter === "'") {
      quote = letter;
      word ??= '';
    } else if (/\s/.test(letter)) {
      if (word !== undefined) words.push(word);
      word = undefined;
    } else if (/[;&|<>]/.test(letter)) {
      if (word !== undefined) words.push(word);
      return { words, rest: text.slice(at), isOpen: false };
    } else word = (word ?? '') + letter;
  }
  if (word !== undefined) words.push(word);
  return { words, rest: '', isOpen: quote !== '' };
}

function wordsOf(part: Part, key: string, { report }: Scope): string[] {
  if (isList(part)) return part.value.map(textOf);
  const { isOpen, rest, words } = splitWords(textOf(part));
  if (isOpen) report('refused', part, key, 'a quote has no end');
  if (rest !== '')
    report('ignored', part, `${JSON.stringify(rest)} in ${key}`, 'there is no shell, also with Docker; write [sh, -c, SCRIPT]');
  return words;
}

export const entrypoint: Rule = (part, scope) => {
  const words = wordsOf(part, 'entrypoint', scope);
  if (words.length > 0) return { run: { command: words } };
  // Without an entrypoint, the command is the program.
  const command = scope.keys.get('command');
  const [program, ...args] = command ? wordsOf(command, 'command', scope) : [];
  if (program !== undefined) return { run: { command: [program], args } };
  scope.report('ignored', part, 'entrypoint', 'an empty one needs a command; the entrypoint of the image runs');
  return {};
};

export const command: Rule = (part, scope) => {
  const own = scope.keys.get('entrypoint');
  if (own && wordsOf(own, 'entrypoint', scope).length === 0) return {};
  const args = wordsOf(part, 'command', scope);
  if (args.length === 0 && !own) scope.report('ignored', part, 'command', 'an empty one is like none: the command of the image runs');
  return args.length > 0 ? { run: { args } } : {};
};
