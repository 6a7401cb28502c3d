// Runs ufw so that it undoes no change of another call of ufw.
import { PhotonError } from '#model/core/errors.ts';
import { runProgram } from './exec.ts';

const callMs = 60_000;

/**
 * ufw reads its rule files before it takes its lock, and writes them afterwards. So of two calls at once, one rule
 * stays only in the kernel, until the next reboot. This takes the lock first. It is a POSIX lock, which `flock` cannot
 * take; ufw itself needs Python.
 */
const lockAndRun = `import fcntl, os, sys
lock = os.open('/run/ufw.lock', os.O_WRONLY | os.O_CREAT, 0o600)
fcntl.lockf(lock, fcntl.LOCK_EX)
os.set_inheritable(lock, True)
os.execvp('ufw', ['ufw', *sys.argv[1:]])`;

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
