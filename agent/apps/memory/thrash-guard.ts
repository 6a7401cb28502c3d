// Ends the thrashing of a machine that is out of memory (ADR 47). The kernel kills only as many workers as it must, and
// then evicts the code of running programs, so that all of them stall for minutes. That includes the agent. So the
// guard is a shell that runs only builtins, and needs few pages.
// Guarantees: it kills only the process that the kernel would kill next, only if that has the score of an app, and only
// after the machine has had almost no memory and has read evicted pages again. It ends with the agent.
import { spawn } from 'node:child_process';
import { createInterface } from 'node:readline';
import { embed } from '#model/core/embed.ts';
import { minOomScore } from '#model/apps/oom-score.ts';
import type { Log } from '#platform/ports.ts';

const script = embed(import.meta, './thrash-guard.sh');

export interface ThrashGuard {
  /** How many processes it has killed. */
  kills(): number;
  stop(): void;
}

/** Starts the guard. `root`: the directory with `proc` and `sys`. */
export function startThrashGuard(log: Log, root = '/'): ThrashGuard {
  const bash = ['bash', '--norc', '-c', script, 'photoncloud-thrash-guard', root, String(minOomScore)];
  // It competes with all programs that wait for memory. Without the right to that priority, nice only warns.
  const shell = spawn('nice', ['-n', '-20', ...bash], {
    env: { PATH: process.env['PATH'] },
    stdio: ['pipe', 'pipe', 'ignore'],
  });
  shell.on('error', (error) => log.warn({}, `could not start the guard against thrashing: ${error.message}`));
  shell.on('exit', (code) => {
    if (!shell.killed) log.warn({}, `the guard against thrashing exited with ${code}; restart the agent`);
  });

  let kills = 0;
  createInterface(shell.stdout).on('line', (name) => {
    kills++;
    log.warn({ process: name.trim() }, 'killed a process of an app, because the machine ran out of memory');
  });
  return { kills: () => kills, stop: () => void shell.kill() };
}
