// Runs the trial with real containers. The agent's program has it, as it knows how to create a service's network.
import { execFile } from 'node:child_process';
import { promisify } from 'node:util';
import type { Trial } from '#plan/explain/doctor/facts.ts';
import type { Known } from '#plan/core/finding.ts';
import { findBeside } from '#platform/system/exec.ts';

const program = 'photoncloud-agent';

/** Runs the trial. `onStart` is called before the seconds that it takes. */
export async function runTrial(configFile: string, onStart: () => void): Promise<Known<Trial>> {
  if (process.getuid?.() !== 0)
    return { unknown: 'only root can try the network of containers', next: 'run the command as root' };
  const path = await findBeside(program);
  if (path === undefined)
    return { unknown: `${program} is neither in the PATH nor beside this program`, next: 'install it' };
  onStart();
  try {
    const { stdout } = await promisify(execFile)(path, ['--config', configFile, '--try-network']);
    return JSON.parse(stdout) as Known<Trial>;
  } catch (thrown) {
    const { message, stderr } = thrown as Error & { stderr?: string };
    return {
      unknown: (stderr || message).trim().split('\n')[0] ?? '',
      next: 'fix the cause, then run the command again',
    };
  }
}
