// Runs ufw so that it undoes no change of another call of ufw.
import { embed } from '#model/core/embed.ts';
import { PhotonError } from '#model/core/errors.ts';
import { runProgram } from './exec.ts';

const callMs = 60_000;

const lockAndRun = embed(import.meta, './locked-ufw.py');

/** Runs ufw and returns its output. Throws `process_failed` if it fails, or takes a minute. */
export async function runUfw(args: readonly string[]): Promise<string> {
  const signal = AbortSignal.timeout(callMs);
  try {
    return await runProgram('python3', ['-I', '-c', lockAndRun, ...args], { signal });
  } catch (cause) {
    if (!signal.aborted) throw cause;
    const next = 'Another program may hold its lock. Find it with: lslocks | grep ufw';
    throw new PhotonError('process_failed', `ufw ${args.join(' ')} did not finish within a minute`, { cause, next });
  }
}
