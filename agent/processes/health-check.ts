// Runs the health check of an app that is a process.
// Guarantees: its process group ends with the check, and after its timeout, all its processes are killed. Only the
// first 4 KiB of its output are kept, as by Docker.
import type { ChildProcessByStdio } from 'node:child_process';
import { randomBytes } from 'node:crypto';
import type { Readable } from 'node:stream';
import type { CheckFailure } from '#plan/core/unit.ts';
import type { Launch } from '#platform/ports.ts';
import { tryKill } from '#platform/system/exec.ts';
import { processesWith } from '#platform/system/procfs.ts';
import { systemClock } from '#platform/time/clock.ts';
import { spawnIn } from './cgroups.ts';

const maxOutput = 4096;
const checkVariable = 'PHOTONCLOUD_CHECK';

/**
 * Runs the command of a health check, and returns why it failed, or undefined. `launchWith` gets an environment
 * variable that marks the check's processes, so that a timeout can kill them all. `groups`: the `cgroup.procs` files of
 * the cgroups to run in.
 */
export function runCheck(
  launchWith: (mark: Record<string, string>) => Launch,
  groups: readonly string[],
  timeoutMs: number,
): Promise<CheckFailure | undefined> {
  return new Promise((resolve) => {
    const mark = randomBytes(16).toString('hex');
    const { command, args, ...launchOptions } = launchWith({ [checkVariable]: mark });
    // In a session of its own: a terminal of the agent must not be its terminal.
    const options = { ...launchOptions, detached: true, stdio: ['ignore', 'pipe', 'pipe'] as const };
    const child = spawnIn(groups, [command, ...args], options) as ChildProcessByStdio<null, Readable, Readable>;
    let output = '';
    const collectOutput = (chunk: string): void => void (output += chunk.slice(0, maxOutput - output.length));
    const cancelTimeout = systemClock.deadline(timeoutMs, () => {
      child.kill('SIGKILL');
      for (const { pid } of processesWith(checkVariable, mark)) tryKill(pid);
      for (const stream of [child.stdout, child.stderr]) stream.destroy();
      resolve({ output: `no result within ${timeoutMs} ms\n${output}`, timeoutMs });
    });
    child.once('error', (error) => {
      cancelTimeout();
      resolve({ output: error.message });
    });
    child.once('exit', () => child.pid !== undefined && tryKill(-child.pid));
    child.once('close', (code, signal) => {
      cancelTimeout();
      if (code === 0) resolve(undefined);
      else resolve(code === null ? { output: `${output}\nended by ${signal}` } : { exitCode: code, output });
    });
    // Without a free file descriptor there are no streams. The listeners above must exist by then.
    for (const stream of [child.stdout, child.stderr]) stream.setEncoding('utf8').on('data', collectOutput);
  });
}
