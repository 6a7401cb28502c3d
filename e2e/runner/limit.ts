// The time limit of a test process, and the report of one that a signal has ended.
// Guarantees: a background process that hangs or spins reaches its limit; one that only waits for a processor does not.
import { readdirSync, readFileSync } from 'node:fs';

/** A process and its descendants at one moment. */
export interface Sample {
  atMs: number;
  /** Their processor time so far. */
  busyMs: number;
  /** Whether one of their threads runs, or waits for a processor. */
  isRunnable: boolean;
}

/** Returns the part of the time between two samples that counts towards the limit of a background process. */
export function countedMs(previous: Sample, current: Sample): number {
  const passed = current.atMs - previous.atMs;
  return current.isRunnable ? Math.min(passed, Math.max(0, current.busyMs - previous.busyMs)) : passed;
}

/** A process can exit between two reads. */
function unlessExited<T>(read: () => T[]): T[] {
  try {
    return read();
  } catch {
    return [];
  }
}

const wordsOf = (file: string): string[] =>
  unlessExited(() => readFileSync(file, 'latin1').split(/[ \0]/).filter(Boolean));

/** Returns the ids of the threads of a process and of its descendants, by pid. */
export function threadsBelow(pid: number): [pid: number, threads: number[]][] {
  const threads = unlessExited(() => readdirSync(`/proc/${pid}/task`)).map(Number);
  const children = threads.flatMap((thread) => wordsOf(`/proc/${pid}/task/${thread}/children`));
  return [[pid, threads], ...children.flatMap((child) => threadsBelow(Number(child)))];
}

/** Measures a process and its descendants. */
export function sampleOf(root: number): Sample {
  const stats = threadsBelow(root).flatMap(([pid, threads]) =>
    // The fields after the name: the state is the first, and the processor times in hundredths of a second are the 12th
    // and 13th.
    threads
      .map((thread) => wordsOf(`/proc/${pid}/task/${thread}/stat`))
      .map((all) => all.slice(all.findLastIndex((field) => field.endsWith(')')) + 1)),
  );
  return {
    atMs: performance.now(),
    busyMs: stats.reduce((sum, fields) => sum + 10 * (Number(fields[11] ?? 0) + Number(fields[12] ?? 0)), 0),
    isRunnable: stats.some(([state]) => state === 'R'),
  };
}

/** Returns the command lines of the descendants of a process. */
export const commandsBelow = (root: number): string[] =>
  threadsBelow(root)
    .slice(1)
    .map(([pid]) => wordsOf(`/proc/${pid}/cmdline`).join(' ').slice(0, 200));

export interface Kill {
  signal: string;
  /** Only if the runner has sent the signal. */
  timeout: { limitMs: number; commands: readonly string[] } | undefined;
  lastTest: string | undefined;
}

/** Says why a test process was killed, and what it was running. */
export function describeKill({ signal, timeout, lastTest }: Kill): string {
  const cause = timeout
    ? `killed by the runner: timed out after ${timeout.limitMs / 60_000} minutes`
    : `killed by ${signal}, which the runner did not send. If the machine ran out of memory, dmesg says so`;
  const children = timeout?.commands.map((command) => `child process: ${command}`) ?? [];
  return [cause, lastTest ? `last test that started: ${lastTest}` : 'no test had reported its start', ...children].join(
    '\n',
  );
}
