// Talks to systemd: reads the state of units, and reports a program's own state to it.
import { existsSync } from 'node:fs';
import type { Clock, Log } from '#platform/ports.ts';
import { repeat } from '#platform/time/periodic.ts';
import { runProgram } from './exec.ts';

/** Whether systemd has booted this machine. */
export const hasSystemd = (): boolean => existsSync('/run/systemd/system');

/** Runs systemctl and returns its output. Throws `process_failed`. */
export const systemctl = (...args: string[]): Promise<string> => runProgram('systemctl', args);

export interface UnitState {
  isEnabled: boolean;
  isActive: boolean;
}

/** A missing unit is neither enabled nor active. */
export async function readUnitState(unit: string): Promise<UnitState> {
  const lines = (await systemctl('show', '--property=UnitFileState,ActiveState', unit)).split('\n');
  return { isEnabled: lines.includes('UnitFileState=enabled'), isActive: lines.includes('ActiveState=active') };
}

/** A unit survives the loss of two reports. Each starts a process. */
const reportsPerTimeout = 4;
/** For a unit without a watchdog, whose first report may have failed. */
const defaultTimeoutMs = 180_000;

/**
 * Returns the function that a program's loop calls after each successful pass. From the first call on, a timer reports
 * to systemd that the program is ready and alive. So systemd restarts a program that is stopped, whose event loop is
 * stuck, or whose last pass was more than `stalledAfterMs` ago. Outside a unit of `Type=notify` it does nothing.
 */
export function createWatchdog(clock: Clock, log: Log, stalledAfterMs = 140_000): () => void {
  const socket = process.env['NOTIFY_SOCKET'];
  const timeoutMs = Number(process.env['WATCHDOG_USEC']) / 1000 || defaultTimeoutMs;
  // Children must not report for this program.
  delete process.env['NOTIFY_SOCKET'];
  if (socket === undefined) return () => undefined;

  let lastPassAtMs: number | undefined;
  const report = async (): Promise<void> => {
    if (clock.monotonic() - (lastPassAtMs ?? 0) > stalledAfterMs) return;
    try {
      await runProgram('env', [`NOTIFY_SOCKET=${socket}`, 'systemd-notify', '--ready', 'WATCHDOG=1']);
    } catch (err) {
      log.warn({ err }, 'could not report to systemd');
    }
  };
  return () => {
    const isFirst = lastPassAtMs === undefined;
    lastPassAtMs = clock.monotonic();
    if (!isFirst) return;
    void report();
    repeat(clock, timeoutMs / reportsPerTimeout, 'watchdog', report);
  };
}
