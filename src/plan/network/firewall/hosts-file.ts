// Maintains the lines of an agent in the machine's hosts file. Pure.
// Guarantees: all other lines stay as they are.

/** Returns a hosts file with these lines between the agent's marks; without lines, the marks are removed too. */
export function hostsAfter(text: string, owner: string, lines: readonly string[]): string {
  const begin = `# BEGIN ${owner}`;
  const end = `# END ${owner}`;
  const all = text.split('\n');
  const from = all.indexOf(begin);
  const to = from < 0 ? -1 : all.indexOf(end, from);
  const block = lines.length === 0 ? [] : [begin, ...lines, end];
  if (to >= 0) return [...all.slice(0, from), ...block, ...all.slice(to + 1)].join('\n');
  if (block.length === 0) return text;
  return `${text === '' || text.endsWith('\n') ? text : `${text}\n`}${block.join('\n')}\n`;
}
