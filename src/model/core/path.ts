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

/** Whether the container runtime uses files at this path of a container as root, so that no app may put links there. */
export function isRuntimePath(target: string): boolean {
  const path = `${normalizePath(target)}/`;
  return /^\/(dev|proc|sys)\//.test(path) && !path.startsWith('/dev/shm/');
}

/** Whether a path is a directory or below it. Both are normalized. */
export function isWithin(path: string, directory: string): boolean {
  return path === directory || path.startsWith(directory === '/' ? '/' : `${directory}/`);
}
