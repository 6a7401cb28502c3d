// Parses command lines with the real definitions, and runs nothing.
import type { CommandUnknownOpts as Command } from '@commander-js/extra-typings';
import { splitWords } from '#compose/command-line.ts';
import { wordsOf } from '#cli/help/index.ts';
import { describeProgram, parseCommandLine } from '#cli/program.ts';

/** Returns a function that parses a line as an example has it, and returns its command. That rejects for an invalid line. */
export function parserOfCommands(): (line: string) => Promise<Command | undefined> {
  const program = describeProgram();
  let parsed: Command | undefined;
  const disarm = (command: Command): void => {
    if (command.commands.length === 0) command.action(() => void (parsed = command));
    for (const subcommand of command.commands) disarm(subcommand);
  };
  disarm(program);
  return async (line) => {
    parsed = undefined;
    await parseCommandLine(program, splitWords(line.replace(/^.* \| /, '')).words);
    return parsed;
  };
}

/** As `parserOfCommands`, but the function returns the words of the command. */
export function parserOfLines(): (line: string) => Promise<string | undefined> {
  const parse = parserOfCommands();
  return async (line) => {
    const command = await parse(line);
    return command && wordsOf(command);
  };
}
