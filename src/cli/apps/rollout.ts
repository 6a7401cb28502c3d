// rollout status|history|pause|resume|promote|undo|restart SERVICE: controls the rollouts of a service.
import type { Command } from '@commander-js/extra-typings';
import { exitCodes } from '#model/core/errors.ts';
import type { ServiceRevision } from '#model/core/generated.ts';
import { adviceOn } from '#model/explain/advice.ts';
import { isOfDeployment } from '#model/secrets/secrets.ts';
import type { Changed } from '#ops/store/change.ts';
import type { UndoInput, Undone } from '#ops/apps/rollouts.ts';
import { type Target, targetOf } from '#plan/apps/rollouts/progress.ts';
import { idArgument, waitFlag } from '#cli/core/command.ts';
import type { Context } from '#cli/core/context.ts';
import { allowFlag, type GrantFlags, withConsent } from '#cli/output/host-access.ts';
import { differenceLines } from '#ops/store/differences.ts';
import { readCanaryCalls } from '#cli/output/canary.ts';
import { ageOf, programOf, stateCell } from '#cli/output/columns.ts';
import { printResult, printsData, printTable, printText } from '#cli/output/result.ts';
import { renderTable } from '#cli/output/table.ts';
import { visible } from '#platform/terminal.ts';
import { showWaitWithOutput } from '#cli/logs/last-output.ts';

export function addRolloutCommands(program: Command): void {
  const rollout = program.command('rollout');
  const command = (name: string) => rollout.command(name).addArgument(idArgument('service', '<service>'));
  command('status')
    .addOption(waitFlag())
    .runOnService((context, service, { wait }) => status(context, service, wait));
  command('history').runOnService((context, service) => history(context, service));
  command('pause').runOnService(async (context, service) =>
    finish(context, await context.ops.pauseRollout({ service }), { done: 'paused', already: 'is paused already' }),
  );
  command('resume')
    .addOption(waitFlag())
    .runOnService(async (context, service, { wait }) =>
      finish(
        context,
        await context.ops.resumeRollout({ service }),
        { done: 'resumed', already: 'is not paused' },
        wait,
      ),
    );
  command('promote')
    .addOption(waitFlag())
    .runOnService(async (context, service, { wait }) =>
      finish(
        context,
        await context.ops.promoteRollout({ service }),
        { done: 'promoted', already: 'is promoted already' },
        wait,
      ),
    );
  command('undo')
    .option('--to-revision <revision>', 'roll back to this revision instead: a number or id from rollout history')
    .addOption(allowFlag())
    .addOption(waitFlag())
    .runOnService((context, service, { toRevision, wait, ...flags }) =>
      undo(context, { service, toRevision }, flags, wait),
    );
  command('restart')
    .option('--keep-image', 'keep the image that the service has, even if its tag has moved', false)
    .addOption(waitFlag())
    .runOnService(async (context, service, { keepImage, wait }) => {
      const changed = await context.ops.restartService({ service, keepsPin: keepImage });
      return finish(context, changed, { done: 'restarting', already: 'was restarted meanwhile' }, wait);
    });
}

function waitFor(context: Context, targets: readonly Target[], timeoutMs: number): Promise<number> {
  return showWaitWithOutput(context, context.ops.waitServices({ targets, timeoutMs }), timeoutMs);
}

/** Prints one line for each changed service, and waits for them all if `timeoutMs` is given. */
export async function finishChanges<R extends Changed>(
  context: Context,
  result: R | R[],
  describe: (result: R) => string,
  timeoutMs?: number,
): Promise<number> {
  const all = Array.isArray(result) ? result : [result];
  printText(context, result, () => all.map((result) => `${result.kind}/${result.id} ${describe(result)}\n`).join(''));
  return timeoutMs === undefined ? exitCodes.done : waitFor(context, all.map(targetOf), timeoutMs);
}

function finish(
  context: Context,
  result: Changed,
  texts: { done: string; already: string },
  waitMs?: number,
): Promise<number> {
  return finishChanges(context, result, ({ changed }) => (changed ? texts.done : texts.already), waitMs);
}

async function undo(context: Context, input: UndoInput, flags: GrantFlags, waitMs?: number): Promise<number> {
  const result = await withConsent(context, { ...flags, isUnreviewed: true }, (consent) =>
    context.ops.undoRollout({ ...input, ...consent }),
  );
  return finishChanges(context, result, describeUndone, waitMs);
}

/** Returns the text after the name of the service. */
function describeUndone({
  changed,
  differences,
  grant,
  id,
  notes,
  resumed,
  secrets,
  target,
}: Undone & { notes: string[] }): string {
  const about = `revision ${target.number ?? ''} (${target.revision}), ${programOf(target.spec.run)}`;
  const remarks = notes.map((note) => `    ${visible(note)}`);
  if (!changed) return [`is at ${about} already`, ...remarks].join('\n');
  const failed = target.failed ? '; its last rollout failed, and is tried again' : '';
  return [
    `rolls back to ${about}${failed}${resumed ? '; the paused rollout continues' : ''}`,
    ...differenceLines(differences).map((line) => `    ${visible(line)}`),
    // The differences name the environment variables of a stack's service.
    ...secrets
      .filter(({ name }) => !isOfDeployment(name))
      .map(
        (secret) =>
          `    uses version ${secret.version} of the secret ${secret.name}${secret.is_current ? '' : ', not the current one'}`,
      ),
    ...remarks,
    ...(grant ? [`grant/${id} ${grant}`] : []),
  ].join('\n');
}

const currentNote = ({ requested_again_at: at }: ServiceRevision, nowMs: number): string =>
  at === undefined ? 'current' : `current, rolled back to ${ageOf(at, nowMs)} ago`;

async function history(context: Context, service: string): Promise<void> {
  const wide = context.output === 'wide';
  const header = ['NUMBER', 'REVISION', 'RUNS', 'RESTART', 'AGE', ...(wide ? ['DIGEST'] : []), 'NOTE'];
  printTable(context, await context.ops.rolloutHistory({ service }), header, (record) => [
    String(record.number ?? ''),
    record.revision,
    programOf(record.spec.run) +
      (record.followed ? ` (${record.image_digest?.split('@sha256:')[1]?.slice(0, 12)})` : ''),
    String(record.spec.restart ?? ''),
    ageOf(record.created_at, context.clock.now()),
    ...(wide ? [record.image_digest ?? ''] : []),
    record.failed ? { text: 'failed', tone: 'bad' } : record.current ? currentNote(record, context.clock.now()) : '',
  ]);
}

async function status(context: Context, service: string, waitMs?: number): Promise<number> {
  const { clock, terminal } = context;
  const result = await context.ops.rolloutStatus({ service });
  if (waitMs !== undefined) {
    const code = await waitFor(context, [targetOf({ ...result, id: service })], waitMs);
    // Users have already seen the last state.
    if (printsData(context)) printResult(context, await context.ops.rolloutStatus({ service }), () => undefined);
    return code;
  }
  const { calls, lines = [] } = result.rollout?.canary ? await readCanaryCalls(context, service) : {};
  printResult(
    context,
    { ...result, ...(calls && { calls }) },
    ({ rollout, ready, desired, updated, observed, obstacle }) => {
      if (!rollout) return terminal.out(`${service}: waiting for a controller\n`);
      const from = rollout.from_revision === undefined ? '' : `${rollout.from_revision} → `;
      const state = rollout.canary ? ({ text: 'canary', tone: 'warn' } as const) : stateCell(rollout.state);
      const message =
        [rollout.message, obstacle].filter(Boolean).join('; ') || (observed ? '' : 'waiting for a controller');
      const row = [
        service,
        state,
        `${from}${rollout.revision}`,
        `${ready}/${desired}`,
        String(updated),
        ageOf(rollout.since, clock.now()),
        message,
      ];
      terminal.out(
        renderTable(['SERVICE', 'ROLLOUT', 'REVISION', 'READY', 'UPDATED', 'SINCE', 'MESSAGE'], [row], terminal.colour),
      );
      const next = rollout.canary?.ready_at === undefined ? [] : [`next: ${adviceOn('canary_waiting', { service })}`];
      terminal.out([...lines, ...next].map((line) => `${visible(line)}\n`).join(''));
    },
  );
  return result.rollout?.state === 'failed' || result.rollout?.state === 'rolled_back'
    ? exitCodes.failed
    : exitCodes.done;
}
