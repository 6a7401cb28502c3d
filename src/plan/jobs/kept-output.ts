// Decides how much of the last output of a task or an app is kept: whole lines if possible, with invalid UTF-8
// replaced. Pure.

export const outputBytes = 65_536;
/** For containers: the engine limits output by lines, not bytes. */
export const outputLines = 2_000;

/**
 * Converts the end of an app's output to text within the size limit. `cut` says that earlier output is missing; the
 * text then begins at a whole line, if it has one. `earlier`: the app wrote more before these bytes.
 */
export function outputOf(bytes: Buffer, earlier: boolean): { text: string; cut: boolean } {
  const cut = earlier || bytes.length > outputBytes;
  let from = Math.max(0, bytes.length - outputBytes);
  const newline = cut ? bytes.indexOf(0x0a, from) : -1;
  if (newline >= 0 && newline < bytes.length - 1) from = newline + 1;
  // The replacement of a split character is longer than the character.
  let text = bytes.toString('utf8', from);
  if (text.length > outputBytes) text = text.slice(-outputBytes);
  return { text, cut };
}
