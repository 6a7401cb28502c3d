// Writes a command as one line for a shell. Pure.

/** A POSIX shell reads exactly these arguments from it. */
export function commandLine(command: readonly string[]): string {
  return command.map((one) => (/^[\w@%+=:,./-]+$/.test(one) ? one : `'${one.replaceAll("'", `'\\''`)}'`)).join(' ');
}
