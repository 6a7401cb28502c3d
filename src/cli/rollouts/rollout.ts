// rollout status|history|pause|resume|promote|undo|restart: controls the rollouts of a service or a stack.
import type { Command } from '@commander-js/extra-typings';
import { exitCodes, PhotonError } from '#model/core/errors.ts';
import { keyOf } from '#model/core/keys.ts';
import { adviceOn } from '#model/explain/advice.ts';
import type { Changed } from '#ops/store/change.ts';
import type { RolloutStatus } from '#ops/apps/rollouts.ts';
import type { ListedOutcome } from '#ops/stacks/history.ts';
import { targetOf } from '#plan/apps/rollouts/progress.ts';
import { waitFlag } from '#cli/core/command.ts';
import type { Context } from '#cli/core/context.ts';
import { readCanaryCalls } from '#cli/output/canary.ts';
import { ageOf, stateCell } from '#cli/output/columns.ts';
import { printResult, printsData } from '#cli/output/result.ts';
import { renderTable } from '#cli/output/table.ts';
import { visible } from '#platform/terminal.ts';
import { awaitedOf } from '#plan/stacks/deploy.ts';
import { finishChanges, waitForServices } from '#cli/apps/finish-changes.ts';
import {
  findServiceOrStack,
  needsStack,
  type ServiceOrStack,
  serviceOrStackArgument,
} from '#cli/core/service-or-stack.ts';
import { showWaitWithOutput } from '#cli/logs/last-output.ts';
import { followStack } from '#cli/output/stack.ts';
import { printDeployments, printRevisions } from './history.ts';
import { undoDeployment, undoOptions, undoRevision } from './undo.ts';

export function addRolloutCommands(program: Command): void {
  const rollout = program.command('rollout');
  const command = (name: string) => rollout.command(name).addArgument(serviceOrStackArgument());
  command('status')
    .addOption(waitFlag())
    .run(async (context, name, { wait }) => {
      const subject = await findServiceOrStack(context, name, 'read');
      return wait === undefined ? showStatus(context, subject) : waitForRollouts(context, subject, wait);
    });
  command('history').run(async (context, name) => {
    const { service, stack } = await findServiceOrStack(context, name, 'read');
    return stack === undefined ? printRevisions(context, service) : printDeployments(context, stack);
  });
  command('pause').run(async (context, name) => {
    const subject = await findServiceOrStack(context, name, 'change');
    const paused = await forEachService(context, subject, (service) => context.ops.pauseRollout({ service }));
    return finish(context, paused, { done: 'paused', already: 'is paused already' });
  });
  command('resume')
    .addOption(waitFlag())
    .run(async (context, name, { wait }) => {
      const subject = await findServiceOrStack(context, name, 'change');
      const resumed = await forEachService(context, subject, (service) => context.ops.resumeRollout({ service }));
      return finish(context, resumed, { done: 'resumed', already: 'is not paused' }, wait);
    });
  command('promote')
    .addOption(waitFlag())
    .run(async (context, name, { wait }) => {
      const { service, stack } = await findServiceOrStack(context, name, 'change');
      const promoted = await (stack === undefined
        ? context.ops.promoteRollout({ service })
        : promoteStack(context, stack));
      return finish(context, promoted, { done: 'promoted', already: 'is promoted already' }, wait);
    });
  undoOptions(command('undo')).run(async (context, name, flags) => {
    const { service, stack } = await findServiceOrStack(context, name, 'change');
    return stack === undefined ? undoRevision(context, service, flags) : undoDeployment(context, stack, flags);
  });
  command('restart')
    .argument('[service...]')
    .option('--keep-image', "keep the image, even if its tag has moved; a stack's restart always does", false)
    .addOption(waitFlag())
    .run(async (context, name, services, { keepImage, wait }) => {
      const { ops, terminal } = context;
      const { service, stack } = await findServiceOrStack(context, name, 'change');
      if (service !== undefined && services.length > 0) throw needsStack('a list of services', service);

      const restarted =
        stack === undefined
          ? await ops.restartService({ service, keepsPin: keepImage })
          : await followStack(terminal, ops.restartStack({ stack, services }));
      return finish(context, restarted, { done: 'restarting', already: 'was restarted meanwhile' }, wait);
    });
}

/**
 * Calls `act` for a service, and returns its result. For a stack, calls it in order for each service that has rollouts,
 * which excludes jobs and services without `run`, and returns a list.
 */
async function forEachService<R>(
  { ops, terminal }: Context,
  { service, stack }: ServiceOrStack,
  act: (service: string) => Promise<R>,
): Promise<R | R[]> {
  if (stack === undefined) return act(service);
  const results: R[] = [];
  for (const record of await followStack(terminal, ops.selectServices({ stack })))
    if (record.run && awaitedOf(record) === 'instances') results.push(await act(record.name));
  return results;
}

/**
 * Reports each result with the text for a change or for none, waits if `waitMs` is given, and returns the exit code.
 */
function finish(
  context: Context,
  result: Changed | Changed[],
  texts: { done: string; already: string },
  waitMs?: number,
): Promise<number> {
  return finishChanges(context, result, ({ changed }) => (changed ? texts.done : texts.already), waitMs);
}

/** Promotes each service of a stack that has canaries. Throws `conflict` if none has. */
async function promoteStack(context: Context, stack: string): Promise<Changed[]> {
  const { ops } = context;
  const statuses = [await forEachService(context, { stack }, (service) => ops.rolloutStatus({ service }))].flat();
  const promoted: Changed[] = [];
  for (const { rollout, service } of statuses)
    if (rollout?.canary) promoted.push(await ops.promoteRollout({ service }));

  if (promoted.length === 0) throw new PhotonError('conflict', `the stack ${stack} has no canaries to promote`);
  return promoted;
}

/** In these states of a deployment, the rollouts of its services say all that matters. */
const settledStates = ['succeeded', 'unverified', 'applied', 'paused', 'cancelled', 'superseded'];

/**
 * Returns the latest deployment of a stack, if it is under way or has failed. Its services may not show that: they keep
 * their previous revisions until the images are pulled.
 */
async function findUnsettledDeployment(
  { ops }: Context,
  { stack }: ServiceOrStack,
): Promise<ListedOutcome | undefined> {
  if (stack === undefined) return undefined;
  try {
    const [latest] = await ops.stackHistory({ stack });
    return latest && !settledStates.includes(latest.state) ? latest : undefined;
  } catch (thrown) {
    // The services of `stack convert | apply` have no deployment.
    if (thrown instanceof PhotonError && thrown.code === 'not_found') return undefined;
    throw thrown;
  }
}

/**
 * Waits for the rollouts of a service or a stack, and returns the exit code. If a stack's latest deployment is under
 * way or has failed, it waits for that instead.
 */
async function waitForRollouts(context: Context, subject: ServiceOrStack, timeoutMs: number): Promise<number> {
  const readAll = () => forEachService(context, subject, (service) => context.ops.rolloutStatus({ service }));
  const deployment = await findUnsettledDeployment(context, subject);

  let code: number;
  if (deployment && subject.stack !== undefined) {
    code = await waitForDeployment(context, subject.stack, deployment.number, timeoutMs);
  } else {
    const targets = [await readAll()].flat().map((result) => targetOf({ ...result, id: result.service }));
    code = await waitForServices(context, targets, timeoutMs);
  }

  // Only machine-readable output needs the final state: the wait has shown it as text.
  if (printsData(context)) printResult(context, await readAll(), () => undefined);
  return code;
}

function waitForDeployment(context: Context, stack: string, number: number, timeoutMs: number): Promise<number> {
  const key = keyOf(context.clusterId, 'deployment', stack, String(number));
  const deployed = [{ kind: 'deployment', id: `${stack}/${number}`, key, action: 'unchanged' }] as const;
  return showWaitWithOutput(context, context.ops.waitDeployed({ deployed, timeoutMs }), timeoutMs);
}

/**
 * Prints the rollouts of a service or a stack, with the calls of their canaries. Returns a failing exit code if a
 * rollout or the stack's latest deployment has failed or was rolled back.
 */
async function showStatus(context: Context, subject: ServiceOrStack): Promise<number> {
  const deployment = await findUnsettledDeployment(context, subject);
  if (deployment) context.terminal.err(`deployment ${deployment.number}: ${visible(deployment.summary)}\n`);

  const canaryLines: string[] = [];
  const found = await forEachService(context, subject, async (service) => {
    const result = await context.ops.rolloutStatus({ service });
    const canary = result.rollout?.canary;
    if (!canary) return result;
    const { calls, lines } = await readCanaryCalls(context, service);
    canaryLines.push(...lines);
    if (canary.ready_at !== undefined) canaryLines.push(`next: ${adviceOn('canary_waiting', { service }).text}`);
    return { ...result, ...(calls && { calls }) };
  });
  const results = [found].flat();
  printResult(context, found, () => printStatus(context, results, canaryLines));

  const hasFailedRollout = results.some(
    ({ rollout }) => rollout?.state === 'failed' || rollout?.state === 'rolled_back',
  );
  const hasFailedDeployment = deployment?.state === 'failed' || deployment?.state === 'rolled back';
  return hasFailedRollout || hasFailedDeployment ? exitCodes.failed : exitCodes.done;
}

/** Prints a table with the rollout of each service, and then the notes. */
function printStatus({ clock, terminal }: Context, results: readonly RolloutStatus[], notes: readonly string[]): void {
  const header = ['SERVICE', 'ROLLOUT', 'REVISION', 'READY', 'UPDATED', 'SINCE', 'MESSAGE'];
  const rows = results.flatMap(({ service, rollout, ready, desired, updated, observed, obstacle }) => {
    if (!rollout) return [];
    const from = rollout.from_revision === undefined ? '' : `${rollout.from_revision} → `;
    const state = rollout.canary ? ({ text: 'canary', tone: 'warn' } as const) : stateCell(rollout.state);
    const message =
      [rollout.message, obstacle].filter(Boolean).join('; ') || (observed ? '' : 'waiting for a controller');
    const since = ageOf(rollout.since, clock.now());
    return [[service, state, `${from}${rollout.revision}`, `${ready}/${desired}`, String(updated), since, message]];
  });
  if (rows.length > 0) terminal.out(renderTable(header, rows, terminal.colour));
  for (const { rollout, service } of results) if (!rollout) terminal.out(`${service}: waiting for a controller\n`);
  for (const note of notes) terminal.out(`${visible(note)}\n`);
}
