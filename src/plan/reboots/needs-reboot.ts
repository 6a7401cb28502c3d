// Decides whether a machine needs a reboot. Pure.

/** What an agent reads of its machine. */
export interface OsFacts {
  system?: string;
  /** The running one. */
  kernel: string;
  /** The newest installed one, if it is newer. */
  newer_kernel?: string;
  /** The package manager has created /run/reboot-required. */
  is_flagged: boolean;
}

/** Parses `OsFacts` from a response; undefined if its fields do not fit. */
export function parseOsFacts({
  is_flagged,
  kernel,
  newer_kernel,
  system,
}: Record<string, unknown>): OsFacts | undefined {
  const isText = (value: unknown): value is string => typeof value === 'string' && /^[\w .+~-]{1,100}$/.test(value);
  if (!isText(kernel) || typeof is_flagged !== 'boolean' || (newer_kernel !== undefined && !isText(newer_kernel)))
    return undefined;
  return { ...(isText(system) && { system }), kernel, ...(newer_kernel !== undefined && { newer_kernel }), is_flagged };
}

/**
 * Returns the newest installed kernel if it is newer than the running one. Compares only the leading numbers: the rest
 * names a flavour, and a machine may have several of the same version.
 */
export function newerKernel(running: string, installed: readonly string[]): string | undefined {
  const numbersOf = (name: string): string => /^\d+(?:[.-]\d+)*/.exec(name)?.[0] ?? '';
  const compare = (a: string, b: string): number => numbersOf(a).localeCompare(numbersOf(b), 'en', { numeric: true });
  const newest = installed.toSorted(compare).at(-1);
  return newest !== undefined && compare(newest, running) > 0 ? newest : undefined;
}

/** Returns why a machine needs a reboot; empty if it needs none. */
export function rebootCauses({ is_flagged: isFlagged, newer_kernel: newer }: OsFacts): string[] {
  return [
    ...(newer === undefined ? [] : [`kernel ${newer} is installed`]),
    ...(isFlagged ? ['/run/reboot-required exists'] : []),
  ];
}
