// What an agent reports about volumes.
import { parseTimestamp } from '#model/core/time.ts';
import { type MarkState, markStates } from '#model/volumes/orders.ts';

/** One volume, as its node sees it. */
export interface NodeVolume {
  /** Name of a volume, or path of a directory. */
  source: string;
  /** Whether the agent has created it, and so may delete it. */
  is_own: boolean;
  /** Set if the agent has created it, and its directory is empty. */
  is_empty?: boolean;
  /** Absent on the engine's own disk. */
  pool?: string;
  /** Space on the disk; absent if it is not measured yet, or can't be. */
  size_bytes?: number;
  measured_at?: string;
  /** Set if no app starts on this copy. */
  mark?: MarkState | 'diverged';
}

const maxSourceLength = 1024;

/** Validates a volume in an agent's response, which may contain anything; undefined if it is invalid. */
export function parseNodeVolume({
  is_empty,
  is_own,
  mark,
  measured_at,
  pool,
  size_bytes,
  source,
}: Readonly<Record<string, unknown>>): NodeVolume | undefined {
  if (typeof source !== 'string' || source === '' || source.length > maxSourceLength) return undefined;
  const state = [...markStates, 'diverged' as const].find((state) => state === mark);
  const isSize = typeof size_bytes === 'number' && Number.isFinite(size_bytes) && size_bytes >= 0;
  return {
    source,
    is_own: is_own === true,
    ...(is_empty === true && { is_empty }),
    ...(state && { mark: state }),
    ...(typeof pool === 'string' && /^[a-z0-9-]{1,63}$/.test(pool) && { pool }),
    ...(isSize && { size_bytes }),
    ...(typeof measured_at === 'string' && parseTimestamp(measured_at) !== undefined && { measured_at }),
  };
}

const freshMs = 600_000;
/** The disk is busy with measurements for at most a fiftieth of the time. */
const pauseFactor = 50;

/** Checks whether a directory's size is old enough to be measured again on request. */
export function isOutdated({ atMs, tookMs }: { atMs: number; tookMs: number }, nowMs: number): boolean {
  return nowMs - atMs > Math.max(freshMs, pauseFactor * tookMs);
}
