// Talks to systemd: reads the state of units, and reports a program's own state to it.
import { existsSync } from 'node:fs';
import type { Clock, Log } from '#platform/ports.ts';
import { runProgram, runTool } from './exec.ts';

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

/** Each report starts a process. */
const reportEveryMs = 45_000;

/**
 * Returns the function that a program's loop calls after each successful pass. It reports to systemd that the program
 * is ready and alive, so a loop that hangs is restarted. Outside a unit of `Type=notify` it does nothing.
 */
export function createWatchdog(clock: Clock, log: Log): () => void {
  const socket = process.env['NOTIFY_SOCKET'];
  // Children must not report for this program.
  delete process.env['NOTIFY_SOCKET'];
  let dueAt = -Infinity;
  const report = async (): Promise<void> => {
    const { status, error } = await runTool('env', [
      `NOTIFY_SOCKET=${socket}`,
      'systemd-notify',
      '--ready',
      'WATCHDOG=1',
    ]);
    if (status !== 0) throw new Error(error.trim());
  };
  return () => {
    if (socket === undefined || clock.monotonic() < dueAt) return;
    dueAt = clock.monotonic() + reportEveryMs;
    report().catch((err: unknown) => {
      dueAt = -Infinity;
      log.warn({ err }, 'could not report to systemd');
    });
  };
}
