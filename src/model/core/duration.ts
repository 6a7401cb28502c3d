// Parses and formats durations.
import { PhotonError } from './errors.ts';

const units: Record<string, number> = { ms: 1, s: 1000, m: 60_000, h: 3_600_000, d: 86_400_000 };

export const maxDurationMs = 365 * 86_400_000;

/** Parses `90s`, `2m`, `1h30m` or `500ms` into milliseconds; a number without a unit means seconds. */
export function parseDuration(text: string, where: string): number {
  const refuse = (): never => {
    throw new PhotonError('invalid_argument', `${JSON.stringify(text)} is not a duration`, {
      where,
      expected: 'such as 90s, 2m or 1h30m',
    });
  };
  if (/^[0-9]+(\.[0-9]+)?$/.test(text)) return Number(text) * 1000;
  if (!/^([0-9]+(\.[0-9]+)?(ms|s|m|h|d))+$/.test(text)) return refuse();
  let total = 0;
  for (const [, amount, unit] of text.matchAll(/([0-9]+(?:\.[0-9]+)?)(ms|s|m|h|d)/gy))
    total += Number(amount) * (units[unit ?? ''] ?? 0);
  return Number.isFinite(total) && total <= maxDurationMs ? total : refuse();
}

/** Formats an age for a table: `12s`, `3m`, `5h`, `2d`; `0s` for a time in the future. */
export function age(ms: number): string {
  const seconds = Math.max(0, Math.floor(ms / 1000));
  if (seconds < 120) return `${seconds}s`;
  if (seconds < 7200) return `${Math.floor(seconds / 60)}m`;
  if (seconds < 172_800) return `${Math.floor(seconds / 3600)}h`;
  return `${Math.floor(seconds / 86_400)}d`;
}

const secondsByUnit = Object.entries({ day: 86_400, hour: 3600, minute: 60 });

/** Formats a duration in words, such as `3 hours`. */
export function span(ms: number): string {
  const seconds = Math.round(Math.abs(ms) / 1000);
  const [unit, size] = secondsByUnit.find(([, size]) => seconds >= 2 * size) ?? ['second', 1];
  const amount = Math.floor(seconds / size);
  return `${amount} ${unit}${amount === 1 ? '' : 's'}`;
}
