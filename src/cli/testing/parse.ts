// Parses command lines with the real definitions, and runs nothing.
import type { CommandUnknownOpts as Command } from '@commander-js/extra-typings';
import { splitWords } from '#compose/command-line.ts';
import { wordsOf } from '#cli/help/index.ts';
import { describeProgram, parseCommandLine } from '#cli/program.ts';

/**
 * Returns a function that parses a line as an example has it, and returns the words of its command. That rejects for an
 * invalid line.
 */
export function parserOfLines(): (line: string) => Promise<string | undefined> {
  const program = describeProgram();
  let parsed: string | undefined;
  const disarm = (command: Command): void => {
    if (command.commands.length === 0) command.action(() => void (parsed = wordsOf(command)));
    for (const subcommand of command.commands) disarm(subcommand);
  };
  disarm(program);
  return async (line) => {
    parsed = undefined;
    await parseCommandLine(program, splitWords(line.replace(/^.* \| /, '')).words);
    return parsed;
  };
}
