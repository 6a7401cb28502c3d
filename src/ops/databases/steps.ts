// Writes the records of databases. Each call can be repeated.
import { PhotonError } from '#model/core/errors.ts';
import type { Service } from '#model/core/generated.ts';
import { manifestOf } from '#ops/write/manifest.ts';
import { planChanges, writeChanges } from '#ops/write/write.ts';
import type { OpContext } from '#ops/core/context.ts';
import type { Written } from '#ops/store/written.ts';

/** Throws the first error of the records. */
export function checkWritten(records: readonly Written[]): void {
  const { error, id, kind } = records.find((record) => record.error) ?? {};
  if (error)
    throw new PhotonError(error.code, error.message, {
      where: `${kind}/${id}`,
      next: 'To continue, run the command again',
    });
}

export async function writeJobs(context: OpContext, jobs: readonly Service[]): Promise<void> {
  const manifests = jobs.map((job) => manifestOf(context, job, `service/${job.name}`));
  checkWritten(await writeChanges(context, await planChanges(context, manifests)));
}
