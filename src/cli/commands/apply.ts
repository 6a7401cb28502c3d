// apply -f FILE|DIR|- [--dry-run] [--wait[=TIMEOUT]], diff -f FILE|DIR|-: writes the records of documents, or previews the changes.
import type { Change } from '#cli/apply/change.ts';
import { exitCodes } from '#model/errors.ts';
import { progressContext } from '#cli/output/result.ts';
import type { Context } from '#cli/context.ts';
import { type Manifest, parseManifests, readSources } from '#cli/apply/manifest.ts';
import { previewChanges } from '#cli/apply/preview.ts';
import { printPreview, printWritten } from '#cli/apply/print-result.ts';
import { waitServices } from '#cli/apply/wait.ts';
import { printFailedOutput } from './logs/last-output.ts';
import { checkCluster, exitCodeOf, planChanges, writeChanges } from '#cli/apply/write.ts';

export interface ApplyOptions {
  files: readonly string[];
  stdin: () => Promise<Uint8Array>;
  dryRun: boolean;
  /** Longest time to wait; absent: do not wait. */
  waitMs?: number;
}

async function manifestsOf(context: Context, { files, stdin }: Pick<ApplyOptions, 'files' | 'stdin'>): Promise<Manifest[]> {
  const sources = [];
  for (const file of files) sources.push(...(await readSources(file, stdin)));
  return parseManifests(sources, { clusterId: context.clusterId });
}

/** Writes the records of the documents. Checks all of them before the first write. */
export async function apply(context: Context, options: ApplyOptions): Promise<number> {
  const changes = await planChanges(context, await manifestsOf(context, options));
  await checkCluster(context, changes);
  if (options.dryRun) {
    printPreview(context, changes, await previewChanges(context, changes));
    return exitCodes.done;
  }
  const written = await writeChanges(context, changes);
  printWritten(context, written);
  const code = exitCodeOf(written);
  if (code !== exitCodes.done || options.waitMs === undefined) return code;
  const targets = written.flatMap((one) =>
    one.status === 'done' && isService(one.change) ? [{ service: one.change.manifest.ids[0] ?? '', modRevision: one.modRevision }] : [],
  );
  if (targets.length === 0) return exitCodes.done;
  const ended = await waitServices(progressContext(context), targets, options.waitMs);
  if (ended === exitCodes.failed || ended === exitCodes.timedOut)
    for (const { service } of targets) await printFailedOutput(context, service);
  return ended;
}

function isService(change: Change): boolean {
  return change.manifest.kind === 'service';
}

/** Prints what apply would change and the controller's next actions. Returns 1 if there is a difference. */
export async function diff(context: Context, options: Pick<ApplyOptions, 'files' | 'stdin'>): Promise<number> {
  const changes = await planChanges(context, await manifestsOf(context, options));
  await checkCluster(context, changes);
  printPreview(context, changes, await previewChanges(context, changes));
  return changes.every(({ verdict }) => verdict === 'unchanged') ? exitCodes.done : exitCodes.failed;
}
