// Shows a deployment of a stack: its plan, the question for a grant, and the wait for its services.
import { exitCodes } from '#model/core/errors.ts';
import { follow } from '#ops/core/stream.ts';
import type { BuildOutput } from '#ops/stacks/build.ts';
import type { ChangeEvent } from '#ops/stacks/events.ts';
import type { Written } from '#ops/store/written.ts';
import type { Consent } from '#ops/write/grant-requests.ts';
import type { Context } from '#cli/core/context.ts';
import type { Operations } from '#cli/core/operations.ts';
import { showWaitWithOutput } from '#cli/logs/last-output.ts';
import { type ConsentFlags, withConsent } from '#cli/output/host-access.ts';
import { printResult, progressContext } from '#cli/output/result.ts';
import { followCompose, printPublished, printStackEvent, printUnproven, printUrls } from '#cli/output/stack.ts';
import { warnIfUnenforced } from '#cli/output/enforcement.ts';
import { exitCodeOf, finishDryRun, printPreview } from '#cli/output/written.ts';
import { showActivity } from '#cli/activities/show.ts';

/** Prints what a deployment would change, and returns the exit code. */
export async function preview(context: Context, diff: ReturnType<Operations['diffStack']>): Promise<number> {
  const { terminal } = progressContext(context);
  const result = await followCompose(terminal, diff);
  if (!result) return exitCodes.invalid;
  printPreview(context, result);
  for (const message of result.warnings) printStackEvent(terminal, { type: 'warning', message });
  return finishDryRun(result);
}

/**
 * Runs an operation that deploys, and asks for any grant that it needs. With `timeoutMs`, waits for the takeover and
 * the services, and then prints a stack's published ports and URLs. Returns the exit code.
 */
export async function deploy(
  context: Context,
  stack: string | undefined,
  run: (consent: Consent) => AsyncGenerator<ChangeEvent | BuildOutput, Written[]>,
  { isTakeover, timeoutMs, ...flags }: ConsentFlags & { isTakeover?: boolean; timeoutMs: number | undefined },
): Promise<number> {
  const progress = progressContext(context);
  // If this fails, the deployment reports the cause.
  const urlsBefore = stack === undefined ? [] : await context.ops.stackUrls({ stack }).catch(() => []);
  const deployed = await withConsent(context, flags, (consent) =>
    followCompose(progress.terminal, run(consent), consent.confirmed !== undefined),
  );
  if (!deployed) return exitCodes.invalid;
  printResult(context, deployed, () => undefined);
  const code = exitCodeOf(deployed) || (await warnIfUnenforced(context, deployed));
  if (code !== exitCodes.done || timeoutMs === undefined || deployed.length === 0) return code;
  if (isTakeover && stack !== undefined) {
    const takeoverCode = await showActivity(context, { kind: 'takeover', name: stack });
    if (takeoverCode !== exitCodes.done) return takeoverCode;
  }
  const waitCode = await showWaitWithOutput(context, context.ops.waitDeployed({ deployed, timeoutMs }), timeoutMs);
  if (stack === undefined) return waitCode;
  if (waitCode !== exitCodes.done && waitCode !== exitCodes.failed && waitCode !== exitCodes.timedOut) return waitCode;
  // The stack may have been deleted meanwhile, and the wait has already explained the failure.
  const states = await follow(context.ops.stackStatus({ stack }), () => undefined).catch(() => []);
  // If all are ready after a failure, the stack is as before.
  if (waitCode === exitCodes.done || states.some(({ state }) => state !== 'ready'))
    printPublished(progress.terminal, states);
  if (waitCode !== exitCodes.done) return waitCode;
  printUnproven(progress.terminal, states);
  printUrls(progress.terminal, stack, await context.ops.stackUrls({ stack }), urlsBefore);
  return waitCode;
}
