// Finds runs of jobs by `RUN` or `JOB/RUN`.
import type { Entry } from '#model/store/entry.ts';
import { parseEntry } from '#model/validation/parse-entry.ts';
import { PhotonError } from '#model/core/errors.ts';
import type { JobRun } from '#model/core/generated.ts';
import { nextStep } from '#model/explain/advice.ts';
import { editCommand } from '#model/core/commands.ts';
import type { Mirror } from '#store/mirror.ts';
import type { OpContext } from '#ops/core/context.ts';
import { findKind, parseIds } from '#ops/store/kinds.ts';
import { entryOf, type Found, findRecords, idsOfFound, listKind } from '#ops/store/read.ts';

/** Sorts by the creation of the records; invalid ones come last. */
export function newestFirst(found: readonly Found[]): Found[] {
  const created = (one: Found): number => entryOf(one)?.createRevision ?? 0;
  return [...found].sort((a, b) => created(b) - created(a));
}

/** Returns the newest run if `name` is a job, else the run with this name. */
export async function latestRunOf(context: OpContext, name: string): Promise<Entry<JobRun>> {
  const ids = findKind(name.split('/')[0] ?? '') === 'service' ? parseIds('service', name) : parseIds('job-run', name);
  const [newest] = ids.length === 1 ? newestFirst(await listKind(context, 'job-run', ids)) : [];
  const entry = newest && (entryOf(newest) as Entry<JobRun> | undefined);
  return entry ?? runOf(context, name);
}

/** Returns the run with the name `RUN` or `JOB/RUN`. Throws `not_found`, `invalid_record`, and `invalid_argument` if several runs match. */
export async function runOf(context: OpContext, name: string): Promise<Entry<JobRun>> {
  const ids = parseIds('job-run', name);
  const { found } = await findRecords(context, 'job-run', ids);
  const [one, ...others] = found;
  const entry = one && (entryOf(one) as Entry<JobRun> | undefined);
  if (entry && others.length === 0 && (ids.length > 1 || entry.record.run_id === name)) return entry;
  if (one && !entry)
    throw new PhotonError('invalid_record', 'the record is invalid', {
      where: `job-run/${idsOfFound(one).join('/')}`,
      next: nextStep('invalid_record', { edit: editCommand('job-run', ...idsOfFound(one)) }),
    });
  throw new PhotonError('invalid_argument', `${JSON.stringify(name)} does not identify a single run`, {
    expected: `one of ${found.map((run) => idsOfFound(run).join('/')).join(', ')}`,
  });
}

/** Returns the run in a mirror; undefined if its record is deleted or invalid. */
export function runIn(clusterId: string, mirror: Mirror, key: string): Entry<JobRun> | undefined {
  const kv = mirror.get(key);
  const parsed = kv && parseEntry(clusterId, kv);
  return parsed?.ok ? (parsed.entry as Entry<JobRun>) : undefined;
}
