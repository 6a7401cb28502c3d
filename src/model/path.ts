// Paths of a machine or a container, as text. Without I/O.

/** An absolute path without `.`, `..` and repeated slashes. Does not follow links. */
export function normalizePath(path: string): string {
  const parts: string[] = [];
  for (const part of path.split('/')) {
    if (part === '..') parts.pop();
    else if (part !== '' && part !== '.') parts.push(part);
  }
  return `/${parts.join('/')}`;
}
