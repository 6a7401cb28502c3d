// Returns free memory to the system after a burst of work: V8 keeps it until its next full collection, which an idle
// program may not reach for hours.
// Guarantees: a full collection runs only after an idle period, and once per growth. It stops the program for tens of
// milliseconds per tens of MiB.
import { setFlagsFromString } from 'node:v8';
import { runInNewContext } from 'node:vm';
import { systemClock } from '#platform/time/clock.ts';
import type { Clock } from '#platform/ports.ts';

/** The measurements of this process, and `collect`, which runs a full garbage collection. */
export interface MemoryPorts {
  clock: Clock;
  /** Resident memory in bytes. */
  resident: () => number;
  /** Processor time used so far, in milliseconds. */
  busyMs: () => number;
  collect: () => void;
}

const sampleMs = 5_000;
/** How many samples in a row must be idle. */
const minIdleSamples = 2;
/** Share of processor time up to which a sample counts as idle. */
const maxIdleLoad = 0.03;
/** Growth that justifies a collection: at least this many bytes, and this share. */
const minGrowth = { bytes: 12 * 1024 * 1024, share: 1 / 8 };

/** Runs a full collection and returns free memory to the system. */
export function collectAll(): void {
  setFlagsFromString('--expose-gc');
  const collect = runInNewContext('gc') as (options: { type: 'major'; flavor: 'last-resort' }) => void;
  setFlagsFromString('--no-expose-gc');
  // Only the flavor that V8 uses if memory is short returns pages to the system.
  collect({ type: 'major', flavor: 'last-resort' });
}

const processPorts: MemoryPorts = {
  clock: systemClock,
  resident: () => process.memoryUsage.rss(),
  busyMs: () => {
    const { user, system } = process.cpuUsage();
    return (user + system) / 1000;
  },
  collect: collectAll,
};

/** Runs a full garbage collection whenever the program is idle and its memory has grown, until it is cancelled. */
export function collectWhenIdle(ports: MemoryPorts = processPorts): { cancel(): void } {
  const { clock, resident, busyMs, collect } = ports;
  // At 0, the memory left over from the start counts as the first growth.
  let baselineBytes = 0;
  let idleSamples = 0;
  let collected = false;
  let busyBeforeMs = busyMs();
  const sample = (): void => {
    timer = clock.after(sampleMs, sample);
    const residentBytes = resident();
    const busyNowMs = busyMs();
    idleSamples = busyNowMs - busyBeforeMs > sampleMs * maxIdleLoad ? 0 : idleSamples + 1;
    baselineBytes = collected ? residentBytes : Math.min(baselineBytes, residentBytes);
    collected =
      idleSamples >= minIdleSamples &&
      residentBytes - baselineBytes > Math.max(minGrowth.bytes, baselineBytes * minGrowth.share);
    if (collected) collect();
    busyBeforeMs = busyMs();
  };
  let timer = clock.after(sampleMs, sample);
  return { cancel: () => timer.cancel() };
}
