// Shortens the output of a program for reasons and events. Pure.

const maxLines = 5;
const maxCharacters = 800;

/** Returns the last distinct lines of an output, joined into one; empty if there is none. */
export function lastOutputLine(printed: string): string {
  // Removes colour codes together with their escape character.
  const lines = printed.split('\n').map((line) => line.replaceAll(/\p{Cc}(?:\[[\d;]*m)?/gu, ' ').trim());
  // An app that restarts prints the same lines again.
  const distinct = new Set(lines.filter((line) => line !== '').toReversed());
  const last = [...distinct].slice(0, maxLines).toReversed();
  return last.join(' | ').slice(-maxCharacters);
}
