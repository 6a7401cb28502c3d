// Finds runs of jobs by `RUN` or `JOB/RUN`.
import type { Entry } from '#model/store/entry.ts';
import { PhotonError } from '#model/core/errors.ts';
import type { JobRun } from '#model/core/generated.ts';
import { nextStep } from '#model/explain/advice.ts';
import { editCommand } from '#model/core/commands.ts';
import type { OpContext } from '#ops/core/context.ts';
import { findKind, parseIds } from '#ops/store/kinds.ts';
import { type Found, findRecords, listKind } from '#ops/store/read.ts';
import { entryIn, keyIdsOf } from '#plan/core/entries.ts';

/** Sorts by the creation of the records; invalid ones come last. */
export function newestFirst(found: readonly Found<'job-run'>[]): Found<'job-run'>[] {
  const created = (entry: Found): number => entryIn(entry)?.createRevision ?? 0;
  return [...found].sort((a, b) => created(b) - created(a));
}

/** Returns the newest run if `name` is a job, else the run with this name. */
export async function latestRunOf(context: OpContext, name: string): Promise<Entry<JobRun>> {
  const ids = findKind(name.split('/')[0] ?? '') === 'service' ? parseIds('service', name) : parseIds('job-run', name);
  const [newest] = ids.length === 1 ? newestFirst(await listKind(context, 'job-run', ids)) : [];
  return entryIn(newest) ?? runOf(context, name);
}

/**
 * Returns the run with the name `RUN` or `JOB/RUN`. Throws `not_found`, `invalid_record`, and `invalid_argument` if
 * several runs match.
 */
export async function runOf(context: OpContext, name: string): Promise<Entry<JobRun>> {
  const ids = parseIds('job-run', name);
  const { found } = await findRecords(context, 'job-run', ids);
  const [first, ...others] = found;
  const entry = entryIn(first);
  if (entry && others.length === 0 && (ids.length > 1 || entry.record.run_id === name)) return entry;
  if (first && !entry)
    throw new PhotonError('invalid_record', 'the record is invalid', {
      where: `job-run/${keyIdsOf(first).join('/')}`,
      next: nextStep('invalid_record', { edit: editCommand('job-run', ...keyIdsOf(first)) }),
    });
  throw new PhotonError('invalid_argument', `${JSON.stringify(name)} does not identify a single run`, {
    expected: `one of ${found.map((run) => keyIdsOf(run).join('/')).join(', ')}`,
  });
}
