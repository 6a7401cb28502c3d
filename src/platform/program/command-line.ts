// Parses the command line of a long-running program, and reports mistakes as any other error.
import { type Command, CommanderError } from 'commander';
import { PhotonError } from '#model/core/errors.ts';

/**
 * `args`: without the program's name. False if only help or the version was requested. Throws PhotonError
 * `invalid_argument`.
 */
export function parseCommandLine(
  command: Command,
  args: readonly string[],
  next = `List the flags with: ${command.name()} --help`,
): boolean {
  command.exitOverride().configureOutput({ outputError: () => undefined });
  try {
    command.parse(args, { from: 'user' });
    return true;
  } catch (thrown) {
    if (!(thrown instanceof CommanderError)) throw thrown;
    if (thrown.exitCode === 0) return false;
    throw new PhotonError('invalid_argument', thrown.message.replace(/^error: /, ''), { next });
  }
}
