// Ends a command that takes access away: waits until the nodes enforce the change, or names those that do not.
import { parseDuration } from '#model/core/duration.ts';
import { exitCodes } from '#model/core/errors.ts';
import { timeoutFlag } from '#cli/core/command.ts';
import type { Context } from '#cli/core/context.ts';
import { joinRevocations, type Revocation } from '#plan/access/revocations.ts';
import { visible } from '#platform/terminal.ts';
import { followWait } from './wait.ts';

const defaultWait = '1m';

/** Returns the option `--wait` of a command that only takes access away. */
export const enforcementFlag = () => timeoutFlag('how long to wait until the nodes enforce it', defaultWait);

/** Waits for the revocations in these results, if they have any, and returns the exit code. */
export async function finishRevocation(
  context: Context,
  results: readonly { revocation?: Revocation }[],
  timeoutMs = parseDuration(defaultWait, '--wait'),
): Promise<number> {
  const revocation = joinRevocations(results);
  if (!revocation) return exitCodes.done;

  const wait = context.ops.waitEnforced({ ...revocation, timeoutMs });
  const { code, unenforced = [] } = await followWait(context, wait, timeoutMs);
  if (unenforced.length === 0) return code;

  const lines = [
    'the change is stored, but the access may still work here:',
    ...unenforced.map(({ message, subject }) => `  ${subject}: ${visible(message)}`),
    'A node enforces it once its agent runs and reaches the store. If that cannot wait, shut its machine down.',
  ];
  context.terminal.err(`${lines.join('\n')}\n`);
  return code;
}
