// Finds the command and its operands in a command line, before the parser runs.
import type { CommandUnknownOpts as Command } from '@commander-js/extra-typings';

/** The words of a command line that are no options and no values of options, up to the first unknown option. */
export interface CommandLine {
  words: string[];
  /** The position of each word in the arguments. */
  places: number[];
  /** The deepest command that the words name. */
  command: Command;
  /** The number of words that name the command. */
  depth: number;
  /** The positions of the further words. */
  operands: number[];
}

export function readCommandLine(program: Command, args: readonly string[]): CommandLine {
  const places = leadingWords(program, args);
  const words = places.map((at) => args[at] ?? '');
  const { command, depth } = commandOf(program, words);
  return { words, places, command, depth, operands: places.slice(depth) };
}

/** Returns the arguments with other words in place of those at these positions. */
export function replaceWords(args: readonly string[], places: readonly number[], words: readonly string[]): string[] {
  return args.flatMap((word, at) => {
    if (at === places[0]) return words;
    return places.includes(at) ? [] : [word];
  });
}

export const subcommand = (parent: Command, name: string | undefined): Command | undefined =>
  parent.commands.find((command) => command.name() === name);

/** Returns the positions of the words that are no options and no values of options, up to the first unknown option. */
function leadingWords(program: Command, args: readonly string[]): number[] {
  const positions: number[] = [];
  let command = program;
  for (let at = 0; at < args.length; at++) {
    const word = args[at] ?? '';
    if (!/^-./.test(word)) {
      positions.push(at);
      command = subcommand(command, word) ?? command;
      continue;
    }
    const known = [...program.options, ...command.options];
    const [name = '', value] = word.split('=');
    // In `-it`, each letter is an option. In `-n5`, the rest is the value.
    const flags = flagsIn(name);
    const options = flags.map((flag) => known.find(({ long, short }) => [long, short].includes(flag)));
    if (!options[0]) break;
    const indexOfFlagWithValue = options.findIndex(
      (option) => option?.required || (option?.optional && !args[at + 1]?.startsWith('-')),
    );
    // Skips the next word if it is the value of this option.
    if (indexOfFlagWithValue === flags.length - 1 && value === undefined) at++;
  }
  return positions;
}

/** Returns the deepest command that the words name, and how many words that takes. */
export function commandOf(parent: Command, words: readonly string[], depth = 0): { command: Command; depth: number } {
  const next = subcommand(parent, words[depth]);
  return next ? commandOf(next, words, depth + 1) : { command: parent, depth };
}

/** Returns the options in a word of a command line: `-it` has two. */
function flagsIn(word: string): string[] {
  return word.startsWith('--') ? [word] : Array.from(word.slice(1), (letter) => `-${letter}`);
}
