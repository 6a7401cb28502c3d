// Builds the command that runs a program on untrusted files in namespaces of its own. Pure.
import { killedFirst } from '#model/apps/oom-score.ts';

/**
 * Returns the arguments of setpriv that run a command in a new PID namespace. `flags`: more flags of unshare. All its
 * processes end with the caller, and if the caller sends SIGKILL; they ignore SIGTERM. If the machine runs out of memory,
 * the caller outlives them.
 */
export function isolated(flags: readonly string[], command: readonly string[]): string[] {
  return ['--pdeathsig=KILL', ...killedFirst, 'unshare', ...flags, '--pid', '--kill-child', ...command];
}
