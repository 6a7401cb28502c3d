// Maintains the lines of an agent in the machine's hosts file. Pure.
// Guarantees: all other lines stay as they are.

/**
 * Returns the hosts file `text` with `lines` between the markers `# BEGIN owner` and `# END owner`. Replaces an
 * existing block, or else appends one. Without lines, the markers are removed too.
 */
export function hostsAfter(text: string, owner: string, lines: readonly string[]): string {
  const begin = `# BEGIN ${owner}`;
  const end = `# END ${owner}`;
  const all = text.split('\n');
  const endIndex = all.includes(begin) ? all.indexOf(end, all.indexOf(begin)) : -1;
  const block = lines.length === 0 ? [] : [begin, ...lines, end];
  if (endIndex >= 0) {
    // An earlier marker has lost its end, so the lines after it may be the operator's.
    const beginIndex = all.lastIndexOf(begin, endIndex);
    return all.toSpliced(beginIndex, endIndex + 1 - beginIndex, ...block).join('\n');
  }
  if (block.length === 0) return text;

  const terminatedText = text === '' || text.endsWith('\n') ? text : `${text}\n`;
  return `${terminatedText}${block.join('\n')}\n`;
}
