// Writes a command as one line for a shell. Pure.

/** Quotes a command so that a POSIX shell reads exactly these arguments. */
export function commandLine(command: readonly string[]): string {
  return command.map((word) => (/^[\w@%+=:,./-]+$/.test(word) ? word : `'${word.replaceAll("'", `'\\''`)}'`)).join(' ');
}
