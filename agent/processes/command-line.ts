// Writes a command as one line for a shell. Pure.
import { shellWord } from '#model/core/shell-word.ts';

/** Quotes a command so that a POSIX shell reads exactly these arguments. */
export function commandLine(command: readonly string[]): string {
  return command.map(shellWord).join(' ');
}
