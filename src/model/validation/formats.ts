// Formats of strings that the schemas use and that a pattern can't check.
import { isIp, isIpRange } from '#model/core/address.ts';
import { parseTimestamp } from '#model/core/time.ts';

export const formats = {
  ip: isIp,
  'ip-range': isIpRange,
  'date-time': (text: string): boolean => parseTimestamp(text) !== undefined,
} as const;
