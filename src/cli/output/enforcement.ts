// Ends a command that takes access away: waits until the nodes enforce the change, or names those that do not.
// Guarantees: a lost node fails no deployment, and no deletion of another node.
import { joinRevocations, type Revocation } from '#model/access/revocation.ts';
import { parseDuration } from '#model/core/duration.ts';
import { exitCodes } from '#model/core/errors.ts';
import { timeoutFlag } from '#cli/core/command.ts';
import type { Context } from '#cli/core/context.ts';
import { visible } from '#platform/terminal.ts';
import { followWait } from './wait.ts';

const defaultWait = '1m';
const defaultWaitMs = parseDuration(defaultWait, '--wait');

/** What a command has done to one record. */
interface Result {
  kind?: string;
  action?: string;
  revocation?: Revocation;
}

/** Returns the option `--wait` of a command that takes access away. */
export const enforcementFlag = () => timeoutFlag('how long to wait until the nodes enforce it', defaultWait);

/**
 * Waits until the nodes enforce the loss of access in these results, and returns the exit code. If the command has also
 * changed a service or anything else, a node that lags behind is only a warning; otherwise it is a failure.
 */
export function finishRevocation(
  context: Context,
  results: readonly Result[],
  timeoutMs = defaultWaitMs,
): Promise<number> {
  const hasOtherChanges = results.some(
    ({ action, kind, revocation }) => action !== 'unchanged' && (kind === 'service' || !revocation),
  );
  return hasOtherChanges
    ? warnIfUnenforced(context, results, Math.min(timeoutMs, defaultWaitMs))
    : waitEnforced(context, results, timeoutMs);
}

/** Waits for the revocations in these results, and names the nodes that lag behind. Fails only if it is interrupted. */
export async function warnIfUnenforced(
  context: Context,
  results: readonly Result[],
  timeoutMs = defaultWaitMs,
): Promise<number> {
  const code = await waitEnforced(context, results, timeoutMs);
  return code === exitCodes.interrupted ? code : exitCodes.done;
}

/** Waits until the nodes enforce the access that these writes have revoked, and lists those that do not. */
async function waitEnforced(context: Context, results: readonly Result[], timeoutMs: number): Promise<number> {
  const revocation = joinRevocations(results);
  if (!revocation) return exitCodes.done;

  const wait = context.ops.waitEnforced({ ...revocation, timeoutMs });
  const { code, unenforced = [] } = await followWait(context, wait, timeoutMs);
  if (unenforced.length === 0) return code;

  const lines = [
    'the change is stored, but the previous access may still work here:',
    ...unenforced.map(({ message, subject }) => `  ${subject}: ${visible(message)}`),
    'A node enforces it once its agent runs and reaches the store. If that cannot wait, shut its machine down.',
  ];
  context.terminal.err(`${lines.join('\n')}\n`);
  return code;
}
