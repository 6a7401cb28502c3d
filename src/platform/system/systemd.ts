// Talks to systemd: reads the state of units, and reports a program's own state to it.
import { existsSync } from 'node:fs';
import type { Clock, Log } from '#platform/ports.ts';
import { repeat } from '#platform/time/periodic.ts';
import { runProgram } from './exec.ts';

/** Checks whether systemd has booted this machine. */
export const hasSystemd = (): boolean => existsSync('/run/systemd/system');

/** Runs systemctl and returns its output. Throws `process_failed`. */
export const systemctl = (...args: string[]): Promise<string> => runProgram('systemctl', args);

export interface UnitState {
  isEnabled: boolean;
  isActive: boolean;
}

/** Reads whether a systemd unit is enabled and active. A missing unit is neither enabled nor active. */
export async function readUnitState(unit: string): Promise<UnitState> {
  const lines = (await systemctl('show', '--property=UnitFileState,ActiveState', unit)).split('\n');
  return { isEnabled: lines.includes('UnitFileState=enabled'), isActive: lines.includes('ActiveState=active') };
}

/** A unit survives the loss of two reports. Each starts a process. */
const reportsPerTimeout = 4;
/** The timeout while the machine is slow. A unit without a watchdog reports at its pace, as a report may fail. */
const longTimeoutMs = 180_000;
/** How long a machine counts as slow after a lost report. */
const slowForMs = 600_000;

const notifySystemd = (socket: string, fields: readonly string[]): Promise<unknown> =>
  runProgram('systemd-notify', ['--ready', ...fields], { env: { NOTIFY_SOCKET: socket } });

/**
 * Returns the function that a program's loop calls after each successful pass. From the first call on, a timer reports
 * to systemd that the program is ready and alive. So systemd restarts a program that is stopped, whose event loop is
 * stuck, or whose last pass was more than `stalledAfterMs` ago. Outside a unit of `Type=notify` it does nothing.
 *
 * After a slow start or a late report, it asks for a longer timeout: a restart makes a slow machine only slower.
 */
export function createWatchdog(clock: Clock, log: Log, stalledAfterMs = 140_000, notify = notifySystemd): () => void {
  const socket = process.env['NOTIFY_SOCKET'];
  const unitTimeoutMs = Number(process.env['WATCHDOG_USEC'] ?? 0) / 1000;
  // Children must not report for this program.
  delete process.env['NOTIFY_SOCKET'];
  if (socket === undefined) return () => undefined;

  const everyMs = (unitTimeoutMs || longTimeoutMs) / reportsPerTimeout;
  let lastPassAtMs: number | undefined;
  let reportedAtMs = clock.monotonic();
  let slowUntilMs = -Infinity;

  const report = async (): Promise<void> => {
    const nowMs = clock.monotonic();
    if (nowMs - (lastPassAtMs ?? 0) > stalledAfterMs) return;
    if (nowMs - reportedAtMs > 2 * everyMs) slowUntilMs = nowMs + slowForMs;
    const timeoutMs = nowMs < slowUntilMs ? Math.max(unitTimeoutMs, longTimeoutMs) : unitTimeoutMs;
    try {
      await notify(socket, unitTimeoutMs > 0 ? ['WATCHDOG=1', `WATCHDOG_USEC=${Math.round(timeoutMs * 1000)}`] : []);
      reportedAtMs = clock.monotonic();
    } catch (err) {
      log.warn({ err }, 'could not report to systemd');
    }
  };
  return () => {
    const isFirst = lastPassAtMs === undefined;
    lastPassAtMs = clock.monotonic();
    if (!isFirst) return;
    void report();
    repeat(clock, everyMs, 'watchdog', report);
  };
}
