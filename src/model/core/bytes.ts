// Sizes and amounts in messages and tables.

/** Formats a size, such as `1.5 GiB`; empty if the size is unknown. */
export function bytesText(bytes: number | undefined): string {
  if (bytes === undefined) return '';
  const units = ['B', 'KiB', 'MiB', 'GiB', 'TiB', 'PiB'];
  let at = 0;
  let value = bytes;
  for (; value >= 1024 && at < units.length - 1; at++) value /= 1024;
  return `${Number.isInteger(value) ? value : value.toFixed(1)} ${units[at]}`;
}

/** Formats millicores in the unit of a compose file's `cpus`, such as `0.5 CPUs`. */
export function cpusText(millicores: number): string {
  return `${millicores / 1000} ${millicores === 1000 ? 'CPU' : 'CPUs'}`;
}

/** Reads a size such as `64m` or `1.5GiB`; undefined if it is none. */
export function parseBytes(text: string): number | undefined {
  const [, amount, unit = ''] = /^(\d+(?:\.\d+)?)\s*([kmgtp]?)(?:i?b)?$/i.exec(text) ?? [];
  return amount === undefined
    ? undefined
    : Math.floor(Number(amount) * 1024 ** ' kmgtp'.indexOf(unit.toLowerCase() || ' '));
}
