// Limits logins with a password. Pure.
// Guarantees: names that exist and names that do not are counted alike, in a fixed number of records. Only a device
// with which the user has logged in before counts against that device's budget, at any address.
import { parseTimestamp, timestamp } from '#model/core/time.ts';

/** `burst` attempts at once, then one in `refillMs`. `known`: one user with a known device. */
const rules = {
  source: { burst: 30, refillMs: 20_000 },
  account: { burst: 10, refillMs: 180_000 },
  known: { burst: 10, refillMs: 180_000 },
} as const;

/** Wrong codes for TOTP after the right password: ten a day. */
export const codeBudget = { burst: 10, refillMs: 8_640_000 } as const;

export interface Budget {
  id: string;
  burst: number;
  refillMs: number;
}

/**
 * Keyed hashes, in hexadecimal digits, of the client's address, of the name, and of the name with the device's secret.
 */
export interface AttemptHashes {
  source: string;
  account: string;
  /** Absent if the client has sent no such secret. */
  known?: string;
}

/**
 * Returns the budgets that an attempt counts against. `knownDevices`: those of the user's password, if there is one.
 */
export function budgetsOf({ account, known, source }: AttemptHashes, knownDevices: readonly string[] = []): Budget[] {
  const budget = (type: keyof typeof rules, hash: string): Budget => ({
    id: `${type}-${hash.slice(0, 3)}`,
    ...rules[type],
  });
  return known !== undefined && knownDevices.includes(known)
    ? [budget('known', known)]
    : [budget('source', source), budget('account', account)];
}

/** Returns the known devices after a login with the device of `hashes`: the last eight. */
export function withDevice({ known }: AttemptHashes, knownDevices: readonly string[] = []): string[] {
  return [...new Set([known ?? [], knownDevices].flat())].slice(0, 8);
}

/**
 * Counts one attempt against a budget, which is stored as the time `fullAt` at which it has refilled. Returns the new
 * `fullAt` as a timestamp or, if the budget is used up, the milliseconds to wait as a number.
 */
export function spend(
  { burst, refillMs }: Omit<Budget, 'id'>,
  fullAt: string | undefined,
  nowMs: number,
): string | number {
  const aheadMs = (parseTimestamp(fullAt ?? '') ?? 0) - nowMs;
  // Only a wrong clock writes a time that far ahead, and it must not lock a user out.
  const usedMs = aheadMs > 2 * burst * refillMs ? 0 : Math.max(0, aheadMs);
  const waitMs = usedMs - (burst - 1) * refillMs;
  return waitMs > 0 ? waitMs : timestamp(nowMs + usedMs + refillMs);
}
