// Shortens the output of a program for reasons and events. Pure.

const maxLines = 5;
const maxCharacters = 800;

const stackTraceParts = [
  // The frames of Node.js and Java.
  /^[ \t]+(?:at \S|\.\.\. \d+ ).*/gm,
  // Those of Python, each with its source code.
  /^ +File ".*(?:\n {4}.*)*/gm,
  // What Node.js prints after the fields of an error.
  /^(?:\}\s+)?Node\.js v\d.*/gm,
  // The excerpt of the source that Vite draws, and the fields of its error.
  /^ *╭─\[.*(?:\n[ \d]*│.*)*(?:\n *─+╯)?/gm,
  /^ +errors: \[Getter\/Setter\]\n *\}/gm,
];
const errorPattern = /(?:error|exception|fatal|panic)(?:[ :\]]|$)/i;

/** Returns the lines that are not empty. Of equal lines only the last one stays: an app that restarts repeats them. */
function distinctLines(printed: string): string[] {
  // Removes colour codes together with their escape character.
  const lines = printed.split('\n').map((line) => line.replaceAll(/\p{Cc}(?:\[[\d;]*m)?/gu, ' ').trim());
  return [...new Set(lines.filter((line) => line !== '').toReversed())].toReversed();
}

/**
 * Returns the last distinct lines of an output without its stack frames, joined into one; empty if there is none. The
 * last line that states an error is always included.
 */
export function lastOutputLine(printed: string): string {
  const withoutFrames = stackTraceParts.reduce((text, part) => text.replaceAll(part, ''), printed);
  const lines = distinctLines(withoutFrames.trim() || printed);
  const last = lines.slice(-maxLines).join(' | ').slice(-maxCharacters);
  const error = lines.findLast((line) => errorPattern.test(line));
  if (error === undefined || last.includes(error)) return last;

  const start = `${error.slice(0, maxCharacters / 2).toWellFormed()} | … | `;
  return start + last.slice(start.length - maxCharacters);
}
