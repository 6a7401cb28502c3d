// apply -f FILE|DIR|- [--dry-run] [--wait[=TIMEOUT]], diff -f FILE|DIR|-: writes the records of documents, or previews
// the changes.
import { type Command, Option } from '@commander-js/extra-typings';
import { exitCodes } from '#model/core/errors.ts';
import type { Source } from '#ops/write/manifest.ts';
import type { Written } from '#ops/store/written.ts';
import { targetOf } from '#plan/apps/rollouts/progress.ts';
import { collect, waitFlag } from '#cli/core/command.ts';
import type { Context } from '#cli/core/context.ts';
import { allowFlag, type GrantFlags, laterFlag, withConsent } from '#cli/output/host-access.ts';
import { finishRevocation } from '#cli/output/enforcement.ts';
import { showWait } from '#cli/output/wait.ts';
import { exitCodeOf, finishDryRun, printPreview, printWritten } from '#cli/output/written.ts';
import { readSources } from '#cli/core/sources.ts';
import { showWaitWithOutput } from '#cli/logs/last-output.ts';

/** Adds `apply` and `diff`. */
export function addApplyCommands(program: Command, stdin: () => Promise<Uint8Array>): void {
  const fileOption = () =>
    new Option('-f, --file <file>', 'file, directory, or - for stdin; may be given more than once')
      .argParser(collect)
      .makeOptionMandatory();
  const read = async (files: readonly string[]): Promise<Source[]> => {
    const sources = [];
    for (const file of files) sources.push(...(await readSources(file, stdin)));
    return sources;
  };
  program
    .command('apply')
    .addOption(fileOption())
    .option('--dry-run', 'show the changes without writing them', false)
    .addOption(allowFlag())
    .addOption(laterFlag())
    .addOption(waitFlag())
    .run(async (context, { dryRun, file, wait, ...flags }) => {
      const sources = await read(file);
      if (!dryRun) return apply(context, sources, flags, wait);
      const preview = await context.ops.diffDocuments({ sources, laterRevisions: flags.laterRevisions });
      printPreview(context, preview);
      return finishDryRun(preview);
    });
  program
    .command('diff')
    .addOption(fileOption())
    .run(async (context, { file }) => {
      const preview = await context.ops.diffDocuments({ sources: await read(file) });
      printPreview(context, preview);
      return preview.changes.every((change) => change.action === 'unchanged') ? exitCodes.done : exitCodes.failed;
    });
}

async function apply(
  context: Context,
  sources: readonly Source[],
  flags: GrantFlags,
  timeoutMs?: number,
): Promise<number> {
  const written = await withConsent(context, flags, (consent) => context.ops.applyDocuments({ sources, ...consent }));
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
