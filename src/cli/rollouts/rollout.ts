// rollout status|history|pause|resume|promote|undo|restart: controls the rollouts of a service or a stack.
import type { Command } from '@commander-js/extra-typings';
import { exitCodes } from '#model/core/errors.ts';
import { adviceOn } from '#model/explain/advice.ts';
import type { Changed } from '#ops/store/change.ts';
import type { RolloutStatus } from '#ops/apps/rollouts.ts';
import { targetOf } from '#plan/apps/rollouts/progress.ts';
import { idArgument, waitFlag } from '#cli/core/command.ts';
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
import { followStack } from '#cli/output/stack.ts';
import { printDeployments, printRevisions } from './history.ts';
import { undoDeployment, undoOptions, undoRevision } from './undo.ts';

export function addRolloutCommands(program: Command): void {
  const rollout = program.command('rollout');
  const command = (name: string) => rollout.command(name).addArgument(serviceOrStackArgument());
  command('status')
    .addOption(waitFlag())
    .run(async (context, name, { wait }) => status(context, await findServiceOrStack(context, name), wait));
  command('history').run(async (context, name) => {
    const { service, stack } = await findServiceOrStack(context, name);
    return stack === undefined ? printRevisions(context, service) : printDeployments(context, stack);
  });
  command('pause').run(async (context, name) => {
    const subject = await findServiceOrStack(context, name);
    const paused = await forEachService(context, subject, (service) => context.ops.pauseRollout({ service }));
    return finish(context, paused, { done: 'paused', already: 'is paused already' });
  });
  command('resume')
    .addOption(waitFlag())
    .run(async (context, name, { wait }) => {
      const subject = await findServiceOrStack(context, name);
      const resumed = await forEachService(context, subject, (service) => context.ops.resumeRollout({ service }));
      return finish(context, resumed, { done: 'resumed', already: 'is not paused' }, wait);
    });
  rollout
    .command('promote')
    .addArgument(idArgument('service', '<service>'))
    .addOption(waitFlag())
    .runOnService(async (context, service, { wait }) => {
      const promoted = await context.ops.promoteRollout({ service });
      return finish(context, promoted, { done: 'promoted', already: 'is promoted already' }, wait);
    });
  undoOptions(command('undo')).run(async (context, name, flags) => {
    const { service, stack } = await findServiceOrStack(context, name);
    return stack === undefined ? undoRevision(context, service, flags) : undoDeployment(context, stack, flags);
  });
  command('restart')
    .argument('[service...]')
    .option('--keep-image', "keep the image, even if its tag has moved; a stack's restart always does", false)
    .addOption(waitFlag())
    .run(async (context, name, services, { keepImage, wait }) => {
      const { ops, terminal } = context;
      const { service, stack } = await findServiceOrStack(context, name);
      if (service !== undefined && services.length > 0) throw needsStack('a list of services', service);

      const restarted =
        stack === undefined
          ? await ops.restartService({ service, keepsPin: keepImage })
          : await followStack(terminal, ops.restartStack({ stack, services }));
      return finish(context, restarted, { done: 'restarting', already: 'was restarted meanwhile' }, wait);
    });
}

/** Returns the result of `act` for a service. For a stack, returns a list: one for each service that has rollouts. */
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

function finish(
  context: Context,
  result: Changed | Changed[],
  texts: { done: string; already: string },
  waitMs?: number,
): Promise<number> {
  return finishChanges(context, result, ({ changed }) => (changed ? texts.done : texts.already), waitMs);
}

/** Prints the rollouts of a service or a stack, or waits for them. Returns the exit code. */
async function status(context: Context, subject: ServiceOrStack, waitMs?: number): Promise<number> {
  const readStatus = (service: string) => context.ops.rolloutStatus({ service });
  if (waitMs !== undefined) {
    const started = [await forEachService(context, subject, readStatus)].flat();
    const targets = started.map((result) => targetOf({ ...result, id: result.service }));
    const code = await waitForServices(context, targets, waitMs);
    // Users have already seen the last state.
    if (printsData(context)) printResult(context, await forEachService(context, subject, readStatus), () => undefined);
    return code;
  }

  const canaryLines: string[] = [];
  const found = await forEachService(context, subject, async (service) => {
    const result = await readStatus(service);
    const canary = result.rollout?.canary;
    if (!canary) return result;
    const { calls, lines } = await readCanaryCalls(context, service);
    canaryLines.push(...lines);
    if (canary.ready_at !== undefined) canaryLines.push(`next: ${adviceOn('canary_waiting', { service })}`);
    return { ...result, ...(calls && { calls }) };
  });
  const results = [found].flat();
  printResult(context, found, () => printStatus(context, results, canaryLines));

  const hasFailed = results.some(({ rollout }) => rollout?.state === 'failed' || rollout?.state === 'rolled_back');
  return hasFailed ? exitCodes.failed : exitCodes.done;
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
