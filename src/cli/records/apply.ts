// apply [KIND [ID]] -f FILE|DIR|-: writes the records of documents, or previews the changes.
import { type Command, InvalidArgumentError, Option } from '@commander-js/extra-typings';
import { writableKind } from '#ops/store/kinds.ts';
import type { Consent } from '#ops/write/grant-requests.ts';
import { exitCodes } from '#model/core/errors.ts';
import type { Source } from '#ops/write/manifest.ts';
import type { Written } from '#ops/store/written.ts';
import { targetOf } from '#plan/apps/rollouts/progress.ts';
import { collect, waitFlag } from '#cli/core/command.ts';
import type { Context } from '#cli/core/context.ts';
import { allowFlag, laterFlag, withConsent } from '#cli/output/host-access.ts';
import { finishRevocation } from '#cli/output/enforcement.ts';
import { showWait } from '#cli/output/wait.ts';
import { exitCodeOf, finishDryRun, printPreview, printWritten } from '#cli/output/written.ts';
import { readSources } from '#cli/core/sources.ts';
import { showWaitWithOutput } from '#cli/logs/last-output.ts';

/** Adds `apply`, which writes documents or a single record, or shows what would change. */
export function addApplyCommand(program: Command, stdin: () => Promise<Uint8Array>): void {
  program
    .command('apply [kind] [id]')
    .option('-f, --file <file>', 'file, directory, or - for stdin; may be given more than once', collect)
    .option('--dry-run', 'show the changes without writing them', false)
    .addOption(new Option('--diff', 'the same, and exit with 1 if there are any').conflicts(['dryRun', 'wait']))
    .option('--expect <mod_revision>', 'with KIND: fail if the record has changed since this revision', revision)
    .option('--force', 'with KIND: write the record exactly as given, even fields and kinds of controllers and agents')
    .addOption(allowFlag())
    .addOption(laterFlag())
    .addOption(waitFlag())
    .hook('preAction', (command) => {
      const problem = findUsageProblem(command.args[0], command.opts());
      if (problem !== undefined) command.error(`error: ${problem}`);
    })
    .run(
      async (context, kindName, id, { diff, dryRun, expect, file: files = ['-'], force = false, wait, ...flags }) => {
        // Refuses a wrong kind before it waits for stdin.
        const kind = kindName === undefined ? undefined : writableKind(kindName, force, 'write');
        const sources: Source[] = [];
        for (const file of files) sources.push(...(await readSources(file, stdin)));

        if (dryRun || diff) {
          const preview = await context.ops.diffDocuments({ sources, laterRevisions: flags.laterRevisions });
          printPreview(context, preview);
          if (dryRun) return finishDryRun(preview);
          return preview.changes.every((change) => change.action === 'unchanged') ? exitCodes.done : exitCodes.failed;
        }

        const write = (consent: Consent) =>
          kind === undefined
            ? context.ops.applyDocuments({ sources, ...consent })
            : context.ops.putRecord({ kind, id, expect, force, sources, ...consent });
        return finishApply(context, await withConsent(context, flags, write), wait);
      },
    );
}

function revision(value: string): number {
  const number = Number(value);
  if (!/^[0-9]+$/.test(value) || !Number.isSafeInteger(number))
    throw new InvalidArgumentError('Expected a mod_revision, as printed by get -o json.');
  return number;
}

/**
 * Returns why the arguments of `apply` do not fit together, or undefined. A KIND that looks like a path counts as none.
 */
function findUsageProblem(
  kind: string | undefined,
  { diff, dryRun, expect, file, force }: Partial<Record<'diff' | 'dryRun' | 'expect' | 'file' | 'force', unknown>>,
): string | undefined {
  const hasKind = kind !== undefined && !/\.(ya?ml|json)$|\/$/.test(kind);
  if (hasKind) return dryRun || diff ? '--dry-run and --diff take no KIND' : undefined;
  if (file === undefined) return "required option '-f, --file <file>' not specified";
  return force || expect !== undefined ? '--expect and --force need KIND' : undefined;
}

/**
 * Prints the written records, and returns the exit code. With `timeoutMs`, waits for their services, and after a change
 * of the cluster's record also for its floating address.
 */
async function finishApply(context: Context, written: readonly Written[], timeoutMs?: number): Promise<number> {
  printWritten(context, written);
  const code = await finishWrite(context, written, timeoutMs);
  const hasChangedCluster = written.some(({ action, kind }) => kind === 'cluster' && action !== 'unchanged');
  if (code !== exitCodes.done || timeoutMs === undefined || !hasChangedCluster) return code;
  return showWait(context, context.ops.waitFloatingAddress({ timeoutMs }), timeoutMs);
}

/**
 * Returns the exit code of writes, once the nodes enforce the loss of access. With `timeoutMs`, also waits until their
 * services are ready.
 */
export async function finishWrite(context: Context, written: readonly Written[], timeoutMs?: number): Promise<number> {
  const enforced = await finishRevocation(context, written, timeoutMs);
  const code = exitCodeOf(written) || enforced;
  const targets = written.filter(({ kind }) => kind === 'service').map(targetOf);
  if (code !== exitCodes.done || timeoutMs === undefined || targets.length === 0) return code;
  return showWaitWithOutput(context, context.ops.waitServices({ targets, timeoutMs }), timeoutMs);
}
