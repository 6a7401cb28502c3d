// Measures the pools of this node for its report.
// Guarantees: a disk that hangs delays no pass. Free space changes the report at most once a minute; a mount does at
// once.
import { sameJson } from '#model/core/json.ts';
import { type Pool, steadyPools } from '#plan/volumes/pools.ts';
import type { Clock } from '#platform/ports.ts';
import { keepRunning } from '#platform/time/periodic.ts';

const everyMs = 10_000;
const spaceEveryMs = 60_000;

interface PoolWatchOptions {
  clock: Clock;
  measure: () => Promise<Pool[]>;
  signal: AbortSignal;
  onChange: (pools: Pool[]) => void;
}

/** Polls the pools. It reports a changed mount at once, and changed free space only at intervals. */
export function watchPools({ clock, measure, onChange, signal }: PoolWatchOptions): void {
  const mountsOf = (pools: readonly Pool[]): unknown =>
    pools.map(({ free_bytes: free, name }) => [name, free === undefined]);
  let last: { pools: Pool[]; atMs: number } | undefined;
  keepRunning(clock, signal, 'pools', async () => {
    for (;;) {
      const pools = steadyPools(last?.pools ?? [], await measure());
      const isDue =
        !last || clock.monotonic() - last.atMs >= spaceEveryMs || !sameJson(mountsOf(pools), mountsOf(last.pools));
      if (isDue && !sameJson(pools, last?.pools)) {
        last = { pools, atMs: clock.monotonic() };
        onChange(pools);
      }
      await clock.sleep(everyMs, signal);
    }
  });
}
