// Parses the times that users give to options such as `--since` and `--at`.
import { parseDuration } from '#model/core/duration.ts';
import { PhotonError } from '#model/core/errors.ts';
import { parseTimestamp, timestamp } from '#model/core/time.ts';

/**
 * Parses a day, a time with its zone, even as psql prints it, or a duration before now, such as `10m` or
 * `10 minutes ago`.
 */
export function parseTime(text: string, nowMs: number, where = '--since'): number {
  // psql prints a space instead of the T, and an offset without minutes.
  const rfc3339 = text.replace(' ', 'T').replace(/:[\d.]+[+-]\d\d$/, '$&:00');
  const time = parseTimestamp(rfc3339) ?? parseTimestamp(`${text}T00:00:00Z`);
  if (time !== undefined) return time;
  try {
    // `10 minutes ago` becomes `10m`.
    const duration = text.replace(/ ago$/, '').replaceAll(/ ?(?=([smhd]))(?:second|minute|hour|day)s? ?/g, '$1');
    return nowMs - parseDuration(duration, where);
  } catch (cause) {
    throw new PhotonError('invalid_argument', `${JSON.stringify(text)} is neither a time nor a duration`, {
      where,
      expected: 'such as 2026-12-01T08:00:00Z or 1h',
      cause,
    });
  }
}

/**
 * Returns the time of a restore's `--at` in RFC 3339, and throws like `parseTime`. It keeps microseconds: without them,
 * the time that PostgreSQL has printed right after a commit could be before that commit. Call it before asking the user
 * to confirm: afterwards, a duration would mean a later time.
 */
export function parseRestoreTime(text: string, nowMs: number): string {
  const microseconds = /:\d\d\.\d{3}(\d{1,3})/.exec(text)?.[1] ?? '';
  return timestamp(parseTime(text, nowMs, '--at')).replace('Z', `${microseconds}Z`);
}
