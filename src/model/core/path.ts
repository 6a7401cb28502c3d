// Paths of a machine or a container, as text. Without I/O.

/** Normalizes an absolute path: resolves `.` and `..`, and drops repeated slashes. Does not follow symlinks. */
export function normalizePath(path: string): string {
  const parts: string[] = [];
  for (const part of path.split('/')) {
    if (part === '..') parts.pop();
    else if (part !== '' && part !== '.') parts.push(part);
  }
  return `/${parts.join('/')}`;
}

/**
 * Checks whether the container runtime uses this path of a container as root, so that no app may put symlinks there.
 */
export function isRuntimePath(target: string): boolean {
  const path = `${normalizePath(target)}/`;
  return /^\/(dev|proc|sys)\//.test(path) && !path.startsWith('/dev/shm/');
}

/** Checks whether `path` is `directory` or lies below it. Both must be normalized. */
export function isWithin(path: string, directory: string): boolean {
  return path === directory || path.startsWith(directory === '/' ? '/' : `${directory}/`);
}

/** Returns the way from a directory to a path, such as `data`, `../data` or `.`. Both are absolute and normalized. */
export function relativePath(directory: string, path: string): string {
  const [from = [], to = []] = [directory, path].map((text) => text.split('/').filter(Boolean));
  const differs = from.findIndex((part, at) => part !== to[at]);
  const common = differs < 0 ? from.length : differs;
  return [...from.slice(common).map(() => '..'), ...to.slice(common)].join('/') || '.';
}
