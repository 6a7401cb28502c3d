// Command line definitions of `completion`, and of the hidden command that its scripts call.
import { Argument, type Command } from '@commander-js/extra-typings';
import type { Terminal } from '#platform/terminal.ts';
import type { Environment, GlobalFlags } from '#cli/core/options.ts';
import { expandAliases } from '#cli/help/aliases.ts';
import { idsOf, type Openers } from './ids.ts';
import { type Continuation, continuationOf } from './line.ts';
import { scripts } from './scripts.ts';

interface Completion extends Openers {
  env: Environment;
  terminal: Terminal;
  /** Builds another copy of the program, which prints nothing. */
  parser: () => Command<[], GlobalFlags>;
}

/** Adds `user completion`, and the hidden command that its scripts call. */
export function addCompletionCommands(program: Command, users: Command, completion: Completion): void {
  const { out } = completion.terminal;
  users
    .command('completion')
    .addArgument(new Argument('<shell>').choices(Object.keys(scripts)))
    .action((shell) => out(scripts[shell] ?? ''));
  program
    .command('__complete [words...]', { hidden: true })
    .action(async (words) => out((await complete(words, completion)).map((line) => `${line}\n`).join('')));
}

/** Returns the completions of a line's last word, each with its help after a tab. For a path, it returns one marker. */
async function complete(line: readonly string[], { env, parser, ...openers }: Completion): Promise<string[]> {
  const program = parser();
  const words = line.map((word) => word.replace(/^~(?=\/)/, env['HOME'] ?? '~'));
  let continuation;
  try {
    continuation = continueAlias(program, words);
  } catch {
    // The line has an error before the current word: the command itself will explain it.
    return [];
  }
  const { start, words: known, idsOf: records = [], paths } = continuation;
  if (paths) return [`:${paths}`];
  const typed = (line.at(-1) ?? '').replace(/^["']/, '');
  const ids = (await Promise.all(records.map((kind) => idsOf(kind, program.opts(), env, openers)))).flat();
  const found = new Map([
    ...known.map(({ text, help = '' }) => [start + text, help] as const),
    ...ids.map((id) => [upToSlash(start + id, typed.length), ''] as const),
  ]);
  return [...found].filter(([text]) => text.startsWith(typed)).map(([text, help]) => `${text}\t${help}`);
}

/** Returns what can continue a line that may begin with an alias. */
function continueAlias(program: Command, words: readonly string[]): Continuation {
  const word = words.at(-1) ?? '';
  const expanded = expandAliases(program, [...words.slice(0, -1), '']);
  // An alias may put a text before its argument, such as `stack/`, which the user does not type.
  const prefix = word.startsWith('-') ? '' : (expanded.at(-1) ?? '');
  const continuation = continuationOf(program, [...expanded.slice(0, -1), prefix + word]);
  return { ...continuation, start: continuation.start.slice(prefix.length) };
}

/** Cuts an id after the first slash beyond the `typed` characters, so that ids complete part by part, like paths. */
function upToSlash(id: string, typed: number): string {
  const end = id.indexOf('/', typed);
  return end < 0 ? id : id.slice(0, end + 1);
}
