/** Returns a word as a command line needs it: in quotes, if a shell would interpret any of its characters. */
export function shellWord(word: string): string {
  return /^[\w@%+=:,./-]+$/.test(word) ? word : `'${word.replaceAll("'", "'\\''")}'`;
}

/** `false` and `undefined` become the empty string, and `true` becomes 1. Only bash has lists. */
type ShellValue = string | number | boolean | undefined | readonly string[];

/**
 * Returns a script that first sets these variables. It exports none, so the programs that the script starts keep their
 * environment, and the arguments stay free for a command.
 */
export function withVariables(script: string, variables: Readonly<Record<string, ShellValue>>): string {
  const assignments = Object.entries(variables).map(([name, value]) => `${name}=${shellValue(value)}`);
  return [...assignments, script].join('\n');
}

function shellValue(value: ShellValue): string {
  if (typeof value === 'object') return `(${value.map(shellWord).join(' ')})`;
  if (value === true) return '1';
  if (value === false || value === undefined) return "''";
  return shellWord(String(value));
}
