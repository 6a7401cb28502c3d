// The steps of the operations that change a database server. Each can be repeated.
import { PhotonError } from '#model/core/errors.ts';
import type { Service } from '#model/core/generated.ts';
import { manifestOf } from '#ops/write/manifest.ts';
import { planChanges, writeChanges } from '#ops/write/write.ts';
import type { OpContext } from '#ops/core/context.ts';
import { forEverMs } from '#ops/jobs/runs.ts';
import type { Written } from '#ops/store/written.ts';
import type { MessageEvent } from '#ops/core/stream.ts';
import { type Rows, waitRows } from '#ops/store/wait-rows.ts';

export type Steps<Result> = AsyncGenerator<MessageEvent, Result>;

export const toContinue = 'To continue, run the command again';

/** Throws the first error of the records. */
export function checkWritten(records: readonly Written[]): void {
  const { error, id, kind } = records.find((one) => one.error) ?? {};
  if (error) throw new PhotonError(error.code, error.message, { where: `${kind}/${id}`, next: toContinue });
}

export async function writeJobs(context: OpContext, jobs: readonly Service[]): Promise<void> {
  const manifests = jobs.map((job) => manifestOf(context, job, `service/${job.name}`));
  checkWritten(await writeChanges(context, await planChanges(context, manifests)));
}

/** Waits for all rows, and yields each change. Returns the row that has failed, if any. Throws `aborted`. */
export async function* waitFor(context: OpContext, ...parts: Rows[]): Steps<string | undefined> {
  const all = { rows: parts.flatMap(({ rows }) => rows), watched: parts.flatMap(({ watched }) => watched) };
  const shown = new Map<string, string>();
  const waiting = waitRows(context, all, forEverMs);
  for (let next = await waiting.next(); ; next = await waiting.next()) {
    if (next.done) {
      if (next.value.outcome === 'done') return undefined;
      if (next.value.outcome === 'failed') return next.value.pending?.about ?? '';
      throw new PhotonError('aborted', 'interrupted', { next: toContinue });
    }
    if (next.value.type === 'store') continue;
    for (const { name, text } of next.value.rows) {
      if (shown.get(name) !== text) yield { type: 'note', message: `${name}  ${text}` };
      shown.set(name, text);
    }
  }
}
