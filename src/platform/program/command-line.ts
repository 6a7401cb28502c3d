// Parses the command line of a long-running program, and reports mistakes as any other error.
import { type Command, CommanderError } from 'commander';
import { PhotonError } from '#model/core/errors.ts';

/**
 * Parses the arguments after the program's name. Returns false if only help or the version was requested. Throws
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
