/** Returns a word as a command line needs it: in quotes, if a shell would interpret any of its characters. */
export function shellWord(word: string): string {
  return /^[\w@%+=:,./-]+$/.test(word) ? word : `'${word.replaceAll("'", "'\\''")}'`;
}
